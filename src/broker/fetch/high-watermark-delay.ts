// A leader tells its followers about each new high watermark. On a busy partition the next fetch response carries it soon anyway, so a
// short delay saves a separate notification.
import { WakeTimer } from '../../base/async/wake-timer.ts'
import type { Clock } from '../../base/clock.ts'
import { HIGH_WATERMARK_DELAY_MAX_MS } from '../../formats/protocol/replica-fetch.ts'

/** The delay for a session that has been idle, where another response is unlikely to follow soon. */
export const HIGH_WATERMARK_DELAY_MIN_MS = 10

/** Decides how long the new high watermarks of a follower's fetch session wait for a response to carry them (ADR 79). */
export class HighWatermarkDelay {
  readonly #clock: Clock
  readonly #onDue: () => void
  /** The timer keeps running when a response carries the high watermarks, which is cheaper than a new timer for each request. */
  readonly #timer: WakeTimer
  #lastRequestAtMs = Number.NEGATIVE_INFINITY
  /** 0 while high watermarks must be sent at once. */
  #delayMs = 0
  /** When the delayed high watermarks must be sent; null if none has been delayed since the latest request. */
  #dueMs: number | null = null

  constructor(clock: Clock, onDue: () => void) {
    this.#clock = clock
    this.#onDue = onDue
    this.#timer = new WakeTimer(clock, () => this.#checkDue())
  }

  /**
   * Starts afresh for a new request. The previous response has carried the delayed high watermarks, or this request finds them again.
   * @param isAllowed whether the follower's request accepts late high watermarks
   */
  onRequest(isAllowed: boolean, nowMs: number): void {
    const isBusy = nowMs - this.#lastRequestAtMs < 2 * HIGH_WATERMARK_DELAY_MAX_MS
    const delayMs = isBusy ? HIGH_WATERMARK_DELAY_MAX_MS : HIGH_WATERMARK_DELAY_MIN_MS
    this.#delayMs = isAllowed ? delayMs : 0
    this.#lastRequestAtMs = nowMs
    this.#dueMs = null
  }

  /** Returns whether a new high watermark may wait. If so, `onDue` is called unless another request arrives first. */
  tryDelay(): boolean {
    if (this.#delayMs === 0) return false
    if (this.#dueMs === null) {
      this.#dueMs = this.#clock.monotonicMs() + this.#delayMs
      this.#timer.arm(this.#dueMs)
    }
    return true
  }

  stop(): void {
    this.#delayMs = 0
    this.#timer.cancel()
  }

  #checkDue(): void {
    if (this.#dueMs === null) return
    if (this.#clock.monotonicMs() < this.#dueMs) {
      this.#timer.arm(this.#dueMs)
      return
    }
    this.#delayMs = 0
    this.#onDue()
  }
}
