// Loads Node's modules and optional packages on first use, in a way that bundlers do not follow. An `import` of a built-in module would
// load it with the package, together with everything that its exports load lazily: for node:util, that includes worker threads, and for
// node:http, all of `fetch`.

export const nodeCrypto = (): typeof import('node:crypto') => process.getBuiltinModule('node:crypto')
export const nodeHttp = (): typeof import('node:http') => process.getBuiltinModule('node:http')
export const nodeNet = (): typeof import('node:net') => process.getBuiltinModule('node:net')
export const nodeTls = (): typeof import('node:tls') => process.getBuiltinModule('node:tls')
export const nodeUtil = (): typeof import('node:util') => process.getBuiltinModule('node:util')
export const nodeZlib = (): typeof import('node:zlib') => process.getBuiltinModule('node:zlib')

/**
 * Loads an optional native package; bundlers fail on native code. In a bundle `import.meta.url` is undefined (esbuild with
 * CommonJS) or a path on the build machine (webpack), so the package is also resolved from the bundle's location.
 * @throws Error if it is not installed, or has no binary for this platform.
 */
export function requireOptional(name: string): unknown {
  const module = process.getBuiltinModule('node:module')
  try {
    return module.createRequire(import.meta.url)(name)
  } catch (error) {
    if (typeof __filename !== 'string') throw error
    return module.createRequire(__filename)(name)
  }
}

/** Loads the package's index.js by path, bypassing the `browser` condition of its exports. */
export function requireNodeEntry(name: string): unknown {
  const module = process.getBuiltinModule('node:module')
  const manifest = module.createRequire(import.meta.url).resolve(`${name}/package.json`)
  return module.createRequire(manifest)('./index.js')
}

/**
 * esbuild compiles the `require` calls of a CommonJS package into calls of a global `require`, which an ES module bundle lacks.
 *
 * Provides a global `require` while `load` runs.
 */
export function withGlobalRequire<Package>(load: () => Package): Package {
  if ('require' in globalThis) return load()
  Reflect.set(
    globalThis,
    'require',
    (name: string) => process.getBuiltinModule(name) ?? requireOptional(name),
  )
  try {
    return load()
  } finally {
    Reflect.deleteProperty(globalThis, 'require')
  }
}
