// The broker's state of one incremental fetch session. `FetchSession` has each partition's fetch position, the offsets last sent to the
// fetcher, and a queue of dirty partitions. A fetch visits only dirty partitions, so idle ones cost nothing. `PushPacing` times the
// responses that the broker sends ahead of the session's requests.
import { assert } from '../../base/assert.ts'
import { LinkedQueue, QueueNode } from '../../base/collections.ts'
import { ResponseTimes } from '../../base/pacing.ts'
import { type Offset, PartitionMap, type TopicPartition } from '../../model/ids.ts'

export interface SentOffsets {
  readonly highWatermark: Offset
  readonly logStartOffset: Offset
  /** Absent if the high watermark was last sent in a notification to a follower, which derives its own last stable offset. */
  readonly lastStableOffset?: Offset
}

export interface SessionPartition<S> {
  readonly target: TopicPartition
  /** Where and how much to read, as the last request has listed it. */
  readonly position: S
  /** Whether a response has included the partition since a request last listed it. Until then the next response must, even without news. */
  readonly hasResponse: boolean
  /** The offsets last sent to the fetcher; null until a response was sent under the current partition leader. */
  readonly lastSent: SentOffsets | null
  /** Whether fetches still read this partition. False once a response requires the fetcher to send a new fetch offset for it. */
  readonly isActive: boolean
}

class SessionPartitionEntry<S> implements SessionPartition<S> {
  readonly target: TopicPartition
  readonly dirtyNode = new QueueNode<SessionPartitionEntry<S>>(this)
  readonly changedNode = new QueueNode<SessionPartitionEntry<S>>(this)
  position: S
  source: unknown
  hasResponse = false
  lastSent: SentOffsets | null = null
  isActive = true

  constructor({ topicId, partition }: TopicPartition, position: S, source: unknown) {
    this.target = { topicId, partition }
    this.position = position
    this.source = source
  }
}

/** `S` is the type of a fetch position. Methods that take a SessionPartition need one that `upsert` of the same session has returned. */
export class FetchSession<S> {
  readonly #partitionsMax: number
  readonly #partitions = new PartitionMap<SessionPartitionEntry<S>>()
  /** Active partitions that may have something to send, oldest first. */
  readonly #dirtyPartitions = new LinkedQueue<SessionPartitionEntry<S>>()
  readonly #changedSinceRequest = new LinkedQueue<SessionPartitionEntry<S>>()
  #nextEpoch = 0

  constructor(options: { readonly partitionsMax: number }) {
    this.#partitionsMax = options.partitionsMax
  }

  /** The number of partitions in the session, including those waiting for a new fetch offset. */
  get size(): number {
    return this.#partitions.size
  }

  /** Advances the fetch session's epoch; returns false if `epoch` is not the expected one. */
  advanceEpoch(epoch: number): boolean {
    if (epoch !== this.#nextEpoch) return false
    this.#nextEpoch++
    return true
  }

  countNewPartitions(targets: readonly TopicPartition[]): number {
    let count = 0
    for (const { topicId, partition } of targets)
      if (this.#partitions.get(topicId, partition) === undefined) count++
    return count
  }

  /**
   * Adds a partition to the session, or updates its position. `source` is the leader or follower role that serves the partition;
   * if it changes, the high watermark and log start offset are resent.
   */
  upsert(target: TopicPartition, position: S, source: unknown): SessionPartition<S> {
    let entry = this.#partitions.get(target.topicId, target.partition)
    if (entry === undefined) {
      entry = new SessionPartitionEntry(target, position, source)
      this.#partitions.set(entry.target, entry)
      assert(this.#partitions.size <= this.#partitionsMax, 'a fetch session must keep to its limit')
    } else {
      if (entry.source !== source) entry.lastSent = null
      this.#dequeue(entry)
      entry.position = position
      entry.source = source
      entry.hasResponse = false
      entry.isActive = true
    }
    this.#dirtyPartitions.add(entry.dirtyNode)
    return entry
  }

  forget(target: TopicPartition): SessionPartition<S> | null {
    const entry = this.#partitions.get(target.topicId, target.partition)
    if (entry === undefined) return null
    this.#partitions.delete(target)
    this.#dequeue(entry)
    entry.isActive = false
    return entry
  }

  /** Call when a partition's records, offsets, ISR or leader change. With `isHighWatermarkOnly`, `takeChangedPartitions` omits it. */
  markDirty(partition: SessionPartition<S>, isHighWatermarkOnly = false): void {
    const entry = partition as SessionPartitionEntry<S>
    if (!entry.isActive) return
    this.#dirtyPartitions.add(entry.dirtyNode)
    if (!isHighWatermarkOnly) this.#changedSinceRequest.add(entry.changedNode)
  }

  /**
   * Call on each fetch request, after `upsert` for the partitions that it lists. Returns the partitions that changed since the last request
   * and are not listed in this one. By leaving them out, the fetcher confirms that its position there is the same.
   */
  takeChangedPartitions(): readonly SessionPartition<S>[] {
    const changed: SessionPartition<S>[] = []
    while (this.#changedSinceRequest.first !== null) changed.push(this.#changedSinceRequest.shift()!)
    return changed
  }

  everyDirty(predicate: (partition: SessionPartition<S>) => boolean): boolean {
    for (let node = this.#dirtyPartitions.first; node !== null; node = node.next)
      if (!predicate(node.value)) return false
    return true
  }

  /** Dequeues the oldest dirty partition; null if there is none. Use `requeue` to put it back. */
  takeDirty(): SessionPartition<S> | null {
    return this.#dirtyPartitions.shift()
  }

  /** Requeued partitions go first, since they have waited longer. */
  requeue(partitions: readonly SessionPartition<S>[]): void {
    for (let i = partitions.length - 1; i >= 0; i--) {
      const entry = partitions[i] as SessionPartitionEntry<S>
      if (entry.isActive) this.#dirtyPartitions.addFirst(entry.dirtyNode)
    }
  }

  /** Records a high watermark that was sent to the fetcher in a notification rather than in a fetch response. */
  onHighWatermarkSent(partition: SessionPartition<S>, highWatermark: Offset): void {
    const entry = partition as SessionPartitionEntry<S>
    entry.lastSent = { highWatermark, logStartOffset: entry.lastSent?.logStartOffset ?? -1 }
  }

  /** Records that a response included the partition. If it `ends`, reading stops until the fetcher sends a new offset. */
  onResponse(partition: SessionPartition<S>, lastSent: SentOffsets | null, ends: boolean): void {
    const entry = partition as SessionPartitionEntry<S>
    entry.hasResponse = true
    entry.lastSent = lastSent
    if (!ends) return
    entry.isActive = false
    this.#dequeue(entry)
  }

  /** Moves a partition past the records of a response, without a request. */
  advance(partition: SessionPartition<S>, position: S): void {
    const entry = partition as SessionPartitionEntry<S>
    entry.position = position
  }

  #dequeue(entry: SessionPartitionEntry<S>): void {
    this.#dirtyPartitions.delete(entry.dirtyNode)
    this.#changedSinceRequest.delete(entry.changedNode)
  }
}

/** For a partition without new records: whether a response must include it, and whether its high watermark or LSO changed. */
export function pendingUpdates(
  partition: { readonly hasResponse: boolean; readonly lastSent: SentOffsets | null },
  bounds: SentOffsets,
): { readonly mustRespond: boolean; readonly isHighWatermarkNew: boolean } {
  const { lastSent, hasResponse } = partition
  return {
    mustRespond: !hasResponse || lastSent?.logStartOffset !== bounds.logStartOffset,
    isHighWatermarkNew:
      lastSent?.highWatermark !== bounds.highWatermark ||
      (lastSent.lastStableOffset ?? bounds.lastStableOffset) !== bounds.lastStableOffset,
  }
}

/** Timers are no finer than this, so with a shorter cycle the next fetch arrives before a push could be sent. */
const DISTANCE_MIN_MS = 1
const PUSHES_PER_ROUND_TRIP_MAX = 32
/** A fetcher that stays away for this many cycles has no use for more records. */
const WINDOW_CYCLES = 4

/**
 * A broker can *push* further responses to a distant fetcher, without waiting for its next request (ADR 105). This class decides whether
 * that helps the fetcher of one session, and how far apart the pushes are. Its main input is the *fetch cycle*: the time from a response to
 * the request that follows it. A request opens a *window*, the bytes that the broker may send until the next request.
 */
export class PushPacing {
  #requestCount = 0
  #responseCount = 0
  /** The number of the last response whose cycle is measured. */
  #measuredResponse = 0
  /** When the last two responses were sent, by the parity of their number. */
  readonly #sentAtMs = [0, 0]
  #lastRecordsAtMs = Number.NEGATIVE_INFINITY
  #earlierRecordsAtMs = Number.NEGATIVE_INFINITY
  readonly #cycles = new ResponseTimes()

  get isUseful(): boolean {
    return this.#cycles.isDistant(DISTANCE_MIN_MS)
  }

  /** The pause between two pushes. */
  get gapMs(): number {
    return this.#cycles.gapMs(PUSHES_PER_ROUND_TRIP_MAX)
  }

  /** For how long the broker goes on pushing without a further request. */
  get windowMs(): number {
    return Math.ceil(WINDOW_CYCLES * this.#cycles.usualMs)
  }

  /** Whether keeping a window open for `standingMs` saves requests: several cycles fit into that time, and records arrive often. */
  savesRequests(standingMs: number, nowMs: number): boolean {
    return this.windowMs <= standingMs && nowMs - this.#earlierRecordsAtMs <= standingMs / WINDOW_CYCLES
  }

  /** Call for each response and each push that has records. */
  onRecords(nowMs: number): void {
    this.#earlierRecordsAtMs = this.#lastRecordsAtMs
    this.#lastRecordsAtMs = nowMs
  }

  /**
   * @param fetchesInFlight the fetcher's earlier requests that had no response yet when it sent this one; null if it does not say
   * @param heldMs for how long the fetcher held the request back on purpose
   */
  onRequest(fetchesInFlight: number | null, nowMs: number, heldMs = 0): void {
    const earlierCount = this.#requestCount++
    if (fetchesInFlight === null) return
    // `received` is the number of responses that the fetcher had when it sent this request, so the request ends the cycle of the last of
    // them. `age` counts the responses that were sent since. Each response is measured once, and only the last two have their times kept.
    const received = earlierCount - fetchesInFlight
    const age = this.#responseCount - received
    if (received <= this.#measuredResponse || age < 0 || age > 1) return
    this.#measuredResponse = received
    this.#cycles.add(Math.max(0, nowMs - heldMs - this.#sentAtMs[received % 2]!))
  }

  onResponse(nowMs: number): void {
    this.#sentAtMs[++this.#responseCount % 2] = nowMs
  }
}
