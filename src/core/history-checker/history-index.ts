// Turns a history, the list of what test clients did and observed, into the form that all checks share. The first pass pairs each
// operation's invocation with its outcome: `ok`, `fail`, or `info` for an unknown one. The second pass reconstructs the log of each
// partition from the offsets that were acknowledged or read. Each value is sent to a partition only once, so it identifies its record. The
// *rank* of an offset is its index among all offsets that were observed in the partition.
import { assert } from '../../base/assert.ts'
import { VltavaError } from '../../model/errors.ts'
import {
  EventOrderValidator,
  formatHistoryValue,
  type HistoryEvent,
  type HistoryOperation,
  type HistoryValue,
  type SeenRecord,
  type TopicPartitionKey,
} from './history.ts'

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
    // `f` is the kind of the operation, as in Jepsen.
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
    // A step is `['send', partition, value, offset?]` or `['poll', recordsByPartition?]`. A polled record is `[offset, value]`.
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

/** A value at an offset, and the event that first observed it. */
export interface ObservedValue {
  readonly value: HistoryValue
  readonly event: number
}

interface OffsetObservations extends ObservedValue {
  /** Other values seen at this offset, with their event indexes; null in a correct log. */
  conflictingValues: Map<HistoryValue, number> | null
}

/**
 * CHK-1: the log of one partition, rebuilt from acknowledgements and reads (Jepsen: version order). Offsets may have gaps (control batches,
 * compaction), so checks compare ranks.
 */
class VersionOrder {
  readonly #observationsByOffset = new Map<number, OffsetObservations>()
  #offsets: readonly number[] = []
  readonly #rankByOffset = new Map<number, number>()
  readonly #firstRankByValue = new Map<HistoryValue, number>()
  readonly #ranksByDuplicateValue = new Map<HistoryValue, number[]>()

  observe(offset: number, observation: ObservedValue): void {
    const slot = this.#observationsByOffset.get(offset)
    if (slot === undefined) {
      this.#observationsByOffset.set(offset, { ...observation, conflictingValues: null })
      return
    }
    const { value, event } = observation
    if (slot.value === value || slot.conflictingValues?.has(value) === true) return
    slot.conflictingValues ??= new Map()
    slot.conflictingValues.set(value, event)
  }

  /** Call it once, after the last `observe` and before any other method. */
  sortAndRankOffsets(): void {
    assert(this.#offsets.length === 0, 'an order is sealed once')
    this.#offsets = [...this.#observationsByOffset.keys()].sort((a, b) => a - b)
    for (const [rank, offset] of this.#offsets.entries()) {
      const { value, conflictingValues } = this.#observationsByOffset.get(offset)!
      this.#rankByOffset.set(offset, rank)
      this.#recordValueAtRank(value, rank)
      for (const other of conflictingValues?.keys() ?? []) this.#recordValueAtRank(other, rank)
    }
  }

  #recordValueAtRank(value: HistoryValue, rank: number): void {
    const first = this.#firstRankByValue.get(value)
    const all = this.#ranksByDuplicateValue.get(value)
    if (first === undefined) this.#firstRankByValue.set(value, rank)
    else if (all === undefined) this.#ranksByDuplicateValue.set(value, [first, rank])
    else all.push(rank)
  }

  get length(): number {
    return this.#offsets.length
  }

  offsetAt(rank: number): number {
    return this.#offsets[rank]!
  }

  rankOf(offset: number): number | undefined {
    return this.#rankByOffset.get(offset)
  }

  /** All values observed at the offset with this rank. More than one is an anomaly. */
  valuesAt(rank: number): readonly ObservedValue[] {
    const { value, event, conflictingValues } = this.#observationsByOffset.get(this.#offsets[rank]!)!
    return [
      { value, event },
      ...[...(conflictingValues ?? [])].map(([other, seenBy]) => ({ value: other, event: seenBy })),
    ]
  }

  /** The history index of the event that first observed `value` at this rank. The value must have been observed there. */
  firstObservingEventIndex(value: HistoryValue, rank: number): number {
    const slot = this.#observationsByOffset.get(this.#offsets[rank]!)!
    return slot.value === value ? slot.event : slot.conflictingValues!.get(value)!
  }

  valueAt(rank: number): HistoryValue {
    return this.#observationsByOffset.get(this.#offsets[rank]!)!.value
  }

  *ranksWithConflictingValues(): Generator<number> {
    for (const [rank, offset] of this.#offsets.entries()) {
      if (this.#observationsByOffset.get(offset)!.conflictingValues !== null) yield rank
    }
  }

  /** The distinct values, ordered by the lowest offset of each. */
  values(): Iterable<HistoryValue> {
    return this.#firstRankByValue.keys()
  }

  /** Maps each value that appears at several offsets to the ranks of those offsets. */
  get duplicates(): ReadonlyMap<HistoryValue, readonly number[]> {
    return this.#ranksByDuplicateValue
  }

  firstRankOf(value: HistoryValue): number | undefined {
    return this.#firstRankByValue.get(value)
  }

  lastRankOf(value: HistoryValue): number | undefined {
    return this.#ranksByDuplicateValue.get(value)?.at(-1) ?? this.#firstRankByValue.get(value)
  }
}

/** Returns the key of the record with this value; null for records without a key, which compaction keeps. */
export type RecordKeyOf = (value: HistoryValue) => string | null

/**
 * Tells which records retention or compaction may have removed, so that the checks do not report them as lost. A record is *superseded*
 * once a later one has the same key.
 */
export class LogCleanup {
  readonly #recordKeyOf: RecordKeyOf | null
  readonly #logStarts: ReadonlyMap<TopicPartitionKey, number>
  /** For each partition and record key, the highest rank that the key may have had. */
  readonly #lastOffsetRankByKey = new Map<ObservedLog, ReadonlyMap<string, number>>()

  /** @param recordKeyOf returns the record key of a value; null if no topic is compacted */
  constructor(
    { logsByPartition }: HistoryIndex,
    recordKeyOf: RecordKeyOf | null,
    logStarts: ReadonlyMap<TopicPartitionKey, number>,
  ) {
    this.#recordKeyOf = recordKeyOf
    this.#logStarts = logStarts
    if (recordKeyOf === null) return
    for (const log of logsByPartition.values()) {
      const last = new Map<string, number>()
      const track = (value: HistoryValue, rank: number): void => {
        const recordKey = recordKeyOf(value)
        if (recordKey !== null) last.set(recordKey, Math.max(rank, last.get(recordKey) ?? -1))
      }
      for (const value of log.successfullyReadValues) track(value, log.order.lastRankOf(value)!)
      visitRecordsBelowLogStart(log, this.#startOf(log), track)
      this.#lastOffsetRankByKey.set(log, last)
    }
  }

  /** Whether retention or compaction may have removed the record, so that its absence is no loss. */
  mayHaveRemoved(log: ObservedLog, value: HistoryValue): boolean {
    const rank = log.order.lastRankOf(value)
    if (rank === undefined) return false
    return log.order.offsetAt(rank) < this.#startOf(log) || this.#isSupersededAt(log, value, rank)
  }

  /**
   * Whether the first known copy of a value may come from a retry. That is possible if the send was not acknowledged, and deletion
   * or compaction may have removed the original before it was read.
   */
  mayBeRetryDuplicate({ log, value, offset }: PartitionWrite): boolean {
    return offset === null && (this.#startOf(log) > 0 || (this.#recordKeyOf?.(value) ?? null) !== null)
  }

  /** Whether compaction may have removed every record strictly between two ranks. */
  areAllSupersededBetween(log: ObservedLog, lowRank: number, highRank: number): boolean {
    if (this.#recordKeyOf === null) return false
    for (let rank = lowRank + 1; rank < highRank; rank++)
      if (!log.order.valuesAt(rank).every(({ value }) => this.#isSupersededAt(log, value, rank))) return false
    return true
  }

  #startOf({ key }: ObservedLog): number {
    return this.#logStarts.get(key) ?? 0
  }

  /** Whether a later record has the same key. The last copy of a value supersedes its earlier copies. */
  #isSupersededAt(log: ObservedLog, value: HistoryValue, rank: number): boolean {
    const recordKey = this.#recordKeyOf?.(value) ?? null
    return recordKey !== null && (this.#lastOffsetRankByKey.get(log)!.get(recordKey) ?? -1) > rank
  }
}

/**
 * Visits the deleted records below the log start offset, which may have superseded earlier ones even if no client read them. A value that
 * was neither acknowledged nor read has no known rank, so it counts as the last deleted record.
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
