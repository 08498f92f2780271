import { defineConfig } from 'vitest/config'

export default defineConfig({
  test: {
    // This is a deadline against hangs. The test itself takes about a second.
    testTimeout: 120_000,
    // Only needed while Vltava is linked with "file:": Vitest would compile all of its files again.
    server: { deps: { external: [/\/dist\//] } },
  },
})
