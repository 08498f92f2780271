// Helps a sender decide whether to overlap its requests, or to wait for a response and send a larger batch. It splits the measured time of
// an exchange (a request and its response) into two parts:
// - Distance is the latency of the network, estimated by the shortest sample. Overlapping exchanges can hide it.
// - Work is the rest, which is spent on a disk or a CPU. Only larger batches reduce it.

/** If the usual time is this multiple of the shortest, a disk or a CPU is the limit, and more messages would only slow it down. */
const SLOWDOWN_MAX = 3
/**
 * Detects that the network route has become longer, which the shortest sample alone would never show. Queueing makes times vary, so steady
 * long times count as a new distance: `samples` in a row, each at least `minMs`, and all within a factor of `spread`.
 */
const NEW_ROUTE = { samples: 12, minMs: 10, spread: 1.25 } as const

/** The measured times of one kind of exchange with one other party. */
export class ResponseTimes {
  /** The estimate of the distance; Infinity before the first sample. */
  shortestMs: number = Number.POSITIVE_INFINITY
  /** The median of the last three samples, which ignores a single pause. */
  usualMs: number = Number.POSITIVE_INFINITY
  #lastMs: number | null = null
  #beforeLastMs: number | null = null
  readonly #steadyRun = { count: 0, minMs: 0, maxMs: 0 }

  /** Whether the distance takes at least `minMs`, and a large part of the time. */
  isDistant(minMs: number): boolean {
    return this.shortestMs >= minMs && this.usualMs < SLOWDOWN_MAX * this.shortestMs
  }

  /**
   * The time to leave between the starts of two exchanges. It is long enough that they do not queue up at the other end, and that no more
   * than about `overlapMax` are in flight at once.
   */
  gapMs(overlapMax: number): number {
    return Math.ceil(Math.max(this.shortestMs / overlapMax, this.usualMs - this.shortestMs))
  }

  add(sampleMs: number): void {
    const lastMs = this.#lastMs ?? sampleMs
    const beforeLastMs = this.#beforeLastMs ?? sampleMs
    this.usualMs = Math.max(
      Math.min(lastMs, beforeLastMs),
      Math.min(Math.max(lastMs, beforeLastMs), sampleMs),
    )
    this.shortestMs = Math.min(this.shortestMs, sampleMs)
    this.#beforeLastMs = lastMs
    this.#lastMs = sampleMs
    this.#followRoute(sampleMs)
  }

  #followRoute(sampleMs: number): void {
    const run = this.#steadyRun
    run.minMs = Math.min(run.minMs, sampleMs)
    run.maxMs = Math.max(run.maxMs, sampleMs)
    if (run.maxMs > NEW_ROUTE.spread * run.minMs) {
      run.count = 0
      run.minMs = run.maxMs = sampleMs
    }
    const isLonger = run.minMs >= Math.max(NEW_ROUTE.minMs, NEW_ROUTE.spread * this.shortestMs)
    if (++run.count >= NEW_ROUTE.samples && isLonger) this.shortestMs = run.minMs
  }
}
