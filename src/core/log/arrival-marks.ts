// Tells when the records of a log arrived, where their timestamps do not (ADR 120). Retention counts from that time, so an imported record
// is not deleted at once, and a timestamp in the year 2100 does not keep a record forever. A log whose timestamps are right has no marks.
import type { Offset } from '../../model/ids.ts'
import { ARRIVAL_MARKS_MAX } from '../../model/limits.ts'

/** At this time of the leader, the log ended at this offset. The records below it arrived no later, and the others no earlier. */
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
