// One HTTP reader's position in one partition. The cursor reads the log from the brokers until it reaches the end. A live reader then
// follows a feed, the cache of the latest records that all readers of the key or partition share (feeds.ts). Whenever the feed lacks the
// records at the cursor's position, the cursor reads the log again.

import type { RateLimitedLog } from '../../base/log.ts'
import type { ClientEnvironment } from '../../client/common/environment.ts'
import { parseToken } from '../../client/common/token.ts'
import { reportingHeldBack, waitForPartition } from '../../client/reads/open-transactions.ts'
import type { ReadOptions } from '../../client/session/read-options.ts'
import type { EpochPosition } from '../../model/errors.ts'
import { type Budgets, type Reservation, SMALL_PAGE_BYTES } from '../common/budgets.ts'
import { HttpError } from '../common/reply.ts'
import { type Feed, type Feeds, type PartitionAddress, type RecordPage, recordSizeBytes } from './feeds.ts'

/** How often a live reader reads the log while its feed cannot serve its position. */
const POLL_INTERVAL_MS = 250

/** The most records of one read. As objects, 2,000 small records take about as much memory as a full response. */
const READ_RECORDS_MAX = 2_000

/** What a record takes in a response, besides its key, value and headers. */
const RECORD_TEXT_BYTES = 100

/** What the reads of one router share. */
export interface ReadContext {
  readonly environment: ClientEnvironment
  readonly longPollMs: number
  /** For an error after a response has begun. */
  readonly log: RateLimitedLog
  readonly budgets: Budgets
  readonly feeds: Feeds
  /** The reads that other readers may share. Each client has its own map, so a reader shares only reads made with its permissions. */
  readonly readsInFlight: Map<unknown, Promise<RecordPage>>
}

interface CursorAddress extends PartitionAddress {
  /** null for all records. */
  readonly key: Uint8Array | null
  /** A consistency token that each read of the log must include. */
  readonly after?: string
  /** Set if the reader stops at the end. It then waits for an open transaction, which would otherwise look like the end. */
  readonly mustReachEnd?: boolean
}

export function offsetGone(cause: string): HttpError {
  return new HttpError('OFFSET_GONE', `${cause} Start again at the offset -1, or at "now".`)
}

export class PartitionCursor {
  /** Its leader epoch makes a replica wait until it has the position, or report that the log has lost it (HTTP-04, HTTP-06). */
  position: EpochPosition | 'beginning' | 'end'
  readonly address: CursorAddress
  readonly #context: ReadContext
  #feed: Feed | null = null
  #listener: () => void = () => {}
  #isAtEnd = false
  /** Whether the last page ended before the log's end. Before the first read, both this and `#isAtEnd` are false. */
  #hasBacklog = false
  /** It waits only once, because a busy partition always has some transaction open. */
  #hasWaitedForTransactions = false
  /** Whether the feed lacked the cursor's position at the last `follow`. */
  #wasUncovered = false

  constructor(context: ReadContext, address: CursorAddress, position: PartitionCursor['position']) {
    this.position = position
    // Node encodes a short text into a shared pool, all of which a waiting reader would keep in memory.
    this.address = { ...address, key: address.key && new Uint8Array(address.key) }
    this.#context = context
  }

  /**
   * Reads the next records, without waiting for new ones, and reserves their memory. A large page that more records may join reserves at
   * least `memory.readBytes`, the size of a full read.
   * @param isAlone whether the response has no other partition
   */
  async next(memory: Reservation, isAlone = true): Promise<RecordPage> {
    const bytesOf = ({ records, isAtEnd }: RecordPage): number => {
      const bytes = records.reduce(
        (sum, record) => sum + recordSizeBytes(record, RECORD_TEXT_BYTES),
        memory.amount,
      )
      return bytes <= SMALL_PAGE_BYTES || (isAtEnd && isAlone) ? bytes : Math.max(bytes, memory.readBytes)
    }
    const read = async (): Promise<RecordPage> => this.#readFeed() ?? (await this.#readLog(memory))
    const { topic, partition, mustReachEnd } = this.address
    // `memory.amount` is what the response holds already. `memory.read` reads first, and then raises that to `bytesOf(page)`. If a large
    // page does not fit the budget, it drops the page, waits for the memory, and calls `read` again.
    let page = await memory.read(read, bytesOf, topic.context.environment.clock)
    // A page is *held back* if an open transaction may hide records after it.
    if (mustReachEnd && page.isHeldBack && !this.#hasWaitedForTransactions) {
      this.#hasWaitedForTransactions = true
      await waitForPartition(topic.context, { topic: topic.name, partition })
      page = { ...page, isAtEnd: false }
    }
    this.position = page.end
    this.#isAtEnd = page.isAtEnd
    this.#hasBacklog = !page.isAtEnd
    return page
  }

  /**
   * Calls the listener whenever there may be new records. Returns how long the reader may wait for that before it reads again: 0 if there
   * is more to read, Infinity at the end of a feed that has its position, and otherwise 0 at first and then POLL_INTERVAL_MS.
   */
  follow(listener: () => void): number {
    if (!this.#isAtEnd) return 0
    if (this.#feed === null || this.#feed.isClosed) {
      this.close()
      this.#feed = this.#context.feeds.open(this.address, this.address.key, this.position as EpochPosition)
      this.#feed.listeners.add(listener)
      this.#listener = listener
    }
    const page = this.#readFeed()
    const wasUncovered = this.#wasUncovered
    this.#wasUncovered = page === null
    if (page === null) return wasUncovered ? POLL_INTERVAL_MS : 0
    return page.records.length > 0 ? 0 : Number.POSITIVE_INFINITY
  }

  skipToEnd(end: EpochPosition): void {
    this.position = end
    this.#isAtEnd = true
  }

  close(): void {
    this.#feed?.listeners.delete(this.#listener)
  }

  #readFeed(): RecordPage | null {
    return typeof this.position === 'string' ? null : (this.#feed?.read(this.position) ?? null)
  }

  /** Reads one page from the brokers. It first takes one of the `turns`, which limit the reads in flight to the partition's leader. */
  async #readLog({ caller, readBytes }: Reservation): Promise<RecordPage> {
    const { topic, partition, key, after } = this.address
    const { metadata, environment } = topic.context
    const { position: from } = this
    const range = { topic: topic.name, partition, keys: key === null ? undefined : [key], from, after }
    const known = metadata.view.topic(topic.name)?.partitions[partition]
    // A leader epoch beyond the known one means that the metadata is stale, or that the offset is forged. Finding out which can take the
    // whole timeout, so this small read does it without counting toward the limit on reads in flight.
    if (typeof from !== 'string' && known !== undefined && from.leaderEpoch > known.leaderEpoch)
      await topic.client.read({ ...range, limit: 1 })
    const { budgets, readsInFlight } = this.#context
    const turns = budgets.readsAt(known?.leader ?? null, this.#hasBacklog ? 'backlog' : 'fresh')
    await turns.take(1, caller, environment.clock)
    // Readers of one stream that come back together share a read. `after` names the stream and the last record that they need.
    // Without `after`, the key is this cursor, so nobody shares the read.
    const name = after === undefined ? this : JSON.stringify([after, from, readBytes])
    const shared = readsInFlight.get(name)
    try {
      if (shared !== undefined) return shared
      readsInFlight.set(name, this.#send({ ...range, limit: READ_RECORDS_MAX, maxBytes: readBytes }))
      return await readsInFlight.get(name)!.finally(() => readsInFlight.delete(name))
    } finally {
      turns.give(1, caller)
    }
  }

  async #send(options: ReadOptions): Promise<RecordPage> {
    const { topic, topicId } = this.address
    // Node goes on reading a socket while data arrives, so a chain of large reads would keep the event loop from other requests.
    if (this.#hasBacklog)
      await new Promise<void>((resolve) => topic.context.environment.clock.afterPendingIo(resolve))
    let isHeldBack = false
    const result = await topic.client.read(
      reportingHeldBack(options, () => {
        isHeldBack = true
      }),
    )
    const { records, nextOffset: offset, leaderEpoch = -1 } = result
    if (parseToken(result.token).some((position) => position.topic.topicId !== topicId))
      throw offsetGone(`Topic "${topic.name}" was created again or restored.`)
    return { records, end: { offset, leaderEpoch }, isAtEnd: offset >= result.highWatermark, isHeldBack }
  }
}
