// Imports the `ws` package for `loadWs` in ws-channel.ts, which loads it by path instead if this import yields its browser stub. The build
// of the library replaces this module by scripts/bundle-shims/ws-package.cjs, which loads `ws` only when `requireWs` is called.
import * as ws from 'ws'

export function requireWs(): typeof ws {
  return ws
}
