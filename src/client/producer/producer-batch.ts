// One record batch of a producer, from its first record until it is acknowledged or has failed (*settled*). It holds the encoded records
// and their callbacks, which in the end get a `BatchReceipt`, or an error from the batch's `DeliveryHistory`. A *sealed* batch takes no
// more records.
import { assert } from '../../base/assert.ts'
import { queueMicrotask } from '../../base/async/microtask.ts'
import type { ChecksumsAndCodecs } from '../../base/cpu.ts'
import {
  BatchBuilder,
  type BatchBuilderOptions,
  type RecordInput,
} from '../../formats/record/batch-builder.ts'
import { compressBatch, decompressRecords } from '../../formats/record/batch-compression.ts'
import {
  type CompressionType,
  type ProducerHeaderFields,
  sequenceAfter,
  withProducer,
} from '../../formats/record/batch-format.ts'
import { RecordCursor } from '../../formats/record/batch-reader.ts'
import { type EpochPosition, VltavaError } from '../../model/errors.ts'
import type { ClusterId, LeaderEpoch, Offset, PartitionIndex, TopicId } from '../../model/ids.ts'
import { stripPeriod } from '../common/options.ts'
import type { OnSettled, Receipt, ReceiptReplica, TopicPartition } from '../common/records.ts'
import { formatToken, type TokenPosition, topicIdentity } from '../common/token.ts'

interface ProducerBatchOptions extends BatchBuilderOptions, TopicPartition {
  readonly compression: CompressionType
  readonly createdAtMs: number
  readonly deadlineMs: number
  readonly history?: DeliveryHistory
}

const NON_IDEMPOTENT_FIELDS: ProducerHeaderFields = { producerId: -1, producerEpoch: -1, baseSequence: -1 }

/** Consecutive records with the same callback and timestamp, stored run-length encoded to save an object per record. */
interface SameCallbackRecordRange {
  readonly onSettled: OnSettled
  readonly timestampMs: number
  count: number
  next: SameCallbackRecordRange | null
}

export class ProducerBatch {
  readonly topic: string
  readonly partition: PartitionIndex
  readonly createdAtMs: number
  /** The delivery deadline; extended for quotas, slow networks and process pauses. */
  deadlineMs: number
  readonly history: DeliveryHistory
  readonly buffer: Uint8Array | undefined
  /** Bytes counted against the producer's buffer; an upper bound of `sizeBytes`. */
  bufferedBytes = 0
  isSealed = false
  /** The producer id, epoch and base sequence of this batch, and the time when they were assigned; null until then. */
  assignedSequence: (ProducerHeaderFields & { readonly atMs: number }) | null = null
  readonly #cpu: ChecksumsAndCodecs
  readonly #compression: CompressionType
  readonly #builder: BatchBuilder
  #firstCallbackRange: SameCallbackRecordRange | null = null
  #lastCallbackRange: SameCallbackRecordRange | null = null
  #completionCallbacks: (() => void)[] | null = null
  #encodedBatch: Uint8Array | null = null
  #encodedProducerFields: ProducerHeaderFields | null = null
  #isSettled = false

  constructor(options: ProducerBatchOptions) {
    this.topic = options.topic
    this.partition = options.partition
    this.createdAtMs = options.createdAtMs
    this.deadlineMs = options.deadlineMs
    this.history = options.history ?? new DeliveryHistory()
    this.buffer = options.buffer
    this.#cpu = options.cpu
    this.#compression = options.compression
    this.#builder = new BatchBuilder(options)
  }

  get recordsCount(): number {
    return this.#builder.recordsCount
  }

  /** Bytes of the record batch so far, before compression. */
  get sizeBytes(): number {
    return this.#builder.sizeBytes
  }

  /** Returns false if the batch is sealed or full. Throws the errors of `BatchBuilder.tryAppend`. */
  tryAppend(record: RecordInput, onSettled: OnSettled): boolean {
    if (this.isSealed || !this.#builder.tryAppend(record)) return false
    const { timestampMs } = record
    const last = this.#lastCallbackRange
    if (last?.onSettled === onSettled && last.timestampMs === timestampMs) {
      last.count++
      return true
    }
    this.#lastCallbackRange = { onSettled, timestampMs, count: 1, next: null }
    if (last === null) this.#firstCallbackRange = this.#lastCallbackRange
    else last.next = this.#lastCallbackRange
    return true
  }

  /** Seals and encodes the batch. Retries reuse the bytes, unless the producer id, epoch or sequence has changed. */
  sealAndEncode(): Uint8Array {
    this.isSealed = true
    const stamp = this.assignedSequence ?? NON_IDEMPOTENT_FIELDS
    if (this.#encodedBatch === null)
      this.#encodedBatch = compressBatch(this.#builder.build(stamp), this.#compression, this.#cpu)
    else if (stamp !== this.#encodedProducerFields)
      this.#encodedBatch = withProducer(this.#encodedBatch, { ...stamp, cpu: this.#cpu })
    this.#encodedProducerFields = stamp
    return this.#encodedBatch
  }

  /** Splits the records into two batches that replace this one, which must no longer be used. */
  split(): readonly [ProducerBatch, ProducerBatch] {
    assert(!this.#isSettled && this.recordsCount > 1, 'a batch is split while its records wait')
    const { topic, partition, createdAtMs, deadlineMs, history, assignedSequence } = this
    const cpu = this.#cpu
    const bytes = this.sealAndEncode()
    const part = (): ProducerBatch =>
      new ProducerBatch({
        ...{ cpu, topic, partition, createdAtMs, deadlineMs, history: history.copy() },
        compression: this.#compression,
        maxBytes: this.sizeBytes,
      })
    const parts = [part(), part()] as const
    const firstCount = this.recordsCount >> 1
    const cursor = new RecordCursor(bytes, decompressRecords(bytes, cpu))
    let index = 0
    for (let range = this.#firstCallbackRange; range !== null; range = range.next) {
      const { onSettled, timestampMs, count } = range
      for (const end = index + count; index < end; index++) {
        cursor.next()
        const record = { key: cursor.key(), value: cursor.value(), headers: cursor.headers(cpu), timestampMs }
        const fits = parts[index < firstCount ? 0 : 1].tryAppend(record, onSettled)
        assert(fits, 'half of a batch is no larger than the whole')
      }
    }
    parts[0].bufferedBytes = Math.floor((this.bufferedBytes * firstCount) / this.recordsCount)
    parts[1].bufferedBytes = this.bufferedBytes - parts[0].bufferedBytes
    for (const sealed of parts) sealed.isSealed = true
    // The two halves cover the sequence range of the original batch, so later batches need no new sequence numbers.
    parts[0].assignedSequence = assignedSequence
    parts[1].assignedSequence = assignedSequence && {
      ...assignedSequence,
      baseSequence: sequenceAfter(assignedSequence.baseSequence, firstCount),
    }
    // The second half settles last, so it inherits the completion callbacks.
    parts[1].#completionCallbacks = this.#completionCallbacks
    return parts
  }

  whenSettled(callback: () => void): void {
    this.#completionCallbacks ??= []
    this.#completionCallbacks.push(callback)
  }

  succeed(ack: BatchAck): void {
    this.#settle(null, ack)
  }

  fail(error: VltavaError): void {
    this.#settle(error, null)
  }

  #settle(error: VltavaError | null, ack: BatchAck | null): void {
    assert(!this.#isSettled, 'a batch is settled once')
    this.#isSettled = true
    this.isSealed = true
    let index = 0
    for (let range = this.#firstCallbackRange; range !== null; range = range.next) {
      const { onSettled, timestampMs, count } = range
      for (const end = index + count; index < end; index++)
        invokeCallback(onSettled, error, ack && new BatchReceipt(this, ack, index, timestampMs))
    }
    if (this.#completionCallbacks !== null) for (const callback of this.#completionCallbacks) callback()
  }
}

/** Calls a record's callback. An exception is rethrown asynchronously as uncaught, so that the other callbacks still run. */
export function invokeCallback(
  onSettled: OnSettled,
  error: VltavaError | null,
  receipt: Receipt | null,
): void {
  try {
    onSettled(error, receipt)
  } catch (thrown) {
    queueMicrotask(() => {
      throw thrown
    })
  }
}

/** The acknowledgement of a batch, with the offset of its first record. */
export interface BatchAck extends EpochPosition {
  /** The timestamp that the leader gave all records, on a topic with LogAppendTime. */
  readonly logAppendTimeMs?: number | undefined
  /** What a receipt needs for its replica list and consistency token; absent with acks 0. */
  readonly details?:
    | {
        readonly clusterId: ClusterId
        readonly topicId: TopicId
        readonly replicas: readonly ReceiptReplica[]
      }
    | undefined
}

/** Only five fields are own properties, because users deep-compare receipts. `replicas` and `token` are getters. */
export class BatchReceipt implements Receipt {
  // `declare` avoids initializing each field to undefined first, which matters with one receipt per record.
  declare readonly topic: string
  declare readonly partition: PartitionIndex
  declare readonly offset: Offset
  declare readonly leaderEpoch: LeaderEpoch
  declare readonly timestampMs: number
  readonly #details: BatchAck['details']

  constructor(batch: TopicPartition, ack: BatchAck, index: number, timestampMs: number) {
    this.topic = batch.topic
    this.partition = batch.partition
    this.offset = ack.offset < 0 ? -1 : ack.offset + index
    this.leaderEpoch = ack.leaderEpoch
    this.timestampMs = ack.logAppendTimeMs ?? timestampMs
    this.#details = ack.details
  }

  /** Returns the log position just after the record, for a consistency token. Throws INVALID_ARGUMENT with acks 0. */
  static tokenPositionOf(receipt: Receipt): TokenPosition {
    assert(receipt instanceof BatchReceipt, 'receipts come from a producer')
    const details = receipt.#details
    if (details === undefined)
      throw new VltavaError(
        'INVALID_ARGUMENT',
        'delayed' in receipt
          ? 'The receipt of a delayed job has no token, because the job is not in the log yet.'
          : 'A receipt of acks 0 has no token, since no broker answered; use acks 1 or "all".',
      )
    const { topic: name, partition, leaderEpoch, offset } = receipt
    return {
      topic: topicIdentity(details.clusterId, { name, topicId: details.topicId }),
      partition,
      leaderEpoch,
      offset: offset + 1,
    }
  }

  /** Returns undefined for a copy of a receipt, such as one that went through JSON. */
  static topicIdOf(receipt: object): TopicId | undefined {
    return #details in receipt ? receipt.#details?.topicId : undefined
  }

  get replicas(): readonly ReceiptReplica[] {
    return this.#details?.replicas.map(({ id, flushed }) => ({ id, flushed })) ?? []
  }

  get token(): string {
    return formatToken([BatchReceipt.tokenPositionOf(this)])
  }
}

const NO_BROKERS: readonly string[] = []

/**
 * Tracks the delivery attempts of one batch and builds its final error. An error is definite only if no broker can have appended
 * the batch (CHK-0).
 */
export class DeliveryHistory {
  #attempts = 0
  #isInFlight = false
  #maybeAppended = false
  #lastError: VltavaError | null = null
  #unreachableBrokers = NO_BROKERS

  copy(): DeliveryHistory {
    const copy = new DeliveryHistory()
    copy.#attempts = this.#attempts
    copy.#isInFlight = this.#isInFlight
    copy.#maybeAppended = this.#maybeAppended
    copy.#lastError = this.#lastError
    copy.#unreachableBrokers = this.#unreachableBrokers
    return copy
  }

  get attempts(): number {
    return this.#attempts
  }

  get lastError(): VltavaError | null {
    return this.#lastError
  }

  get isDefinitelyNotAppended(): boolean {
    return !this.#maybeAppended && !this.#isInFlight
  }

  attemptStarted(): void {
    this.#attempts++
    this.#isInFlight = true
  }

  attemptFailed(error: VltavaError): void {
    this.#isInFlight = false
    this.#lastError = error
    if (!error.definite) this.#maybeAppended = true
  }

  attemptSucceeded(): void {
    this.#isInFlight = false
    this.#maybeAppended = true
  }

  recordFailureBeforeSend(error: VltavaError, unreachableBroker?: string): void {
    this.#lastError = error
    if (unreachableBroker !== undefined) this.addUnreachableBroker(unreachableBroker)
  }

  addUnreachableBroker(broker: string): void {
    if (!this.#unreachableBrokers.includes(broker))
      this.#unreachableBrokers = [...this.#unreachableBrokers, broker]
  }

  timeoutError(target: TopicPartition, deliveryTimeoutMs: number): VltavaError {
    const attempts = this.#attempts === 1 ? '1 attempt' : `${this.#attempts} attempts`
    const last = this.#lastError
    const parts = [
      `${describeTarget(target)}: not acknowledged within ${deliveryTimeoutMs} ms (deliveryTimeoutMs), after ${attempts}`,
      last === null ? 'no broker answered' : `the last error was ${last.code}: ${stripPeriod(last.message)}`,
    ]
    if (this.#unreachableBrokers.length > 0)
      parts.push(`not reachable: ${this.#unreachableBrokers.join(', ')}`)
    parts.push(this.#describeOutcome())
    const options = { definite: this.isDefinitelyNotAppended, cause: last ?? undefined }
    return new VltavaError('DELIVERY_TIMEOUT', `${parts.join('; ')}.`, options)
  }

  /** Wraps the error that permanently failed the batch with its partition and whether the outcome is known. */
  finalError(target: TopicPartition, error: VltavaError): VltavaError {
    const outcome = this.isDefinitelyNotAppended ? '' : ` (${this.#describeOutcome()})`
    const detail = `${describeTarget(target)}: ${stripPeriod(error.message)}${outcome}.`
    const options = { definite: this.isDefinitelyNotAppended, retriable: error.retriable, cause: error }
    return new VltavaError(error.code, detail, options)
  }

  #describeOutcome(): string {
    if (!this.isDefinitelyNotAppended) return 'the outcome is unknown: it was sent and may still appear'
    if (this.#attempts === 0) return 'the outcome is definite: never sent'
    return 'the outcome is definite: every attempt was refused'
  }
}

function describeTarget(target: TopicPartition): string {
  return `Topic "${target.topic}" partition ${target.partition}`
}
