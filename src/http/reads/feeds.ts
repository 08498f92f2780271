// A *feed* caches the latest records of one key or partition, so that its live readers (long polls and event streams) do not each have to
// read the log. A consumer fills it, one chunk of records for each batch, and the oldest chunks are evicted.
//
// A feed *covers* a reader if it has every record from that reader's position on. A reader that is not covered reads the log, and gets any
// error from there. So no records are kept for a stalled reader.
//
// `Feed` is one cache, and `FeedBuffer` limits the memory of all. `Feeds` opens them, and `PartitionFeeds` runs their consumers.
import { fromByteString, toByteString } from '../../base/bytes.ts'
import type { Clock, Timer } from '../../base/clock.ts'
import { groupBy, LinkedQueue, QueueNode } from '../../base/collections.ts'
import type { ConsumerRecord } from '../../client/common/records.ts'
import type { EpochPosition } from '../../model/errors.ts'
import type { Offset, PartitionIndex, TopicId } from '../../model/ids.ts'
import { FILTER_KEYS_MAX, isErasure } from '../../model/keys.ts'
import { PAGE_BYTES, SMALL_PAGE_BYTES } from '../common/budgets.ts'
import type { ServedTopic } from '../common/served-topic.ts'

/** The limit for the small chunks of all feeds, and again for the large ones. A reader that keeps up needs a chunk only for a moment. */
const BUFFER_MAX_BYTES = 2 * 1024 * 1024

/** The objects of one record on the heap. */
const RECORD_OVERHEAD_BYTES = 1024

export interface RecordPage {
  readonly records: readonly ConsumerRecord[]
  /** After the last offset that was searched. */
  readonly end: EpochPosition
  readonly isAtEnd: boolean
  /** Whether an open transaction may hide records after this end. */
  readonly isHeldBack?: boolean
}

interface Chunk {
  readonly records: readonly ConsumerRecord[]
  readonly end: EpochPosition
  readonly sizeBytes: number
}

export function recordSizeBytes(
  { key, value, headers }: ConsumerRecord,
  overheadBytes = RECORD_OVERHEAD_BYTES,
): number {
  const headerBytes = headers.reduce(
    (sum, header) => sum + header.key.length + (header.value?.length ?? 0),
    0,
  )
  return (key?.length ?? 0) + (value?.length ?? 0) + headerBytes + overheadBytes
}

/**
 * Limits the memory of all feeds together. A busy feed gets its records in large chunks. Large chunks evict only each other, so that the
 * readers of quiet feeds stay covered (HTTP-12).
 */
export class FeedBuffer {
  readonly small = new ChunkQueue()
  readonly large = new ChunkQueue()
}

class ChunkQueue {
  readonly #chunks = new LinkedQueue<{ readonly sizeBytes: number; readonly evict: () => void }>()
  #sizeBytes = 0

  add(sizeBytes: number, evict: () => void): void {
    this.#chunks.add(new QueueNode({ sizeBytes, evict }))
    this.#sizeBytes += sizeBytes
    while (this.#sizeBytes > BUFFER_MAX_BYTES) {
      const oldest = this.#chunks.shift()!
      this.#sizeBytes -= oldest.sizeBytes
      oldest.evict()
    }
  }
}

export class Feed {
  /** The key as a string with one character for each byte; null for the whole partition. */
  readonly key: string | null
  readonly listeners = new Set<() => void>()
  /** The feed has every record from `#startOffset` up to here. */
  end: EpochPosition
  isClosed = false
  /** Whether the feed has had a reader since the last sweep for unused feeds. */
  wasUsed = true
  readonly #buffer: FeedBuffer
  readonly #chunks: Chunk[] = []
  #startOffset: Offset
  /** Where the previous leader epoch was last seen. */
  #previousEnd: EpochPosition | null = null

  constructor(key: string | null, start: EpochPosition, buffer: FeedBuffer) {
    this.key = key
    this.end = start
    this.#startOffset = start.offset
    this.#buffer = buffer
  }

  /**
   * The records from a position on. Returns null if the feed does not cover the position. It does the same if it cannot tell from the
   * leader epoch that the position belongs to this log, and not to records that were lost (HTTP-06).
   */
  read(from: EpochPosition): RecordPage | null {
    const previous = this.#previousEnd
    const isSameLog =
      from.leaderEpoch === this.end.leaderEpoch ||
      (from.leaderEpoch === previous?.leaderEpoch && from.offset <= previous.offset)
    if (this.isClosed || !isSameLog || from.offset < this.#startOffset) return null
    const chunks = this.#chunks
    const records: ConsumerRecord[] = []
    let index = chunks.findLastIndex(({ end }) => end.offset <= from.offset) + 1
    for (let sizeBytes = 0; index < chunks.length && sizeBytes < PAGE_BYTES; index++) {
      for (const record of chunks[index]!.records) if (record.offset >= from.offset) records.push(record)
      sizeBytes += chunks[index]!.sizeBytes
    }
    if (index < chunks.length) return { records, end: chunks[index - 1]!.end, isAtEnd: false }
    return { records, end: this.end.offset > from.offset ? this.end : from, isAtEnd: true }
  }

  /** Adds the feed's records of a batch that covers the log from `startOffset` to `end`. */
  add(records: readonly ConsumerRecord[], startOffset: Offset, end: EpochPosition): void {
    // Close the feed if a batch of a newer leader epoch begins before its end. A consumer that also serves older feeds starts at an earlier
    // position, so it has not checked that this feed's position has survived the change of the leader.
    if (startOffset < this.end.offset && end.leaderEpoch > this.end.leaderEpoch) this.close()
    if (this.isClosed || end.offset <= this.end.offset) return
    const { offset: firstOffset } = this.end
    if (end.leaderEpoch !== this.end.leaderEpoch) this.#previousEnd = this.end
    this.end = end
    if (records.length > 0) this.#keep(records.filter(({ offset }) => offset >= firstOffset).map(copyRecord))
  }

  /** Stores the records as one chunk, and wakes the readers. An erasure marker among them evicts the earlier chunks. */
  #keep(added: readonly ConsumerRecord[]): void {
    if (added.length === 0) return
    const { end } = this
    const erasure = added.findLast(isErasure)
    if (erasure !== undefined) this.#dropBelow(erasure.offset)
    const sizeBytes = added.reduce((sum, record) => sum + recordSizeBytes(record), 0)
    this.#chunks.push({ records: added, end, sizeBytes })
    this.#buffer[sizeBytes > SMALL_PAGE_BYTES ? 'large' : 'small'].add(sizeBytes, this.#evictorOf(end.offset))
    for (const listener of this.listeners) listener()
  }

  close(): void {
    this.isClosed = true
    this.#chunks.length = 0
    for (const listener of this.listeners) listener()
  }

  /** A method of its own, so that the closure keeps no records alive. */
  #evictorOf(offset: Offset): () => void {
    return () => this.#dropBelow(offset)
  }

  #dropBelow(offset: Offset): void {
    const chunks = this.#chunks
    // Nothing lies between the last chunk and the offset, so a reader that has that chunk stays covered.
    while (chunks.length > 0 && chunks[0]!.end.offset <= offset)
      this.#startOffset = chunks.shift()!.records.at(-1)!.offset + 1
  }
}

/** A consumed record is a view that would keep its whole fetch response in memory. */
function copyRecord(record: ConsumerRecord): ConsumerRecord {
  const { topic, partition, offset, leaderEpoch, timestampMs } = record
  const copy = (bytes: Uint8Array | null): Uint8Array | null => bytes && new Uint8Array(bytes)
  const headers = record.headers.map((header) => ({ key: header.key, value: copy(header.value) }))
  const [key, value] = [copy(record.key), copy(record.value)]
  return { topic, partition, offset, leaderEpoch, timestampMs, key, value, headers }
}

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

/**
 * Runs the consumers that fill the feeds of one partition. Up to 64 keys share a consumer, because a client can have only 768 fetches
 * waiting at a broker.
 *
 * A consumer's keys are fixed, so new keys get a new consumer. To keep the consumers few, the new one takes over the keys of each consumer
 * that has no more keys than it has. A key's consumer thus at least doubles with each move, so the key moves at most six times while
 * readers arrive.
 *
 * A periodic sweep closes the feeds without readers, and regroups the remaining keys of their consumers. So the consumers stay few as
 * readers leave, and none goes on fetching a key that nobody reads (HTTP-12).
 */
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
        const isLarger = group.feeds.length > feeds.length
        if (isLarger || feeds.length + group.feeds.length > FILTER_KEYS_MAX) break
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
