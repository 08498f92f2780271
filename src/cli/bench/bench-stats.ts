// Measures the throughput and the latencies of a benchmark, and formats them for the progress line and the report.

import { createHistogram } from 'node:perf_hooks'
import { formatByteSize, formatCount, plural } from '../../base/display.ts'
import { formatSeconds } from '../terminal/output.ts'

const HISTOGRAM_BAR_COLUMNS = 40

interface BenchResult {
  readonly records: number
  /** Uncompressed bytes of keys and values. */
  readonly bytes: number
  readonly durationMs: number
  readonly recordsPerSecond: number
  readonly bytesPerSecond: number
  readonly clientProcessorMs: number
  readonly failed: number
  readonly latency: LatencySummary | null
}

/** Counts what a benchmark has completed. Timing starts at construction. */
export class BenchStats {
  records = 0
  bytes = 0
  failed = 0
  readonly latencies = new Latencies()
  readonly #startMs = performance.now()
  readonly #startCpuUsage = process.cpuUsage()

  /** Counts a completed record, measuring its latency from its scheduled send time. */
  record(bytes: number, dueMs: number): void {
    this.records++
    this.bytes += bytes
    this.latencies.add(performance.now() - dueMs)
  }

  result(): BenchResult {
    const { records, bytes, failed } = this
    const durationMs = Math.max(1, Math.round(performance.now() - this.#startMs))
    const { user, system } = process.cpuUsage(this.#startCpuUsage)
    return {
      records,
      bytes,
      durationMs,
      recordsPerSecond: Math.round((records * 1_000) / durationMs),
      bytesPerSecond: Math.round((bytes * 1_000) / durationMs),
      clientProcessorMs: Math.round((user + system) / 1_000),
      failed,
      latency: this.latencies.summary(),
    }
  }
}

interface LatencySummary {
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

function rateText({ records, durationMs, recordsPerSecond, bytesPerSecond }: BenchResult): string {
  return `${plural(records, 'record')} in ${formatSeconds(durationMs)}: ${formatCount(recordsPerSecond)}/s, ${formatByteSize(bytesPerSecond)}/s`
}

export function progressText(result: BenchResult): string {
  return rateText(result) + (result.latency === null ? '' : `, p99 ${msText(result.latency.p99Ms)}`)
}

export function reportText(result: BenchResult, completionLabel: string): string {
  const { latency, failed } = result
  const lines = [
    `${completionLabel} ${rateText(result)}`,
    `processor time of this client: ${formatSeconds(result.clientProcessorMs)}`,
  ]
  if (failed > 0) lines.push(`not ${completionLabel}: ${plural(failed, 'record')}`)
  if (latency !== null) {
    const { p50Ms, p90Ms, p99Ms, p999Ms, maxMs, histogram } = latency
    const percentiles = Object.entries({ p50: p50Ms, p90: p90Ms, p99: p99Ms, 'p99.9': p999Ms, max: maxMs })
    lines.push(`latency: ${percentiles.map(([name, ms]) => `${name} ${msText(ms)}`).join(', ')}`, '')
    const most = Math.max(...histogram.map(({ records }) => records))
    for (const { belowMs, records } of histogram) {
      // Round the histogram bar up, so that even a single slow record is visible.
      const bar = '#'.repeat(Math.ceil((records / most) * HISTOGRAM_BAR_COLUMNS))
      lines.push(
        `${`< ${belowMs} ms`.padStart(11)}  ${formatCount(records).padStart(formatCount(most).length)}  ${bar}`.trimEnd(),
      )
    }
  }
  return lines.join('\n')
}

function msText(ms: number): string {
  return `${ms < 100 ? ms.toPrecision(3) : formatCount(ms)} ms`
}
