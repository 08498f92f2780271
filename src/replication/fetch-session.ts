// Broker-side state of an incremental fetch session: each partition's last request, the offsets last sent to the fetcher, and a
// queue of dirty partitions. A fetch visits only dirty partitions, so idle ones cost nothing. Performs no I/O.
import { assert } from '../base/assert.ts'
import { type Offset, type PartitionKey, partitionOfKey, type TopicPartition } from '../model/ids.ts'

export interface SentOffsets {
  readonly highWatermark: Offset
  readonly logStartOffset: Offset
}

export interface SessionPartition<S> {
  readonly key: PartitionKey
  readonly target: TopicPartition
  readonly request: S
  /** Whether a response has included the partition since a request last listed it. One must, even if nothing has changed. */
  readonly hasResponse: boolean
  /** The offsets last sent to the fetcher; null until a response was sent under the current partition leader. */
  readonly lastSent: SentOffsets | null
  /** Whether fetches still read this partition. False once a response requires the fetcher to send a new fetch offset for it. */
  readonly isActive: boolean
}

interface SessionPartitionEntry<S> extends SessionPartition<S> {
  request: S
  hasResponse: boolean
  lastSent: SentOffsets | null
  isActive: boolean
  source: unknown
}

export class FetchSession<S> {
  readonly #partitionsMax: number
  readonly #partitions = new Map<PartitionKey, SessionPartitionEntry<S>>()
  /** Partitions that may have something to send, oldest first. */
  readonly #dirtyPartitions = new Set<SessionPartitionEntry<S>>()
  readonly #changedSinceRequest = new Set<SessionPartitionEntry<S>>()
  #nextEpoch = 0

  constructor(options: { readonly partitionsMax: number }) {
    this.#partitionsMax = options.partitionsMax
  }

  /** The number of partitions in the session, including those waiting for a new fetch offset. */
  get size(): number {
    return this.#partitions.size
  }

  get partitions(): Iterable<SessionPartition<S>> {
    return this.#partitions.values()
  }

  get(key: PartitionKey): SessionPartition<S> | null {
    return this.#partitions.get(key) ?? null
  }

  /** Advances the fetch session's epoch; returns false if `epoch` is not the expected one. */
  advanceEpoch(epoch: number): boolean {
    if (epoch !== this.#nextEpoch) return false
    this.#nextEpoch++
    return true
  }

  countNewPartitions(keys: readonly PartitionKey[]): number {
    let count = 0
    for (const key of keys) if (!this.#partitions.has(key)) count++
    return count
  }

  /**
   * Adds a partition to the session, or updates its request. `update.source` is the leader or follower role that serves the
   * partition; if it changes, the high watermark and log start offset are resent.
   */
  upsert(key: PartitionKey, update: { readonly request: S; readonly source: unknown }): SessionPartition<S> {
    const before = this.#partitions.get(key)
    const { request, source } = update
    const entry: SessionPartitionEntry<S> = before ?? {
      key,
      target: partitionOfKey(key),
      request,
      source,
      hasResponse: false,
      lastSent: null,
      isActive: true,
    }
    if (before === undefined) {
      this.#partitions.set(key, entry)
      assert(this.#partitions.size <= this.#partitionsMax, 'a fetch session must keep to its limit')
    } else {
      if (before.source !== source) before.lastSent = null
      // An inactive partition is in neither set.
      if (before.isActive) {
        this.#dirtyPartitions.delete(before)
        this.#changedSinceRequest.delete(before)
      }
      before.request = request
      before.source = source
      before.hasResponse = false
      before.isActive = true
    }
    this.#dirtyPartitions.add(entry)
    return entry
  }

  forget(key: PartitionKey): SessionPartition<S> | null {
    const entry = this.#partitions.get(key)
    if (entry === undefined) return null
    this.#partitions.delete(key)
    this.#dirtyPartitions.delete(entry)
    this.#changedSinceRequest.delete(entry)
    entry.isActive = false
    return entry
  }

  /** Call when a partition's records, offsets, ISR or leader change. */
  markDirty(key: PartitionKey): void {
    const entry = this.#partitions.get(key)
    if (entry?.isActive !== true) return
    this.#dirtyPartitions.add(entry)
    this.#changedSinceRequest.add(entry)
  }

  /** Call on each fetch request. Returns the partitions that changed since the last request and are not listed in this one. */
  takeChangedPartitions(): readonly SessionPartition<S>[] {
    if (this.#changedSinceRequest.size === 0) return []
    const changed = [...this.#changedSinceRequest]
    this.#changedSinceRequest.clear()
    return changed
  }

  /** Dequeues the dirty partitions in order. Use `requeue` to put one back. */
  *takeDirty(): Generator<SessionPartition<S>> {
    for (const entry of this.#dirtyPartitions) {
      this.#dirtyPartitions.delete(entry)
      if (entry.isActive) yield entry
    }
  }

  requeue(keys: readonly PartitionKey[]): void {
    if (keys.length === 0) return
    // Requeued partitions go first, since they have waited longer.
    const newer = this.#dirtyPartitions.size === 0 ? [] : [...this.#dirtyPartitions]
    if (newer.length > 0) this.#dirtyPartitions.clear()
    for (const key of keys) {
      const entry = this.#partitions.get(key)
      if (entry?.isActive === true) this.#dirtyPartitions.add(entry)
    }
    for (const entry of newer) this.#dirtyPartitions.add(entry)
  }

  /** Records a high watermark that was sent to the fetcher in a notification rather than in a fetch response. */
  onHighWatermarkSent(key: PartitionKey, highWatermark: Offset): void {
    const entry = this.#partitions.get(key)
    if (entry !== undefined)
      entry.lastSent = { highWatermark, logStartOffset: entry.lastSent?.logStartOffset ?? -1 }
  }

  /** Records that a response included the partition. With `sent.ends`, reading stops until the fetcher sends a new offset. */
  onResponse(
    key: PartitionKey,
    sent: { readonly lastSent: SentOffsets | null; readonly ends: boolean },
  ): void {
    const entry = this.#partitions.get(key)
    if (entry === undefined) return
    entry.hasResponse = true
    entry.lastSent = sent.lastSent
    if (!sent.ends) return
    entry.isActive = false
    this.#dirtyPartitions.delete(entry)
    this.#changedSinceRequest.delete(entry)
  }
}

/** For a partition without new records: whether a response must include it, and whether its high watermark changed. */
export function pendingUpdates(
  partition: { readonly hasResponse: boolean; readonly lastSent: SentOffsets | null },
  bounds: SentOffsets,
): { readonly mustRespond: boolean; readonly isHighWatermarkNew: boolean } {
  const { lastSent, hasResponse } = partition
  return {
    mustRespond: !hasResponse || lastSent?.logStartOffset !== bounds.logStartOffset,
    isHighWatermarkNew: lastSent?.highWatermark !== bounds.highWatermark,
  }
}
