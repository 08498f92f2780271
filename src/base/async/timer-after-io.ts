import type { Clock, Timer } from '../clock.ts'

/**
 * Sets a timer that fires only after pending I/O events are handled. Use it for peer timeouts: after an event loop stall, the
 * peer's messages are still unread in the socket.
 */
export function setTimerAfterIo(clock: Clock, delayMs: number, callback: () => void): Timer {
  let timer = clock.setTimer(delayMs, () => {
    timer = clock.afterPendingIo(callback)
  })
  return { cancel: () => timer.cancel() }
}
