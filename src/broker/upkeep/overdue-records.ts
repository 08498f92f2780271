// Finds expired records in a segment or object that retention cannot delete yet, because it also has young records. A segment spans that
// long if the retention was lowered, if a new replica copied it in one go, or if compaction merged it. The log start then moves into it.
import {
  agesFromMs,
  firstOffsetArrivedSince,
  isPlausibleTime,
  markAfter,
  type RetentionPlan,
  segmentSpanMs,
  type TimedRetentionLimits,
} from '../../core/log/retention.ts'
import type { TimestampAndOffset } from '../../io/storage/partition-log/timestamp-lookup.ts'
import { VltavaError } from '../../model/errors.ts'
import type { Offset } from '../../model/ids.ts'
import type { LeaderRole } from '../partition/leader-role.ts'
import { findTimestamp } from '../partition/timestamp-search.ts'

/** Damage is reported and repaired elsewhere, and the next check repeats a search that a deletion has overtaken. */
const IGNORED_ERRORS: readonly string[] = ['CORRUPT_MESSAGE', 'REMOTE_OBJECT_DAMAGED', 'OFFSET_NOT_AVAILABLE']

export class OverdueRecords {
  /** Spares each check a read of the log. */
  readonly #firstRecords = new WeakMap<LeaderRole, TimestampAndOffset>()

  /** Returns null if nothing is to be deleted. */
  async plan(
    role: LeaderRole,
    limits: TimedRetentionLimits,
  ): Promise<Pick<RetentionPlan, 'logStartOffset' | 'cause'> | null> {
    try {
      const logStartOffset = await this.#expiredBelow(role, limits)
      return logStartOffset > role.log.logStartOffset ? { logStartOffset, cause: 'retention.ms' } : null
    } catch (error) {
      if (error instanceof VltavaError && (role.hasEnded || IGNORED_ERRORS.includes(error.code))) return null
      throw error
    }
  }

  async #expiredBelow(role: LeaderRole, { retentionMs, time }: TimedRetentionLimits): Promise<Offset> {
    if (retentionMs === null || !time.isTrusted) return 0
    const first = await this.#firstRecord(role)
    if (first === null) return 0
    const { marks } = role.log.arrivals
    const expiredBeforeMs = Math.ceil(time.wallMs - retentionMs)
    const record = { endOffset: first.offset + 1, maxTimestampMs: first.timestampMs }
    const fromMs = agesFromMs(record, { arrivals: marks }, time.wallMs)
    // A start inside a segment costs every replica a checkpoint, so ordinary segments get the time to expire as a whole.
    if (fromMs === null || fromMs >= expiredBeforeMs - 2 * segmentSpanMs(retentionMs)) return 0
    // A search by time would stop at a timestamp in the future.
    if (!isPlausibleTime(first.timestampMs, time.wallMs))
      return Math.min(role.deletableBelow, markAfter(marks, record.endOffset, time.wallMs)!.offset)
    const endOffset = Math.min(role.deletableBelow, firstOffsetArrivedSince(marks, expiredBeforeMs))
    return (await findTimestamp(role, { timestampMs: expiredBeforeMs, endOffset }))?.offset ?? endOffset
  }

  async #firstRecord(role: LeaderRole): Promise<TimestampAndOffset | null> {
    const { deletableBelow: endOffset, log } = role
    if (endOffset <= log.logStartOffset) return null
    const known = this.#firstRecords.get(role)
    if (known !== undefined && known.offset >= log.logStartOffset) return known
    const first = await findTimestamp(role, { timestampMs: 0, endOffset })
    if (first !== null) this.#firstRecords.set(role, first)
    return first
  }
}
