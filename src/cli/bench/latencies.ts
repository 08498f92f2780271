import { createHistogram } from 'node:perf_hooks'

export interface LatencySummary {
  readonly p50Ms: number
  readonly p90Ms: number
  readonly p99Ms: number
  readonly p999Ms: number
  readonly maxMs: number
  /** Record counts per latency bucket, without leading and trailing empty buckets. Bucket bounds double. */
  readonly histogram: readonly { readonly belowMs: number; readonly records: number }[]
}

const FIRST_BUCKET_MS = 0.125

export class Latencies {
  /** An HdrHistogram of microseconds with three significant digits. It accepts only positive integers. */
  readonly #microsecondHistogram = createHistogram()
  /** Power-of-two bucket counts, kept here because Node's histogram does not expose its buckets. */
  readonly #bucketCounts = new Float64Array(33)

  add(ms: number): void {
    this.#microsecondHistogram.record(Math.max(1, Math.round(ms * 1_000)))
    this.#bucketCounts[32 - Math.clz32(Math.max(0, ms) / FIRST_BUCKET_MS)]!++
  }

  summary(): LatencySummary | null {
    if (this.#microsecondHistogram.count === 0) return null
    const at = (percent: number): number => this.#microsecondHistogram.percentile(percent) / 1_000
    const histogram = [...this.#bucketCounts]
      .map((records, i) => ({ belowMs: FIRST_BUCKET_MS * 2 ** i, records }))
      .slice(this.#bucketCounts.findIndex(Boolean), this.#bucketCounts.findLastIndex(Boolean) + 1)
    return { p50Ms: at(50), p90Ms: at(90), p99Ms: at(99), p999Ms: at(99.9), maxMs: at(100), histogram }
  }
}
