// The idempotent producers of one log, each with its last five batches (Kafka: ProducerStateManager). Every replica derives
// this state from the batches that it writes, so a new leader recognises a retry that the old one has appended (ADR 27).
import { VltavaError } from '../model/errors.ts'
import type { Offset } from '../model/ids.ts'
import { BATCHES_IN_FLIGHT_MAX, PRODUCERS_PER_PARTITION_MAX } from '../model/limits.ts'
import {
  baseOffsetOf,
  baseTimestampOf,
  batchSizeOf,
  isLogAppendTime,
  leaderEpochOf,
  logAppendTimeOf,
  maxTimestampOf,
} from '../record/batch-format.ts'
import { type BatchSequence, sequenceAfter, sequenceOf } from '../record/batch-sequence.ts'
import { type EvictedIdRange, EvictedProducers } from './evicted-producers.ts'
import type { EvictableProducerState, ProducerBudget } from './producer-budget.ts'
import {
  type BatchMetadata,
  type ProducerEntries,
  type ProducerEntry,
  ProducerTable,
} from './producer-table.ts'

export interface ProducerStateSnapshot {
  readonly entries: ProducerEntries
  readonly evicted: readonly EvictedIdRange[]
}

export const NO_PRODUCERS: ProducerStateSnapshot = { entries: new Map(), evicted: [] }

/** The fraction of producers evicted at once; evicting singly would rebuild the table each time. */
const EVICTED_PRODUCERS_FRACTION = 1 / 8

export class ProducerState implements EvictableProducerState {
  #producersAsOfLastWrite = new ProducerTable()
  #evictedProducers = new EvictedProducers()
  /** By producer id, the state including appends that are queued for the disk and may still fail. */
  readonly #producersWithQueuedAppends = new Map<number, ProducerEntry>()
  #memoryBudget: ProducerBudget | null

  constructor(memoryBudget: ProducerBudget | null = null) {
    this.#memoryBudget = memoryBudget
  }

  /** The producers as of the last written batch, without queued appends. */
  get entries(): ProducerEntries {
    return this.#producersAsOfLastWrite
  }

  get isEmpty(): boolean {
    return this.#producersAsOfLastWrite.size === 0 && this.#evictedProducers.isEmpty
  }

  get sizeBytes(): number {
    return this.#producersAsOfLastWrite.sizeBytes + this.#evictedProducers.sizeBytes
  }

  snapshot(): ProducerStateSnapshot {
    return { entries: this.#producersAsOfLastWrite.copy(), evicted: this.#evictedProducers.ranges }
  }

  restore({ entries, evicted }: ProducerStateSnapshot): void {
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
   * @throws VltavaError INVALID_PRODUCER_EPOCH, OUT_OF_ORDER_SEQUENCE_NUMBER, UNKNOWN_PRODUCER_ID, INVALID_RECORD
   */
  check(bytes: Uint8Array, isPipelined: boolean): BatchMetadata | null {
    const sequence = sequenceOfOnlyBatch(bytes)
    if (sequence === null) return null
    const { producerId, producerEpoch, baseSequence } = sequence
    const entry = this.#latestEntry(producerId)
    if (entry === undefined) {
      this.#rejectIfEvicted(bytes, producerId)
      if (isPipelined) throw outOfOrderError(sequence, 'the batch before it was not appended')
      return null
    }
    if (producerEpoch < entry.epoch) throw fencedError(sequence, entry.epoch)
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
  onAppendQueued(bytes: Uint8Array, nowMs: number): void {
    forEachIdempotentBatch(bytes, ({ producerId, producerEpoch }, batch, maxTimestampMs) => {
      const update = { producerEpoch, nowMs, maxTimestampMs }
      this.#producersWithQueuedAppends.set(
        producerId,
        entryWithBatchAdded(this.#latestEntry(producerId), batch, update),
      )
    })
  }

  /** Call when all queued appends have failed; other batches will get their offsets. */
  discardQueuedAppends(): void {
    this.#producersWithQueuedAppends.clear()
  }

  /**
   * Applies written batches without validation: the leader has already accepted them (TXN-02).
   * @param wallMs the fallback timestamp for a batch that compaction has emptied.
   */
  onBatchesWritten(bytes: Uint8Array, nowMs: number, wallMs = 0): void {
    const bytesBefore = this.sizeBytes
    forEachIdempotentBatch(bytes, ({ producerId, producerEpoch }, batch, maxTimestampMs) => {
      const update = { producerEpoch, nowMs, maxTimestampMs: maxTimestampMs < 0 ? wallMs : maxTimestampMs }
      this.#producersAsOfLastWrite.set(
        producerId,
        entryWithBatchAdded(this.#producersAsOfLastWrite.get(producerId), batch, update),
      )
      if (this.#producersWithQueuedAppends.get(producerId)?.batches.at(-1)?.baseOffset === batch.baseOffset)
        this.#producersWithQueuedAppends.delete(producerId)
      if (this.#producersAsOfLastWrite.size > PRODUCERS_PER_PARTITION_MAX) this.evict()
    })
    if (this.sizeBytes !== bytesBefore) this.#memoryBudget?.onStateResized(this)
  }

  evict(): boolean {
    const { size } = this.#producersAsOfLastWrite
    if (size <= 1) return false
    const count = Math.ceil(size * EVICTED_PRODUCERS_FRACTION)
    let left = count
    this.#producersAsOfLastWrite.removeOldest((producerId, entry) => {
      if (left-- === 0) return false
      this.#evictedProducers.add(producerId, entry)
      return true
    })
    if (this.#memoryBudget !== null) this.#memoryBudget.evictedProducerCount += count
    return true
  }

  /** Whether this stored batch is among the last five of its producer. */
  hasRecentBatch(batch: Uint8Array): boolean {
    const sequence = sequenceOf(batch, 0)
    if (sequence === null) return false
    const baseOffset = baseOffsetOf(batch, 0)
    return (
      this.#producersAsOfLastWrite
        .get(sequence.producerId)
        ?.batches.some((kept) => kept.baseOffset === baseOffset) ?? false
    )
  }

  /**
   * Undoes the batches at or beyond `endOffset`; each producer continues at its first truncated sequence. Older batches need not
   * be re-read, because a producer never retries a batch that five others have followed.
   */
  truncateTo(endOffset: Offset): void {
    this.#mapEntries((entry) => {
      const firstTruncated = entry.batches.findIndex(({ baseOffset }) => baseOffset >= endOffset)
      if (firstTruncated < 0) return entry
      const nextSequence = entry.batches[firstTruncated]!.baseSequence
      return { ...entry, nextSequence, batches: entry.batches.slice(0, firstTruncated) }
    })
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
    this.#producersAsOfLastWrite.removeOldest((_producerId, { seenAtMs }) => seenAtMs < beforeMs)
    this.#evictedProducers.expire(beforeMs)
    this.#memoryBudget?.onStateResized(this)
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
    // Compaction may have lowered the stored batch's max timestamp, so also compare the retry's first timestamp.
    const timestampMs = Math.min(baseTimestampOf(batch, 0), producerTimestampOf(batch, 0))
    if (this.#evictedProducers.mayBeRetry(producerId, timestampMs)) throw evictedProducerError(producerId)
  }

  #latestEntry(producerId: number): ProducerEntry | undefined {
    return this.#producersWithQueuedAppends.get(producerId) ?? this.#producersAsOfLastWrite.get(producerId)
  }
}

function findOriginal(
  entry: ProducerEntry,
  { baseSequence, count }: BatchSequence,
): BatchMetadata | undefined {
  return entry.batches.find((batch) => batch.baseSequence === baseSequence && batch.count === count)
}

/**
 * The largest timestamp in the header that is by the producer's clock. A retry is recognised by it after an eviction, so it must
 * not be the append time, which is new for each attempt.
 */
function producerTimestampOf(bytes: Uint8Array, position: number): number {
  return isLogAppendTime(bytes, position) ? baseTimestampOf(bytes, position) : maxTimestampOf(bytes, position)
}

/** Returns the producer's entry with the batch added. Batches arrive in offset order, except those restored by a log repair. */
function entryWithBatchAdded(
  entry: ProducerEntry | undefined,
  batch: BatchMetadata,
  update: { readonly producerEpoch: number; readonly nowMs: number; readonly maxTimestampMs: number },
): ProducerEntry {
  const epoch = update.producerEpoch
  const seenAtMs = Math.floor(update.nowMs)
  const maxTimestampMs = Math.max(entry?.maxTimestampMs ?? 0, update.maxTimestampMs)
  const { baseOffset } = batch
  const known = entry?.epoch === epoch ? entry.batches : []
  const batches = lastBatchesWith(known, batch)
  if (entry === undefined || baseOffset > (entry.batches.at(-1)?.baseOffset ?? -1)) {
    return {
      epoch,
      nextSequence: sequenceAfter(batch.baseSequence, batch.count),
      batches,
      seenAtMs,
      maxTimestampMs,
    }
  }
  return { ...entry, batches: entry.epoch === epoch ? batches : entry.batches, seenAtMs, maxTimestampMs }
}

function lastBatchesWith(known: readonly BatchMetadata[], batch: BatchMetadata): readonly BatchMetadata[] {
  const { baseOffset } = batch
  if (known.length === 0 || known[known.length - 1]!.baseOffset < baseOffset) {
    const batches = known.slice(1 - BATCHES_IN_FLIGHT_MAX)
    batches.push(batch)
    return batches
  }
  const before = known.filter((other) => other.baseOffset < baseOffset)
  const after = known.filter((other) => other.baseOffset > baseOffset)
  return [...before, batch, ...after].slice(-BATCHES_IN_FLIGHT_MAX)
}

function forEachIdempotentBatch(
  bytes: Uint8Array,
  visit: (sequence: BatchSequence, batch: BatchMetadata, maxTimestampMs: number) => void,
): void {
  for (let at = 0; at < bytes.length; at += batchSizeOf(bytes, at)) {
    const sequence = sequenceOf(bytes, at)
    if (sequence === null) continue
    const { baseSequence, count } = sequence
    const batch = {
      baseSequence,
      count,
      baseOffset: baseOffsetOf(bytes, at),
      leaderEpoch: leaderEpochOf(bytes, at),
      logAppendTimeMs: logAppendTimeOf(bytes, at),
    }
    visit(sequence, batch, producerTimestampOf(bytes, at))
  }
}

/** Requires an idempotent batch to be alone: a produce response has one offset, so it cannot report a partial duplicate. */
function sequenceOfOnlyBatch(bytes: Uint8Array): BatchSequence | null {
  if (batchSizeOf(bytes, 0) === bytes.length) return sequenceOf(bytes, 0)
  forEachIdempotentBatch(bytes, ({ producerId }) => {
    throw new VltavaError(
      'INVALID_RECORD',
      `A batch of producer ${producerId} is not the only one for its partition. Send each in a request of its own.`,
    )
  })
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

function fencedError({ producerId, producerEpoch }: BatchSequence, newerEpoch: number): VltavaError {
  return new VltavaError(
    'INVALID_PRODUCER_EPOCH',
    `The batch of producer ${producerId} has epoch ${producerEpoch}, but the log has epoch ${newerEpoch} already. Take a new producer id.`,
  )
}

function evictedProducerError(producerId: number): VltavaError {
  return new VltavaError(
    'UNKNOWN_PRODUCER_ID',
    `The partition has evicted the state of producer ${producerId} to make space for others, so it cannot tell whether it has ` +
      'stored this batch before. A Kafka client may need a new producer to go on. Reuse producers, or raise log.producer.state.bytes.',
  )
}
