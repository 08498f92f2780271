// Spaces the pieces of all uploads evenly. A token bucket would let a second's worth of bytes pass at full speed, which producers
// would see in their latency (OBJ-27).

/** Unused time counts for this long, so that late timers do not lower the rate. */
const SLACK_MS = 20

export class UploadPacer {
  /** The bytes that have passed ahead of the rate; negative for unused time. */
  #aheadBytes = 0
  #updatedAtMs = Number.NEGATIVE_INFINITY

  /** Returns how long the bytes must wait, which is 0 or at least 1 ms. */
  reserve(bytes: number, bytesPerSecond: number, nowMs: number): number {
    const bytesPerMs = bytesPerSecond / 1_000
    const paidBytes = (nowMs - this.#updatedAtMs) * bytesPerMs
    this.#aheadBytes = Math.max(this.#aheadBytes - paidBytes, -SLACK_MS * bytesPerMs) + bytes
    this.#updatedAtMs = nowMs
    return Math.max(0, Math.floor(this.#aheadBytes / bytesPerMs))
  }
}
