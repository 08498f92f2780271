// Loads packages in a way that bundlers do not follow.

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
