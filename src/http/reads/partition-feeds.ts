// Runs the consumers that fill the feeds. A feed caches the latest records of one key or partition for its live readers (feed.ts). Up to 64
// keys of a partition share a consumer, because a client can have only 768 fetches waiting at a broker.
//
// A consumer's keys are fixed, so new keys get a new consumer. To keep the consumers few, the new one takes over the keys of each consumer
// that has no more keys than it has. A key's consumer thus at least doubles with each move, so the key moves at most six times while
// readers arrive.
//
// A periodic sweep closes the feeds without readers, and regroups the remaining keys of their consumers. So the consumers stay few as
// readers leave, and none goes on fetching a key that nobody reads (HTTP-12).
import { fromByteString, toByteString } from '../../base/byte-string.ts'
import type { Clock, Timer } from '../../base/clock.ts'
import { groupBy } from '../../base/group-by.ts'
import type { EpochPosition } from '../../model/errors.ts'
import type { PartitionIndex, TopicId } from '../../model/ids.ts'
import { FILTER_KEYS_MAX } from '../../model/keys.ts'
import type { ServedTopic } from '../common/served-topic.ts'
import { Feed, type FeedBuffer } from './feed.ts'

/** A feed outlives its last reader by one or two of these intervals, so that the next long poll finds it. */
const SWEEP_INTERVAL_MS = 5_000

/** The least time between two starts of consumers. The keys of readers that arrive together then share their first one. */
const START_INTERVAL_MS = 100

/** Small, because a gateway can have hundreds of consumers. */
const FETCH_OPTIONS = { maxBytes: 256 * 1024, maxBufferedBytes: 256 * 1024, maxWaitMs: 5_000 } as const

const NO_RECORDS = [] as const

export interface PartitionAddress {
  readonly topic: ServedTopic
  readonly topicId: TopicId
  readonly partition: PartitionIndex
}

/** The feeds that share one consumer. */
interface FeedGroup {
  readonly feeds: readonly Feed[]
  /** Closes its consumer. */
  readonly stop: AbortController
}

/** The feeds of all partitions that one client reads. */
export class Feeds {
  readonly #partitions = new Map<string, PartitionFeeds>()
  readonly #buffer: FeedBuffer

  constructor(buffer: FeedBuffer) {
    this.#buffer = buffer
  }

  /** @param start where a new feed begins: a position that a read has just returned as the end of the log */
  open(address: PartitionAddress, key: Uint8Array | null, start: EpochPosition): Feed {
    const name = `${address.topicId}/${address.partition}`
    const feeds =
      this.#partitions.get(name) ??
      new PartitionFeeds(address, this.#buffer, () => this.#partitions.delete(name))
    this.#partitions.set(name, feeds)
    return feeds.open(key, start)
  }

  close(): void {
    for (const feeds of this.#partitions.values()) feeds.close()
  }
}

class PartitionFeeds {
  readonly #address: PartitionAddress
  readonly #buffer: FeedBuffer
  readonly #onClosed: () => void
  readonly #clock: Clock
  readonly #feeds = new Map<string | null, Feed>()
  readonly #groups = new Set<FeedGroup>()
  readonly #unstarted: Feed[] = []
  #startTimer: Timer | null = null
  #sweepTimer: Timer
  #nextStartMs = 0

  constructor(address: PartitionAddress, buffer: FeedBuffer, onClosed: () => void) {
    this.#address = address
    this.#buffer = buffer
    this.#onClosed = onClosed
    this.#clock = address.topic.context.environment.clock
    this.#sweepTimer = this.#clock.setTimer(SWEEP_INTERVAL_MS, () => this.#sweep())
  }

  open(key: Uint8Array | null, start: EpochPosition): Feed {
    const name = key && toByteString(key)
    let feed = this.#feeds.get(name)
    if (feed === undefined || feed.isClosed) {
      feed = new Feed(name, start, this.#buffer)
      this.#feeds.set(name, feed)
      this.#startSoon([feed])
    }
    feed.wasUsed = true
    return feed
  }

  close(): void {
    this.#startTimer?.cancel()
    this.#sweepTimer.cancel()
    for (const group of this.#groups) this.#stop(group)
    for (const feed of this.#feeds.values()) feed.close()
    this.#onClosed()
  }

  #startSoon(feeds: readonly Feed[]): void {
    this.#unstarted.push(...feeds)
    const delayMs = this.#nextStartMs - this.#clock.monotonicMs()
    this.#startTimer ??= this.#clock.setTimer(delayMs, () => this.#startConsumers())
  }

  #startConsumers(): void {
    this.#startTimer = null
    this.#nextStartMs = this.#clock.monotonicMs() + START_INTERVAL_MS
    const unstarted = this.#unstarted.splice(0).filter(({ isClosed }) => !isClosed)
    for (const feed of unstarted) if (feed.key === null) this.#start([feed])
    const keyed = unstarted.filter(({ key }) => key !== null)
    while (keyed.length > 0) {
      const feeds = keyed.splice(0, FILTER_KEYS_MAX)
      for (const group of [...this.#groups].toSorted((a, b) => a.feeds.length - b.feeds.length)) {
        if (group.feeds.length > Math.min(feeds.length, FILTER_KEYS_MAX - feeds.length)) break
        if (group.feeds[0]!.key === null) continue
        feeds.push(...group.feeds)
        this.#stop(group)
      }
      this.#start(feeds)
    }
  }

  #start(feeds: readonly Feed[]): void {
    const { topic, partition } = this.#address
    const { log } = topic.context.environment
    const group = { feeds, stop: new AbortController() }
    const onEnd = (cause: unknown): void => {
      if (group.stop.signal.aborted) return
      log.debug('http-feed-ended', { topic: topic.name, partition, cause })
      // The readers now read the log themselves. If that works, they open new feeds.
      this.#stop(group)
      for (const feed of feeds) feed.close()
    }
    this.#groups.add(group)
    this.#consume(feeds, group.stop.signal).then(onEnd, onEnd)
  }

  async #consume(feeds: readonly Feed[], signal: AbortSignal): Promise<void> {
    const { topic, topicId, partition } = this.#address
    let position = feeds.reduce((first, { end }) => (end.offset < first.offset ? end : first), feeds[0]!.end)
    const keys = feeds[0]!.key === null ? undefined : feeds.map(({ key }) => fromByteString(key!))
    const from = { [partition]: position }
    const consumer = topic.client.consumer({ topic: topic.name, keys, from, signal, ...FETCH_OPTIONS })
    for await (const { records, nextOffset, leaderEpoch } of consumer.batches()) {
      if (signal.aborted || topic.context.metadata.view.topic(topic.name)?.topicId !== topicId) return
      const end = { offset: nextOffset, leaderEpoch }
      const byKey = keys && groupBy(records, ({ key }) => toByteString(key!))
      for (const feed of feeds)
        feed.add(byKey ? (byKey.get(feed.key!) ?? NO_RECORDS) : records, position.offset, end)
      position = end
    }
  }

  #stop(group: FeedGroup): void {
    this.#groups.delete(group)
    group.stop.abort()
  }

  #sweep(): void {
    for (const [name, feed] of this.#feeds) {
      if (feed.listeners.size === 0 && !feed.wasUsed) feed.close()
      if (feed.isClosed) this.#feeds.delete(name)
      feed.wasUsed = feed.listeners.size > 0
    }
    for (const group of this.#groups) {
      if (!group.feeds.some(({ isClosed }) => isClosed)) continue
      this.#stop(group)
      this.#startSoon(group.feeds)
    }
    if (this.#feeds.size === 0) this.close()
    else this.#sweepTimer = this.#clock.setTimer(SWEEP_INTERVAL_MS, () => this.#sweep())
  }
}
