// Node's own timers, whatever a test runner does to the global ones. Brokers and clients talk over real sockets and files, so they
// would hang at their first timer under fake timers. jsdom has no setImmediate at all.
import timers from 'node:timers'
import { promisify } from 'node:util'
import { withoutFake } from '../../base/async/microtask.ts'

type TimerName = 'setTimeout' | 'clearTimeout' | 'setImmediate' | 'clearImmediate'

/** Runners fake node:timers too, so its functions are copied when this module loads. */
function realTimer<Name extends TimerName>(name: Name): (typeof timers)[Name] {
  const setter = name.endsWith('Timeout') ? 'setTimeout' : 'setImmediate'
  if (promisify.custom in withoutFake(timers[setter], setter)) return withoutFake(timers[name], name)
  // The mocks of node:test do not give the original away. Looking it up for each call works again once they are reset.
  return ((...args: unknown[]): unknown =>
    Reflect.apply(timers[name], undefined, args)) as (typeof timers)[Name]
}

export const setTimeout = realTimer('setTimeout')
export const clearTimeout = realTimer('clearTimeout')
export const setImmediate = realTimer('setImmediate')
export const clearImmediate = realTimer('clearImmediate')
export const nextTick = withoutFake(Reflect.get(process, 'nextTick'), 'nextTick')

/** False while fake timers are on that were on before this module loaded, and that hide the real ones. */
export function hasRealTimers(): boolean {
  const timeout: unknown = setTimeout(() => {}, 0)
  const immediate: unknown = setImmediate(() => {})
  clearTimeout(timeout as NodeJS.Timeout)
  clearImmediate(immediate as NodeJS.Immediate)
  return '_onTimeout' in Object(timeout) && '_onImmediate' in Object(immediate)
}
