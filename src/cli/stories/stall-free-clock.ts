// A clock that does not count event loop stalls. All nodes of a demo share one thread, so after a stall each would see the others
// time out and start unplanned failovers.
import { type Clock, clampTimerDelayMs, type Timer } from '../../base/clock.ts'

/** A longer gap between two clock reads is an event loop stall, and advances the clock by only this much. */
const STEP_MAX_MS = 50
const TICK_INTERVAL_MS = STEP_MAX_MS / 2

export class StallFreeClock implements Clock {
  readonly #real: Clock
  #elapsedMs = 0
  #lastReadMs: number
  /** Reads the clock regularly, so that idle time is not mistaken for a stall. */
  #ticker: Timer | null = null

  constructor(real: Clock) {
    this.#real = real
    this.#lastReadMs = real.monotonicMs()
    this.#tick()
  }

  monotonicMs(): number {
    const nowMs = this.#real.monotonicMs()
    const passedMs = nowMs - this.#lastReadMs
    this.#elapsedMs += this.#ticker === null ? passedMs : Math.min(passedMs, STEP_MAX_MS)
    this.#lastReadMs = nowMs
    return this.#elapsedMs
  }

  wallMs(): number {
    return this.#real.wallMs()
  }

  setTimer(delayMs: number, callback: () => void): Timer {
    const dueMs = this.monotonicMs() + clampTimerDelayMs(delayMs)
    const fire = (): void => {
      const leftMs = dueMs - this.monotonicMs()
      if (leftMs > 0) timer = this.#real.setTimer(leftMs, fire)
      else callback()
    }
    let timer = this.#real.setTimer(delayMs, fire)
    return { cancel: () => timer.cancel() }
  }

  afterPendingIo(callback: () => void): Timer {
    return this.#real.afterPendingIo(callback)
  }

  /** Stops filtering out event loop stalls, so that the remaining timers do not delay process exit. */
  stop(): void {
    this.#ticker?.cancel()
    this.#ticker = null
  }

  #tick(): void {
    this.monotonicMs()
    this.#ticker = this.#real.setTimer(TICK_INTERVAL_MS, () => this.#tick())
  }
}
