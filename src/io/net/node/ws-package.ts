// The library's chunks get scripts/bundle-shims/ws-package.cjs in place of this module, which loads ws only when it is called.
import * as ws from 'ws'

export function requireWs(): typeof ws {
  return ws
}
