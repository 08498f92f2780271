import { defineConfig } from 'vitest/config'

// These are deadlines against hangs. The test itself takes a few seconds at most.
export default defineConfig({ test: { testTimeout: 120_000, expect: { poll: { timeout: 60_000 } } } })
