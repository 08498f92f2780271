// The consumer of the fault tests. It records each assignment and poll in the history, the list of all client operations that the checker
// later searches for lost, duplicated and reordered records. An outcome of `info` means that the result is unknown, as in Jepsen.
import { assert } from '../../base/assert.ts'
import { type Deferred, deferred } from '../../base/async/promises.ts'
import type { Clock } from '../../base/clock.ts'
import type { Client } from '../../client/client.ts'
import type { StartPosition } from '../../client/cluster/start-position.ts'
import type { ConsumerRecord } from '../../client/common/records.ts'
import type { Consumer } from '../../client/consumer/consumer.ts'
import type { ConsumerBatch } from '../../client/consumer/consumer-batch.ts'
import type { ConsumerOptions } from '../../client/consumer/consumer-options.ts'
import {
  parseTopicPartitionKey,
  type SeenRecord,
  type TopicPartitionKey,
  topicPartitionKey,
} from '../../core/history-checker/history.ts'
import { VltavaError } from '../../model/errors.ts'
import type { LeaderEpoch, Offset, PartitionIndex } from '../../model/ids.ts'
import {
  type OperationOutcome,
  type OperationResult,
  RecordedProcess,
  type RecordedProcessOptions,
  textCodec,
  type ValueCodec,
} from './recorded-process.ts'

interface RecordedConsumerOptions extends RecordedProcessOptions {
  readonly client: Client
  readonly clock: Clock
  /** Options for the underlying consumers, one per topic. */
  readonly consumer?: Omit<ConsumerOptions, 'topic' | 'partitions' | 'from' | 'signal'>
  readonly codec?: ValueCodec
  /** Resume from a bare offset without its leader epoch, like applications that store only offsets. Default false. */
  readonly forgetsEpochs?: boolean
}

interface AssignOptions {
  /**
   * `'beginning'`: all partitions start at their log start offsets. `'last'` (the default): continue after the last record read;
   * new partitions start at the beginning. `'end'`: like `'last'`, but new partitions start at the log end. Another consumer must
   * then read the earlier records, or the checker reports them as lost.
   */
  readonly from?: 'beginning' | 'last' | 'end'
}

interface PollOptions {
  /** How long to wait for the first record. Default 1,000. */
  readonly timeoutMs?: number
  /** The most records that one poll returns. Default 1,000. */
  readonly recordsMax?: number
}

interface PollOutcome extends OperationOutcome {
  readonly records: ReadonlyMap<TopicPartitionKey, readonly SeenRecord[]>
}

type RecordsByPartition = Map<TopicPartitionKey, SeenRecord[]>

/** A Kafka-style assign/poll consumer across topics that records its operations in the history. One operation at a time. */
export class RecordedConsumer {
  readonly #options: RecordedConsumerOptions
  readonly #process: RecordedProcess
  readonly #codec: ValueCodec
  #assignedPartitions: readonly TopicPartitionKey[] = []
  /** The logical client id (Jepsen's process) under which the last assignment was recorded. */
  #assignedProcessId: number
  /** Where to start in partitions that have not been read yet. */
  #defaultStartPosition: 'beginning' | 'end' = 'beginning'
  readonly #positions = new Map<TopicPartitionKey, Offset>()
  /** The leader epoch of the last record before each position. */
  readonly #lastLeaderEpochs = new Map<TopicPartitionKey, LeaderEpoch>()
  readonly #consumersByTopic = new Map<string, PollableConsumer>()
  #pollWakeup: Deferred<void> | null = null

  constructor(options: RecordedConsumerOptions) {
    this.#options = options
    this.#process = new RecordedProcess(options)
    this.#codec = options.codec ?? textCodec
    this.#assignedProcessId = this.#process.id
  }

  /** The logical client id (Jepsen's process) under which the next operation is recorded. */
  get process(): number {
    return this.#process.id
  }

  get keys(): readonly TopicPartitionKey[] {
    return this.#assignedPartitions
  }

  /** The next offset to read in each partition. Unread partitions have no entry. */
  get positions(): ReadonlyMap<TopicPartitionKey, Offset> {
    return this.#positions
  }

  /** Replaces the assigned partitions. Throws INVALID_ARGUMENT and records nothing if a key is not `topic/partition`. */
  async assign(keys: readonly TopicPartitionKey[], options: AssignOptions = {}): Promise<void> {
    for (const key of keys) parseTopicPartitionKey(key)
    const { from = 'last' } = options
    await this.#assign([...keys], from === 'beginning')
    this.#defaultStartPosition = from === 'end' ? 'end' : 'beginning'
  }

  /** Returns cluster errors as outcomes. A failed poll uses its full timeout, so that a poll loop does not spin. */
  async poll(options: PollOptions = {}): Promise<PollOutcome> {
    const { timeoutMs = 1_000, recordsMax = 1_000 } = options
    // After an operation with an unknown outcome the client has a new id in the history, so record its assignment again.
    if (this.#assignedProcessId !== this.#process.id) await this.#assign(this.#assignedPartitions, false)
    const records: RecordsByPartition = new Map()
    const outcome = await this.#process.run({ f: 'poll', steps: [['poll']] }, () =>
      this.#poll(records, { timeoutMs, recordsMax }),
    )
    if (outcome.type === 'info') await this.#closeTopicConsumers()
    return { ...outcome, records }
  }

  /** Drops consumers and positions, like a crashed client. Call `assign` to continue. */
  async crash(): Promise<void> {
    await this.#process.run({ f: 'crash' }, () => Promise.resolve({ type: 'info', error: null }))
    await this.#closeTopicConsumers()
    this.#assignedPartitions = []
    this.#positions.clear()
    this.#assignedProcessId = this.#process.id
  }

  /** Closes the consumers without recording an event. A later poll reopens them at the same positions. */
  async close(): Promise<void> {
    await this.#closeTopicConsumers()
  }

  async #assign(assignedPartitions: readonly TopicPartitionKey[], seekToBeginning: boolean): Promise<void> {
    await this.#process.run(
      { f: 'assign', keys: assignedPartitions, ...(seekToBeginning ? { seekToBeginning } : {}) },
      async () => {
        await this.#closeTopicConsumers()
        this.#assignedPartitions = assignedPartitions
        if (seekToBeginning) for (const key of assignedPartitions) this.#positions.delete(key)
        return { type: 'ok', error: null }
      },
    )
    this.#assignedProcessId = this.#process.id
  }

  async #poll(records: RecordsByPartition, limits: Required<PollOptions>): Promise<OperationResult> {
    const openError = this.#openTopicConsumers()
    await this.#collectRecords(records, limits)
    const failure = openError ?? (await this.#closeFailedConsumers())
    if (failure !== null && records.size === 0) throw failure
    return {
      type: 'ok',
      error: null,
      operation: { f: 'poll', steps: [['poll', Object.fromEntries(records)]] },
    }
  }

  async #collectRecords(
    records: RecordsByPartition,
    { timeoutMs, recordsMax }: Required<PollOptions>,
  ): Promise<void> {
    const { clock } = this.#options
    let hasTimedOut = false
    const onTimeout = (): void => {
      hasTimedOut = true
      this.#pollWakeup?.resolve()
    }
    let timer = clock.setTimer(timeoutMs, onTimeout)
    let left = recordsMax
    try {
      for (;;) {
        this.#pollWakeup = deferred<void>()
        const before = left
        for (const consumer of [...this.#consumersByTopic.values()])
          left -= this.#takeBuffered(records, consumer, left)
        if (left === 0 || hasTimedOut) return
        if (before === recordsMax && left < before) {
          // The first record has arrived. Collect whatever else is available without waiting.
          timer.cancel()
          timer = clock.setTimer(0, onTimeout)
        }
        await this.#pollWakeup.promise
      }
    } finally {
      this.#pollWakeup = null
      timer.cancel()
    }
  }

  #takeBuffered(records: RecordsByPartition, consumer: PollableConsumer, recordsMax: number): number {
    const taken = consumer.take(recordsMax)
    if (taken.length > 0) {
      // Move the topic to the back of the queue, so that a busy topic does not starve the others.
      this.#consumersByTopic.delete(consumer.topic)
      this.#consumersByTopic.set(consumer.topic, consumer)
    }
    for (const { topic, partition, offset, leaderEpoch, value } of taken) {
      const key = topicPartitionKey(topic, partition)
      const seen: SeenRecord = [offset, value === null ? '(null)' : this.#codec.decode(value)]
      const others = records.get(key)
      if (others === undefined) records.set(key, [seen])
      else others.push(seen)
      this.#positions.set(key, offset + 1)
      this.#lastLeaderEpochs.set(key, leaderEpoch)
    }
    return taken.length
  }

  /** Opens any missing topic consumers. Returns the first error, or null. */
  #openTopicConsumers(): unknown {
    for (const [topic, partitions] of this.#partitionsByTopic()) {
      if (this.#consumersByTopic.has(topic)) continue
      try {
        this.#consumersByTopic.set(topic, this.#createTopicConsumer(topic, partitions))
      } catch (thrown) {
        return thrown
      }
    }
    return null
  }

  #createTopicConsumer(topic: string, starts: ReadonlyMap<PartitionIndex, StartPosition>): PollableConsumer {
    const opened = this.#options.client.consumer({ ...this.#options.consumer, topic, from: starts })
    const consumer: PollableConsumer = new PollableConsumer(opened, () => {
      // Wake the pending poll, unless this topic's consumer has been replaced.
      if (this.#consumersByTopic.get(topic) === consumer) this.#pollWakeup?.resolve()
    })
    return consumer
  }

  #partitionsByTopic(): ReadonlyMap<string, ReadonlyMap<PartitionIndex, StartPosition>> {
    const topics = new Map<string, Map<PartitionIndex, StartPosition>>()
    for (const key of this.#assignedPartitions) {
      const { topic, partition } = parseTopicPartitionKey(key)
      const partitions = topics.get(topic) ?? new Map<PartitionIndex, StartPosition>()
      partitions.set(partition, this.#startPosition(key))
      topics.set(topic, partitions)
    }
    return topics
  }

  #startPosition(key: TopicPartitionKey): StartPosition {
    const offset = this.#positions.get(key)
    if (offset === undefined) return this.#defaultStartPosition
    return this.#options.forgetsEpochs === true
      ? offset
      : { offset, leaderEpoch: this.#lastLeaderEpochs.get(key)! }
  }

  /** Closes the topic consumers that have failed; the next poll reopens them. Returns the first error, or null. */
  async #closeFailedConsumers(): Promise<unknown> {
    let failure: unknown = null
    for (const consumer of [...this.#consumersByTopic.values()]) {
      if (consumer.failure === null) continue
      failure ??= consumer.failure
      this.#consumersByTopic.delete(consumer.topic)
      await consumer.close()
    }
    return failure
  }

  async #closeTopicConsumers(): Promise<void> {
    assert(this.#pollWakeup === null, 'the consumer is not closed during a poll')
    const consumers = [...this.#consumersByTopic.values()]
    this.#consumersByTopic.clear()
    await Promise.all(consumers.map((consumer) => consumer.close()))
  }
}

/** Adapts the async iterator of a single-topic consumer to non-blocking polling. */
class PollableConsumer {
  readonly #consumer: Consumer
  readonly #batches: AsyncIterator<ConsumerBatch>
  readonly #onReady: () => void
  #records: readonly ConsumerRecord[] = []
  #nextRecordIndex = 0
  #isAwaitingBatch = false
  #failure: unknown = null

  /** @param onReady called when records are available or the consumer has failed */
  constructor(consumer: Consumer, onReady: () => void) {
    this.#onReady = onReady
    this.#consumer = consumer
    this.#batches = this.#consumer.batches()
  }

  get topic(): string {
    return this.#consumer.topic
  }

  get failure(): unknown {
    return this.#failure
  }

  /** Returns up to `recordsMax` buffered records, and requests the next batch once the buffer is empty. */
  take(recordsMax: number): readonly ConsumerRecord[] {
    const records = this.#records.slice(this.#nextRecordIndex, this.#nextRecordIndex + recordsMax)
    this.#nextRecordIndex += records.length
    if (this.#nextRecordIndex === this.#records.length) this.#requestBatch()
    return records
  }

  async close(): Promise<void> {
    await this.#consumer.close()
  }

  #requestBatch(): void {
    if (this.#isAwaitingBatch || this.#failure !== null) return
    this.#isAwaitingBatch = true
    this.#batches
      .next()
      .then(({ value, done }) => {
        if (done === true) throw new VltavaError('CLOSED', 'The consumer was closed.')
        this.#records = value.records
        this.#nextRecordIndex = 0
      })
      .catch((thrown: unknown) => {
        this.#failure = thrown
      })
      .then(
        () => {
          this.#isAwaitingBatch = false
          this.#onReady()
        },
        () => {},
      )
  }
}
