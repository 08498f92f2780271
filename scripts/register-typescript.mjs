// `node --import ./scripts/register-typescript.mjs file.ts` runs a source file on every supported version of Node.
import module from 'node:module'

// Before 22.15, Node runs hooks only in a thread of their own.
if ('registerHooks' in module && typeof module.registerHooks === 'function')
  module.registerHooks(await import('./typescript-hooks.mjs'))
else module.register('./typescript-hooks.mjs', import.meta.url)
