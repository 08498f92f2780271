// esbuild compiles the `require` calls of a CommonJS package into calls of a global `require`, which an ES module bundle lacks.
import { requireOptional } from './optional-package.ts'

/** Provides a global `require` while `load` runs. */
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
