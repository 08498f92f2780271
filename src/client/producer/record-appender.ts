// Turns the strings of records into bytes, chooses their partitions and appends them to the accumulator. Records of a topic without
// metadata wait in its TopicQueue until the sender calls `applyMetadata`, after a metadata update or a deadline.
//
// A topic's `view` is its cached metadata, or null while there is none. The client tracks that metadata from `metadata.retain` until
// `metadata.release`. The timer topic is an internal topic that stores delayed records until they are due.

import { prepareTimers } from '../../formats/protocol/timers.ts'
import { recordSizeBytes } from '../../formats/record/batch-builder.ts'
import { partitionForKey } from '../../formats/record/key-partition.ts'
import { toVltavaError, VltavaError } from '../../model/errors.ts'
import { checkTopicName, TIMERS_TOPIC } from '../../model/topic-name.ts'
import { ANY_BROKER, Call } from '../cluster/call.ts'
import type { ClientContext } from '../cluster/client-context.ts'
import { type TopicView, UNKNOWN_TOPIC_WAIT_MS, unknownTopicError } from '../cluster/cluster-view.ts'
import { noSuchPartitionError } from '../cluster/start-position.ts'
import { showValue } from '../common/options.ts'
import type { OnSettled, ProducerRecord } from '../common/records.ts'
import { parseToken, requireSameCluster } from '../common/token.ts'
import { type Accumulator, type PendingRecord, TopicQueue } from './accumulator.ts'
import { invokeCallback } from './producer-batch.ts'
import type { ProducerContext } from './producer-context.ts'
import { checkRecordFields, copyCallerBytes, toRecordInput, withDependsOnHeader } from './record-input.ts'

/** Receives a function that withdraws the record, and returns false if it no longer waits for metadata. */
export type OnAwaitingMetadata = (withdraw: () => boolean) => void

export class RecordAppender {
  readonly #context: ProducerContext
  readonly #accumulator: Accumulator
  readonly #topics = new Map<string, TopicQueue>()
  readonly #topicsAwaitingMetadata = new Set<TopicQueue>()
  readonly #metadataWaitMaxMs: number
  /** The wall time at which the last record was appended; NaN makes the next record read the monotonic clock again. */
  #cachedWallMs = Number.NaN
  #cachedMonotonicMs = 0
  #lastRejectedRecordBytes = 0
  /** Replaced whenever the timer topic gets a new queue, so that a record never fails because of an earlier attempt to create the topic. */
  #timerTopicCreator: TimerTopicCreator | null = null

  constructor(context: ProducerContext, accumulator: Accumulator) {
    this.#context = context
    this.#accumulator = accumulator
    this.#metadataWaitMaxMs = Math.min(context.options.maxBlockMs, context.options.deliveryTimeoutMs)
  }

  /**
   * @returns false if the buffer is full, in which case the record is not accepted
   * @throws VltavaError INVALID_TOPIC, INVALID_ARGUMENT, RECORD_TOO_LARGE, UNKNOWN_TOPIC_OR_PARTITION (nonexistent partition)
   */
  append(input: ProducerRecord, onSettled: OnSettled, onAwaitingMetadata?: OnAwaitingMetadata): boolean {
    const { environment, metadata, options } = this.#context
    const { cpu } = environment
    this.#readClocks()
    checkRecordFields(input)
    // `dependsOn` is a token of log positions. It travels in a header, and consumers with `causal: true` deliver this record after them.
    const { dependsOn = null } = input
    const positions = dependsOn === null ? undefined : parseToken(dependsOn)
    const converted = toRecordInput(input, cpu, this.#cachedWallMs)
    const record = positions === undefined ? converted : withDependsOnHeader(positions, converted, cpu)
    const recordBytes = recordSizeBytes(record)
    if (!this.#accumulator.hasCapacity(recordBytes)) {
      const { bufferBytes } = options
      if (recordBytes > bufferBytes) throw exceedsBufferError(input.topic, recordBytes, bufferBytes)
      this.#lastRejectedRecordBytes = recordBytes
      return false
    }
    this.#lastRejectedRecordBytes = 0
    const topic = this.#topics.get(input.topic) ?? this.#createTopicQueue(input.topic)
    const entry = {
      record,
      recordBytes,
      partition: input.partition ?? null,
      dependsOn: positions,
      enqueuedAtMs: this.#cachedMonotonicMs,
      onSettled,
    }
    if (topic.view !== null && topic.recordsAwaitingMetadata.size === 0) {
      this.#partitionAndAppend(topic, topic.view, entry)
      return true
    }
    entry.record = copyCallerBytes(record, input)
    topic.holdForMetadata(entry)
    this.#topicsAwaitingMetadata.add(topic)
    this.#accumulator.reserve(recordBytes)
    // Not a closure: capturing `topic` and `entry` would cost every record an allocation.
    onAwaitingMetadata?.(this.#withdraw.bind(this, topic, entry))
    metadata.requestTopic(topic.name)
    return true
  }

  /** The size of the last record if it did not fit into the buffer; otherwise 0. */
  get lastRejectedRecordBytes(): number {
    return this.#lastRejectedRecordBytes
  }

  /** Makes the next record read the monotonic clock again, even if a test has frozen the wall clock. */
  resetClockCache(): void {
    this.#cachedWallMs = Number.NaN
  }

  /** Applies the latest metadata, and appends or fails the records that were waiting for it. */
  applyMetadata(nowMs: number): void {
    const { metadata, options } = this.#context
    for (const topic of this.#topics.values()) {
      topic.setView(metadata.view.topic(topic.name), options.maxRequestBytes)
    }
    // Iterate over a copy: the callback of a failed record may send another one to the same topic.
    for (const topic of [...this.#topicsAwaitingMetadata]) {
      // That callback may also abort the last record of another topic.
      if (!this.#topicsAwaitingMetadata.has(topic)) continue
      const { view } = topic
      if (view !== null) {
        this.#topicsAwaitingMetadata.delete(topic)
        topic.drainRecordsAwaitingMetadata((record) => this.#appendOrFail(topic, view, record))
        continue
      }
      const error = this.missingTopicError(topic, nowMs)
      if (error !== null) this.failRecordsAwaitingMetadata(topic, error)
      else this.#expire(topic, nowMs)
    }
    for (const { name } of this.#topicsAwaitingMetadata) metadata.requestTopic(name)
  }

  /** When the first record that waits for metadata times out; Infinity if there is none. */
  get nextDeadlineMs(): number {
    let earliestMs = Number.POSITIVE_INFINITY
    for (const { awaitsMetadataSinceMs } of this.#topicsAwaitingMetadata) {
      earliestMs = Math.min(earliestMs, awaitsMetadataSinceMs + this.#metadataWaitMaxMs)
    }
    return earliestMs
  }

  /** The error for the records of a topic without metadata; null while the topic may still appear. */
  missingTopicError(topic: TopicQueue, nowMs: number): VltavaError | null {
    const { metadata, options } = this.#context
    // `unknown` has the error that a broker reported for the topic. A topic that does not exist fails only after `waitMs`, because a new
    // one takes a moment to reach all brokers.
    const unknown = metadata.view.unknownTopic(topic.name)
    if (unknown === null) return metadata.bootstrapFailure
    if (topic.name === TIMERS_TOPIC) return this.#timerTopicCreator!.poll()
    const waitMs = Math.min(UNKNOWN_TOPIC_WAIT_MS, options.maxBlockMs)
    return unknownTopicError(topic.name, { unknown, nowMs, waitMs })
  }

  /** Fails the topic's records that are waiting for metadata, and drops the topic if it has no records left. */
  failRecordsAwaitingMetadata(topic: TopicQueue, error: VltavaError): void {
    this.#endMetadataWait(topic, ({ recordBytes, onSettled }) => {
      this.#accumulator.unreserve(recordBytes)
      invokeCallback(onSettled, error, null)
    })
  }

  close(error: VltavaError): void {
    for (const topic of [...this.#topicsAwaitingMetadata]) this.failRecordsAwaitingMetadata(topic, error)
    for (const name of this.#topics.keys()) this.#context.metadata.release(name)
    this.#topics.clear()
  }

  topicQueue(name: string): TopicQueue | undefined {
    return this.#topics.get(name)
  }

  topicsAwaitingMetadata(): readonly TopicQueue[] {
    return [...this.#topicsAwaitingMetadata]
  }

  #withdraw(topic: TopicQueue, entry: PendingRecord): boolean {
    if (!topic.withdraw(entry)) return false
    this.#accumulator.unreserve(entry.recordBytes)
    if (topic.recordsAwaitingMetadata.size === 0) this.#endMetadataWait(topic, () => {})
    return true
  }

  #endMetadataWait(topic: TopicQueue, handle: (record: PendingRecord) => void): void {
    this.#topicsAwaitingMetadata.delete(topic)
    topic.drainRecordsAwaitingMetadata(handle)
    // A callback that aborts a send may have dropped the topic already.
    if (!topic.isEmpty || this.#topics.get(topic.name) !== topic) return
    this.#topics.delete(topic.name)
    this.#context.metadata.release(topic.name)
  }

  /** Reading a clock costs as much as encoding a record, so the records of one millisecond share their monotonic time. */
  #readClocks(): void {
    const { clock } = this.#context.environment
    const cachedWallMs = clock.wallMs()
    if (cachedWallMs === this.#cachedWallMs) return
    this.#cachedWallMs = cachedWallMs
    this.#cachedMonotonicMs = clock.monotonicMs()
  }

  #createTopicQueue(name: string): TopicQueue {
    if (typeof name !== 'string') {
      throw new VltavaError('INVALID_ARGUMENT', `The topic of a record must be text, got ${showValue(name)}.`)
    }
    const { metadata, options } = this.#context
    if (name === TIMERS_TOPIC) this.#timerTopicCreator = new TimerTopicCreator(this.#context)
    else checkTopicName(name)
    const topic = new TopicQueue(name)
    this.#topics.set(name, topic)
    topic.setView(metadata.view.topic(name), options.maxRequestBytes)
    metadata.retain(name)
    return topic
  }

  #partitionAndAppend(topic: TopicQueue, view: TopicView, entry: PendingRecord): void {
    const { metadata, options } = this.#context
    const partitionsCount = view.partitions.length
    const { record, dependsOn } = entry
    if (dependsOn !== undefined) requireSameCluster(dependsOn, metadata.view.clusterId!)
    if (view.isCompacted && record.key === null) {
      // The cached cleanup.policy may be stale, so refresh it for the next record.
      metadata.requestRefresh()
      throw missingKeyError(topic.name)
    }
    let { partition } = entry
    if (partition !== null) {
      if (partition >= partitionsCount) {
        metadata.requestRefresh()
        throw noSuchPartitionError(topic.name, partition, partitionsCount)
      }
    } else if (record.key !== null) {
      partition = partitionForKey(record.key, partitionsCount)
    }
    try {
      if (partition === null) this.#accumulator.appendSticky(topic, entry)
      else this.#accumulator.append(topic.queue(partition), entry)
    } catch (thrown) {
      // The topic's size limit may have been raised since it was cached, so refresh the metadata for the next record.
      if (topic.batchMaxBytes < options.maxRequestBytes) metadata.requestRefresh()
      throw withTopicName(topic.name, thrown)
    }
  }

  #appendOrFail(topic: TopicQueue, view: TopicView, entry: PendingRecord): void {
    this.#accumulator.unreserve(entry.recordBytes)
    try {
      this.#partitionAndAppend(topic, view, entry)
    } catch (thrown) {
      invokeCallback(entry.onSettled, toVltavaError(thrown), null)
    }
  }

  /** Fails all of the topic's waiting records once the oldest has waited for too long. */
  #expire(topic: TopicQueue, nowMs: number): void {
    const { metadata, options } = this.#context
    if (topic.awaitsMetadataSinceMs + this.#metadataWaitMaxMs > nowMs) return
    const last = metadata.lastFailure
    const why = last === null ? 'no broker answered' : `the last error was ${last.code}: ${last.message}`
    const setting = options.maxBlockMs <= options.deliveryTimeoutMs ? 'maxBlockMs' : 'deliveryTimeoutMs'
    this.failRecordsAwaitingMetadata(
      topic,
      new VltavaError(
        'DELIVERY_TIMEOUT',
        `Topic "${topic.name}": no metadata of the topic within ${this.#metadataWaitMaxMs} ms (${setting}); ${why}; ` +
          'the outcome is definite: never sent.',
        { definite: true, cause: last ?? undefined },
      ),
    )
  }
}

function exceedsBufferError(topic: string, recordBytes: number, bufferBytes: number): VltavaError {
  return new VltavaError(
    'RECORD_TOO_LARGE',
    `Topic "${topic}": the record takes ${recordBytes} bytes, and the buffer of the producer (bufferBytes) holds ${bufferBytes}.`,
  )
}

/** The client checks for a missing key itself, because the broker would reject the whole batch. */
export function missingKeyError(topic: string): VltavaError {
  return new VltavaError(
    'INVALID_RECORD',
    `Topic "${topic}" is compacted (cleanup.policy), which keeps the last record of each key: give the record a key.`,
  )
}

function withTopicName(topic: string, thrown: unknown): unknown {
  if (!(thrown instanceof VltavaError)) return thrown
  return new VltavaError(thrown.code, `Topic "${topic}": ${thrown.message}`, { cause: thrown })
}

/** Has the cluster create the timer topic, which does not exist before the first delayed record. */
class TimerTopicCreator {
  readonly #context: ClientContext
  #isRunning = false
  #failure: VltavaError | null = null

  constructor(context: ClientContext) {
    this.#context = context
  }

  /**
   * Call it while the metadata lacks the topic. Each attempt ends with a metadata refresh, which wakes the caller.
   * @returns why the last attempt failed, once; null while the topic may still appear
   */
  poll(): VltavaError | null {
    const failure = this.#failure
    this.#failure = null
    if (failure === null && !this.#isRunning) this.#create()
    return failure
  }

  #create(): void {
    this.#isRunning = true
    new Call(this.#context)
      .exchange(ANY_BROKER, ({ send }) => send(prepareTimers, {}))
      .then(
        () => this.#end(null),
        (thrown: unknown) => this.#end(toVltavaError(thrown)),
      )
  }

  #end(cause: VltavaError | null): void {
    this.#isRunning = false
    this.#failure =
      cause &&
      new VltavaError(cause.code, `Delayed delivery is not available. ${cause.message}`, {
        cause,
        definite: true,
      })
    this.#context.metadata.requestRefresh()
  }
}
