// Checks what became of each value in a history, the list of what test clients did and observed. Each offset has one value, and each value
// one offset. A value that was read was also sent, one that was acknowledged is not lost, and no group member consumes one twice in
// committed transactions.
//
// A *process* is one client, an *event* is an index into the history, and a finding's `key` names its partition. A *rank* is the index of
// an offset among all offsets that were observed in that partition. The *final phase* is the end of a test, in which all faults are healed
// and the consumers catch up.
import { type AnomalyReport, type EmitAnomaly, EVIDENCE_ITEMS_MAX, formatTruncatedList } from './anomaly.ts'
import { formatHistoryValue, type HistoryValue, type SeenRecord } from './history.ts'
import {
  eventIndex,
  type HistoryIndex,
  type IndexedOperation,
  type LogCleanup,
  type ObservedLog,
} from './history-index.ts'

/** CHK-2: an offset with several values. */
export function checkOneValuePerOffset({ logsByPartition }: HistoryIndex, emit: EmitAnomaly): void {
  for (const { key, order } of logsByPartition.values()) {
    for (const rank of order.ranksWithConflictingValues()) {
      const offset = order.offsetAt(rank)
      const all = order.valuesAt(rank)
      const values = all.slice(0, EVIDENCE_ITEMS_MAX)
      const list = values.map(({ value, event }) => `${formatHistoryValue(value)} (event ${event})`)
      emit({
        name: 'inconsistent-offsets',
        key,
        process: null,
        events: values.map(({ event }) => event).toSorted((a, b) => a - b),
        evidence: { offset, values, count: all.length },
        message: `${key}: offset ${offset} holds different values: ${formatTruncatedList(list, all.length)}. An offset is given to one record only.`,
      })
    }
  }
}

/** CHK-5: a value at several offsets of its partition. */
export function checkDuplicates({ logsByPartition }: HistoryIndex, emit: EmitAnomaly): void {
  for (const { key, order } of logsByPartition.values()) {
    for (const [value, ranks] of order.duplicates) {
      const shown = ranks.slice(0, EVIDENCE_ITEMS_MAX)
      const offsets = shown.map((rank) => order.offsetAt(rank))
      emit({
        name: 'duplicate',
        key,
        process: null,
        events: shown.map((rank) => order.firstObservingEventIndex(value, rank)).toSorted((a, b) => a - b),
        evidence: { value, offsets, count: ranks.length },
        message: `${key}: ${formatHistoryValue(value)} was sent once and stands at the offsets ${formatTruncatedList(offsets, ranks.length)}.`,
      })
    }
  }
}

/** CHK-3: a read of a value whose send definitely failed. CHK-14: a read of a value never sent. One finding per value. */
export function checkReadsWereSent({ operations }: HistoryIndex, emit: EmitAnomaly): void {
  const reported = new Map<ObservedLog, Set<unknown>>()
  for (const operation of operations) {
    for (const { log, records } of operation.reads) {
      for (const record of records) {
        const writer = log.writerByValue.get(record[1])
        // A record is `[offset, value]`. A value whose send failed is reported only if the operation that read it succeeded (`ok`).
        if (writer !== undefined && (writer.type !== 'fail' || operation.type !== 'ok')) continue
        const values = reported.get(log) ?? new Set()
        reported.set(log, values)
        if (values.has(record[1])) continue
        values.add(record[1])
        emit(unsentRead(log, record, operation, writer))
      }
    }
  }
}

function unsentRead(
  { key }: ObservedLog,
  [offset, value]: SeenRecord,
  operation: IndexedOperation,
  writer: IndexedOperation | undefined,
): AnomalyReport {
  const { process } = operation
  const event = eventIndex(operation)
  const read = `${key}: process ${process} read ${formatHistoryValue(value)} at offset ${offset} (event ${event})`
  if (writer === undefined) {
    const message = `${read}, which no process has sent to this key.`
    return { name: 'phantom', key, process, events: [event], evidence: { offset, value }, message }
  }
  const sendEvent = eventIndex(writer)
  const events = [sendEvent, event].toSorted((a, b) => a - b)
  const message = `${read}, though its send had failed for sure (event ${sendEvent}).`
  return { name: 'G1a', key, process, events, evidence: { offset, value, sendEvent }, message }
}

/** CHK-12: reports a transaction that reads a value that it wrote itself and has not committed yet. */
export function checkPrecommittedReads({ operations }: HistoryIndex, emit: EmitAnomaly): void {
  for (const operation of operations) {
    if (operation.writes.length === 0) continue
    for (const { log, records } of operation.reads) {
      for (const [offset, value] of records) {
        if (log.writerByValue.get(value) !== operation) continue
        const event = eventIndex(operation)
        emit({
          name: 'precommitted-read',
          key: log.key,
          process: operation.process,
          events: [event],
          evidence: { offset, value },
          message: `${log.key}: the transaction of process ${operation.process} (event ${event}) read its own ${formatHistoryValue(value)} at offset ${offset} before it was committed.`,
        })
      }
    }
  }
}

/** The values already reported as lost writes, by partition log, so that they are not also reported as unread. */
type LostValues = ReadonlyMap<ObservedLog, ReadonlySet<HistoryValue>>

/**
 * CHK-4: reports a committed record that was never read, although a later one was. A value that appears at several offsets counts
 * as skipped only if all of them precede the last read, so that duplicates and conflicting offsets cause no false positives.
 */
export function checkLostWrites(
  { logsByPartition }: HistoryIndex,
  cleanup: LogCleanup,
  emit: EmitAnomaly,
): LostValues {
  const lost = new Map<ObservedLog, Set<HistoryValue>>()
  for (const log of logsByPartition.values()) {
    const { key, order, successfullyReadValues, writerByValue } = log
    // The furthest record that any process has read.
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
      if (cleanup.mayHaveRemoved(log, value)) continue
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
  cleanup: LogCleanup,
  lost: LostValues,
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
        if (lost.get(log)?.has(value) === true) continue
      }
      if (cleanup.mayHaveRemoved(log, value)) continue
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

interface ConsumedValue {
  readonly offset: number
  count: number
  /** The history indexes of the events that consumed the value; only the first `EVIDENCE_ITEMS_MAX`. */
  readonly eventIndexes: number[]
}

type ConsumeCounts = Map<ObservedLog, Map<HistoryValue, ConsumedValue>>

/** CHK-17: the committed transactions of a group consumer consume no record twice. */
export function checkConsumeCounts({ operations }: HistoryIndex, emit: EmitAnomaly): void {
  const counts = new Map<number, ConsumeCounts>()
  const subscribed = new Set<number>()
  for (const indexed of operations) {
    const { operation, process, type } = indexed
    if (operation.f === 'crash' || operation.f === 'assign') subscribed.delete(process)
    if (operation.f === 'subscribe' && type !== 'fail') subscribed.add(process)
    if (operation.f !== 'txn' || type !== 'ok' || !subscribed.has(process)) continue
    const byPartition: ConsumeCounts = counts.get(process) ?? new Map()
    counts.set(process, byPartition)
    for (const { log, records } of indexed.reads) {
      const byValue = byPartition.get(log) ?? new Map<HistoryValue, ConsumedValue>()
      byPartition.set(log, byValue)
      for (const [offset, value] of records) {
        const consumed = byValue.get(value) ?? { offset, count: 0, eventIndexes: [] }
        byValue.set(value, consumed)
        consumed.count++
        if (consumed.eventIndexes.length < EVIDENCE_ITEMS_MAX) consumed.eventIndexes.push(eventIndex(indexed))
      }
    }
  }
  for (const [process, byPartition] of counts) {
    for (const [{ key }, byValue] of byPartition) {
      for (const [value, { offset, count, eventIndexes }] of byValue) {
        if (count === 1) continue
        emit({
          name: 'consume-count',
          key,
          process,
          events: eventIndexes,
          evidence: { value, offset, count },
          message: `${key}: committed transactions of process ${process} consumed ${formatHistoryValue(value)} at offset ${offset} ${count} times (events ${formatTruncatedList(eventIndexes, count)}); exactly once is right.`,
        })
      }
    }
  }
}
