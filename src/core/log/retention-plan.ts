// Decides which segments retention deletes, by age and by size: whole segments only, oldest first, and only below the last
// stable offset. Without a trusted timestamp, a segment's age counts from when this process first saw it.
import type { Offset } from '../../model/ids.ts'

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

/** A record timestamp further ahead of the broker's clock than this is not trusted. */
export const TIMESTAMP_AHEAD_MAX_MS = 60 * 60 * 1000

/**
 * Whether a segment's newest record is older than `retention.ms`. If that timestamp is missing or untrusted (a wrong broker or
 * producer clock), the age counts from `knownSinceMs`. So nothing is deleted too early, and a timestamp in the year 2100 does not
 * keep a segment forever.
 */
export function isExpired(
  segment: SegmentRetentionInfo,
  { retentionMs, time }: { readonly retentionMs: number | null; readonly time: RetentionClockReading },
): boolean {
  const { maxTimestampMs, baseOffset, endOffset } = segment
  if (retentionMs === null || maxTimestampMs === null || baseOffset === endOffset) return false
  const isTimestampTrusted =
    time.isTrusted && maxTimestampMs >= 0 && maxTimestampMs <= time.wallMs + TIMESTAMP_AHEAD_MAX_MS
  const ageMs = isTimestampTrusted ? time.wallMs - maxTimestampMs : time.monotonicMs - segment.knownSinceMs
  return ageMs > retentionMs
}

/** Why retention deletes the oldest segment or object of a log, which has `leftBytes` after it; null if it stays. */
export function retentionCause(
  oldest: SegmentRetentionInfo,
  leftBytes: number,
  limits: RetentionLimits & { readonly time: RetentionClockReading },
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
  limits: RetentionLimits & { readonly time: RetentionClockReading },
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
