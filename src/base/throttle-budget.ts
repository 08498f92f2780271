// A token bucket for throttles and quotas. While any budget is left, a whole batch may pass and overdraw it, so large batches
// make progress and the average rate holds. Quotas also use it to count microseconds and connections.
import { assert } from './assert.ts'

/** The bucket holds this much time's worth of budget, which limits the burst after an idle period. */
const BURST_WINDOW_MS = 1_000

export class ThrottleBudget {
  /** The refill rate; null if unlimited. */
  #bytesPerSecond: number | null = null
  /** Bytes available at `#refilledAtMs`; negative when overdrawn. */
  #availableBytes = 0
  #refilledAtMs = 0

  get hasRateLimit(): boolean {
    return this.#bytesPerSecond !== null
  }

  /** Maximum bytes that one request should fetch for a partition; Infinity if unlimited. */
  get burstBytes(): number {
    return this.#bytesPerSecond === null ? Number.POSITIVE_INFINITY : this.#capacity
  }

  /** Sets the rate: 1 or more, or null for no limit. A negative balance carries over, unless the limit is removed. */
  setRate(bytesPerSecond: number | null, nowMs: number): void {
    assert(bytesPerSecond === null || bytesPerSecond >= 1, 'a rate must be 1 byte per second or more')
    if (bytesPerSecond === this.#bytesPerSecond) return
    const wasLimited = this.hasRateLimit
    this.#refill(nowMs)
    this.#bytesPerSecond = bytesPerSecond
    if (bytesPerSecond === null) return
    this.#availableBytes = wasLimited ? Math.min(this.#availableBytes, this.#capacity) : this.#capacity
    this.#refilledAtMs = nowMs
  }

  charge(bytes: number, nowMs: number): void {
    if (!this.hasRateLimit) return
    this.#refill(nowMs)
    this.#availableBytes -= bytes
  }

  /** Milliseconds until budget is available; 0 if it is now. */
  waitMs(nowMs: number): number {
    if (this.#bytesPerSecond === null) return 0
    this.#refill(nowMs)
    return this.#availableBytes >= 1
      ? 0
      : Math.ceil(((1 - this.#availableBytes) * 1_000) / this.#bytesPerSecond)
  }

  /** Whether the bucket is full. It then behaves like a new one, so the caller may discard it. */
  isFull(nowMs: number): boolean {
    this.#refill(nowMs)
    return this.#availableBytes >= this.#capacity
  }

  get #capacity(): number {
    return ((this.#bytesPerSecond ?? 0) * BURST_WINDOW_MS) / 1_000
  }

  #refill(nowMs: number): void {
    const elapsedMs = Math.max(0, nowMs - this.#refilledAtMs)
    this.#refilledAtMs = nowMs
    if (this.#bytesPerSecond === null) return
    this.#availableBytes = Math.min(
      this.#capacity,
      this.#availableBytes + (elapsedMs * this.#bytesPerSecond) / 1_000,
    )
  }
}
