// Keeps the feeds of one partition up to date. Up to 64 keys share a consumer, because a client can park only 768 fetches at a broker.
//
// A consumer's keys are fixed, so new keys get a new one. That takes over only the consumers that have no more keys than it has. A
// key thus moves at most six times while readers come and go, and there are few consumers.
import { fromByteString, toByteString } from '../../base/byte-string.ts'
import type { Timer } from '../../base/clock.ts'
import { groupBy } from '../../base/group-by.ts'
import type { EpochPosition } from '../../model/errors.ts'
import type { PartitionIndex, TopicId } from '../../model/ids.ts'
import { FILTER_KEYS_MAX } from '../../model/keys.ts'
import type { ServedTopic } from '../common/served-topic.ts'
import { Feed, type FeedBuffer } from './feed.ts'

/** A feed outlives its last reader by one or two of these, so that the next long poll finds it. */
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

interface FeedGroup {
  feeds: readonly Feed[]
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
    this.#sweepTimer = address.topic.context.environment.clock.setTimer(SWEEP_INTERVAL_MS, () =>
      this.#sweep(),
    )
  }

  open(key: Uint8Array | null, start: EpochPosition): Feed {
    const name = key && toByteString(key)
    let feed = this.#feeds.get(name)
    if (feed === undefined || feed.isClosed) {
      const { clock } = this.#address.topic.context.environment
      feed = new Feed(name, start, this.#buffer)
      this.#feeds.set(name, feed)
      this.#unstarted.push(feed)
      this.#startTimer ??= clock.setTimer(this.#nextStartMs - clock.monotonicMs(), () =>
        this.#startConsumers(),
      )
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

  #startConsumers(): void {
    this.#startTimer = null
    this.#nextStartMs = this.#address.topic.context.environment.clock.monotonicMs() + START_INTERVAL_MS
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
    this.#consume(group).then(onEnd, onEnd)
  }

  async #consume(group: FeedGroup): Promise<void> {
    const { topic, topicId, partition } = this.#address
    const {
      feeds,
      stop: { signal },
    } = group
    let position = feeds.reduce((first, { end }) => (end.offset < first.offset ? end : first), feeds[0]!.end)
    const keys = feeds[0]!.key === null ? undefined : feeds.map(({ key }) => fromByteString(key!))
    const from = { [partition]: position }
    const consumer = topic.client.consumer({ topic: topic.name, keys, from, signal, ...FETCH_OPTIONS })
    for await (const { records, nextOffset, leaderEpoch } of consumer.batches()) {
      if (signal.aborted || topic.context.metadata.view.topic(topic.name)?.topicId !== topicId) return
      const end = { offset: nextOffset, leaderEpoch }
      const byKey = keys && groupBy(records, ({ key }) => toByteString(key!))
      for (const feed of group.feeds)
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
      group.feeds = group.feeds.filter(({ isClosed }) => !isClosed)
      if (group.feeds.length === 0) this.#stop(group)
    }
    const { clock } = this.#address.topic.context.environment
    if (this.#feeds.size === 0) this.close()
    else this.#sweepTimer = clock.setTimer(SWEEP_INTERVAL_MS, () => this.#sweep())
  }
}
