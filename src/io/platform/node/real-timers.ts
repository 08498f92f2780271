// Node's real timers, even when a test runner fakes or removes the global ones. Brokers and clients would hang otherwise.
import timers from 'node:timers'
import { unwrapFakeTimer } from '../../../base/async/microtask.ts'
import { nodeUtil } from './builtins.ts'

type TimerName = 'setTimeout' | 'clearTimeout' | 'setImmediate' | 'clearImmediate'

/** Test runners also fake node:timers, so its functions are captured when this module loads. */
function realTimer<Name extends TimerName>(name: Name): (typeof timers)[Name] {
  const setter = name.endsWith('Timeout') ? 'setTimeout' : 'setImmediate'
  if (nodeUtil().promisify.custom in unwrapFakeTimer(timers[setter], setter))
    return unwrapFakeTimer(timers[name], name)
  // node:test's timer mocks hide the original, so look the function up on each call; this works once the mocks are reset.
  return ((...args: unknown[]): unknown =>
    Reflect.apply(timers[name], undefined, args)) as (typeof timers)[Name]
}

export const setTimeout = realTimer('setTimeout')
export const clearTimeout = realTimer('clearTimeout')
export const setImmediate = realTimer('setImmediate')
export const clearImmediate = realTimer('clearImmediate')
export const nextTick = unwrapFakeTimer(Reflect.get(process, 'nextTick'), 'nextTick')

/** False while fake timers that were enabled before this module loaded hide the real ones. */
export function hasRealTimers(): boolean {
  const timeout: unknown = setTimeout(() => {}, 0)
  const immediate: unknown = setImmediate(() => {})
  clearTimeout(timeout as NodeJS.Timeout)
  clearImmediate(immediate as NodeJS.Immediate)
  return '_onTimeout' in Object(timeout) && '_onImmediate' in Object(immediate)
}
