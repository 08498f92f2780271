import type { Clock, Timer } from '../clock.ts'

/** A timer for peer timeouts: it fires after pending I/O, so that messages received during a stall are read first. */
export function setTimerAfterIo(clock: Clock, delayMs: number, callback: () => void): Timer {
  let timer = clock.setTimer(delayMs, () => {
    timer = clock.afterPendingIo(callback)
  })
  return { cancel: () => timer.cancel() }
}
