// `node --import ./scripts/register-typescript.mjs file.ts` runs a source file on every supported version of Node.
import module from 'node:module'

// Before 22.15, Node runs hooks only in a thread of their own.
if (module.registerHooks === undefined) module.register('./typescript-hooks.mjs', import.meta.url)
else module.registerHooks(await import('./typescript-hooks.mjs'))
