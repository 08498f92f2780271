// Replaces the entry points in dist with ones that share a few chunks in dist/chunks (docs/adr/0083-the-library-ships-as-chunks.md).
// The other compiled modules stay in dist for the benchmarks, and are not published.
import { copyFileSync } from 'node:fs'
import { isAbsolute } from 'node:path'
import { fileURLToPath } from 'node:url'
import { build } from 'rolldown'

/** @param {string} path */
const pathOf = (path) => fileURLToPath(new URL(`../${path}`, import.meta.url))
/** @param {string} name */
const modulePath = (name) => pathOf(`dist/${name}.js`)
/** @param {string} id */
const isPackage = (id) => !id.startsWith('.') && !isAbsolute(id)

const ENTRIES = [
  'index',
  'client/node',
  'client/browser',
  'client/reader',
  'client/table',
  'server/index',
  'testing/index',
]

/** These keep their file names and exports. */
const FIXED_CHUNKS = {
  // package.json names them under `browser` and `sideEffects`.
  'chunks/msgpack': 'formats/protocol/wire/msgpack',
  'chunks/small-msgpack': 'formats/protocol/wire/small-msgpack',
  'chunks/missing-globals': 'io/platform/node/missing-globals',
  // The reader imports them on demand, which would otherwise add a helper to every page.
  'chunks/portable-codecs': 'formats/compression/portable-codecs',
  'chunks/web-gzip': 'io/platform/web/web-gzip',
}

/**
 * Modules that the same entry points import share a chunk. These get one of their own, with their imports, because users' bundlers
 * drop an unused file entirely but keep the top-level calls of a used one.
 */
const SEPARATE_CHUNKS = {
  bytes: ['base/bytes', 'base/cpu'],
  errors: ['model/errors'],
  'permanent-error': ['client/groups/permanent-error'],
  codecs: ['client/typed/codecs/codec', 'client/typed/codecs/schema-codecs'],
}

/** Stack traces show the names of chunks. Each of these is named after a module that it contains. */
const CHUNK_NAMES = {
  core: 'base/schema',
  client: 'client/client',
  reader: 'client/reader/reader',
  table: 'client/table/table',
  compression: 'formats/compression/lz4',
  node: 'io/net/node/ws-transport',
  web: 'io/net/web/web-transport',
  server: 'server/node-server',
}

/** @param {import('rolldown').PreRenderedChunk} chunk */
function chunkFileName({ moduleIds }) {
  const named = Object.entries(CHUNK_NAMES).find(([, module]) => moduleIds.includes(modulePath(module)))
  return `chunks/${named?.[0] ?? '[name]'}.js`
}

const WS_PACKAGE = pathOf('dist/chunks/ws-package.cjs')
/** @type {import('rolldown').Plugin} */
const lazyWs = {
  name: 'lazy-ws',
  resolveId: {
    filter: { id: /\/ws-package\.js$/ },
    handler: () => ({ id: './ws-package.cjs', external: true }),
  },
  writeBundle: () => copyFileSync(pathOf('scripts/bundle-shims/ws-package.cjs'), WS_PACKAGE),
}

/**
 * A single non-ASCII character makes Node decode a whole file slowly, and keep it with two bytes for each character.
 * @type {import('rolldown').Plugin}
 */
const asciiOnly = {
  name: 'ascii-only',
  generateBundle(_options, chunks) {
    /** @param {string} character */
    const toEscape = (character) => `\\u${character.charCodeAt(0).toString(16).padStart(4, '0')}`
    for (const chunk of Object.values(chunks))
      if (chunk.type === 'chunk') chunk.code = chunk.code.replace(/[\u0080-\uffff]/g, toEscape)
  },
}

/** @type {import('rolldown').InputOptions} */
const OPTIONS = {
  platform: 'neutral',
  external: isPackage,
  makeAbsoluteExternalsRelative: false,
  treeshake: {
    moduleSideEffects: [
      { test: /missing-globals/, sideEffects: true },
      { external: true, sideEffects: false },
    ],
  },
}

// The handler uses a few modules of each chunk, and would split them all. It gets its client as an argument, so a copy does no harm.
// This build comes first, because the next one replaces modules in dist.
await build({
  ...OPTIONS,
  input: modulePath('http/index'),
  plugins: [asciiOnly],
  output: { file: modulePath('http/index'), comments: { jsdoc: false } },
})

const inputs = { ...Object.fromEntries(ENTRIES.map((name) => [name, name])), ...FIXED_CHUNKS }
await build({
  ...OPTIONS,
  input: Object.fromEntries(Object.entries(inputs).map(([name, module]) => [name, modulePath(module)])),
  plugins: [lazyWs, asciiOnly],
  output: {
    dir: pathOf('dist'),
    chunkFileNames: chunkFileName,
    minifyInternalExports: false,
    comments: { jsdoc: false },
    codeSplitting: {
      groups: Object.entries(SEPARATE_CHUNKS).map(([name, modules]) => {
        const paths = modules.map(modulePath)
        return { name, test: (id) => paths.includes(id) }
      }),
    },
  },
})
