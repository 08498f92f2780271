// The rules of retention. It deletes by age and by size: whole segments only, oldest first, and only below the last stable offset. Without
// a trusted clock, a segment's age counts from when this process first saw it.
//
// Two things support it. *Arrival marks* tell the age of records whose timestamps do not, and a log rolls early if its segments would be
// too large or too long for its retention.
import type { Offset } from '../../model/ids.ts'
import { ARRIVAL_MARKS_MAX } from '../../model/limits.ts'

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
  /**
   * Whether the broker trusts its wall clock, after comparing it with the controllers' clocks, its monotonic clock and its newest records.
   */
  readonly isTrusted: boolean
}

interface Arrivals {
  readonly arrivals?: readonly ArrivalMark[]
  /** The object store keeps the records, so those with an old timestamp need not stay for the retention after their arrival. */
  readonly deletesOnlyCopies?: boolean
}

export type TimedRetentionLimits = RetentionLimits & Arrivals & { readonly time: RetentionClockReading }

export type RetentionCause = 'retention.ms' | 'retention.bytes'

export interface RetentionPlan {
  readonly logStartOffset: Offset
  readonly cause: RetentionCause
  /** The number of segments to delete, which may include the active one. */
  readonly segments: number
  readonly sizeBytes: number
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
 * Extrapolates the wall time to a later monotonic time, ignoring clock jumps since; null if the clock was not trusted. Rounded
 * down, because the state files store only integers.
 */
export function wallTimeAt(time: RetentionClockReading, monotonicMs: number): number | null {
  return time.isTrusted ? Math.floor(time.wallMs + monotonicMs - time.monotonicMs) : null
}

/**
 * At this time of the leader, the log ended at this offset. The records below it arrived no later, and the others no earlier.
 *
 * Marks tell when the records of a log arrived, where their timestamps do not (ADR 120). Retention counts from that time, so an imported
 * record is not deleted at once, and a timestamp in the year 2100 does not keep a record forever. A log whose timestamps are right has no
 * marks.
 */
export interface ArrivalMark {
  readonly offset: Offset
  readonly timeMs: number
}

/** A time further ahead of the broker's clock than this is not trusted. */
export const TIMESTAMP_AHEAD_MAX_MS = 60 * 60 * 1000

/** Each mark costs every replica an fsync, so a stream of old records gets at most one in this time. */
const TOLERANCE_MIN_MS = 1_000
const TOLERANCE_MAX_MS = 10 * 60 * 1000
const TOLERANCES_PER_RETENTION = 100

export function isPlausibleTime(timeMs: number, wallMs: number): boolean {
  return timeMs <= wallMs + TIMESTAMP_AHEAD_MAX_MS
}

/** Whether neither the timestamp of an appended batch nor the log's last mark tells that the batch arrived at about `wallMs`. */
export function needsMark(
  marks: readonly ArrivalMark[],
  maxTimestampMs: number,
  wallMs: number,
  retentionMs: number | null,
): boolean {
  const shareMs = (retentionMs ?? Number.POSITIVE_INFINITY) / TOLERANCES_PER_RETENTION
  const toleranceMs = Math.min(TOLERANCE_MAX_MS, Math.max(TOLERANCE_MIN_MS, shareMs))
  if (maxTimestampMs >= wallMs - toleranceMs && isPlausibleTime(maxTimestampMs, wallMs)) return false
  const last = marks.at(-1)
  return last === undefined || Math.abs(wallMs - last.timeMs) > toleranceMs
}

/**
 * Adds a mark at the end of the log, and drops those that no longer concern any record. If there are too many, the two that are closest in
 * time become one with the earlier offset and the later time. That can only make records look younger.
 */
export function withMark(
  marks: readonly ArrivalMark[],
  mark: ArrivalMark,
  logStartOffset: Offset,
): ArrivalMark[] {
  const all = [...marks.filter(({ offset }) => offset <= mark.offset), mark]
  const kept = all.filter((_, i) => (all[i + 1]?.offset ?? Number.POSITIVE_INFINITY) > logStartOffset)
  if (kept.length <= ARRIVAL_MARKS_MAX) return kept
  // The span begins at the mark before the pair, because the first of the pair may stand for earlier marks already.
  const spanMs = (i: number): number => Math.abs(kept[i + 1]!.timeMs - kept[i - 1]!.timeMs)
  let closest = 1
  for (let i = 2; i < kept.length - 2; i++) if (spanMs(i) < spanMs(closest)) closest = i
  const { offset, timeMs } = kept[closest]!
  return kept.toSpliced(closest, 2, { offset, timeMs: Math.max(timeMs, kept[closest + 1]!.timeMs) })
}

/** The record before `endOffset` arrived at or after this time; -1 if no mark tells. */
export function earliestArrivalMs(marks: readonly ArrivalMark[], endOffset: Offset): number {
  return marks.findLast(({ offset }) => offset < endOffset)?.timeMs ?? -1
}

/** The first mark by which all records below `endOffset` had arrived. It skips the marks of a clock that was ahead, or had gone back. */
export function markAfter(
  marks: readonly ArrivalMark[],
  endOffset: Offset,
  wallMs: number,
): ArrivalMark | undefined {
  const earliestMs = earliestArrivalMs(marks, endOffset)
  const minMs = isPlausibleTime(earliestMs, wallMs) ? earliestMs : -1
  return marks.find(
    ({ offset, timeMs }) => offset >= endOffset && timeMs >= minMs && isPlausibleTime(timeMs, wallMs),
  )
}

/** The offset from which on the records arrived at or after the time; Infinity if no mark says so. */
export function firstOffsetArrivedSince(marks: readonly ArrivalMark[], sinceMs: number): Offset {
  return marks.find(({ timeMs }) => timeMs >= sinceMs)?.offset ?? Number.POSITIVE_INFINITY
}

/**
 * A segment is not reduced below the disk's size divided by this number. So the smaller size adds at most about a thousand segments to a
 * disk, however long a backlog grows.
 */
const SEGMENTS_PER_DISK = 1_024
/** A segment is not reduced below `retention.bytes` divided by this number, because a log with a large limit needs no smaller ones. */
const SEGMENTS_PER_RETENTION = 16
/** A segment is not reduced below this size, because each roll costs several fsyncs. */
const ROLL_MIN_BYTES = 256 * 1024
/** The first record of a segment outlives `retention.ms` by the time that the segment spans, which is that retention divided by this. */
const SPANS_PER_RETENTION = 10
/** A tiny retention must not make a segment of each batch. */
const SPAN_MIN_MS = 60_000

interface SegmentSizeSettings {
  readonly segmentBytes: number
  readonly cleanupDeletes: boolean
  readonly retentionBytes: number | null
  /** `retention.wait.for.queues`: retention stops at the first record that a queue (share group) of the topic has not finished. */
  readonly retentionWaitsForQueues: boolean
}

/**
 * Returns the size at which the active segment rolls, which can be less than `segment.bytes`. Retention frees only whole segments, and
 * retention by size never deletes the newest one. With segments of 1 GiB, a log could fill a small disk and stay there, far above its size
 * limit (JOB-04). So a log that depends on retention to free space gets segments in proportion to its disk.
 *
 * The size is reduced only for a log whose cleanup policy deletes, and which has a size limit or waits for its queues. A queue's log counts
 * even without a size limit, because it may be given one once the disk is full.
 * @param diskBytes the total size of the disk; undefined if it is unknown
 */
export function segmentRollBytes(settings: SegmentSizeSettings, diskBytes: number | undefined): number {
  const { segmentBytes, cleanupDeletes, retentionBytes, retentionWaitsForQueues } = settings
  if (!diskBytes || !cleanupDeletes || (retentionBytes === null && !retentionWaitsForQueues))
    return segmentBytes
  const retainedBytes = Math.min(retentionBytes ?? 0, diskBytes)
  return Math.min(
    segmentBytes,
    Math.max(ROLL_MIN_BYTES, diskBytes / SEGMENTS_PER_DISK, retainedBytes / SEGMENTS_PER_RETENTION),
  )
}

/** The longest time that a segment should span under this retention. */
export function segmentSpanMs(retentionMs: number): number {
  return Math.max(SPAN_MIN_MS, retentionMs / SPANS_PER_RETENTION)
}

/** Returns the age at which the active segment rolls. It is not reduced for a queue, whose backlog would have ever more segments. */
export function segmentRollMs(
  settings: SegmentSizeSettings & { readonly segmentMs: number; readonly retentionMs: number | null },
): number {
  const { segmentMs, cleanupDeletes, retentionMs, retentionWaitsForQueues } = settings
  if (!cleanupDeletes || retentionMs === null || retentionWaitsForQueues) return segmentMs
  return Math.min(segmentMs, segmentSpanMs(retentionMs))
}
