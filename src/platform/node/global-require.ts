// esbuild compiles the `require` calls of a CommonJS package into calls of a global `require`, which an ES module bundle lacks.
// Import this module directly before such a package, and call `removeGlobalRequire` once the package has loaded.
import { requireOptional } from './optional-package.ts'

const requireShim = (name: string): unknown => process.getBuiltinModule(name) ?? requireOptional(name)

if (!('require' in globalThis)) Reflect.set(globalThis, 'require', requireShim)

export function removeGlobalRequire(): void {
  if (Reflect.get(globalThis, 'require') === requireShim) Reflect.deleteProperty(globalThis, 'require')
}
