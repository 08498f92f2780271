import { writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { brotliCompressSync } from 'node:zlib'
import { defineConfig, type Plugin } from 'vite'
import { withoutApiDocs } from '../scripts/strip-api-docs.mjs'

/** Brotli saves a seventh over gzip, but is too slow for the first request to a broker. */
const brotli: Plugin = {
  name: 'brotli',
  writeBundle({ dir }, bundle) {
    for (const file of Object.values(bundle))
      if (file.type === 'chunk')
        writeFileSync(join(dir!, `${file.fileName}.br`), brotliCompressSync(file.code))
  },
}

const smallApis: Plugin = {
  name: 'without-api-docs',
  transform: { filter: { id: /\/src\/formats\/protocol\// }, handler: withoutApiDocs },
}

export default defineConfig({
  // Relative addresses also work behind a proxy that adds a path.
  base: './',
  plugins: [smallApis, brotli],
  logLevel: 'warn',
  resolve: {
    alias: [
      // The field `browser` of package.json does the same for bundles of dist.
      { find: /^\.\/msgpack\.ts$/, replacement: './small-msgpack.ts' },
    ],
  },
  build: {
    outDir: '../dist/console',
    emptyOutDir: true,
    target: 'es2023',
    // The policy allows no data: addresses.
    assetsInlineLimit: 0,
    // test/console/serving.test.ts has the budgets.
    chunkSizeWarningLimit: Number.POSITIVE_INFINITY,
    modulePreload: false,
    rolldownOptions: { checks: { bundlerTimings: false } },
    license: { fileName: 'LICENSES.txt' },
  },
})
