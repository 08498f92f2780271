// A clock that does not count event loop stalls. All nodes of a demo share one thread, so after a stall each would see the others
// time out and start unplanned failovers.
import { type Clock, clampTimerDelayMs, type Timer } from '../../base/clock.ts'

/** A longer gap between two clock reads is an event loop stall, and advances the clock by only this much. */
const ADVANCE_PER_READ_MAX_MS = 50
const TICK_INTERVAL_MS = ADVANCE_PER_READ_MAX_MS / 2

export class ClockExcludingEventLoopStalls implements Clock {
  readonly #realClock: Clock
  #elapsedMs = 0
  #lastReadMs: number
  /** Reads the clock regularly, so that idle time is not mistaken for a stall. */
  #periodicReadTimer: Timer | null = null

  constructor(realClock: Clock) {
    this.#realClock = realClock
    this.#lastReadMs = realClock.monotonicMs()
    this.#tick()
  }

  monotonicMs(): number {
    const nowMs = this.#realClock.monotonicMs()
    const passedMs = nowMs - this.#lastReadMs
    this.#elapsedMs +=
      this.#periodicReadTimer === null ? passedMs : Math.min(passedMs, ADVANCE_PER_READ_MAX_MS)
    this.#lastReadMs = nowMs
    return this.#elapsedMs
  }

  wallMs(): number {
    return this.#realClock.wallMs()
  }

  setTimer(delayMs: number, callback: () => void): Timer {
    const dueMs = this.monotonicMs() + clampTimerDelayMs(delayMs)
    const fire = (): void => {
      const leftMs = dueMs - this.monotonicMs()
      if (leftMs > 0) timer = this.#realClock.setTimer(leftMs, fire)
      else callback()
    }
    let timer = this.#realClock.setTimer(delayMs, fire)
    return { cancel: () => timer.cancel() }
  }

  afterPendingIo(callback: () => void): Timer {
    return this.#realClock.afterPendingIo(callback)
  }

  /** Stops filtering out event loop stalls, so that the remaining timers do not delay process exit. */
  stop(): void {
    this.#periodicReadTimer?.cancel()
    this.#periodicReadTimer = null
  }

  #tick(): void {
    this.monotonicMs()
    this.#periodicReadTimer = this.#realClock.setTimer(TICK_INTERVAL_MS, () => this.#tick())
  }
}
