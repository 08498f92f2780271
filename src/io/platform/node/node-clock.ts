import { performance } from 'node:perf_hooks'
import { type Clock, clampTimerDelayMs } from '../../../base/clock.ts'
import { clearImmediate, clearTimeout, setImmediate, setTimeout } from './real-timers.ts'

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
