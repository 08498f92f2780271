// The batches of a producer, per partition and in order, from the first record until the acknowledgement. Pure: the
// record intake appends, the sender takes batches and reports what became of them.
//
// A partition has up to five batches in flight, and one where the leader cannot check their order (ADR 28). Records that
// arrive meanwhile gather in the last batch, so batches grow with the load.
import { assert } from '../../base/assert.ts'
import type { Cpu } from '../../base/cpu.ts'
import type { Random } from '../../base/random.ts'
import { VltavaError } from '../../model/errors.ts'
import type { LeaderEpoch } from '../../model/ids.ts'
import { BATCH_ABSOLUTE_MAX_BYTES, BATCHES_IN_FLIGHT_MAX } from '../../model/limits.ts'
import type { CompressionType } from '../../record/batch-format.ts'
import { ProducerBatch } from './producer-batch.ts'
import type { BatchPlace } from './receipt.ts'
import { SpareBuffers } from './spare-buffers.ts'
import type { Attempt, PartitionQueue, TakenRecord, TopicQueue } from './topic-queue.ts'

export interface AccumulatorOptions {
  readonly cpu: Cpu
  readonly random: Random
  readonly compression: CompressionType
  readonly batchBytes: number
  readonly bufferBytes: number
  readonly lingerMs: number
  readonly deliveryTimeoutMs: number
}

/**
 * A batch stays open for a twentieth of the delivery timeout at most. Its records share the deadline of the first one,
 * so this bounds how much too early the last one is given up.
 */
const OPEN_PART = 20

/**
 * Behind a batch in flight, a batch with room left takes records for this long. A near broker answers sooner and so gets few
 * requests; a far one costs no second round trip.
 */
const PIPELINED_LINGER_MS = 10

/** A flood of records is over when none came for this long. */
const FLOOD_PAUSE_MS = 2

export class Accumulator {
  readonly #options: AccumulatorOptions
  /** How long a batch takes records. */
  readonly #openMs: number
  /** Queues that hold batches. */
  readonly #active = new Set<PartitionQueue>()
  /** Active queues that may send a batch, in the order in which they became so. */
  readonly #pending = new Set<PartitionQueue>()
  readonly #spare: SpareBuffers
  /** The newest batch that began because another partition's was full, and when the last record came. */
  #overflow: ProducerBatch | null = null
  #appendedAtMs = 0
  #bufferedBytes = 0
  #bufferedRecords = 0
  #inFlightRecords = 0
  /** No batch has an earlier deadline. `expired` makes it exact. */
  #nextDeadlineMs = Number.POSITIVE_INFINITY

  constructor(options: AccumulatorOptions) {
    this.#options = options
    this.#spare = new SpareBuffers(options.batchBytes)
    this.#openMs = options.deliveryTimeoutMs / OPEN_PART
  }

  /** Bytes of the unsettled records; an upper bound of their bytes in batches. */
  get bufferedBytes(): number {
    return this.#bufferedBytes
  }

  /** Unsettled records, including those in flight. */
  get bufferedRecords(): number {
    return this.#bufferedRecords
  }

  get inFlightRecords(): number {
    return this.#inFlightRecords
  }

  /** Queues that may send a batch once it is due. */
  get pending(): ReadonlySet<PartitionQueue> {
    return this.#pending
  }

  /** Queues with batches. */
  get active(): ReadonlySet<PartitionQueue> {
    return this.#active
  }

  hasRoom(recordBytes: number): boolean {
    return this.#bufferedBytes + recordBytes <= this.#options.bufferBytes
  }

  /** Counts a record that waits for the metadata of its topic, outside of the batches. */
  reserve(recordBytes: number): void {
    this.#bufferedBytes += recordBytes
    this.#bufferedRecords++
  }

  /** Undoes `reserve`: the record is about to be appended, or was given up. */
  unreserve(recordBytes: number): void {
    this.#bufferedBytes -= recordBytes
    this.#bufferedRecords--
  }

  /**
   * Appends a record to the queue's last batch or to a new one.
   * @throws VltavaError RECORD_TOO_LARGE, INVALID_ARGUMENT for the timestamp; nothing is changed then.
   */
  append(queue: PartitionQueue, taken: TakenRecord): void {
    if (this.#fill(queue, taken) !== 'appended') this.#begin(queue, taken, lastBytesOf(queue))
  }

  /**
   * As `append`, for a record that any partition may take. A full batch ends the turn of its partition, and the record goes to
   * the next one: left behind, it would make a batch of its own.
   */
  appendInTurn(topic: TopicQueue, taken: TakenRecord): void {
    const { random } = this.#options
    const queue = topic.queueInTurn(random)
    const outcome = this.#fill(queue, taken)
    if (outcome === 'closed') this.#begin(queue, taken, lastBytesOf(queue))
    if (outcome !== 'full') return
    queue.batches.at(-1)!.isSealed = true
    topic.sticky.endTurn(queue.partition)
    const next = topic.queueInTurn(random)
    if (this.#fill(next, taken) !== 'appended') this.#overflow = this.#begin(next, taken, lastBytesOf(queue))
  }

  /** Whether the open batch of the queue follows a full one. */
  isFlooded({ batches }: PartitionQueue): boolean {
    return batches.at(-1) === this.#overflow && this.#overflow?.isSealed === false
  }

  /** When a pending queue may send its next batch, in monotonic milliseconds; a time in the past means now. */
  dueMs({ batches, attempts, retry }: PartitionQueue): number {
    const next = batches[attempts.length]!
    // A full batch and a retry do not linger.
    if (next !== batches.at(-1) || next.isSealed || retry.notBeforeMs !== 0) return retry.notBeforeMs
    const lingeredMs = next.createdAtMs + this.#options.lingerMs
    const latestMs = next.createdAtMs + PIPELINED_LINGER_MS
    if (attempts.length > 0) return Math.max(lingeredMs, latestMs)
    // In a flood the batch is full in a moment, and the brokers have work meanwhile.
    if (next !== this.#overflow || this.#inFlightRecords === 0) return lingeredMs
    return Math.max(lingeredMs, Math.min(latestMs, this.#appendedAtMs + FLOOD_PAUSE_MS))
  }

  /** Puts the next batch of a pending queue in flight. */
  take(queue: PartitionQueue, leaderEpoch: LeaderEpoch): Attempt {
    assert(this.#pending.has(queue), 'only a pending queue sends a batch')
    const { batches, attempts } = queue
    const batch = batches[attempts.length]!
    const attempt = { queue, batch, isPipelined: attempts.length > 0, outcome: null }
    attempts.push(attempt)
    queue.retry.tried(leaderEpoch)
    queue.lastBatchBytes = batch.sizeBytes
    batch.isSealed = true
    batch.history.attemptStarted()
    this.#inFlightRecords += batch.recordsCount
    // To the end of the line, so that partitions take turns where a broker has little room.
    this.#pending.delete(queue)
    this.#review(queue)
    return attempt
  }

  /** Notes how an attempt has ended. @returns false when the outcome is stale. */
  end(attempt: Attempt, outcome: BatchPlace | VltavaError): boolean {
    const { queue, batch } = attempt
    if (attempt.outcome !== null || !queue.attempts.includes(attempt)) return false
    attempt.outcome = outcome
    if (outcome instanceof VltavaError) batch.history.attemptFailed(outcome)
    else batch.history.attemptSucceeded()
    this.#inFlightRecords -= batch.recordsCount
    this.#review(queue)
    return true
  }

  /** No attempt is in flight any more: the queue goes on from its first batch, not before the given time. */
  putBack(queue: PartitionQueue, notBeforeMs: number): void {
    assert(
      queue.attempts.every(({ outcome }) => outcome !== null),
      'batches are put back after their attempts',
    )
    queue.attempts.length = 0
    queue.retry.waitUntil(notBeforeMs)
    this.#review(queue)
  }

  /** The broker refused the first batch as a whole: its halves replace it, and the first half is sent at once. */
  split(queue: PartitionQueue): void {
    queue.batches.splice(0, 1, ...queue.batches[0]!.split())
    this.putBack(queue, 0)
  }

  /** Removes the first batch of the queue. The caller settles it. */
  remove(queue: PartitionQueue): ProducerBatch {
    const batch = queue.batches.shift()
    assert(batch !== undefined, 'the queue holds the batch that is removed')
    if (queue.attempts.shift()?.outcome === null) this.#inFlightRecords -= batch.recordsCount
    queue.retry.succeeded()
    queue.bufferedBytes -= batch.bufferedBytes
    this.#bufferedBytes -= batch.bufferedBytes
    this.#bufferedRecords -= batch.recordsCount
    assert(this.#bufferedBytes >= 0 && this.#bufferedRecords >= 0, 'the buffer counts no less than 0')
    if (queue.batches.length === 0) this.#active.delete(queue)
    if (batch === this.#overflow) this.#overflow = null
    if (this.#active.size === 0) this.#spare.clear()
    this.#review(queue)
    return batch
  }

  /** A broker has acknowledged the first batch, so it has read all bytes. The bytes of an earlier attempt may still wait in a socket. */
  recycle({ buffer, history }: ProducerBatch): void {
    if (buffer !== undefined && history.attempts === 1) this.#spare.giveBack(buffer)
  }

  /** When the next batch may expire; infinite while there is none. */
  get nextDeadlineMs(): number {
    return this.#nextDeadlineMs
  }

  /** The queues whose first batch has passed its deadline. */
  expired(nowMs: number): readonly PartitionQueue[] {
    if (nowMs < this.#nextDeadlineMs) return []
    const expired: PartitionQueue[] = []
    this.#nextDeadlineMs = Number.POSITIVE_INFINITY
    for (const queue of this.#active) {
      const { deadlineMs } = queue.batches[0]!
      if (deadlineMs <= nowMs) expired.push(queue)
      // Later batches have later deadlines; after the first was removed, the next run checks them.
      this.#nextDeadlineMs = Math.min(this.#nextDeadlineMs, deadlineMs)
    }
    return expired
  }

  /** Offers the record to the last batch. `closed`: the queue has no batch that takes records. */
  #fill(queue: PartitionQueue, taken: TakenRecord): 'appended' | 'full' | 'closed' {
    const { batches } = queue
    if (batches.length === 0) return 'closed'
    const last = batches[batches.length - 1]!
    if (last.isSealed || taken.takenAtMs - last.createdAtMs > this.#openMs) return 'closed'
    if (!last.tryAppend(taken.record, taken.onSettled)) return 'full'
    this.#count(queue, last, taken)
    return 'appended'
  }

  /** Begins a batch with the record. @param lastBytes the size of the batch before it. */
  #begin(queue: PartitionQueue, taken: TakenRecord, lastBytes: number): ProducerBatch {
    const batch = this.#newBatch(queue, taken.takenAtMs, lastBytes)
    const fits = batch.tryAppend(taken.record, taken.onSettled)
    assert(fits, 'an empty batch takes any record that is not too large')
    if (batch.sizeBytes > queue.topic.batchMaxBytes) requireCompressedFit(batch, queue.topic.batchMaxBytes)
    this.#push(queue, batch)
    this.#count(queue, batch, taken)
    return batch
  }

  #count(queue: PartitionQueue, batch: ProducerBatch, { recordBytes, takenAtMs }: TakenRecord): void {
    batch.bufferedBytes += recordBytes
    queue.bufferedBytes += recordBytes
    this.#bufferedBytes += recordBytes
    this.#bufferedRecords++
    this.#appendedAtMs = takenAtMs
  }

  #newBatch(queue: PartitionQueue, createdAtMs: number, lastBytes: number): ProducerBatch {
    const { cpu, compression, batchBytes, deliveryTimeoutMs } = this.#options
    const { topic, partition } = queue
    const { batchMaxBytes } = topic
    return new ProducerBatch({
      cpu,
      compression,
      maxBytes: Math.min(batchBytes, batchMaxBytes),
      singleRecordMaxBytes: compression === 'none' ? batchMaxBytes : BATCH_ABSOLUTE_MAX_BYTES,
      buffer: this.#spare.take(lastBytes),
      // An eighth more, because growing copies the batch.
      expectedBytes: lastBytes + (lastBytes >> 3),
      topic: topic.name,
      partition,
      createdAtMs,
      deadlineMs: createdAtMs + deliveryTimeoutMs,
    })
  }

  #push(queue: PartitionQueue, batch: ProducerBatch): void {
    queue.batches.push(batch)
    this.#nextDeadlineMs = Math.min(this.#nextDeadlineMs, batch.deadlineMs)
    this.#active.add(queue)
    this.#review(queue)
  }

  #review(queue: PartitionQueue): void {
    if (maySend(queue)) this.#pending.add(queue)
    else this.#pending.delete(queue)
  }
}

/** Brokers measure a batch as it is stored, so a record above the limit may still fit once it is compressed. Seals the batch. */
function requireCompressedFit(batch: ProducerBatch, maxBytes: number): void {
  const compressedBytes = batch.bytes().length
  if (compressedBytes <= maxBytes) return
  throw new VltavaError(
    'RECORD_TOO_LARGE',
    `The record makes a batch of ${batch.sizeBytes} bytes, ${compressedBytes} after compression; at most ${maxBytes} bytes are ` +
      'allowed. Make the record smaller, or raise max.message.bytes of the topic and maxRequestBytes of the producer.',
  )
}

function lastBytesOf({ batches, lastBatchBytes }: PartitionQueue): number {
  return batches.at(-1)?.sizeBytes ?? lastBatchBytes
}

/** After a failure the first batch goes alone: the leader would refuse the others along with it. */
function maySend({ batches, attempts, sequence, retry }: PartitionQueue): boolean {
  if (attempts.length >= Math.min(batches.length, BATCHES_IN_FLIGHT_MAX)) return false
  if (attempts.length === 0) return true
  const hasFailed = retry.failures > 0 || attempts.some(({ outcome }) => outcome instanceof VltavaError)
  return !hasFailed && sequence.isUnbroken && batches[0]!.stamp !== null
}
