// Turns a history, the list of what test clients did and observed, into the form that all checks share. The first pass pairs each
// operation's invocation with its outcome: `ok`, `fail`, or `info` for an unknown one. The second pass reconstructs the log of each
// partition from the offsets that were acknowledged or read.
import { VltavaError } from '../../model/errors.ts'
import { formatHistoryValue } from './anomaly.ts'
import { EventOrderValidator } from './event-order-validator.ts'
import type {
  HistoryEvent,
  HistoryOperation,
  HistoryValue,
  SeenRecord,
  TopicPartitionKey,
} from './history.ts'
import { VersionOrder } from './version-order.ts'

/** The log of one partition, reconstructed from the history. */
export interface ObservedLog {
  readonly key: TopicPartitionKey
  /** The operation that sent each value, with any outcome. */
  readonly writerByValue: Map<HistoryValue, IndexedOperation>
  readonly successfullyReadValues: Set<HistoryValue>
  readonly order: VersionOrder
}

interface PartitionReads {
  readonly log: ObservedLog
  readonly records: readonly SeenRecord[]
}

export interface PartitionWrite {
  readonly log: ObservedLog
  readonly value: HistoryValue
  readonly offset: number | null
}

export interface IndexedOperation {
  readonly process: number
  readonly invocationEvent: HistoryEvent
  /** The event that completed the operation; null if it never completed. */
  readonly completionEvent: HistoryEvent | null
  /** The operation with its results from the completion event, or as invoked if it never completed. */
  readonly operation: HistoryOperation
  readonly type: 'ok' | 'info' | 'fail'
  readonly reads: readonly PartitionReads[]
  readonly writes: readonly PartitionWrite[]
  /** Whether the operation is known to have taken effect: it completed as `ok`, or one of its values was read. */
  isCommitted: boolean
}

export interface HistoryIndex {
  readonly events: readonly HistoryEvent[]
  /** In invocation order. */
  readonly operations: readonly IndexedOperation[]
  /** In completion order. */
  readonly completedOperations: readonly IndexedOperation[]
  readonly logsByPartition: ReadonlyMap<TopicPartitionKey, ObservedLog>
  /** The final reads begin after all faults are healed; null if the history has none. */
  readonly finalReadsStartEvent: HistoryEvent | null
}

/** The index of an operation's completion event, or of its invocation if it never completed. */
export function eventIndex(operation: IndexedOperation): number {
  return (operation.completionEvent ?? operation.invocationEvent).index
}

/** @throws VltavaError INVALID_ARGUMENT if the history is malformed, or a value was sent twice to one partition */
export function indexHistory(events: readonly HistoryEvent[]): HistoryIndex {
  const completions = completionsByInvocation(events)
  const builder = new IndexBuilder()
  const operations: IndexedOperation[] = []
  const byInvocation = new Map<number, IndexedOperation>()
  let finalReadsStartEvent: HistoryEvent | null = null
  for (const event of events) {
    if (event.type !== 'invoke') continue
    const indexed = builder.add(event, completions.get(event.index) ?? null)
    operations.push(indexed)
    byInvocation.set(event.index, indexed)
    if (event.operation.f === 'final-phase') finalReadsStartEvent ??= event
  }
  builder.reconstructLogs(operations)
  return {
    events,
    operations,
    completedOperations: [...completions.keys()].map((invocation) => byInvocation.get(invocation)!),
    logsByPartition: builder.logsByPartition,
    finalReadsStartEvent,
  }
}

/** Maps the index of each invocation event to its completion event. The entries are in completion order. */
function completionsByInvocation(events: readonly HistoryEvent[]): ReadonlyMap<number, HistoryEvent> {
  const validator = new EventOrderValidator()
  const completions = new Map<number, HistoryEvent>()
  for (const event of events) {
    const invoked = validator.pendingInvocations.get(event.process)
    const problem = validator.add(event)
    if (problem !== null) throw new VltavaError('INVALID_ARGUMENT', `Event ${event.index}: ${problem}.`)
    if (event.type !== 'invoke') completions.set(invoked!.index, event)
  }
  return completions
}

class IndexBuilder {
  readonly logsByPartition = new Map<TopicPartitionKey, ObservedLog>()

  add(invocationEvent: HistoryEvent, completionEvent: HistoryEvent | null): IndexedOperation {
    const { operation, type } = completionEvent ?? invocationEvent
    const reads: PartitionReads[] = []
    const writes: PartitionWrite[] = []
    for (const step of 'steps' in operation ? operation.steps : []) {
      if (step[0] === 'send')
        writes.push({ log: this.#partitionLog(step[1]), value: step[2], offset: step[3] ?? null })
      else
        for (const [key, records] of Object.entries(step[1] ?? {}))
          addReads(reads, this.#partitionLog(key), records)
    }
    const indexed: IndexedOperation = {
      process: invocationEvent.process,
      invocationEvent,
      completionEvent,
      operation,
      type: type === 'invoke' ? 'info' : type,
      reads,
      writes,
      isCommitted: type === 'ok',
    }
    for (const { log, value } of writes) addWriter(log, value, indexed)
    if (type === 'ok') {
      for (const { log, records } of reads)
        for (const [, value] of records) log.successfullyReadValues.add(value)
    }
    return indexed
  }

  /** Reconstructs each partition's log from the operations, and determines which operations took effect. */
  reconstructLogs(operations: readonly IndexedOperation[]): void {
    for (const operation of operations) {
      if (operation.type === 'info') {
        operation.isCommitted = operation.writes.some(({ log, value }) =>
          log.successfullyReadValues.has(value),
        )
      }
      const event = eventIndex(operation)
      for (const { log, records } of operation.reads) {
        for (const [offset, value] of records) log.order.observe(offset, { value, event })
      }
      if (!operation.isCommitted) continue
      for (const { log, value, offset } of operation.writes)
        if (offset !== null) log.order.observe(offset, { value, event })
    }
    for (const { order } of this.logsByPartition.values()) order.sortAndRankOffsets()
  }

  #partitionLog(key: TopicPartitionKey): ObservedLog {
    let log = this.logsByPartition.get(key)
    if (log === undefined) {
      log = { key, writerByValue: new Map(), successfullyReadValues: new Set(), order: new VersionOrder() }
      this.logsByPartition.set(key, log)
    }
    return log
  }
}

/** A transaction may poll a partition several times. Those reads are merged into one list. */
function addReads(reads: PartitionReads[], log: ObservedLog, records: readonly SeenRecord[]): void {
  if (records.length === 0) return
  const at = reads.findIndex((other) => other.log === log)
  if (at === -1) reads.push({ log, records })
  else reads[at] = { log, records: [...reads[at]!.records, ...records] }
}

function addWriter(log: ObservedLog, value: HistoryValue, operation: IndexedOperation): void {
  const other = log.writerByValue.get(value)
  if (other !== undefined) {
    throw new VltavaError(
      'INVALID_ARGUMENT',
      `Event ${operation.invocationEvent.index} sends ${formatHistoryValue(value)} to ${log.key}, as event ${other.invocationEvent.index} did: ` +
        'nothing can be said about records that look the same; every value that is sent to a key must be different.',
    )
  }
  log.writerByValue.set(value, operation)
}
