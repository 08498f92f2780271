// Bundles Vltava's own modules for the commands into dist/commands, because resolving and reading hundreds of files would dominate
// their startup time. Dependencies stay external and are loaded from node_modules.
import { isAbsolute } from 'node:path'
import { fileURLToPath } from 'node:url'
import { build } from 'rolldown'
import { stripApiDocs, stripSchemaDocs } from './strip-api-docs.mjs'

/** @param {string} path */
const pathOf = (path) => fileURLToPath(new URL(`../${path}`, import.meta.url))
/** @param {string} id */
const isPackage = (id) => !id.startsWith('.') && !isAbsolute(id)

stripApiDocs(pathOf('dist/formats/protocol'))
stripSchemaDocs(pathOf('dist/base/schema.js'))

await build({
  input: pathOf('scripts/bundle-shims/codecs-entry.mjs'),
  platform: 'node',
  external: isPackage,
  output: { file: pathOf('dist/commands/codecs.cjs'), format: 'cjs', strict: true },
})

await build({
  input: pathOf('dist/cli/main.js'),
  platform: 'node',
  external: (id) => isPackage(id) && id !== 'ws',
  resolve: {
    alias: {
      ws: pathOf('scripts/bundle-shims/ws.mjs'),
      '../../../formats/compression/portable-codecs.js': pathOf('scripts/bundle-shims/portable-codecs.mjs'),
      '../../../formats/compression/wasm-decoder.js': pathOf('scripts/bundle-shims/portable-codecs.mjs'),
      '../../../formats/compression/strict-codecs.js': pathOf('scripts/bundle-shims/portable-codecs.mjs'),
    },
  },
  output: {
    dir: pathOf('dist/commands'),
    format: 'esm',
    // Node reads and keeps the whole source, and one character beyond ASCII in a comment doubles its size in memory.
    comments: false,
    codeSplitting: {
      groups: [
        // Nearly every command needs these modules, which would otherwise be split over a dozen small chunks.
        { name: 'common', test: /[\\/]dist[\\/](base|model)[\\/]/ },
        // Most commands need these few lines each.
        {
          name: 'help',
          test: /[\\/]dist[\\/]cli[\\/]terminal[\\/](help|command-entry|output|progress)\./,
        },
        // Every command that connects needs these to find its brokers.
        { name: 'discovery', test: /[\\/]dist[\\/](cli[\\/]launch[\\/]|io[\\/]net[\\/]server-address)/ },
      ],
    },
  },
})
