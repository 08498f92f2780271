// Decides which segments retention deletes, by age and by size: whole segments only, oldest first, and only below the last
// stable offset. Without a trusted clock, a segment's age counts from when this process first saw it.
import type { Offset } from '../../model/ids.ts'
import { type ArrivalMark, earliestArrivalMs, isPlausibleTime, markAfter } from './arrival-marks.ts'

export interface SegmentRetentionInfo {
  readonly baseOffset: Offset
  readonly endOffset: Offset
  readonly sizeBytes: number
  /** -1 if the segment has no records; null if the timestamp was not loaded. */
  readonly maxTimestampMs: number | null
  /** The monotonic time at which this process first saw the segment with all its current records. */
  readonly knownSinceMs: number
}

export interface RetentionLimits {
  readonly retentionMs: number | null
  readonly retentionBytes: number | null
}

export interface RetentionClockReading {
  readonly wallMs: number
  readonly monotonicMs: number
  readonly isTrusted: boolean
}

interface Arrivals {
  readonly arrivals?: readonly ArrivalMark[]
  /** The object store keeps the records, so those with an old timestamp need not stay for the retention after their arrival. */
  readonly deletesOnlyCopies?: boolean
}

export type TimedRetentionLimits = RetentionLimits & Arrivals & { readonly time: RetentionClockReading }

/**
 * Extrapolates the wall time to a later monotonic time, ignoring clock jumps since; null if the clock was not trusted. Rounded
 * down, because the state files store only integers.
 */
export function wallTimeAt(time: RetentionClockReading, monotonicMs: number): number | null {
  return time.isTrusted ? Math.floor(time.wallMs + monotonicMs - time.monotonicMs) : null
}

export type RetentionCause = 'retention.ms' | 'retention.bytes'

export interface RetentionPlan {
  readonly logStartOffset: Offset
  readonly cause: RetentionCause
  /** The number of segments to delete, which may include the active one. */
  readonly segments: number
  readonly sizeBytes: number
}

/**
 * The wall time from which the age of records counts: their newest timestamp or their arrival, whichever is later. If that is missing or in
 * the future, the next arrival mark stands in for it. Returns null if there is none yet.
 */
export function agesFromMs(
  { endOffset, maxTimestampMs }: { readonly endOffset: Offset; readonly maxTimestampMs: number },
  { arrivals = [], deletesOnlyCopies = false }: Arrivals,
  wallMs: number,
): number | null {
  const newestMs = Math.max(maxTimestampMs, deletesOnlyCopies ? -1 : earliestArrivalMs(arrivals, endOffset))
  if (maxTimestampMs >= 0 && isPlausibleTime(newestMs, wallMs)) return newestMs
  const mark = markAfter(arrivals, endOffset, wallMs)
  if (mark === undefined) return null
  return isPlausibleTime(maxTimestampMs, wallMs) ? Math.max(mark.timeMs, maxTimestampMs) : mark.timeMs
}

/** Whether a segment needs an arrival mark after it, without which each restart would begin its age anew. */
export function lacksAge(
  { baseOffset, endOffset, maxTimestampMs }: SegmentRetentionInfo,
  arrivals: readonly ArrivalMark[],
  wallMs: number,
): boolean {
  if (maxTimestampMs === null || baseOffset === endOffset) return false
  return agesFromMs({ endOffset, maxTimestampMs }, { arrivals }, wallMs) === null
}

/**
 * Whether all records of a segment are older than `retention.ms`. If the clock is not trusted, or nothing tells their time, the age counts
 * from `knownSinceMs`, so that nothing is deleted too early.
 */
export function isExpired(
  segment: SegmentRetentionInfo,
  limits: Omit<TimedRetentionLimits, 'retentionBytes'>,
): boolean {
  const { retentionMs, time } = limits
  const { maxTimestampMs, baseOffset, endOffset } = segment
  if (retentionMs === null || maxTimestampMs === null || baseOffset === endOffset) return false
  const fromMs = time.isTrusted ? agesFromMs({ endOffset, maxTimestampMs }, limits, time.wallMs) : null
  return (fromMs === null ? time.monotonicMs - segment.knownSinceMs : time.wallMs - fromMs) > retentionMs
}

/** Why retention deletes the oldest segment or object of a log, which has `leftBytes` after it; null if it stays. */
export function retentionCause(
  oldest: SegmentRetentionInfo,
  leftBytes: number,
  limits: TimedRetentionLimits,
): RetentionCause | null {
  if (isExpired(oldest, limits)) return 'retention.ms'
  return limits.retentionBytes !== null && leftBytes >= limits.retentionBytes ? 'retention.bytes' : null
}

/**
 * @param log `segments` in offset order. The last one is active; if it expires too, the log rolls.
 * @returns null if nothing is to be deleted.
 */
export function planRetention(
  log: {
    readonly segments: readonly SegmentRetentionInfo[]
    readonly logStartOffset: Offset
    /** The last stable offset, unless that waits for the repair of corrupt records. */
    readonly deletableBelow: Offset
  },
  limits: TimedRetentionLimits,
): RetentionPlan | null {
  const { segments, deletableBelow, logStartOffset } = log
  let leftBytes = segments.reduce((sum, { sizeBytes }) => sum + sizeBytes, 0)
  let plan: RetentionPlan | null = null
  let deletedBytes = 0
  for (const [i, segment] of segments.entries()) {
    const { baseOffset, endOffset, sizeBytes } = segment
    if (endOffset > deletableBelow || baseOffset === endOffset) break
    leftBytes -= sizeBytes
    const cause = retentionCause(segment, leftBytes, limits)
    if (cause === null) break
    deletedBytes += sizeBytes
    if (endOffset <= logStartOffset) continue
    plan = { logStartOffset: endOffset, cause, segments: i + 1, sizeBytes: deletedBytes }
  }
  return plan
}
