// Puts msgpackr and ws into dist, with their licenses.
import { copyFileSync, mkdirSync, readdirSync, readFileSync, writeFileSync } from 'node:fs'
import { builtinModules } from 'node:module'
import { fileURLToPath } from 'node:url'
import { rolldown } from 'rolldown'
import { esmExternalRequirePlugin } from 'rolldown/plugins'

const pathOf = (path) => fileURLToPath(new URL(`../${path}`, import.meta.url))

function copy(name, files) {
  mkdirSync(pathOf(`dist/vendor/${name}`), { recursive: true })
  for (const file of files)
    copyFileSync(pathOf(`node_modules/${name}/${file}`), pathOf(`dist/vendor/${name}/${file}`))
}

/** Makes the modules of a folder, two levels below dist, import the copy. */
function redirect(folder, name, entry) {
  const importers = readdirSync(pathOf(folder))
    .filter((file) => file.endsWith('.js'))
    .map((file) => pathOf(`${folder}/${file}`))
    .filter((path) => readFileSync(path, 'utf8').includes(`from '${name}'`))
  if (importers.length === 0)
    throw new Error(`${folder} does not import ${name} as scripts/vendor.mjs expects`)
  for (const path of importers) {
    const text = readFileSync(path, 'utf8')
    writeFileSync(path, text.replaceAll(`from '${name}'`, `from '../../vendor/${name}/${entry}'`))
  }
}

// As a dependency msgpackr brings msgpackr-extract, whose install script makes `pnpm add vltava` fail and which short headers are
// no faster with.
copy('msgpackr', ['pack.js', 'unpack.js', 'LICENSE'])
redirect('dist/protocol/wire', 'msgpackr', 'pack.js')

// ws becomes one ES module. As CommonJS it cannot load Node's modules in an ESM bundle of esbuild, and under Jest's jsdom it
// resolves to a stub that throws. The copy also gets the real timers, and hides its optional native packages from bundlers.
const REAL_TIMERS = '../../platform/node/real-timers.js'
const OPTIONAL_PACKAGE = '../../platform/node/optional-package.js'
const ws = await rolldown({
  input: pathOf('node_modules/ws/wrapper.mjs'),
  cwd: pathOf('node_modules'),
  platform: 'neutral',
  external: [REAL_TIMERS, OPTIONAL_PACKAGE],
  makeAbsoluteExternalsRelative: false,
  transform: {
    inject: {
      setTimeout: [REAL_TIMERS, 'setTimeout'],
      clearTimeout: [REAL_TIMERS, 'clearTimeout'],
      setImmediate: [REAL_TIMERS, 'setImmediate'],
      'process.nextTick': [REAL_TIMERS, 'nextTick'],
      requireOptional: [OPTIONAL_PACKAGE, 'requireOptional'],
    },
  },
  plugins: [
    {
      name: 'optional-packages',
      transform: (code) => code.replace(/require(?=\('(?:bufferutil|utf-8-validate)'\))/g, 'requireOptional'),
    },
    esmExternalRequirePlugin({ external: [...builtinModules] }),
  ],
})
await ws.write({
  file: pathOf('dist/vendor/ws/index.js'),
  format: 'esm',
  comments: false,
  paths: (id) => (builtinModules.includes(id) ? `node:${id}` : id),
})
await ws.close()
copy('ws', ['LICENSE'])
redirect('dist/net/node', 'ws', 'index.js')
