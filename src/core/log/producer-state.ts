// The idempotent producers of one log, each with its last five batches (Kafka: ProducerStateManager). Every replica derives
// this state from the batches that it writes, so a new leader recognises a retry that the old one has appended (ADR 27).
//
// When memory is short, the least recently seen producers are evicted before they expire. The log keeps only a summary of them, and refuses
// a batch that may be one of their retries. A marker is the control batch that ends a transaction.

import {
  baseOffsetOf,
  baseTimestampOf,
  batchSizeOf,
  isTransactional,
  producerIdOf,
} from '../../formats/record/batch-format.ts'
import { type BatchSequence, NO_SEQUENCE, sequenceOf } from '../../formats/record/batch-sequence.ts'
import { readMarker } from '../../formats/record/transaction-marker.ts'
import { VltavaError } from '../../model/errors.ts'
import type { Offset } from '../../model/ids.ts'
import { PRODUCERS_PER_PARTITION_MAX } from '../../model/limits.ts'
import type { TransactionVersion } from '../../model/transactions/transaction.ts'
import { type EvictedIdRange, EvictedProducers } from './evicted-producers.ts'
import type { EvictableProducerState, ProducerBudget } from './producer-budget.ts'
import {
  type AppliedBatch,
  entryTruncatedTo,
  entryWithBatch,
  entryWithoutSequence,
  producerTimestampOf,
} from './producer-entry.ts'
import {
  type BatchMetadata,
  type ProducerEntries,
  type ProducerEntry,
  ProducerTable,
} from './producer-table.ts'
import { checkDataBatch, checkMarker } from './transaction-checks.ts'
import { type TransactionSnapshot, TransactionState } from './transaction-state.ts'

export interface ProducerStateSnapshot {
  readonly entries: ProducerEntries
  readonly evicted: readonly EvictedIdRange[]
  readonly transactions?: TransactionSnapshot | undefined
}

interface SequenceContext {
  readonly entry: ProducerEntry | undefined
  readonly isPipelined: boolean
  readonly version: TransactionVersion
}

export const NO_PRODUCERS: ProducerStateSnapshot = { entries: new Map(), evicted: [] }

/** The fraction of producers evicted at once; evicting singly would rebuild the table each time. */
const EVICTED_PRODUCERS_FRACTION = 1 / 8
/** Estimate for an object with five numbers, plus its slot in a Map. */
const OPEN_TRANSACTION_MEMORY_BYTES = 128

export class ProducerState implements EvictableProducerState {
  #producersAsOfLastWrite = new ProducerTable()
  #evictedProducers = new EvictedProducers()
  /** By producer id, the state including appends that are queued for the disk and may still fail. */
  readonly #producersWithQueuedAppends = new Map<
    number,
    { readonly offset: Offset; readonly entry: ProducerEntry }
  >()
  #transactions: TransactionState | null = null
  #memoryBudget: ProducerBudget | null

  constructor(memoryBudget: ProducerBudget | null = null) {
    this.#memoryBudget = memoryBudget
  }

  /** The producers as of the last written batch, without queued appends. */
  get entries(): ProducerEntries {
    return this.#producersAsOfLastWrite
  }

  /** null until the first transactional batch, so that other logs pay nothing for it. */
  get transactions(): TransactionState | null {
    return this.#transactions
  }

  useTransactions(): TransactionState {
    this.#transactions ??= new TransactionState()
    return this.#transactions
  }

  get isEmpty(): boolean {
    return (
      this.#producersAsOfLastWrite.size === 0 && this.#evictedProducers.isEmpty && this.#transactions === null
    )
  }

  get sizeBytes(): number {
    const openBytes = (this.#transactions?.open.size ?? 0) * OPEN_TRANSACTION_MEMORY_BYTES
    return openBytes + this.#producersAsOfLastWrite.sizeBytes + this.#evictedProducers.sizeBytes
  }

  snapshot(): ProducerStateSnapshot {
    return {
      entries: this.#producersAsOfLastWrite.copy(),
      evicted: this.#evictedProducers.ranges,
      transactions: this.#transactions?.snapshot(),
    }
  }

  restore({ entries, evicted, transactions }: ProducerStateSnapshot): void {
    this.#transactions = transactions === undefined ? null : new TransactionState(transactions)
    this.#producersAsOfLastWrite = new ProducerTable(entries)
    this.#evictedProducers = new EvictedProducers(evicted)
    this.#memoryBudget?.onStateResized(this)
  }

  /** Returns the memory to the budget. Call when the log is closed. */
  release(): void {
    this.#memoryBudget?.release(this)
    this.#memoryBudget = null
  }

  /**
   * Validates the epoch and sequence of a leader append. An unknown producer may start at any sequence: it may have expired, or
   * its records were deleted before this replica copied the log. A possible retry of an evicted producer is rejected.
   * @param bytes the validated batches of one partition in one request.
   * @param isPipelined whether an earlier batch was in flight when the producer sent this one. If the producer is unknown, that
   * batch was rejected, and this one must not overtake it.
   * @returns the original if the batch is a duplicate; null if it should be appended.
   * @throws VltavaError INVALID_PRODUCER_EPOCH, OUT_OF_ORDER_SEQUENCE_NUMBER, UNKNOWN_PRODUCER_ID, INVALID_RECORD, and the
   * errors of transaction-checks.ts
   */
  check(bytes: Uint8Array, isPipelined: boolean, version: TransactionVersion = 1): BatchMetadata | null {
    const sequence = sequenceOfOnlyBatch(bytes)
    if (sequence === null) return null
    const { producerId, producerEpoch, baseSequence } = sequence
    const entry = this.#latestEntry(producerId)
    const transactions = this.#transactions
    const marker = readMarker(bytes, 0)
    if (marker !== null) {
      checkMarker(marker, { entry, open: transactions?.openOf(producerId) }, version)
      return null
    }
    if (entry !== undefined && producerEpoch < entry.epoch)
      throw fencedError(sequence, entry.epoch, isTransactional(bytes, 0))
    const hasSequence = baseSequence !== NO_SEQUENCE
    const original = hasSequence
      ? this.#checkSequence(bytes, sequence, { entry, isPipelined, version })
      : null
    if (original === null && transactions !== null) {
      const isOverBudget = hasSequence && this.#memoryBudget?.isExhausted === true
      checkDataBatch(transactions, { producerId, isTransactional: isTransactional(bytes, 0) }, isOverBudget)
    }
    return original
  }

  #checkSequence(
    bytes: Uint8Array,
    sequence: BatchSequence,
    { entry, isPipelined, version }: SequenceContext,
  ): BatchMetadata | null {
    const { producerId, producerEpoch, baseSequence } = sequence
    // The log knows no sequence of this producer in this epoch. An entry has none if, for example, the log has seen only a marker.
    if (entry === undefined || (entry.nextSequence === NO_SEQUENCE && producerEpoch === entry.epoch)) {
      this.#rejectIfEvicted(bytes, producerId)
      if (isPipelined) throw outOfOrderError(sequence, 'the batch before it was not appended')
      // With transaction version 2 (KIP-890), each transaction has its own producer epoch, so its sequence starts at 0.
      if (version === 2 && baseSequence !== 0 && isTransactional(bytes, 0))
        throw outOfOrderError(sequence, 'a transaction begins at 0')
      return null
    }
    if (producerEpoch > entry.epoch) {
      if (baseSequence !== 0) throw outOfOrderError(sequence, 'a new epoch begins at 0')
      return null
    }
    const original = findOriginal(entry, sequence)
    if (original !== undefined) return original
    // If the producer was evicted and has since returned, this may be a retry of a forgotten batch.
    if (baseSequence < entry.nextSequence) this.#rejectIfEvicted(bytes, producerId)
    if (baseSequence !== entry.nextSequence)
      throw outOfOrderError(sequence, `the log expects ${entry.nextSequence}`)
    return null
  }

  /** Whether the bytes are one batch, with a valid header, that `check` would report as a duplicate. */
  isDuplicate(bytes: Uint8Array): boolean {
    const sequence = batchSizeOf(bytes, 0) === bytes.length ? sequenceOf(bytes, 0) : null
    if (sequence === null) return false
    const entry = this.#latestEntry(sequence.producerId)
    return entry?.epoch === sequence.producerEpoch && findOriginal(entry, sequence) !== undefined
  }

  /** Records the sequence numbers of an accepted append that is still waiting to be written. */
  onAppendQueued(bytes: Uint8Array, nowMs: number, wallMs = 0): void {
    for (let at = 0; at < bytes.length; at += batchSizeOf(bytes, at)) {
      const producerId = producerIdOf(bytes, at)
      if (producerId < 0) continue
      if (isTransactional(bytes, at)) this.useTransactions().onBatchQueued(bytes, at, wallMs)
      const entry = entryWithBatch(this.#latestEntry(producerId), { bytes, at, nowMs, wallMs })
      this.#producersWithQueuedAppends.set(producerId, { offset: baseOffsetOf(bytes, at), entry })
    }
  }

  /** Call when all queued appends have failed; other batches will get their offsets. */
  discardQueuedAppends(): void {
    this.#producersWithQueuedAppends.clear()
    this.#transactions?.discardQueuedAppends()
  }

  /**
   * Applies written batches without validation: the leader has already accepted them (TXN-02).
   * @param wallMs the fallback timestamp for a batch that compaction has emptied.
   */
  onBatchesWritten(bytes: Uint8Array, nowMs: number, wallMs = 0): void {
    const bytesBefore = this.sizeBytes
    for (let at = 0; at < bytes.length; at += batchSizeOf(bytes, at)) {
      const producerId = producerIdOf(bytes, at)
      if (producerId < 0) continue
      if (isTransactional(bytes, at)) this.useTransactions().onBatchWritten(bytes, at, wallMs)
      if (this.#producersWithQueuedAppends.get(producerId)?.offset === baseOffsetOf(bytes, at))
        this.#producersWithQueuedAppends.delete(producerId)
      this.#applyToEntry(producerId, { bytes, at, nowMs, wallMs })
    }
    if (this.sizeBytes !== bytesBefore) this.#memoryBudget?.onStateResized(this)
  }

  /**
   * Applies a batch that a repair has restored, and which therefore comes out of order. The state of transactions cannot take it that way,
   * and is rebuilt if it has missed the batch.
   */
  onBatchRepaired(bytes: Uint8Array, nowMs: number, wallMs: number): void {
    const producerId = producerIdOf(bytes, 0)
    if (producerId < 0) return
    this.#applyToEntry(producerId, { bytes, at: 0, nowMs, wallMs })
    this.#memoryBudget?.onStateResized(this)
  }

  /**
   * Restores the rule that a producer with an open transaction has an entry. Call it after entries were forgotten, or after a transaction
   * has become open again, as when its marker was truncated.
   */
  addEntriesOfOpenTransactions(nowMs: number): void {
    if (this.#transactions === null) return
    const table = this.#producersAsOfLastWrite
    for (const { producerId, producerEpoch } of this.#transactions.open.values())
      if (table.get(producerId) === undefined)
        table.set(producerId, entryWithoutSequence(producerEpoch, nowMs))
    this.#memoryBudget?.onStateResized(this)
  }

  /**
   * Evicts the least recently seen producers, and returns whether it evicted any. Like `expire`, it never removes a producer with an open
   * transaction (TX-23).
   */
  evict(): boolean {
    const open = this.#transactions?.open
    const size = this.#producersAsOfLastWrite.size - (open?.size ?? 0)
    if (size <= 1) return false
    const count = Math.ceil(size * EVICTED_PRODUCERS_FRACTION)
    let left = count
    this.#producersAsOfLastWrite.removeOldest((producerId, entry) => {
      if (left-- === 0) return false
      this.#evictedProducers.add(producerId, entry)
      return true
    }, open)
    if (this.#memoryBudget !== null) this.#memoryBudget.evictedProducerCount += count
    return true
  }

  /** Whether this stored batch is among the last five of its producer, or its last marker. */
  hasRecentBatch(batch: Uint8Array): boolean {
    const sequence = sequenceOf(batch, 0)
    if (sequence === null) return false
    const baseOffset = baseOffsetOf(batch, 0)
    const entry = this.#producersAsOfLastWrite.get(sequence.producerId)
    if (entry === undefined) return false
    return entry.markerOffset === baseOffset || entry.batches.some((kept) => kept.baseOffset === baseOffset)
  }

  /** Undoes the batches at or beyond `endOffset`. */
  truncateTo(endOffset: Offset): void {
    this.#transactions?.truncateTo(endOffset)
    this.#mapEntries((entry) => entryTruncatedTo(entry, endOffset))
  }

  /** Forgets the batches that start in a range, and each producer whose last batch does. Returns whether anything changed. */
  forgetBatchesInRange(fromOffset: Offset, endOffset: Offset): boolean {
    return this.#mapEntries((entry) => {
      const batches = entry.batches.filter(
        ({ baseOffset }) => baseOffset < fromOffset || baseOffset >= endOffset,
      )
      if (batches.length === entry.batches.length) return entry
      return batches.at(-1) === entry.batches.at(-1) ? { ...entry, batches } : null
    })
  }

  expire(beforeMs: number): void {
    this.#producersAsOfLastWrite.removeOldest(
      (_producerId, { seenAtMs }) => seenAtMs < beforeMs,
      this.#transactions?.open,
    )
    this.#evictedProducers.expire(beforeMs)
    this.#memoryBudget?.onStateResized(this)
  }

  #applyToEntry(producerId: number, batch: AppliedBatch): void {
    const table = this.#producersAsOfLastWrite
    table.set(producerId, entryWithBatch(table.get(producerId), batch))
    if (table.size > PRODUCERS_PER_PARTITION_MAX) this.evict()
  }

  /** Transforms each producer's entry in order; null removes it. Returns whether any entry changed. */
  #mapEntries(change: (entry: ProducerEntry) => ProducerEntry | null): boolean {
    const rewritten = new ProducerTable()
    let hasChanged = false
    for (const [producerId, entry] of this.#producersAsOfLastWrite) {
      const changed = change(entry)
      hasChanged ||= changed !== entry
      if (changed !== null) rewritten.set(producerId, changed)
    }
    if (!hasChanged) return false
    this.#producersAsOfLastWrite = rewritten
    this.#memoryBudget?.onStateResized(this)
    return true
  }

  #rejectIfEvicted(batch: Uint8Array, producerId: number): void {
    // An evicted producer had no open transaction, so it has no transactional batch left to retry.
    if (isTransactional(batch, 0)) return
    // The summary of the evicted producers tells a possible retry from a new batch by its timestamp. Compaction may have lowered the stored
    // batch's max timestamp, so the retry's first timestamp counts too.
    const timestampMs = Math.min(baseTimestampOf(batch, 0), producerTimestampOf(batch, 0))
    if (this.#evictedProducers.mayBeRetry(producerId, timestampMs)) throw evictedProducerError(producerId)
  }

  #latestEntry(producerId: number): ProducerEntry | undefined {
    return (
      this.#producersWithQueuedAppends.get(producerId)?.entry ?? this.#producersAsOfLastWrite.get(producerId)
    )
  }
}

function findOriginal(
  entry: ProducerEntry,
  { baseSequence, count }: BatchSequence,
): BatchMetadata | undefined {
  return entry.batches.find((batch) => batch.baseSequence === baseSequence && batch.count === count)
}

/** Requires an idempotent batch to be alone: a produce response has one offset, so it cannot report a partial duplicate. */
function sequenceOfOnlyBatch(bytes: Uint8Array): BatchSequence | null {
  if (batchSizeOf(bytes, 0) === bytes.length) return sequenceOf(bytes, 0)
  for (let at = 0; at < bytes.length; at += batchSizeOf(bytes, at)) {
    const producerId = producerIdOf(bytes, at)
    if (producerId < 0) continue
    throw new VltavaError(
      'INVALID_RECORD',
      `A batch of producer ${producerId} is not the only one for its partition. Send each in a request of its own.`,
    )
  }
  return null
}

function outOfOrderError(
  { producerId, producerEpoch, baseSequence }: BatchSequence,
  rule: string,
): VltavaError {
  return new VltavaError(
    'OUT_OF_ORDER_SEQUENCE_NUMBER',
    `The batch of producer ${producerId}, epoch ${producerEpoch}, begins at sequence ${baseSequence}, but ${rule}.`,
  )
}

function fencedError(
  { producerId, producerEpoch }: BatchSequence,
  newerEpoch: number,
  isInTransaction: boolean,
): VltavaError {
  const remedy = isInTransaction
    ? 'Its transaction has ended or timed out, or another producer has taken the transactional id.'
    : 'Take a new producer id.'
  return new VltavaError(
    'INVALID_PRODUCER_EPOCH',
    `The batch of producer ${producerId} has epoch ${producerEpoch}, but the log has epoch ${newerEpoch} already. ${remedy}`,
  )
}

function evictedProducerError(producerId: number): VltavaError {
  return new VltavaError(
    'UNKNOWN_PRODUCER_ID',
    `The partition has evicted the state of producer ${producerId} to make space for others, so it cannot tell whether it has ` +
      'stored this batch before. A Kafka client may need a new producer to go on. Reuse producers, or raise log.producer.state.bytes.',
  )
}
