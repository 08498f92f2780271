// Estimates whether a group's lag in one partition is growing. The lag itself is a sawtooth that rises between commits, so this
// compares two smoother rates: that of the high watermark, and that of the committed offset over commit times.
import type { Offset } from './ids.ts'

export const LAG_SAMPLE_INTERVAL_MS = 5_000
/** Samples kept per partition, covering 30 s. */
const SAMPLES_MAX = 7
/** The number of latest samples (10 s) used for the recent produce rate, so that an older burst does not count as lag growth. */
const RECENT_SAMPLE_COUNT = 3
/** A longer gap between samples, as after a broker stall or a clock jump, resets the history. */
const SAMPLE_GAP_MAX_MS = 3 * LAG_SAMPLE_INTERVAL_MS
/** Older commit timestamps are ignored: they say nothing about the current consume rate. */
const COMMIT_AGE_MAX_MS = 30_000
/** Rates that differ by less than this fraction count as equal. */
const RATE_TOLERANCE = 0.02

export interface LagSample {
  /** When the sample was taken, on the group coordinator's clock. */
  readonly atMs: number
  readonly highWatermark: Offset
  readonly committedOffset: Offset
  /** When the committed offset was committed; null if there is none. */
  readonly committedAtMs: number | null
}

/** Appends a sample. The history is reset when the group has caught up or its committed offset has moved back. */
export function withSample(history: readonly LagSample[], sample: LagSample): readonly LagSample[] {
  if (sample.committedOffset >= sample.highWatermark) return []
  const last = history.at(-1)
  const continues =
    last !== undefined &&
    sample.atMs > last.atMs &&
    sample.atMs - last.atMs <= SAMPLE_GAP_MAX_MS &&
    sample.committedOffset >= last.committedOffset &&
    sample.highWatermark >= last.highWatermark
  return continues ? [...history.slice(1 - SAMPLES_MAX), sample] : [sample]
}

/** Offsets per second by which the lag grows; negative while it shrinks. null with fewer than two samples. */
export function lagGrowthPerSecond(history: readonly LagSample[]): number | null {
  if (history.length < 2) return null
  const produced = Math.min(produceRate(history), produceRate(history.slice(-RECENT_SAMPLE_COUNT)))
  const growth = produced - consumeRate(history)
  return Math.abs(growth) <= RATE_TOLERANCE * produced ? 0 : Number(growth.toPrecision(3))
}

function produceRate(samples: readonly LagSample[]): number {
  const [first, last] = [samples[0]!, samples.at(-1)!]
  return ((last.highWatermark - first.highWatermark) * 1_000) / (last.atMs - first.atMs)
}

/**
 * Offsets per second by which the committed offset has advanced. It measures between the times of the commits, not of the samples.
 * `pauseMs`, the longest time between two sampled commits, stands for the group's usual commit interval.
 */
function consumeRate(samples: readonly LagSample[]): number {
  const [first, last] = [samples[0]!, samples.at(-1)!]
  const timesMs = samples.map(({ atMs, committedAtMs }) =>
    committedAtMs === null || atMs - committedAtMs > COMMIT_AGE_MAX_MS ? atMs : committedAtMs,
  )
  // The group keeps consuming between commits, so only time beyond its usual commit interval counts as no progress.
  const pauseMs = Math.max(...timesMs.slice(1).map((timeMs, i) => timeMs - timesMs[i]!))
  const spanMs = Math.max(timesMs.at(-1)!, last.atMs - pauseMs) - timesMs[0]!
  return spanMs <= 0 ? 0 : ((last.committedOffset - first.committedOffset) * 1_000) / spanMs
}
