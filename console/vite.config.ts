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
  transform: { filter: { id: /\/src\/protocol\// }, handler: withoutApiDocs },
}

/** Imports of the client that the page never uses, or loads on demand. */
const LEFT_OUT = [
  /^\.\/(group\/group-(consumer|options)|session\/session|causal-batch-splitter|drain-plan|replication-factor|(acl|cluster|quota|token|user)-admin)\.ts$/,
  /^(\.\/common\/default-log|\.\.\/\.\.\/base\/logger-adapter|\.\/unknown-field-warner)\.ts$/,
  /^\.\/(consistency-token-waiter|replica-lag-poller)\.ts$/,
  /^\.\/(common\/)?tls-option\.ts$/,
  /^\.\.\/protocol\/wire\/api-table\.ts$/,
  /^\.\/(consumer\/consumer|dead-letters\/dead-letters)\.ts$/,
  /^\.\/(queues\/queue|timers\/timer|backups\/(backup|restore))-admin\.ts$/,
  /^\.\/(typed\/(topic|tracing|queue-worker-start)|group-wait\/group-waits|keys\/key-client)\.ts$/,
  /^fflate\/browser$/,
]

export default defineConfig({
  // Relative addresses also work behind a proxy that adds a path.
  base: './',
  plugins: [smallApis, brotli],
  logLevel: 'warn',
  resolve: {
    alias: [
      ...LEFT_OUT.map((find) => ({ find, replacement: '/app/left-out.ts' })),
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
    modulePreload: false,
    rolldownOptions: { checks: { bundlerTimings: false } },
    license: { fileName: 'LICENSES.txt' },
  },
})
