/** Native packages that make Vltava faster or add a codec where they are installed. */
type OptionalPackage = '@node-rs/crc32' | 'zstd-napi' | 'bufferutil' | 'utf-8-validate'

/**
 * Loads a package in a way that bundlers do not follow, since they fail on native code. In a bundle `import.meta.url` is undefined
 * (esbuild with CommonJS) or a path of the build machine (webpack), so the package is also looked for beside the bundle.
 * @throws Error when it is not installed, or has no binary for this platform.
 */
export function requireOptional(name: OptionalPackage): unknown {
  const module = process.getBuiltinModule('node:module')
  try {
    return module.createRequire(import.meta.url)(name)
  } catch (error) {
    if (typeof __filename !== 'string') throw error
    return module.createRequire(__filename)(name)
  }
}
