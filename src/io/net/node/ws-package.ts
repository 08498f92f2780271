// The only module that loads the `ws` package; others import only its types. The build of the library replaces this module by
// scripts/bundle-shims/ws-package.cjs, which loads `ws` only when `requireWs` is called.
import * as ws from 'ws'

export function requireWs(): typeof ws {
  return ws
}
