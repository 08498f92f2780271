// The idempotent producers of one log, each with its last five batches (Kafka: ProducerStateManager). Every replica derives this state from
// the batches that it writes, so a new leader recognises a retry that the old one has appended (ADR 27). Only a leader checks a batch
// against it.
//
// The state has two layers. A leader calls `check`, and then `onAppendQueued`, so that the next check sees the batch before it is on disk.
// `onBatchesWritten` moves it into the written state, of which snapshots are made. If the write fails, `discardQueuedAppends` forgets it.
//
// When memory is short (`ProducerBudget`), the least recently seen producers are evicted before they expire. The log keeps only a summary
// of them, and refuses a batch that may be one of their retries. A marker is the control batch that ends a transaction.
import {
  type BatchSequence,
  baseOffsetOf,
  baseTimestampOf,
  batchSizeOf,
  isTransactional,
  NO_SEQUENCE,
  producerIdOf,
  sequenceOf,
} from '../../formats/record/batch-format.ts'
import { readMarker } from '../../formats/record/special-batches.ts'
import { VltavaError } from '../../model/errors.ts'
import type { Offset } from '../../model/ids.ts'
import {
  OPEN_TRANSACTIONS_PER_PARTITION_MAX,
  PRODUCER_IDS_PER_BLOCK,
  PRODUCERS_PER_PARTITION_MAX,
} from '../../model/limits.ts'
import type { TransactionMarker, TransactionVersion } from '../../model/transactions.ts'
import {
  type AppliedBatch,
  type BatchMetadata,
  entryTruncatedTo,
  entryWithBatch,
  entryWithoutSequence,
  type ProducerEntries,
  type ProducerEntry,
  ProducerTable,
  producerTimestampOf,
} from './producer-table.ts'
import { type OpenTransaction, type TransactionSnapshot, TransactionState } from './transaction-state.ts'

export interface ProducerStateSnapshot {
  readonly entries: ProducerEntries
  readonly evicted: readonly EvictedIdRange[]
  readonly transactions?: TransactionSnapshot | undefined
}

export const NO_PRODUCERS: ProducerStateSnapshot = { entries: new Map(), evicted: [] }

/** The fraction of producers evicted at once; evicting singly would rebuild the table each time. */
const EVICTED_PRODUCERS_FRACTION = 1 / 8
/** Estimate for an object with five numbers, plus its slot in a Map. */
const OPEN_TRANSACTION_MEMORY_BYTES = 128

/**
 * A log may have this number of open transactions even if the memory budget is used up, so that one topic cannot stop the transactions of
 * all others.
 */
export const OPEN_TRANSACTIONS_GUARANTEED = 100

export class ProducerState {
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
   * errors of `checkMarker` and `checkDataBatch`
   */
  check(bytes: Uint8Array, isPipelined: boolean, version: TransactionVersion = 1): BatchMetadata | null {
    const sequence = sequenceOfOnlyBatch(bytes)
    if (sequence === null) return null
    const { producerId, producerEpoch, baseSequence } = sequence
    const entry = this.#latestEntry(producerId)
    const transactions = this.#transactions
    const marker = readMarker(bytes, 0)
    if (marker !== null) {
      checkMarker(marker, entry, transactions?.openOf(producerId), version)
      return null
    }
    if (entry !== undefined && producerEpoch < entry.epoch)
      throw fencedError(sequence, entry.epoch, isTransactional(bytes, 0))
    const hasSequence = baseSequence !== NO_SEQUENCE
    const original = hasSequence ? this.#checkSequence(bytes, sequence, entry, isPipelined, version) : null
    if (original === null && transactions !== null) {
      const isOverBudget = hasSequence && this.#memoryBudget?.isExhausted === true
      checkDataBatch(transactions, { producerId, isTransactional: isTransactional(bytes, 0) }, isOverBudget)
    }
    return original
  }

  /**
   * Returns the original of a duplicate, returns null for a batch to append, or throws. The sequence that the batch must begin at is:
   * - any, if the log knows no sequence of the producer, with the exceptions below;
   * - 0, in a new producer epoch;
   * - otherwise the next one, unless the batch equals one of the last five.
   */
  #checkSequence(
    bytes: Uint8Array,
    sequence: BatchSequence,
    entry: ProducerEntry | undefined,
    isPipelined: boolean,
    version: TransactionVersion,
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
   * Evicts the least recently seen producers, but never the last one, and returns whether it evicted any. Like `expire`, it never removes a
   * producer with an open transaction (TX-23).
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
    if (this.#evictedProducers.mayBeRetry(producerId, timestampMs))
      throw new VltavaError(
        'UNKNOWN_PRODUCER_ID',
        `The partition has evicted the state of producer ${producerId} to make space for others, so it cannot tell whether it has ` +
          'stored this batch before. A Kafka client may need a new producer to go on. Reuse producers, or raise log.producer.state.bytes.',
      )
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

/**
 * Refuses a marker of an earlier transaction, or of a replaced coordinator. `entry` is what the log knows of the producer, and `open` is
 * the producer's open transaction.
 * @throws VltavaError INVALID_PRODUCER_EPOCH, TRANSACTION_COORDINATOR_FENCED
 */
function checkMarker(
  { producerId, producerEpoch, coordinatorEpoch }: TransactionMarker,
  entry: ProducerEntry | undefined,
  open: OpenTransaction | undefined,
  version: TransactionVersion,
): void {
  // `epochMin` is the lowest producer epoch that the marker may have. Without an open transaction, that is the producer's last known epoch.
  // Otherwise it follows from the transaction's own epoch, because the producer's entry may have the epoch of a marker that was truncated
  // (TX-22). In transaction version 2 (KIP-890), a marker has a higher epoch than its transaction, so one with the same epoch is a late
  // copy of the previous transaction's marker (TX-05).
  const epochMin = open === undefined ? (entry?.epoch ?? 0) : open.producerEpoch + (version === 2 ? 1 : 0)
  if (producerEpoch < epochMin) {
    throw new VltavaError(
      'INVALID_PRODUCER_EPOCH',
      `The marker of producer ${producerId} has epoch ${producerEpoch}, but the log needs ${epochMin} or more. It belongs to an earlier transaction; do not send it again.`,
    )
  }
  const knownEpoch = entry?.coordinatorEpoch ?? -1
  // An operator's marker has no coordinator epoch.
  if (coordinatorEpoch !== -1 && coordinatorEpoch < knownEpoch) {
    throw new VltavaError(
      'TRANSACTION_COORDINATOR_FENCED',
      `The marker of producer ${producerId} has coordinator epoch ${coordinatorEpoch}, but the log has ${knownEpoch} already. The newer coordinator ends the transaction.`,
    )
  }
}

/**
 * Refuses a plain batch of a producer whose transaction is open, and a batch that would open a transaction beyond the limits.
 * @throws VltavaError INVALID_TXN_STATE, POLICY_VIOLATION
 */
function checkDataBatch(
  transactions: TransactionState,
  batch: { readonly producerId: number; readonly isTransactional: boolean },
  isOverBudget: boolean,
): void {
  const open = transactions.openOf(batch.producerId)
  if (open !== undefined && !batch.isTransactional) {
    throw new VltavaError(
      'INVALID_TXN_STATE',
      `The batch of producer ${batch.producerId} is not transactional, but its transaction from offset ${open.firstOffset} is open. Commit or abort that first.`,
    )
  }
  if (open !== undefined || !batch.isTransactional) return
  if (transactions.hasOpenAtLeast(OPEN_TRANSACTIONS_PER_PARTITION_MAX)) {
    throw new VltavaError(
      'POLICY_VIOLATION',
      `The partition has ${OPEN_TRANSACTIONS_PER_PARTITION_MAX} open transactions, which is the limit. Try again when some have ended, or use fewer producers.`,
    )
  }
  if (isOverBudget && transactions.hasOpenAtLeast(OPEN_TRANSACTIONS_GUARANTEED)) {
    throw new VltavaError(
      'POLICY_VIOLATION',
      'The broker has no memory for another open transaction in this partition. Try again when some have ended, or raise log.producer.state.bytes.',
    )
  }
}

export interface EvictedIdRange {
  firstProducerId: number
  lastProducerId: number
  maxTimestampMs: number
  /** When the log last saw one of these producers, in monotonic milliseconds. */
  seenAtMs: number
}

/** The most producer id ranges that may still be widened. Each broker's block of ids usually makes one range. */
const GROWABLE_ID_RANGES_MAX = 64
/** An evicted producer whose timestamp is further than this from every id range gets a new range, in case its clock is wrong. */
const RANGE_MERGE_TIMESTAMP_GAP_MAX_MS = 3_600_000
/** Estimate for an object with four boxed numbers, plus its array slot. */
const ID_RANGE_MEMORY_BYTES = 128

/**
 * When memory is short, a log evicts the state of idempotent producers before they expire. It can then no longer recognise their retries as
 * duplicates, and must refuse any batch that may be one (ADR 37).
 *
 * For that, it summarises the evicted producers as a few id ranges, each with the largest record timestamp of its producers. A retry has
 * the id and timestamps of its original, so every retry of an evicted producer falls into a range. A new batch almost never does: a new
 * producer has a higher id, and an idle one returns with later timestamps.
 */
class EvictedProducers {
  #growableIdRanges: EvictedIdRange[] = []
  /** Ranges that are no longer widened, so that they expire even while evictions continue. */
  #frozenIdRanges: EvictedIdRange[] = []

  constructor(ranges: readonly EvictedIdRange[] = []) {
    for (const range of ranges) {
      if (this.#frozenIdRanges.length < GROWABLE_ID_RANGES_MAX) this.#frozenIdRanges.push({ ...range })
      else this.#addRange({ ...range })
    }
  }

  get ranges(): readonly EvictedIdRange[] {
    return [...this.#frozenIdRanges, ...this.#growableIdRanges].map((range) => ({ ...range }))
  }

  get isEmpty(): boolean {
    return this.sizeBytes === 0
  }

  get sizeBytes(): number {
    return (this.#growableIdRanges.length + this.#frozenIdRanges.length) * ID_RANGE_MEMORY_BYTES
  }

  add(producerId: number, { maxTimestampMs, seenAtMs }: ProducerEntry): void {
    this.#addRange({ firstProducerId: producerId, lastProducerId: producerId, maxTimestampMs, seenAtMs })
  }

  /** Whether a batch with this producer id and timestamp could be the retry of an evicted producer. */
  mayBeRetry(producerId: number, timestampMs: number): boolean {
    const covers = (range: EvictedIdRange): boolean =>
      range.firstProducerId <= producerId &&
      producerId <= range.lastProducerId &&
      timestampMs <= range.maxTimestampMs
    return this.#growableIdRanges.some(covers) || this.#frozenIdRanges.some(covers)
  }

  /** Drops the ranges whose producers were all last seen before this time. Once no frozen range is left, the growable ones are frozen. */
  expire(beforeMs: number): void {
    if (this.isEmpty) return
    const isCurrent = ({ seenAtMs }: EvictedIdRange): boolean => seenAtMs >= beforeMs
    this.#growableIdRanges = this.#growableIdRanges.filter(isCurrent)
    this.#frozenIdRanges = this.#frozenIdRanges.filter(isCurrent)
    if (this.#frozenIdRanges.length > 0) return
    this.#frozenIdRanges = this.#growableIdRanges
    this.#growableIdRanges = []
  }

  /** Adds a producer id range, or widens the nearest one, which is safe: it only makes more batches look like retries. */
  #addRange(added: EvictedIdRange): void {
    let nearest: EvictedIdRange | null = null
    for (const range of this.#growableIdRanges) {
      if (nearest === null || idRangeMergeCost(range, added) < idRangeMergeCost(nearest, added))
        nearest = range
    }
    const canAddRange = this.#growableIdRanges.length < GROWABLE_ID_RANGES_MAX
    if (
      nearest === null ||
      (canAddRange && idRangeMergeCost(nearest, added) > RANGE_MERGE_TIMESTAMP_GAP_MAX_MS)
    ) {
      this.#growableIdRanges.push(added)
      return
    }
    nearest.firstProducerId = Math.min(nearest.firstProducerId, added.firstProducerId)
    nearest.lastProducerId = Math.max(nearest.lastProducerId, added.lastProducerId)
    nearest.maxTimestampMs = Math.max(nearest.maxTimestampMs, added.maxTimestampMs)
    nearest.seenAtMs = Math.max(nearest.seenAtMs, added.seenAtMs)
  }
}

/**
 * The cost of merging two ranges: the distance of their timestamps. Producer ids are allocated in blocks, and a merge across blocks costs
 * more than any such distance, because the result would cover unassigned ids.
 */
function idRangeMergeCost(a: EvictedIdRange, b: EvictedIdRange): number {
  const blocksApart = Math.abs(
    producerIdBlockIndex(a.lastProducerId) - producerIdBlockIndex(b.lastProducerId),
  )
  return blocksApart * Number.MAX_SAFE_INTEGER + Math.abs(a.maxTimestampMs - b.maxTimestampMs)
}

function producerIdBlockIndex(producerId: number): number {
  return Math.floor(producerId / PRODUCER_IDS_PER_BLOCK)
}

/** An eviction pass scans every log, so it frees at least this fraction of the budget. */
const EVICTION_MIN_FRACTION = 1 / 64

/**
 * The memory budget for the producer state of all logs of a broker. When it is exceeded, the largest states evict their least recently seen
 * producers, so a flood of short-lived producers on one topic does not displace the few producers of another.
 */
export class ProducerBudget {
  readonly limitBytes: number
  /** The number of producers evicted before they expired, because of this memory budget or the per-partition producer limit. */
  evictedProducerCount = 0
  readonly #bytesByProducerState = new Map<ProducerState, number>()
  #usedBytes = 0
  /** Eviction starts above this usage. It exceeds `limitBytes` while nothing is evictable, so that appends do not all retry. */
  #evictAboveBytes: number

  constructor(limitBytes: number) {
    this.limitBytes = limitBytes
    this.#evictAboveBytes = limitBytes
  }

  get usedBytes(): number {
    return this.#usedBytes
  }

  /** Whether the limit is exceeded by state that cannot be evicted. */
  get isExhausted(): boolean {
    return this.#usedBytes > this.limitBytes
  }

  /** Call after a log's producer state has changed in size. May evict producers from any log, including this one. */
  onStateResized(state: ProducerState): void {
    this.#recordStateSize(state, state.sizeBytes)
    if (this.#usedBytes > this.#evictAboveBytes) this.#evict()
    else if (this.#usedBytes <= this.limitBytes) this.#evictAboveBytes = this.limitBytes
  }

  release(state: ProducerState): void {
    this.#recordStateSize(state, 0)
  }

  #recordStateSize(state: ProducerState, bytes: number): void {
    const before = this.#bytesByProducerState.get(state) ?? 0
    if (bytes === before) return
    this.#usedBytes += bytes - before
    if (bytes === 0) this.#bytesByProducerState.delete(state)
    else this.#bytesByProducerState.set(state, bytes)
  }

  #evict(): void {
    const targetBytes = this.limitBytes * (1 - EVICTION_MIN_FRACTION)
    let candidates = [...this.#bytesByProducerState.keys()]
    while (this.#usedBytes > targetBytes && candidates.length > 0) {
      const meanBytes = candidates.reduce((sum, { sizeBytes }) => sum + sizeBytes, 0) / candidates.length
      candidates = candidates.filter((state) => {
        if (this.#usedBytes <= targetBytes || state.sizeBytes < meanBytes) return true
        const hasEvicted = state.evict()
        this.#recordStateSize(state, state.sizeBytes)
        return hasEvicted
      })
    }
    this.#evictAboveBytes = this.isExhausted ? this.#usedBytes * (1 + EVICTION_MIN_FRACTION) : this.limitBytes
  }
}
