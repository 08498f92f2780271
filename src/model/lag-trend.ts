// The trend of a group's lag in one partition. The lag itself is a sawtooth, which rises between two commits even while the group
// catches up. So the trend compares two rates that have no such noise: that of the high watermark, and that of the committed
// offset by the times of its commits.
import type { Offset } from './ids.ts'

export const LAG_SAMPLE_INTERVAL_MS = 5_000
/** Six intervals: the trend looks back 30 s. */
const SAMPLES_MAX = 7
/** Two intervals. A burst that is older than these no longer counts as growth. */
const RECENT_SAMPLES = 3
/** A longer pause between two samples, as after a stall of the broker or a jump of its clock, starts a new history. */
const SAMPLE_GAP_MAX_MS = 3 * LAG_SAMPLE_INTERVAL_MS
/** An older commit ended an earlier period of work, and says nothing about the present rate. */
const COMMIT_AGE_MAX_MS = 30_000
/** Rates that differ by less than this share count as equal. */
const RATE_TOLERANCE = 0.02

export interface LagSample {
  /** By the clock of the coordinator, like `committedAtMs`. */
  readonly atMs: number
  readonly highWatermark: Offset
  readonly committedOffset: Offset
  /** null without a committed offset. */
  readonly committedAtMs: number | null
}

/** The history with a new sample, oldest first. It starts anew once the group has caught up or moved back. */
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
  const produced = Math.min(produceRate(history), produceRate(history.slice(-RECENT_SAMPLES)))
  const growth = produced - consumeRate(history)
  return Math.abs(growth) <= RATE_TOLERANCE * produced ? 0 : Number(growth.toPrecision(3))
}

function produceRate(samples: readonly LagSample[]): number {
  const [first, last] = [samples[0]!, samples.at(-1)!]
  return ((last.highWatermark - first.highWatermark) * 1_000) / (last.atMs - first.atMs)
}

function consumeRate(samples: readonly LagSample[]): number {
  const [first, last] = [samples[0]!, samples.at(-1)!]
  const timesMs = samples.map(({ atMs, committedAtMs }) =>
    committedAtMs === null || atMs - committedAtMs > COMMIT_AGE_MAX_MS ? atMs : committedAtMs,
  )
  // The group works on after its last commit, so a silence counts against it only beyond its usual pause between commits.
  const pauseMs = Math.max(...timesMs.slice(1).map((timeMs, i) => timeMs - timesMs[i]!))
  const spanMs = Math.max(timesMs.at(-1)!, last.atMs - pauseMs) - timesMs[0]!
  return spanMs <= 0 ? 0 : ((last.committedOffset - first.committedOffset) * 1_000) / spanMs
}
