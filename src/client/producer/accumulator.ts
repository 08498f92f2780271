// Holds a producer's records until they are acknowledged; no I/O. It has a `TopicQueue` for each topic, and in that a `PartitionQueue` of
// batches for each partition. `RecordAppender` appends records, and the sender drains batches and reports their outcomes. An *attempt* is
// one send of one batch, and a *sealed* batch takes no more records.
//
// A partition has up to five batches in flight, or one request if the leader cannot verify their order (ADR 28). Records accumulate in the
// last batch meanwhile, so batches grow with the load.
import { assert } from '../../base/assert.ts'
import type { Random } from '../../base/random.ts'
import type { RecordInput } from '../../formats/record/batch-builder.ts'
import { HEADER_BYTES } from '../../formats/record/batch-format.ts'
import { partitionForKey } from '../../formats/record/key-partition.ts'
import { VltavaError } from '../../model/errors.ts'
import type { LeaderEpoch, PartitionIndex } from '../../model/ids.ts'
import { BATCH_ABSOLUTE_MAX_BYTES, BATCHES_IN_FLIGHT_MAX, TIMER_BATCH_BYTES } from '../../model/limits.ts'
import { TIMERS_TOPIC } from '../../model/topic-name.ts'
import type { PartitionView, TopicView } from '../cluster/cluster-view.ts'
import { LeaderRetryState } from '../cluster/retry.ts'
import type { OnSettled } from '../common/records.ts'
import type { TokenPosition } from '../common/token.ts'
import { codecsToFit, fittingCodec } from './fitting-codec.ts'
import { PartitionSequence } from './idempotence.ts'
import { type BatchAck, ProducerBatch } from './producer-batch.ts'
import type { ProducerContext } from './producer-context.ts'

/**
 * A batch accepts records for at most 1/20 of the delivery timeout. All its records share the first record's deadline, so this
 * bounds how early its last record can time out.
 */
const BATCH_OPEN_TIME_DIVISOR = 20

/**
 * Minimum linger of a partly filled batch while an earlier one is in flight. It saves requests to a nearby broker, yet avoids
 * waiting a full round trip for a distant one.
 */
const PIPELINED_LINGER_MS = 10

/** Records count as one burst while they arrive less than this far apart. */
const RECORD_BURST_MAX_GAP_MS = 2

export interface PendingRecord {
  readonly record: RecordInput
  /** Bytes counted against the producer's buffer. */
  readonly recordBytes: number
  /** null: the partitioner chooses. */
  readonly partition: PartitionIndex | null
  readonly dependsOn?: readonly TokenPosition[] | undefined
  enqueuedAtMs: number
  readonly onSettled: OnSettled
}

export interface SendAttempt {
  readonly queue: PartitionQueue
  readonly batch: ProducerBatch
  /** Whether an earlier batch of the partition was in flight when this attempt started. */
  readonly isPipelined: boolean
  sentAtMs: number
  /** The broker's acknowledgement or the error; null while the request is in flight. */
  outcome: BatchAck | VltavaError | null
}

export class Accumulator {
  /** The flushes that wait for records which are not in a batch yet. No batch lingers meanwhile. */
  waitingFlushes = 0
  readonly #context: ProducerContext
  readonly #batchOpenMaxMs: number
  readonly #nonEmptyQueues = new Set<PartitionQueue>()
  /** The partition queues that may send a batch, in FIFO order. */
  readonly #sendableQueues = new Set<PartitionQueue>()
  readonly #bufferPool: BufferPool
  /** The latest batch that keyless records moved on to because the sticky partition's batch was full. */
  #keylessSpilloverBatch: ProducerBatch | null = null
  #lastAppendAtMs = 0
  #bufferedBytes = 0
  #bufferedRecords = 0
  #inFlightRecords = 0
  /** No batch reaches its delivery deadline before this time. */
  #nextDeliveryDeadlineMs = Number.POSITIVE_INFINITY

  constructor(context: ProducerContext) {
    this.#context = context
    this.#bufferPool = new BufferPool(context.options.batchBytes)
    this.#batchOpenMaxMs = context.options.deliveryTimeoutMs / BATCH_OPEN_TIME_DIVISOR
  }

  /** Bytes of the records not yet acknowledged or failed; an upper bound of their encoded size. */
  get bufferedBytes(): number {
    return this.#bufferedBytes
  }

  get bufferedRecords(): number {
    return this.#bufferedRecords
  }

  get inFlightRecords(): number {
    return this.#inFlightRecords
  }

  get sendableQueues(): ReadonlySet<PartitionQueue> {
    return this.#sendableQueues
  }

  get nonEmptyQueues(): ReadonlySet<PartitionQueue> {
    return this.#nonEmptyQueues
  }

  hasCapacity(recordBytes: number): boolean {
    return this.#bufferedBytes + recordBytes <= this.#context.options.bufferBytes
  }

  /** Accounts for a record that is waiting for topic metadata and is not in a batch yet. */
  reserve(recordBytes: number): void {
    this.#bufferedBytes += recordBytes
    this.#bufferedRecords++
  }

  unreserve(recordBytes: number): void {
    this.#bufferedBytes -= recordBytes
    this.#bufferedRecords--
  }

  /** Throws RECORD_TOO_LARGE, or INVALID_ARGUMENT for the record's timestamp, without changing any state. */
  append(queue: PartitionQueue, entry: PendingRecord): void {
    if (this.#tryAppend(queue, entry) !== 'appended') this.#startBatch(queue, entry, lastBatchSize(queue))
  }

  /** Appends a keyless record to the sticky partition, or to the next one if the current partition's batch is full. */
  appendSticky(topic: TopicQueue, entry: PendingRecord): void {
    const { random } = this.#context.environment
    const queue = topic.stickyQueue(random)
    const outcome = this.#tryAppend(queue, entry)
    if (outcome === 'closed') this.#startBatch(queue, entry, lastBatchSize(queue))
    if (outcome !== 'full') return
    queue.batches.at(-1)!.isSealed = true
    topic.stickyPartitioner.switchFrom(queue.partition)
    const next = topic.stickyQueue(random)
    if (this.#tryAppend(next, entry) !== 'appended')
      this.#keylessSpilloverBatch = this.#startBatch(next, entry, lastBatchSize(queue))
  }

  /** Whether this partition's open batch was started because keyless records filled another partition's batch. */
  isInKeylessBurst({ batches }: PartitionQueue): boolean {
    return batches.at(-1) === this.#keylessSpilloverBatch && this.#keylessSpilloverBatch?.isSealed === false
  }

  /**
   * When the partition may send its next batch, in monotonic milliseconds; a past time means now.
   * @param pipelinedLingerMaxMs limits the wait for the acknowledgement of an earlier batch
   */
  nextSendAtMs(
    { batches, attempts, retryState }: PartitionQueue,
    pipelinedLingerMaxMs: number = PIPELINED_LINGER_MS,
  ): number {
    const next = batches[attempts.length]!
    // Full batches and retries do not linger.
    if (next !== batches.at(-1) || next.isSealed || retryState.notBeforeMs !== 0)
      return retryState.notBeforeMs
    const lingerEndMs = next.createdAtMs + (this.waitingFlushes > 0 ? 0 : this.#context.options.lingerMs)
    const pipelinedLingerEndMs = next.createdAtMs + Math.min(PIPELINED_LINGER_MS, pipelinedLingerMaxMs)
    if (attempts.length > 0) return Math.max(lingerEndMs, pipelinedLingerEndMs)
    // While keyless records are filling batch after batch, linger briefly: this one will be full soon too.
    if (next !== this.#keylessSpilloverBatch || this.#inFlightRecords === 0) return lingerEndMs
    return Math.max(
      lingerEndMs,
      Math.min(pipelinedLingerEndMs, this.#lastAppendAtMs + RECORD_BURST_MAX_GAP_MS),
    )
  }

  startAttempt(queue: PartitionQueue, leaderEpoch: LeaderEpoch): SendAttempt {
    assert(this.#sendableQueues.has(queue), 'only a pending queue sends a batch')
    return this.#startAttempt(queue, leaderEpoch)
  }

  /**
   * Starts attempts for the full batches behind the one that was just started, up to `maxBytes` for all of them. They must share its
   * request, which keeps them in order without sequence numbers. A retry travels alone, so that an error names its own batch.
   */
  startBacklogAttempts(queue: PartitionQueue, leaderEpoch: LeaderEpoch, maxBytes: number): SendAttempt[] {
    const { batches, attempts } = queue
    // Requests with timers stay small, because the leader rewrites each of their records.
    if (batches[0]!.history.attempts > 1 || queue.topic.name === TIMERS_TOPIC) return []
    let sizeBytes = batches[0]!.sizeBytes
    while (attempts.length < Math.min(batches.length - 1, BATCHES_IN_FLIGHT_MAX)) {
      sizeBytes += batches[attempts.length]!.sizeBytes
      if (sizeBytes > maxBytes) break
      this.#startAttempt(queue, leaderEpoch)
    }
    return attempts.slice(1)
  }

  #startAttempt(queue: PartitionQueue, leaderEpoch: LeaderEpoch): SendAttempt {
    const { batches, attempts } = queue
    const batch = batches[attempts.length]!
    const attempt = { queue, batch, isPipelined: attempts.length > 0, sentAtMs: 0, outcome: null }
    attempts.push(attempt)
    queue.retryState.recordAttempt(leaderEpoch)
    queue.lastBatchBytes = batch.sizeBytes
    batch.isSealed = true
    batch.history.attemptStarted()
    this.#inFlightRecords += batch.recordsCount
    // Move the queue to the back, so that partitions share limited broker capacity fairly.
    this.#sendableQueues.delete(queue)
    this.#updateSendable(queue)
    return attempt
  }

  /** Records the outcome of a send attempt. Returns false, and ignores the outcome, if the attempt is obsolete. */
  endAttempt(attempt: SendAttempt, outcome: BatchAck | VltavaError): boolean {
    const { queue, batch } = attempt
    if (attempt.outcome !== null || !queue.attempts.includes(attempt)) return false
    attempt.outcome = outcome
    if (outcome instanceof VltavaError) batch.history.attemptFailed(outcome)
    else batch.history.attemptSucceeded()
    this.#inFlightRecords -= batch.recordsCount
    this.#updateSendable(queue)
    return true
  }

  /** Schedules a resend from the queue's first batch at `notBeforeMs`. No attempt may be in flight. */
  reenqueue(queue: PartitionQueue, notBeforeMs: number): void {
    assert(
      queue.attempts.every(({ outcome }) => outcome !== null),
      'batches are put back after their attempts',
    )
    queue.attempts.length = 0
    queue.retryState.backOffUntil(notBeforeMs)
    this.#updateSendable(queue)
  }

  /** Replaces a rejected first batch with its two halves, and retries immediately. */
  splitFirstBatch(queue: PartitionQueue): void {
    queue.batches.splice(0, 1, ...queue.batches[0]!.split())
    this.reenqueue(queue, 0)
  }

  /** Removes the queue's first batch. The caller must complete or fail it. */
  removeFirstBatch(queue: PartitionQueue): ProducerBatch {
    const batch = queue.batches.shift()
    assert(batch !== undefined, 'the queue holds the batch that is removed')
    if (queue.attempts.shift()?.outcome === null) this.#inFlightRecords -= batch.recordsCount
    queue.retryState.recordSuccess()
    queue.bufferedBytes -= batch.bufferedBytes
    this.#bufferedBytes -= batch.bufferedBytes
    this.#bufferedRecords -= batch.recordsCount
    assert(this.#bufferedBytes >= 0 && this.#bufferedRecords >= 0, 'the buffer counts no less than 0')
    if (queue.batches.length === 0) this.#nonEmptyQueues.delete(queue)
    if (batch === this.#keylessSpilloverBatch) this.#keylessSpilloverBatch = null
    if (this.#nonEmptyQueues.size === 0) this.#bufferPool.dropFullBuffers()
    this.#updateSendable(queue)
    return batch
  }

  /** Pools an acknowledged batch's buffer, unless it was retried: an earlier attempt may still be queued in a socket. */
  recycleBuffer({ buffer, history }: ProducerBatch): void {
    if (buffer !== undefined && history.attempts === 1) this.#bufferPool.release(buffer)
  }

  get nextDeliveryDeadlineMs(): number {
    return this.#nextDeliveryDeadlineMs
  }

  queuesWithExpiredBatches(nowMs: number): readonly PartitionQueue[] {
    if (nowMs < this.#nextDeliveryDeadlineMs) return []
    const expired: PartitionQueue[] = []
    this.#nextDeliveryDeadlineMs = Number.POSITIVE_INFINITY
    for (const queue of this.#nonEmptyQueues) {
      const { deadlineMs } = queue.batches[0]!
      if (deadlineMs <= nowMs) expired.push(queue)
      // Only the first batch matters: later ones have later deadlines and are checked once it is removed.
      this.#nextDeliveryDeadlineMs = Math.min(this.#nextDeliveryDeadlineMs, deadlineMs)
    }
    return expired
  }

  /** Returns `full` if the open batch has no room for the record, and `closed` if the last batch is sealed, too old or missing. */
  #tryAppend(queue: PartitionQueue, entry: PendingRecord): 'appended' | 'full' | 'closed' {
    const { batches } = queue
    if (batches.length === 0) return 'closed'
    const last = batches[batches.length - 1]!
    if (last.isSealed || entry.enqueuedAtMs - last.createdAtMs > this.#batchOpenMaxMs) return 'closed'
    if (!last.tryAppend(entry.record, entry.onSettled)) return 'full'
    this.#accountForAppendedRecord(queue, last, entry)
    return 'appended'
  }

  #startBatch(queue: PartitionQueue, entry: PendingRecord, previousBatchBytes: number): ProducerBatch {
    const batch = this.#newBatch(queue, entry, previousBatchBytes)
    const fits = batch.tryAppend(entry.record, entry.onSettled)
    assert(fits, 'an empty batch takes any record that is not too large')
    if (batch.sizeBytes > queue.topic.batchMaxBytes) requireCompressedFit(batch, queue.topic.batchMaxBytes)
    queue.batches.push(batch)
    this.#nextDeliveryDeadlineMs = Math.min(this.#nextDeliveryDeadlineMs, batch.deadlineMs)
    this.#nonEmptyQueues.add(queue)
    this.#updateSendable(queue)
    this.#accountForAppendedRecord(queue, batch, entry)
    return batch
  }

  #accountForAppendedRecord(
    queue: PartitionQueue,
    batch: ProducerBatch,
    { recordBytes, enqueuedAtMs }: PendingRecord,
  ): void {
    batch.bufferedBytes += recordBytes
    queue.bufferedBytes += recordBytes
    this.#bufferedBytes += recordBytes
    this.#bufferedRecords++
    this.#lastAppendAtMs = enqueuedAtMs
  }

  #newBatch(queue: PartitionQueue, entry: PendingRecord, previousBatchBytes: number): ProducerBatch {
    const { environment, options, compressToFit } = this.#context
    const { cpu } = environment
    const { compression: configured, batchBytes, deliveryTimeoutMs } = options
    const { topic, partition } = queue
    const { batchMaxBytes } = topic
    const { record, recordBytes, enqueuedAtMs: createdAtMs } = entry
    const compression =
      compressToFit === true && HEADER_BYTES + recordBytes > batchMaxBytes
        ? (fittingCodec(record, codecsToFit(configured, cpu), { cpu, maxBytes: batchMaxBytes }) ?? configured)
        : configured
    return new ProducerBatch({
      cpu,
      compression,
      maxBytes: Math.min(
        batchBytes,
        batchMaxBytes,
        topic.name === TIMERS_TOPIC ? TIMER_BATCH_BYTES : batchBytes,
      ),
      singleRecordMaxBytes: compression === 'none' ? batchMaxBytes : BATCH_ABSOLUTE_MAX_BYTES,
      buffer: this.#bufferPool.take(previousBatchBytes),
      // Add 1/8 headroom, because growing the buffer copies the batch.
      expectedBytes: previousBatchBytes + (previousBatchBytes >> 3),
      topic: topic.name,
      partition,
      createdAtMs,
      deadlineMs: createdAtMs + deliveryTimeoutMs,
    })
  }

  #updateSendable(queue: PartitionQueue): void {
    if (maySend(queue)) this.#sendableQueues.add(queue)
    else this.#sendableQueues.delete(queue)
  }
}

/** Brokers limit the compressed size, so an oversized record may still fit after compression. Seals the batch. */
function requireCompressedFit(batch: ProducerBatch, maxBytes: number): void {
  const compressedBytes = batch.sealAndEncode().length
  if (compressedBytes <= maxBytes) return
  throw new VltavaError(
    'RECORD_TOO_LARGE',
    `The record makes a batch of ${batch.sizeBytes} bytes, ${compressedBytes} after compression; at most ${maxBytes} bytes are ` +
      'allowed. Make the record smaller, or raise max.message.bytes of the topic and maxRequestBytes of the producer.',
  )
}

function lastBatchSize({ batches, lastBatchBytes }: PartitionQueue): number {
  return batches.at(-1)?.sizeBytes ?? lastBatchBytes
}

/**
 * Whether the partition may send another batch. While one is in flight, that needs sequence numbers by which the leader can check their
 * order. After a failure only the first batch is sent, because the leader would reject the following ones along with it.
 */
function maySend({ batches, attempts, sequence, retryState }: PartitionQueue): boolean {
  if (attempts.length >= Math.min(batches.length, BATCHES_IN_FLIGHT_MAX)) return false
  if (attempts.length === 0) return true
  const hasFailed = retryState.failures > 0 || attempts.some(({ outcome }) => outcome instanceof VltavaError)
  return !hasFailed && sequence.isContiguous && batches[0]!.assignedSequence !== null
}

/** The batches of one partition, oldest first. Only the accumulator adds and removes batches and attempts. */
export class PartitionQueue {
  readonly topic: TopicQueue
  readonly partition: PartitionIndex
  readonly batches: ProducerBatch[] = []
  readonly retryState = new LeaderRetryState()
  readonly sequence = new PartitionSequence()
  /**
   * The send attempts of the oldest batches, in order, all in leader epoch `retryState.lastAttemptEpoch`. An attempt is removed
   * when its batch completes or is re-enqueued; a later response is ignored.
   */
  readonly attempts: SendAttempt[] = []
  /** Bytes of all batches, as counted against the producer's buffer. */
  bufferedBytes = 0
  /** The size of the last batch sent, as an estimate for the next one. */
  lastBatchBytes = 0

  constructor(topic: TopicQueue, partition: PartitionIndex) {
    this.topic = topic
    this.partition = partition
  }

  /** null while the metadata does not show the partition. */
  get view(): PartitionView | null {
    return this.topic.view?.partitions[this.partition] ?? null
  }
}

export interface KeyAddress {
  readonly key: Uint8Array
  /** Default: chosen by the hash of the key. */
  readonly partition: PartitionIndex | undefined
}

/** A topic's cached metadata, the records that wait for that metadata, and the queues of its partitions. */
export class TopicQueue {
  readonly name: string
  readonly stickyPartitioner = new StickyPartitioner()
  #recordsAwaitingMetadata = new Set<PendingRecord>()
  #metadataWaitCallbacks: (() => void)[] = []
  #view: TopicView | null = null
  #batchMaxBytes = 0
  readonly #queues: (PartitionQueue | undefined)[] = []

  constructor(name: string) {
    this.name = name
  }

  /** null until the first metadata of the topic, and while the topic does not exist. */
  get view(): TopicView | null {
    return this.#view
  }

  get batchMaxBytes(): number {
    return this.#batchMaxBytes
  }

  /** Records that are waiting for topic metadata, in order. They hold copies of the application's buffers. */
  get recordsAwaitingMetadata(): ReadonlySet<PendingRecord> {
    return this.#recordsAwaitingMetadata
  }

  /** When the oldest record that waits for metadata was enqueued; Infinity if there is none. */
  get awaitsMetadataSinceMs(): number {
    return this.#recordsAwaitingMetadata.values().next().value?.enqueuedAtMs ?? Number.POSITIVE_INFINITY
  }

  holdForMetadata(record: PendingRecord): void {
    this.#recordsAwaitingMetadata.add(record)
  }

  /** Returns false if the record no longer waits for metadata. */
  withdraw(record: PendingRecord): boolean {
    return this.#recordsAwaitingMetadata.delete(record)
  }

  /** Shifts the enqueue time of the waiting records by `delayMs`, but not beyond now. */
  extendMetadataWait(delayMs: number, nowMs: number): void {
    for (const record of this.#recordsAwaitingMetadata)
      record.enqueuedAtMs = Math.min(record.enqueuedAtMs + delayMs, nowMs)
  }

  drainRecordsAwaitingMetadata(handle: (record: PendingRecord) => void): void {
    const waiting = this.#recordsAwaitingMetadata
    this.#recordsAwaitingMetadata = new Set()
    for (const record of waiting) handle(record)
    const callbacks = this.#metadataWaitCallbacks
    this.#metadataWaitCallbacks = []
    for (const callback of callbacks) callback()
  }

  /** Calls back once the records now waiting for metadata are in batches or have failed; immediately if there are none. */
  whenMetadataWaitEnds(callback: () => void): void {
    if (this.#recordsAwaitingMetadata.size === 0) callback()
    else this.#metadataWaitCallbacks.push(callback)
  }

  setView(view: TopicView | null, maxRequestBytes: number): void {
    this.#view = view
    // If the topic's limit is below the size of an empty batch, the batch builder rejects every record.
    const maxMessageBytes = view?.maxMessageBytes ?? 0
    this.#batchMaxBytes = Math.max(HEADER_BYTES, Math.min(maxMessageBytes, maxRequestBytes))
  }

  queue(partition: PartitionIndex): PartitionQueue {
    this.#queues[partition] ??= new PartitionQueue(this, partition)
    return this.#queues[partition]
  }

  /** The last batch of each partition that may hold one of these keys. */
  lastBatchesOf(keys: readonly KeyAddress[]): ProducerBatch[] {
    const count = this.#view?.partitions.length
    const queues =
      count === undefined
        ? this.#queues
        : keys.map(({ key, partition }) => this.#queues[partition ?? partitionForKey(key, count)])
    return [...new Set(queues)].flatMap((queue) => queue?.batches.at(-1) ?? [])
  }

  /** The queue for the next keyless record. Requires topic metadata. */
  stickyQueue(random: Random): PartitionQueue {
    const { partitions, available } = this.#view!
    const choice = { partitionsCount: partitions.length, available, loadBytes: this.#bufferedBytesOf, random }
    return this.queue(this.stickyPartitioner.partition(choice))
  }

  get isEmpty(): boolean {
    return (
      this.#recordsAwaitingMetadata.size === 0 &&
      this.#queues.every((queue) => (queue?.batches.length ?? 0) === 0)
    )
  }

  /** Bytes that a partition has buffered, including those in flight. */
  readonly #bufferedBytesOf = (partition: PartitionIndex): number =>
    this.#queues[partition]?.bufferedBytes ?? 0
}

interface StickyPartitionerInput {
  readonly partitionsCount: number
  /** The partitions with a leader. If empty, all are candidates, because one may get a leader before the deadline. */
  readonly available: readonly PartitionIndex[]
  readonly loadBytes: (partition: PartitionIndex) => number
  readonly random: Random
}

/**
 * Sends keyless records to one partition until a batch for that partition fills, completes or cannot be sent, as Kafka's default
 * partitioner does. Awaited sends and bursts therefore spread over the partitions, while a slow stream of records shares batches.
 */
export class StickyPartitioner {
  #currentPartition: PartitionIndex | null = null

  partition(choice: StickyPartitionerInput): PartitionIndex {
    if (this.#currentPartition === null || this.#currentPartition >= choice.partitionsCount)
      this.#currentPartition = pickLessLoadedPartition(choice)
    return this.#currentPartition
  }

  /** Makes the next record pick a new partition. Does nothing unless `partition` is the current one. */
  switchFrom(partition: PartitionIndex): void {
    if (this.#currentPartition === partition) this.#currentPartition = null
  }
}

/** Picks the less loaded of two random partitions: nearly as even as comparing all, and it avoids slow partitions. */
function pickLessLoadedPartition(choice: StickyPartitionerInput): PartitionIndex {
  const { partitionsCount, available, loadBytes, random } = choice
  assert(partitionsCount > 0, 'a topic has at least one partition')
  const randomPartition = (): PartitionIndex =>
    available.length > 0 ? available[random.below(available.length)]! : random.below(partitionsCount)
  const first = randomPartition()
  const second = randomPartition()
  return loadBytes(second) < loadBytes(first) ? second : first
}

/** Holds a batch of a few small records, which is typical when keys spread the records over many partitions. */
const SMALL_BUFFER_BYTES = 512
/** 256 KiB in total. */
const FREE_SMALL_BUFFERS_MAX = 512

/**
 * Reuses the buffers of acknowledged batches. V8 runs a full GC for every few megabytes of new buffers, and allocating a small one costs
 * more than all other work for a batch of one record. The pool holds small buffers and buffers for full batches, and never more of either
 * than were in use at one time.
 */
export class BufferPool {
  readonly #fullBatchBytes: number
  readonly #freeFullBuffers: Uint8Array[] = []
  readonly #freeSmallBuffers: Uint8Array[] = []

  constructor(fullBatchBytes: number) {
    this.#fullBatchBytes = fullBatchBytes
  }

  /** Returns a pooled or new buffer; undefined unless the batch is small, or fills more than half of a full batch's buffer. */
  take(expectedBytes: number): Uint8Array | undefined {
    if (expectedBytes <= SMALL_BUFFER_BYTES)
      return this.#freeSmallBuffers.pop() ?? new Uint8Array(SMALL_BUFFER_BYTES)
    if (2 * expectedBytes <= this.#fullBatchBytes || expectedBytes > this.#fullBatchBytes) return undefined
    return this.#freeFullBuffers.pop() ?? new Uint8Array(this.#fullBatchBytes)
  }

  /** Returns a buffer obtained from `take` to the pool. No socket may still reference it. */
  release(buffer: Uint8Array): void {
    if (buffer.length > SMALL_BUFFER_BYTES) this.#freeFullBuffers.push(buffer)
    else if (this.#freeSmallBuffers.length < FREE_SMALL_BUFFERS_MAX) this.#freeSmallBuffers.push(buffer)
  }

  /** Call when the producer is idle. The small buffers stay, because a lightly loaded producer is idle after each response. */
  dropFullBuffers(): void {
    if (this.#freeFullBuffers.length > 0) this.#freeFullBuffers.length = 0
  }
}
