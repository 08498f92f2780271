// For `node --import`: loads the mutated module that the parent process compiled in place of the original.
import { register } from 'node:module'
import { MODULE_VARIABLE } from './paths.ts'

const mutated = process.env[MODULE_VARIABLE]
if (mutated !== undefined)
  register('./load-hook.js', { parentURL: import.meta.url, data: JSON.parse(mutated) })
