import { assert } from '../../base/assert.ts'
import { type Deferred, deferred } from '../../base/async/deferred.ts'
import type { Clock } from '../../base/clock.ts'
import type { Client } from '../../client/client.ts'
import type { StartPosition } from '../../client/cluster/start-position.ts'
import type { ConsumerOptions } from '../../client/consumer/consumer-options.ts'
import type { HistoryKey, SeenRecord } from '../../history/history.ts'
import { historyKey, parseHistoryKey } from '../../history/history-key.ts'
import type { LeaderEpoch, Offset, PartitionIndex } from '../../model/ids.ts'
import { type Ended, type Outcome, RecordedProcess, type RecordedProcessOptions } from './recorded-process.ts'
import { TopicFeed } from './topic-feed.ts'
import { textCodec, type ValueCodec } from './value-codec.ts'

export interface RecordedConsumerOptions extends RecordedProcessOptions {
  readonly client: Client
  /** For the timeouts of `poll`. */
  readonly clock: Clock
  /** The options of the consumers. Each topic has its own consumer. */
  readonly consumer?: Omit<ConsumerOptions, 'topic' | 'partitions' | 'from' | 'signal'>
  /** Converts between values and records. Default: the value as text. */
  readonly codec?: ValueCodec
  /** Whether to resume at offsets without leader epochs, as programs do that store only offsets. Default false. */
  readonly forgetsEpochs?: boolean
}

export interface AssignOptions {
  /**
   * `'beginning'`: all keys start at their log start offsets. `'last'`: keys continue behind the last record read, and new keys
   * start at the beginning. `'end'`: like `'last'`, but new keys start at their ends. Another consumer must then read the earlier
   * records, or the checker calls them lost. Default `'last'`.
   */
  readonly from?: 'beginning' | 'last' | 'end'
}

export interface PollOptions {
  /** The wait for the first record in milliseconds. Default 1,000. */
  readonly timeoutMs?: number
  /** Default 1,000. */
  readonly recordsMax?: number
}

export interface PollOutcome extends Outcome {
  /** The records of each key in order; empty without records. */
  readonly records: ReadonlyMap<HistoryKey, readonly SeenRecord[]>
}

type Records = Map<HistoryKey, SeenRecord[]>

/** Records the polls of real consumers. It acts as one consumer that can read any keys. One operation at a time. */
export class RecordedConsumer {
  readonly #options: RecordedConsumerOptions
  readonly #process: RecordedProcess
  readonly #codec: ValueCodec
  #keys: readonly HistoryKey[] = []
  /** The process under which the last assignment was recorded. */
  #assignedAs: number
  /** The start of keys that were never read. */
  #start: 'beginning' | 'end' = 'beginning'
  readonly #positions = new Map<HistoryKey, Offset>()
  /** The leader epoch of the last record before each position. */
  readonly #epochs = new Map<HistoryKey, LeaderEpoch>()
  readonly #feeds = new Map<string, TopicFeed>()
  #wake: Deferred<void> | null = null

  constructor(options: RecordedConsumerOptions) {
    this.#options = options
    this.#process = new RecordedProcess(options)
    this.#codec = options.codec ?? textCodec
    this.#assignedAs = this.#process.id
  }

  /** The number of the process under which the next operation is recorded. */
  get process(): number {
    return this.#process.id
  }

  get keys(): readonly HistoryKey[] {
    return this.#keys
  }

  /** The offset behind the last returned record of each key. Unread keys are missing. */
  get positions(): ReadonlyMap<HistoryKey, Offset> {
    return this.#positions
  }

  /**
   * Replaces the keys to read.
   * @throws VltavaError INVALID_ARGUMENT for a key that is not `topic/partition`; nothing is recorded then.
   */
  async assign(keys: readonly HistoryKey[], options: AssignOptions = {}): Promise<void> {
    for (const key of keys) parseHistoryKey(key)
    const { from = 'last' } = options
    await this.#assign([...keys], from === 'beginning')
    this.#start = from === 'end' ? 'end' : 'beginning'
  }

  /**
   * Waits for records and returns them. Errors of the cluster are outcomes, not rejections. A failed poll takes its whole
   * timeout, so that a loop of polls does not spin.
   */
  async poll(options: PollOptions = {}): Promise<PollOutcome> {
    const { timeoutMs = 1_000, recordsMax = 1_000 } = options
    // A new process continues at the positions of the previous one.
    if (this.#assignedAs !== this.#process.id) await this.#assign(this.#keys, false)
    const records: Records = new Map()
    const outcome = await this.#process.run({ f: 'poll', steps: [['poll']] }, () =>
      this.#poll(records, { timeoutMs, recordsMax }),
    )
    if (outcome.type === 'info') await this.#closeFeeds()
    return { ...outcome, records }
  }

  /** Drops consumers and positions, like a crashed client. Call `assign` to continue. */
  async crash(): Promise<void> {
    await this.#process.run({ f: 'crash' }, () => Promise.resolve({ type: 'info', error: null }))
    await this.#closeFeeds()
    this.#keys = []
    this.#positions.clear()
    this.#assignedAs = this.#process.id
  }

  /** Closes the consumers without a record in the history. A later poll makes new ones, which continue at the same positions. */
  async close(): Promise<void> {
    await this.#closeFeeds()
  }

  async #assign(keys: readonly HistoryKey[], seekToBeginning: boolean): Promise<void> {
    await this.#process.run(
      { f: 'assign', keys, ...(seekToBeginning ? { seekToBeginning } : {}) },
      async () => {
        await this.#closeFeeds()
        this.#keys = keys
        if (seekToBeginning) for (const key of keys) this.#positions.delete(key)
        return { type: 'ok', error: null }
      },
    )
    this.#assignedAs = this.#process.id
  }

  async #poll(records: Records, limits: Required<PollOptions>): Promise<Ended> {
    const notOpened = this.#openFeeds()
    await this.#gather(records, limits)
    const failure = notOpened ?? (await this.#closeFailed())
    if (failure !== null && records.size === 0) throw failure
    return {
      type: 'ok',
      error: null,
      operation: { f: 'poll', steps: [['poll', Object.fromEntries(records)]] },
    }
  }

  async #gather(records: Records, { timeoutMs, recordsMax }: Required<PollOptions>): Promise<void> {
    const { clock } = this.#options
    let isOver = false
    const over = (): void => {
      isOver = true
      this.#wake?.resolve()
    }
    let timer = clock.setTimer(timeoutMs, over)
    let left = recordsMax
    try {
      for (;;) {
        this.#wake = deferred<void>()
        const before = left
        for (const feed of [...this.#feeds.values()]) left -= this.#take(records, feed, left)
        if (left === 0 || isOver) return
        if (before === recordsMax && left < before) {
          // A record has come. Take the others that are already there, without a further wait.
          timer.cancel()
          timer = clock.setTimer(0, over)
        }
        await this.#wake.promise
      }
    } finally {
      this.#wake = null
      timer.cancel()
    }
  }

  #take(records: Records, feed: TopicFeed, recordsMax: number): number {
    const taken = feed.take(recordsMax)
    if (taken.length > 0) {
      // A topic that gave records moves to the end, so that a busy topic does not starve the others.
      this.#feeds.delete(feed.topic)
      this.#feeds.set(feed.topic, feed)
    }
    for (const { topic, partition, offset, leaderEpoch, value } of taken) {
      const key = historyKey(topic, partition)
      const seen: SeenRecord = [offset, value === null ? '(null)' : this.#codec.decode(value)]
      const others = records.get(key)
      if (others === undefined) records.set(key, [seen])
      else others.push(seen)
      this.#positions.set(key, offset + 1)
      this.#epochs.set(key, leaderEpoch)
    }
    return taken.length
  }

  /** Opens the missing feeds. @returns the error of a feed that could not be opened; null without one. */
  #openFeeds(): unknown {
    for (const [topic, partitions] of this.#partitionsByTopic()) {
      if (this.#feeds.has(topic)) continue
      try {
        this.#feeds.set(topic, this.#newFeed(topic, partitions))
      } catch (thrown) {
        return thrown
      }
    }
    return null
  }

  #newFeed(topic: string, starts: ReadonlyMap<PartitionIndex, StartPosition>): TopicFeed {
    const feed: TopicFeed = new TopicFeed({
      client: this.#options.client,
      consumer: { ...this.#options.consumer, topic, from: starts },
      onReady: () => {
        // Ignores a feed that was replaced.
        if (this.#feeds.get(topic) === feed) this.#wake?.resolve()
      },
    })
    return feed
  }

  #partitionsByTopic(): ReadonlyMap<string, ReadonlyMap<PartitionIndex, StartPosition>> {
    const topics = new Map<string, Map<PartitionIndex, StartPosition>>()
    for (const key of this.#keys) {
      const { topic, partition } = parseHistoryKey(key)
      const partitions = topics.get(topic) ?? new Map<PartitionIndex, StartPosition>()
      partitions.set(partition, this.#startOf(key))
      topics.set(topic, partitions)
    }
    return topics
  }

  #startOf(key: HistoryKey): StartPosition {
    const offset = this.#positions.get(key)
    if (offset === undefined) return this.#start
    return this.#options.forgetsEpochs === true ? offset : { offset, leaderEpoch: this.#epochs.get(key)! }
  }

  /** Closes failed feeds. The next poll opens them again at their positions. @returns the first error; null without one. */
  async #closeFailed(): Promise<unknown> {
    let failure: unknown = null
    for (const feed of [...this.#feeds.values()]) {
      if (feed.failure === null) continue
      failure ??= feed.failure
      this.#feeds.delete(feed.topic)
      await feed.close()
    }
    return failure
  }

  async #closeFeeds(): Promise<void> {
    assert(this.#wake === null, 'the consumer is not closed during a poll')
    const feeds = [...this.#feeds.values()]
    this.#feeds.clear()
    await Promise.all(feeds.map((feed) => feed.close()))
  }
}
