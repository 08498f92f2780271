// Node's clock and timers. They are the real ones even when a test runner fakes or removes the globals, because brokers and clients would
// hang otherwise. A test cluster can offer a clock of its own to the clients in its process.

import { channel, subscribe, unsubscribe } from 'node:diagnostics_channel'
import { performance } from 'node:perf_hooks'
import timers from 'node:timers'
import { unwrapFakeTimer } from '../../../base/async/microtask.ts'
import { type Clock, clampTimerDelayMs, type Timer } from '../../../base/clock.ts'
import { nodeUtil } from './node-modules.ts'

type TimerName = 'setTimeout' | 'clearTimeout' | 'setImmediate' | 'clearImmediate'

/** Test runners also fake node:timers, so its functions are captured when this module loads. */
function realTimer<Name extends TimerName>(name: Name): (typeof timers)[Name] {
  const setter = name.endsWith('Timeout') ? 'setTimeout' : 'setImmediate'
  // Node's own `setTimeout` and `setImmediate` are recognized by their promisified variant.
  const isOriginalReachable = nodeUtil().promisify.custom in unwrapFakeTimer(timers[setter], setter)
  if (isOriginalReachable) return unwrapFakeTimer(timers[name], name)
  // node:test's timer mocks hide the original, so look the function up on each call; this works once the mocks are reset.
  return ((...args: unknown[]): unknown =>
    Reflect.apply(timers[name], undefined, args)) as (typeof timers)[Name]
}

const setTimeout = realTimer('setTimeout')
const clearTimeout = realTimer('clearTimeout')
export const setImmediate = realTimer('setImmediate')
const clearImmediate = realTimer('clearImmediate')
export const nextTick = unwrapFakeTimer(Reflect.get(process, 'nextTick'), 'nextTick')

/** False while fake timers that were enabled before this module loaded hide the real ones. */
export function hasRealTimers(): boolean {
  const timeout: unknown = setTimeout(() => {}, 0)
  const immediate: unknown = setImmediate(() => {})
  clearTimeout(timeout as NodeJS.Timeout)
  clearImmediate(immediate as NodeJS.Immediate)
  return '_onTimeout' in Object(timeout) && '_onImmediate' in Object(immediate)
}

/** From this delay on, a timer waits 1 ms more, which is cheaper than waking the process again because it fired early. */
const PADDED_DELAY_MIN_MS = 100

/** The system clock. It keeps running under a test runner's fake timers; only `wallMs` follows a faked `Date`. */
export function createNodeClock(): Clock {
  return {
    monotonicMs: () => performance.now(),
    wallMs: () => Date.now(),
    setTimer(delayMs, callback) {
      const dueMs = performance.now() + clampTimerDelayMs(delayMs)
      const paddedMs = delayMs < PADDED_DELAY_MIN_MS ? delayMs : delayMs + 1
      // Node's timers can fire up to 1 ms early, but `Clock` guarantees at least the full delay.
      const fire = (): void => {
        const leftMs = dueMs - performance.now()
        if (leftMs > 0) timeout = setTimeout(fire, Math.ceil(leftMs))
        else callback()
      }
      let timeout = setTimeout(fire, Math.ceil(clampTimerDelayMs(paddedMs)))
      return { cancel: () => clearTimeout(timeout) }
    },
    afterPendingIo(callback) {
      // Wait for two setImmediate calls: from an I/O callback, the first would fire before the event loop polls for I/O again.
      let immediate = setImmediate(() => {
        immediate = setImmediate(callback)
      })
      return { cancel: () => clearImmediate(immediate) }
    },
  }
}

export type SequentialMacrotaskRunner = (steps: readonly (() => void)[]) => void

/**
 * Runs simulation steps in order, each after all promise reactions, microtasks and next ticks of the previous one. All steps of
 * one call run in the same event loop phase, so no timer or I/O callback interleaves.
 */
export function createMacrotaskRunner(): SequentialMacrotaskRunner {
  return (steps) => {
    for (const step of steps) setImmediate(step)
  }
}

const CHANNEL_NAME = 'vltava:test-clock'

interface ClockRequest {
  readonly bootstrap: string | readonly string[]
  clock: Clock | null
}

/**
 * Lets `createClient` find the clock of a test cluster in the same process. A diagnostics channel also connects separate copies of
 * this module, as in a bundled application or after a test runner has reset its modules. In production nothing subscribes.
 */
export function findTestClock(bootstrap: ClockRequest['bootstrap']): Clock | null {
  const request: ClockRequest = { bootstrap, clock: null }
  channel(CHANNEL_NAME).publish(request)
  return request.clock
}

/** Until it is cancelled, gives the clock to each new client that bootstraps from one of these loopback ports. */
export function offerTestClock(ports: readonly number[], clock: Clock): Timer {
  const address = new RegExp(`(^|[\\s,/])(127\\.0\\.0\\.1|localhost):(${ports.join('|')})\\b`, 'i')
  const respond = (message: unknown): void => {
    const request = message as ClockRequest
    if (address.test(String(request.bootstrap))) request.clock = clock
  }
  subscribe(CHANNEL_NAME, respond)
  return { cancel: () => void unsubscribe(CHANNEL_NAME, respond) }
}
