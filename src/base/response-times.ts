/** With responses this many times slower than the fastest, a disk or a CPU is the limit, and more messages would slow it down. */
const SLOWDOWN_MAX = 3
/** A queue makes times vary. So this many long samples in a row that are this close together show a longer route. */
const NEW_ROUTE = { samples: 12, minMs: 10, spread: 1.25 } as const

/**
 * Splits the time of a repeated exchange into distance and work. The shortest sample is the distance, which overlapping exchanges
 * can hide. The rest is work, which only larger batches reduce.
 */
export class ResponseTimes {
  /** Infinity before the first sample. */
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

  /** How far apart exchanges should begin, so that they do not queue up at the other end, and about `overlapMax` overlap at most. */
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
