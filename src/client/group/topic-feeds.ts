// A fetcher and a reader for each topic of which the consumer holds partitions. They share one buffer and take turns.

import type { EpochPosition } from '../../model/errors.ts'
import type { PartitionIndex, TopicId } from '../../model/ids.ts'
import type { StartPosition } from '../cluster/start-position.ts'
import type { ConsumerRecord } from '../common/records.ts'
import type { Mark, TokenTopic } from '../common/token.ts'
import { type CausalRuns, causalRunsOf } from '../consumer/causal-runs.ts'
import type { ConsumerBatch } from '../consumer/consumer-batch.ts'
import { Fetcher } from '../consumer/fetcher.ts'
import { Reader } from '../consumer/reader.ts'
import { SubscriptionState } from '../consumer/subscription-state.ts'
import { Marks } from '../reads/marks.ts'
import type { ConsumerParts } from './consumer-parts.ts'
import { type AssignedPartition, HeldPartition, type TopicPartition } from './held-partition.ts'

interface Feed {
  readonly topic: string
  readonly topicId: TopicId
  readonly subscription: SubscriptionState
  readonly fetcher: Fetcher
  readonly reader: Reader
  readonly held: Map<PartitionIndex, HeldPartition>
}

export class TopicFeeds {
  readonly #parts: ConsumerParts
  readonly #onProgress: () => void
  readonly #marks: Marks
  /** One order over all topics; null without `causal`. */
  readonly #causal: CausalRuns | null
  /** Of closed feeds, because a handler may outlast its partition. */
  readonly #formerTopics = new Map<string, TokenTopic | null>()
  /** In the order of their turns. */
  readonly #feeds = new Map<string, Feed>()
  /** The feed whose batch is being handed out. */
  #current: Feed | null = null
  /** The part of the buffer that `run` keeps for its unfinished records, and the bytes that they take. */
  ahead: { readonly reservedBytes: number; readonly bytes: number } = { reservedBytes: 0, bytes: 0 }

  constructor(parts: ConsumerParts, onProgress: () => void) {
    this.#parts = parts
    this.#onProgress = onProgress
    const { context, options, session, changes } = parts
    this.#marks = (session ?? new Marks()).addToken(options.after)
    this.#causal = causalRunsOf(context.environment, options, {
      find: (mark) => this.ofMark(mark)?.state ?? this.#expected(mark),
      onDue: () => changes.notify(),
    })
  }

  get unmetDependencies(): number {
    return this.#causal?.unmetCount ?? 0
  }

  get fetchedBytes(): number {
    let bytes = 0
    for (const { subscription } of this.#feeds.values()) bytes += subscription.bufferedBytes
    return bytes
  }

  /** Whether fetched records only wait to be taken. */
  get hasRecords(): boolean {
    return this.all().some(
      ({ state }) => !state.isPaused && state.blockedOn === null && state.batches.length > 0,
    )
  }

  /** By topic, then by number. */
  all(): readonly HeldPartition[] {
    return [...this.#feeds.keys()]
      .toSorted()
      .flatMap((topic) =>
        [...this.#feeds.get(topic)!.held.values()].toSorted((a, b) => a.partition - b.partition),
      )
  }

  find({ topic, partition }: TopicPartition): HeldPartition | null {
    return this.#feeds.get(topic)?.held.get(partition) ?? null
  }

  ofMark({ topic, partition }: Mark): HeldPartition | null {
    for (const { topicId, held } of this.#feeds.values())
      if (topicId === topic.topicId) return held.get(partition) ?? null
    return null
  }

  tokenTopic(topic: string): TokenTopic | null {
    return this.#feeds.get(topic)?.fetcher.tokenTopic ?? this.#formerTopics.get(topic) ?? null
  }

  /** The partition begins paused. The caller has removed all partitions of an earlier topic of this name. */
  add(assigned: AssignedPartition, start: StartPosition, committed: EpochPosition | null): HeldPartition {
    const { topic, partition } = assigned
    const feed = this.#feeds.get(topic) ?? this.#open(assigned)
    feed.subscription.add(partition, start)
    const held = new HeldPartition(assigned, feed.subscription.partition(partition)!, committed)
    feed.held.set(partition, held)
    this.setPaused(held, true)
    return held
  }

  remove({ topic, partition, state }: HeldPartition): void {
    const feed = this.#feeds.get(topic)!
    feed.subscription.remove(state)
    feed.held.delete(partition)
    this.#causal?.forget(state)
    if (feed.held.size === 0) {
      feed.fetcher.close()
      this.#formerTopics.set(topic, this.tokenTopic(topic))
      this.#feeds.delete(topic)
      if (this.#current === feed) this.#current = null
    }
    this.wake()
  }

  setPaused({ topic, state }: HeldPartition, isPaused: boolean): void {
    state.isPaused = isPaused
    this.#feeds.get(topic)!.fetcher.wake()
  }

  /** Moves the reader, and drops the fetched records. */
  seek({ topic, state }: HeldPartition, place: EpochPosition): void {
    this.#feeds.get(topic)!.subscription.seek(state, place)
    this.wake()
  }

  dropFetched({ topic, state }: HeldPartition): void {
    this.#feeds.get(topic)!.subscription.dropFetched(state)
    this.wake()
  }

  /** @returns null while no record is there. @throws VltavaError of a partition */
  nextRecord(): ConsumerRecord | null {
    return this.#current?.reader.readyRecord() ?? this.#next((reader) => reader.pollRecord())
  }

  /** @returns null while no batch is there. @throws VltavaError of a partition */
  nextBatch(): ConsumerBatch | null {
    return this.#next((reader) => reader.pollBatch())
  }

  /** Ends the use of the current batch. */
  putBack(): void {
    this.#current?.reader.putBack()
    this.#current = null
  }

  /** Lets all topics look for room in the buffer. */
  wake(): void {
    for (const { fetcher } of this.#feeds.values()) fetcher.wake()
  }

  close(): void {
    this.#causal?.close()
  }

  /** Without a group the consumer reads every partition of its topics, also one that was just added. */
  #expected({ topic }: Mark): 'expected' | null {
    const { context, options } = this.#parts
    if (options.group !== null || ![...this.#feeds.values()].some(({ topicId }) => topicId === topic.topicId))
      return null
    context.metadata.requestRefresh()
    return 'expected'
  }

  #next<T>(poll: (reader: Reader) => T | null): T | null {
    this.putBack()
    do {
      for (const feed of this.#feeds.values()) {
        const value = poll(feed.reader)
        if (value === null) {
          this.#causal?.evictBlocked(feed.subscription, this.#shareBytes(feed.subscription))
          continue
        }
        this.#current = feed
        this.#feeds.delete(feed.topic)
        this.#feeds.set(feed.topic, feed)
        return value
      }
      // The turn of a later topic may have ended the wait of an earlier one.
    } while (this.#causal !== null && this.hasRecords)
    return null
  }

  #open({ topic, topicId }: AssignedPartition): Feed {
    const { context, options, session, changes, fail } = this.#parts
    const subscription = new SubscriptionState(new Map())
    const fetcher: Fetcher = new Fetcher({
      marks: this.#marks,
      context,
      options: { ...options, topic, partitions: null },
      assigned: { topicId, subscription, maxBufferedBytes: () => this.#shareBytes(subscription) },
      onSubscribed: () => {},
      onProgress: () => (fetcher.fatal === null ? this.#onProgress() : fail(fetcher.fatal)),
    })
    const reader = new Reader({
      cpu: context.environment.cpu,
      topic,
      subscription: () => subscription,
      fatal: () => null,
      isClosed: () => false,
      readsOtherTopic: () => [...this.#feeds.values()].some((other) => other.subscription.isReading),
      progressed: () => changes.next(),
      onRoom: () => this.wake(),
      causal: this.#causal,
      onHandedOut:
        session &&
        (({ partition, position: { offset, leaderEpoch } }) =>
          session.add({ topic: fetcher.tokenTopic!, partition, offset, leaderEpoch })),
    })
    const feed = { topic, topicId, subscription, fetcher, reader, held: new Map() }
    this.#feeds.set(topic, feed)
    return feed
  }

  /** An equal part for each topic, so that a busy one cannot starve the others; less while others hold more than theirs. */
  #shareBytes(own: SubscriptionState): number {
    const limitBytes = this.#parts.options.maxBufferedBytes - this.ahead.reservedBytes
    const othersBytes = this.fetchedBytes - own.bufferedBytes
    return Math.min(Math.floor(limitBytes / this.#feeds.size), limitBytes - othersBytes)
  }
}
