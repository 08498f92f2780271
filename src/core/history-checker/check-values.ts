// Checks that each offset has one value, each value has one offset, and each value that was read was also sent.
// The input is a history: the list of what test clients did and observed. A process is one such client.
//
// A finding's `key` names its partition. A *rank* is the index of an offset among all offsets that were observed in that partition, and an
// *event* is an index into the history.
import { type EmitAnomaly, EVIDENCE_ITEMS_MAX, formatHistoryValue, formatTruncatedList } from './anomaly.ts'
import type { SeenRecord } from './history.ts'
import { eventIndex, type HistoryIndex, type IndexedOperation, type ObservedLog } from './history-index.ts'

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
        if (writer === undefined) reportNeverSentRead(emit, { log, record, operation })
        else reportAbortedRead(emit, { log, record, operation, writer })
      }
    }
  }
}

interface SeenValue {
  readonly log: ObservedLog
  readonly record: SeenRecord
  readonly operation: IndexedOperation
}

function reportNeverSentRead(emit: EmitAnomaly, { log, record, operation }: SeenValue): void {
  const [offset, value] = record
  const event = eventIndex(operation)
  emit({
    name: 'phantom',
    key: log.key,
    process: operation.process,
    events: [event],
    evidence: { offset, value },
    message: `${log.key}: process ${operation.process} read ${formatHistoryValue(value)} at offset ${offset} (event ${event}), which no process has sent to this key.`,
  })
}

function reportAbortedRead(emit: EmitAnomaly, seen: SeenValue & { readonly writer: IndexedOperation }): void {
  const { log, record, operation, writer } = seen
  const [offset, value] = record
  const [event, sendEvent] = [eventIndex(operation), eventIndex(writer)]
  emit({
    name: 'G1a',
    key: log.key,
    process: operation.process,
    events: [sendEvent, event].toSorted((a, b) => a - b),
    evidence: { offset, value, sendEvent },
    message: `${log.key}: process ${operation.process} read ${formatHistoryValue(value)} at offset ${offset} (event ${event}), though its send had failed for sure (event ${sendEvent}).`,
  })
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
