// The queues of one topic in the producer: batches for each partition, and records that wait for metadata.
import type { Random } from '../../base/random.ts'
import type { VltavaError } from '../../model/errors.ts'
import type { PartitionIndex } from '../../model/ids.ts'
import type { RecordInput } from '../../record/batch-builder.ts'
import { HEADER_BYTES } from '../../record/batch-format.ts'
import type { PartitionView, TopicView } from '../cluster/cluster-view.ts'
import { LeaderRetry } from '../cluster/retry.ts'
import type { OnSettled } from '../common/records.ts'
import type { Mark } from '../common/token.ts'
import { PartitionSequence } from './partition-sequence.ts'
import { StickyPartitioner } from './partitioner.ts'
import type { ProducerBatch } from './producer-batch.ts'
import type { BatchPlace } from './receipt.ts'

/** A record that the producer has accepted, encoded. */
export interface TakenRecord {
  readonly record: RecordInput
  /** The bytes that the record takes in the buffer. */
  readonly recordBytes: number
  /** null: the partitioner chooses. */
  readonly partition: PartitionIndex | null
  readonly dependsOn?: readonly Mark[] | undefined
  readonly takenAtMs: number
  readonly onSettled: OnSettled
}

/** One attempt to send a batch. */
export interface Attempt {
  readonly queue: PartitionQueue
  readonly batch: ProducerBatch
  /** Whether it began while an earlier batch of the queue was in flight. */
  readonly isPipelined: boolean
  /** null while it is in flight. */
  outcome: BatchPlace | VltavaError | null
}

/** The batches of one partition, the oldest first. Written by the accumulator. */
export class PartitionQueue {
  readonly topic: TopicQueue
  readonly partition: PartitionIndex
  readonly batches: ProducerBatch[] = []
  readonly retry = new LeaderRetry()
  readonly sequence = new PartitionSequence()
  /**
   * The attempts of the first batches, in their order, and all in the leader epoch `retry.triedEpoch`. Answers come in any order;
   * an attempt stays until its batch is settled or put back. The answer to one that has left is stale.
   */
  readonly attempts: Attempt[] = []
  /** Bytes of all batches, as the buffer counts them. */
  bufferedBytes = 0
  /** Bytes of the batch that was sent last: the next one will likely be as large. */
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
  readonly sticky = new StickyPartitioner()
  #waiting: TakenRecord[] = []
  #afterPlaced: (() => void)[] = []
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

  /** The most bytes that the topic and `maxRequestBytes` allow in one batch. */
  get batchMaxBytes(): number {
    return this.#batchMaxBytes
  }

  /** Records without a partition yet, in order. Their bytes are copies. */
  get waiting(): readonly TakenRecord[] {
    return this.#waiting
  }

  wait(record: TakenRecord): void {
    this.#waiting.push(record)
  }

  /** Counts the waiting records as taken this much later, but not later than now. */
  postponeWaiting(delayMs: number, nowMs: number): void {
    this.#waiting = this.#waiting.map((one) => ({
      ...one,
      takenAtMs: Math.min(one.takenAtMs + delayMs, nowMs),
    }))
  }

  /** Empties `waiting`: the function places each record or gives it up. */
  placeWaiting(place: (record: TakenRecord) => void): void {
    const waiting = this.#waiting
    this.#waiting = []
    for (const record of waiting) place(record)
    const callbacks = this.#afterPlaced
    this.#afterPlaced = []
    for (const callback of callbacks) callback()
  }

  /** Calls back once the records that wait now have left `waiting`; at once when it is empty. */
  whenPlaced(callback: () => void): void {
    if (this.#waiting.length === 0) callback()
    else this.#afterPlaced.push(callback)
  }

  setView(view: TopicView | null, maxRequestBytes: number): void {
    this.#view = view
    // A topic that allows less than an empty batch takes no record at all; the batch builder refuses each one.
    const maxMessageBytes = view?.maxMessageBytes ?? 0
    this.#batchMaxBytes = Math.max(HEADER_BYTES, Math.min(maxMessageBytes, maxRequestBytes))
  }

  queue(partition: PartitionIndex): PartitionQueue {
    const known = this.#queues[partition]
    if (known !== undefined) return known
    const queue = new PartitionQueue(this, partition)
    this.#queues[partition] = queue
    return queue
  }

  /** The queue for the next record without a key. The topic must have a view. */
  queueInTurn(random: Random): PartitionQueue {
    const { partitions, available } = this.#view!
    const choice = { partitionsCount: partitions.length, available, loadBytes: this.loadBytes, random }
    return this.queue(this.sticky.partition(choice))
  }

  get isEmpty(): boolean {
    return this.#waiting.length === 0 && this.#queues.every((queue) => (queue?.batches.length ?? 0) === 0)
  }

  /** Bytes that the partition has buffered, those in flight included. */
  readonly loadBytes = (partition: PartitionIndex): number => this.#queues[partition]?.bufferedBytes ?? 0
}
