// Tells the history checker which records compaction may have removed, so that it does not report them as lost. A record is superseded once
// a later one has the same key.
//
// The checker reads a history of what test clients sent and read. Each sent record has a unique *value*, by which it is known.
import type { HistoryValue, TopicPartitionKey } from './history.ts'
import type { HistoryIndex, ObservedLog } from './history-index.ts'

/** Returns the key of the record with this value; null for records without a key, which compaction keeps. */
export type RecordKeyOf = (value: HistoryValue) => string | null

export type LogStartOffsets = ReadonlyMap<TopicPartitionKey, number>

export class SupersededRecords {
  readonly #recordKeyOf: RecordKeyOf | null
  /** For each partition and record key, the highest rank (index among the observed offsets) that the key may have had. */
  readonly #lastOffsetRankByKey = new Map<ObservedLog, ReadonlyMap<string, number>>()

  /** @param recordKeyOf returns the record key of a value; null if no topic is compacted */
  constructor(
    { logsByPartition }: HistoryIndex,
    recordKeyOf: RecordKeyOf | null,
    logStarts: LogStartOffsets,
  ) {
    this.#recordKeyOf = recordKeyOf
    if (recordKeyOf === null) return
    for (const log of logsByPartition.values()) {
      const last = new Map<string, number>()
      const track = (value: HistoryValue, rank: number): void => {
        const recordKey = recordKeyOf(value)
        if (recordKey !== null) last.set(recordKey, Math.max(rank, last.get(recordKey) ?? -1))
      }
      for (const value of log.successfullyReadValues) track(value, log.order.lastRankOf(value)!)
      visitRecordsBelowLogStart(log, logStarts.get(log.key) ?? 0, track)
      this.#lastOffsetRankByKey.set(log, last)
    }
  }

  mayBeCompactedAway(log: ObservedLog, value: HistoryValue): boolean {
    const rank = log.order.lastRankOf(value)
    return rank !== undefined && this.#isSupersededAt(log, value, rank)
  }

  /** Whether compaction may remove earlier copies of a value that was written several times. */
  mayCompactDuplicates(value: HistoryValue): boolean {
    return (this.#recordKeyOf?.(value) ?? null) !== null
  }

  /** Whether compaction may have removed every record strictly between two ranks (indexes among the observed offsets). */
  areAllSupersededBetween(log: ObservedLog, lowRank: number, highRank: number): boolean {
    if (this.#recordKeyOf === null) return false
    for (let rank = lowRank + 1; rank < highRank; rank++)
      if (!log.order.valuesAt(rank).every(({ value }) => this.#isSupersededAt(log, value, rank))) return false
    return true
  }

  /** Whether a later record has the same key. The last copy of a value supersedes its earlier copies. */
  #isSupersededAt(log: ObservedLog, value: HistoryValue, rank: number): boolean {
    const recordKey = this.#recordKeyOf?.(value) ?? null
    return recordKey !== null && (this.#lastOffsetRankByKey.get(log)!.get(recordKey) ?? -1) > rank
  }
}

/**
 * Visits the deleted records below the log start offset, which may have superseded earlier ones even if no client read them. A
 * value that was neither acknowledged nor read has no known rank (index among the observed offsets), so it counts as the last
 * deleted record.
 */
function visitRecordsBelowLogStart(
  { order, writerByValue }: ObservedLog,
  logStart: number,
  track: (value: HistoryValue, rank: number) => void,
): void {
  let deleted = 0
  while (deleted < order.length && order.offsetAt(deleted) < logStart) deleted++
  if (deleted === 0) return
  for (const [value, { type }] of writerByValue) {
    if (type === 'fail') continue
    // The deleted records have the ranks below `deleted`. Half a rank less than that lies after all of them, and before the first kept one.
    const rank = order.lastRankOf(value) ?? deleted - 0.5
    if (rank < deleted) track(value, rank)
  }
}
