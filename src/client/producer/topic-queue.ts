// What a producer keeps for each topic (`TopicQueue`) and partition (`PartitionQueue`): the cached metadata, the records that wait for that
// metadata, the batches, and the attempts to send them.
import type { Random } from '../../base/random.ts'
import type { RecordInput } from '../../formats/record/batch-builder.ts'
import { HEADER_BYTES } from '../../formats/record/batch-format.ts'
import { partitionForKey } from '../../formats/record/key-partition.ts'
import type { VltavaError } from '../../model/errors.ts'
import type { PartitionIndex } from '../../model/ids.ts'
import type { PartitionView, TopicView } from '../cluster/cluster-view.ts'
import { LeaderRetryState } from '../cluster/retry.ts'
import type { OnSettled } from '../common/records.ts'
import type { TokenPosition } from '../common/token.ts'
import { PartitionSequence } from './partition-sequence.ts'
import { StickyPartitioner } from './partitioner.ts'
import type { ProducerBatch } from './producer-batch.ts'
import type { BatchAck } from './receipt.ts'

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

export interface KeyAddress {
  readonly key: Uint8Array
  /** Default: chosen by the hash of the key. */
  readonly partition: PartitionIndex | undefined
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

/** The batches of one partition, oldest first. Only the accumulator modifies it. */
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
