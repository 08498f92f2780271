// Chooses the timeout of an operation that is retried. A fixed timeout fails every attempt once a disk or a link needs longer than it
// allows. So this timeout follows the longest recent attempt, whether that attempt succeeded or timed out.
import type { Clock } from '../clock.ts'

/** The timeout is this multiple of the longest recent attempt, because an attempt may queue behind a similar one, and the times vary. */
const HEADROOM = 3
/** Enough for a dozen fsyncs of 5 s in a row. */
export const ADAPTIVE_TIMEOUT_MAX_MS = 60_000
/** A slow attempt is remembered for this multiple of its duration. Fast attempts prove nothing, because they may have needed no write. */
const MEMORY_FACTOR = 10

export class AdaptiveTimeout {
  readonly #clock: Pick<Clock, 'monotonicMs'>
  #longestMs = 0
  #forgetAtMs = 0

  constructor(clock: Pick<Clock, 'monotonicMs'>) {
    this.#clock = clock
  }

  /** The timeout for the next attempt: `minMs`, unless recent attempts were slow. */
  atLeast(minMs: number): number {
    if (this.#clock.monotonicMs() >= this.#forgetAtMs) return minMs
    return Math.max(minMs, Math.ceil(HEADROOM * this.#longestMs))
  }

  /** Records an attempt that ends now. */
  recordSince(startedAtMs: number): void {
    const nowMs = this.#clock.monotonicMs()
    const tookMs = Math.min(nowMs - startedAtMs, ADAPTIVE_TIMEOUT_MAX_MS / HEADROOM)
    const isForgotten = nowMs >= this.#forgetAtMs
    if (!isForgotten && tookMs < this.#longestMs / 2) return
    this.#longestMs = isForgotten ? tookMs : Math.max(tookMs, this.#longestMs)
    this.#forgetAtMs = nowMs + MEMORY_FACTOR * this.#longestMs
  }

  /** Makes one attempt, and records it. */
  async run<T>(minMs: number, attempt: (timeoutMs: number) => Promise<T>): Promise<T> {
    const startedAtMs = this.#clock.monotonicMs()
    try {
      return await attempt(this.atLeast(minMs))
    } finally {
      this.recordSince(startedAtMs)
    }
  }
}
