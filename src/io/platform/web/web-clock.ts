import { type Clock, clampTimerDelayMs } from '../../../base/clock.ts'

// Browser globals, declared here because the package compiles with Node's types.
declare const performance: { now(): number }
declare function setTimeout(callback: () => void, delayMs: number): unknown
declare function clearTimeout(timeout: unknown): void

/** In background tabs, browsers throttle timers to once a second or once a minute. */
export function createWebClock(): Clock {
  return {
    monotonicMs: () => performance.now(),
    wallMs: () => Date.now(),
    setTimer(delayMs, callback) {
      const dueMs = performance.now() + clampTimerDelayMs(delayMs)
      // Browser timers may fire early because of rounding, but `Clock` guarantees at least the full delay.
      const fire = (): void => {
        const leftMs = dueMs - performance.now()
        if (leftMs > 0) timeout = setTimeout(fire, Math.ceil(leftMs))
        else callback()
      }
      let timeout = setTimeout(fire, Math.ceil(clampTimerDelayMs(delayMs)))
      return { cancel: () => clearTimeout(timeout) }
    },
    afterPendingIo(callback) {
      // Two timers: the first runs after the events that are already queued, the second after those that arrived meanwhile.
      let timeout = setTimeout(() => {
        timeout = setTimeout(callback, 0)
      }, 0)
      return { cancel: () => clearTimeout(timeout) }
    },
  }
}
