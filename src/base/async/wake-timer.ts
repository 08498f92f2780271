import type { Clock, Timer } from '../clock.ts'

/** A single timer that wakes a loop at its earliest deadline. */
export class WakeTimer {
  readonly #clock: Clock
  readonly #onWake: () => void
  #timer: Timer | null = null
  #dueMs = Number.POSITIVE_INFINITY

  constructor(clock: Clock, onWake: () => void) {
    this.#clock = clock
    this.#onWake = onWake
  }

  /** Schedules the wake-up for monotonic time `dueMs`. A timer that is due earlier is kept, which is cheaper than a new one. */
  arm(dueMs: number): void {
    if (dueMs >= this.#dueMs) return
    this.#timer?.cancel()
    this.#dueMs = dueMs
    this.#timer = this.#clock.setTimer(dueMs - this.#clock.monotonicMs(), () => {
      this.#timer = null
      this.#dueMs = Number.POSITIVE_INFINITY
      this.#onWake()
    })
  }

  cancel(): void {
    this.#timer?.cancel()
    this.#timer = null
    this.#dueMs = Number.POSITIVE_INFINITY
  }
}
