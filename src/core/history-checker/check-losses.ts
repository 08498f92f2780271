// Finds lost records in a history, the list of what test clients sent and read. Each value is sent to a partition only once, so it
// identifies its record. The rank of an offset is its index among all offsets that were observed in the partition. The final phase is the
// end of a test, in which all faults are healed and the consumers catch up.
import { type EmitAnomaly, EVIDENCE_ITEMS_MAX, formatHistoryValue, formatTruncatedList } from './anomaly.ts'
import type { HistoryValue } from './history.ts'
import { eventIndex, type HistoryIndex, type ObservedLog } from './history-index.ts'
import type { LogStartOffsets, SupersededRecords } from './superseded.ts'

/** The values already reported as lost writes, by partition log, so that they are not also reported as unread. */
export type LostValues = ReadonlyMap<ObservedLog, ReadonlySet<HistoryValue>>

/** The log start offsets and superseded records, which tell whether retention or compaction may have removed a record. */
export interface LogCleanupState {
  readonly logStarts: LogStartOffsets
  readonly superseded: SupersededRecords
}

/** Whether retention or compaction may have removed the record, so that its absence is no loss. */
function mayHaveBeenCleanedUp(
  log: ObservedLog,
  value: HistoryValue,
  { logStarts, superseded }: LogCleanupState,
): boolean {
  const rank = log.order.lastRankOf(value)
  const isBelow = rank !== undefined && log.order.offsetAt(rank) < (logStarts.get(log.key) ?? 0)
  return isBelow || superseded.mayBeCompactedAway(log, value)
}

/**
 * CHK-4: reports a committed record that was never read, although a later one was. A value that appears at several offsets counts
 * as skipped only if all of them precede the last read, so that duplicates and conflicting offsets cause no false positives.
 */
export function checkLostWrites(
  { logsByPartition }: HistoryIndex,
  cleanup: LogCleanupState,
  emit: EmitAnomaly,
): LostValues {
  const lost = new Map<ObservedLog, Set<HistoryValue>>()
  for (const log of logsByPartition.values()) {
    const { key, order, successfullyReadValues, writerByValue } = log
    let lastReadRank = -1
    let lastReadValue: HistoryValue = ''
    for (const value of successfullyReadValues) {
      const rank = order.firstRankOf(value)!
      if (rank <= lastReadRank) continue
      lastReadRank = rank
      lastReadValue = value
    }
    for (const value of order.values()) {
      const writer = writerByValue.get(value)
      if (
        order.lastRankOf(value)! > lastReadRank ||
        successfullyReadValues.has(value) ||
        writer?.isCommitted !== true
      )
        continue
      if (mayHaveBeenCleanedUp(log, value, cleanup)) continue
      const values = lost.get(log) ?? new Set()
      lost.set(log, values.add(value))
      const [offset, sendEvent] = [order.offsetAt(order.firstRankOf(value)!), eventIndex(writer)]
      const readUpTo = [order.offsetAt(lastReadRank), lastReadValue] as const
      const how = writer.type === 'ok' ? 'was acknowledged' : 'has taken place, as other reads show,'
      emit({
        name: 'lost-write',
        key,
        process: writer.process,
        events: [sendEvent],
        evidence: { value, offset, sendEvent, readUpTo },
        message: `${key}: ${formatHistoryValue(value)} ${how} at offset ${offset} (event ${sendEvent}); readers got as far as offset ${readUpTo[0]}, but no process ever read it.`,
      })
    }
  }
  return lost
}

/**
 * CHK-13: each acknowledged value must be read by the end of the final phase. If that phase read a partition from the beginning,
 * it must also find every value that was read earlier: a record must not disappear once it was seen.
 * @returns the number of acknowledged values that were never read
 */
export function checkUnreadValues(
  history: HistoryIndex,
  cleanup: LogCleanupState & { readonly lost: LostValues },
  emit: EmitAnomaly,
): number {
  const reread = finalPhaseReads(history)
  let unseenCount = 0
  for (const log of history.logsByPartition.values()) {
    const finalReads = reread.get(log.key)
    const unseen: { readonly value: HistoryValue; readonly event: number }[] = []
    for (const [value, writer] of log.writerByValue) {
      if (!writer.isCommitted) continue
      // A value that was read is missing only if the final phase re-read its partition without finding it. One that was never read is
      // missing if it was acknowledged, and is not already reported as a lost write.
      if (log.successfullyReadValues.has(value)) {
        if (finalReads === undefined || finalReads.has(value)) continue
      } else {
        if (writer.type !== 'ok') continue
        unseenCount++
        if (cleanup.lost.get(log)?.has(value) === true) continue
      }
      if (mayHaveBeenCleanedUp(log, value, cleanup)) continue
      unseen.push({ value, event: eventIndex(writer) })
    }
    if (history.finalReadsStartEvent === null || unseen.length === 0) continue
    const list = unseen.slice(0, EVIDENCE_ITEMS_MAX)
    const values = list.map(({ value, event }) => `${formatHistoryValue(value)} (event ${event})`)
    emit({
      name: 'unseen',
      key: log.key,
      process: null,
      events: list.map(({ event }) => event).toSorted((a, b) => a - b),
      evidence: { values: list, count: unseen.length },
      message: `${log.key}: the final phase ended without a read of ${formatTruncatedList(values, unseen.length)}: lost, or not readable any more.`,
    })
  }
  return unseenCount
}

/** The values read at the end of the test (the final phase), in partitions that were re-read from the beginning. */
function finalPhaseReads({
  operations,
  finalReadsStartEvent,
}: HistoryIndex): ReadonlyMap<string, ReadonlySet<HistoryValue>> {
  const reread = new Map<string, Set<HistoryValue>>()
  if (finalReadsStartEvent === null) return reread
  for (const { invocationEvent, operation, type, reads } of operations) {
    if (invocationEvent.index < finalReadsStartEvent.index || type !== 'ok') continue
    const rewound = 'keys' in operation && operation.seekToBeginning === true ? operation.keys : []
    // A partition that has lost all its records appears in no read.
    for (const key of rewound) if (!reread.has(key)) reread.set(key, new Set())
    for (const { log, records } of reads) for (const [, value] of records) reread.get(log.key)?.add(value)
  }
  return reread
}
