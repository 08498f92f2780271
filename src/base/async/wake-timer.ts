import type { Clock, Timer } from '../clock.ts'

/** A single timer that wakes a loop at its earliest deadline. */
export class WakeTimer {
  readonly #clock: Clock
  readonly #wake: () => void
  #timer: Timer | null = null
  #dueMs = Number.POSITIVE_INFINITY

  constructor(clock: Clock, wake: () => void) {
    this.#clock = clock
    this.#wake = wake
  }

  /**
   * Wakes the loop at the given monotonic time or earlier; Infinity sets no timer. An earlier timer stays, since waking early is
   * harmless and cheaper than replacing the timer each time.
   */
  arm(dueMs: number): void {
    if (dueMs >= this.#dueMs || dueMs === Number.POSITIVE_INFINITY) return
    this.#timer?.cancel()
    this.#dueMs = dueMs
    this.#timer = this.#clock.setTimer(dueMs - this.#clock.monotonicMs(), () => {
      this.#timer = null
      this.#dueMs = Number.POSITIVE_INFINITY
      this.#wake()
    })
  }

  cancel(): void {
    this.#timer?.cancel()
    this.#timer = null
    this.#dueMs = Number.POSITIVE_INFINITY
  }
}
