import type { Clock, Timer } from '../clock.ts'

/** A timer this late means that the process was suspended or its event loop was blocked. */
export const FREEZE_THRESHOLD_MS = 1_000

const TICK_MS = 1_000

/** Measures how long the process was frozen (as between serverless invocations), so that deadlines can be extended. */
export class ProcessFreezeDetector {
  readonly #clock: Clock
  #timer: Timer | null = null
  #tickDueAtMs = 0
  #frozenMs = 0

  constructor(clock: Clock) {
    this.#clock = clock
  }

  /** The total time frozen since `start`. It includes a freeze that has just ended, even before the timer has fired. */
  get frozenMs(): number {
    if (this.#timer === null) return this.#frozenMs
    const nowMs = this.#clock.monotonicMs()
    if (nowMs - this.#tickDueAtMs >= FREEZE_THRESHOLD_MS) {
      this.#frozenMs += nowMs - this.#tickDueAtMs
      this.#tickDueAtMs = nowMs
    }
    return this.#frozenMs
  }

  start(): this {
    if (this.#timer !== null) return this
    this.#tickDueAtMs = this.#clock.monotonicMs() + TICK_MS
    this.#timer = this.#clock.setTimer(TICK_MS, () => {
      this.stop()
      this.start()
    })
    return this
  }

  stop(): void {
    this.#frozenMs = this.frozenMs
    this.#timer?.cancel()
    this.#timer = null
  }
}
