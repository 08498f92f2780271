// Broker-side state of an incremental fetch session: each partition's last request, the offsets last sent to the fetcher, and a
// queue of dirty partitions. A fetch visits only dirty partitions, so idle ones cost nothing. Performs no I/O.
import { assert } from '../base/assert.ts'
import type { Offset, PartitionKey } from '../model/ids.ts'

/** The partition offsets last sent to the fetcher. */
export interface ToldBounds {
  readonly highWatermark: Offset
  readonly logStartOffset: Offset
}

/** A read-only view of one partition in a fetch session. */
export interface SessionPartition<S> {
  readonly key: PartitionKey
  readonly statement: S
  /** Whether a response has included the partition since its last request. Every request gets one, as a confirmation. */
  readonly isAnswered: boolean
  /** Null until a response was sent under the current partition leader. */
  readonly told: ToldBounds | null
  /** False once a response requires the fetcher to send a new fetch offset for this partition. */
  readonly isWatched: boolean
}

interface Entry<S> extends SessionPartition<S> {
  statement: S
  isAnswered: boolean
  told: ToldBounds | null
  isWatched: boolean
  source: unknown
}

export class FetchSession<S> {
  readonly #partitionsMax: number
  readonly #partitions = new Map<PartitionKey, Entry<S>>()
  /** Partitions that may have something to send, oldest first. */
  readonly #news = new Set<Entry<S>>()
  /** Partitions that changed since the last fetch request. */
  readonly #unheard = new Set<Entry<S>>()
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

  /** Advances the session epoch. @returns false if `epoch` is not the expected one. */
  advance(epoch: number): boolean {
    if (epoch !== this.#nextEpoch) return false
    this.#nextEpoch++
    return true
  }

  /** Counts the keys that are not in the session yet. */
  countNew(keys: readonly PartitionKey[]): number {
    let count = 0
    for (const key of keys) if (!this.#partitions.has(key)) count++
    return count
  }

  /**
   * Adds a partition, or replaces its request.
   * @param update `source` identifies the partition leader; a change invalidates the offsets sent so far.
   */
  state(key: PartitionKey, stated: { readonly statement: S; readonly source: unknown }): SessionPartition<S> {
    const before = this.#partitions.get(key)
    const entry = before ?? { key, ...stated, isAnswered: false, told: null, isWatched: true }
    if (before === undefined) {
      this.#partitions.set(key, entry)
      assert(this.#partitions.size <= this.#partitionsMax, 'a fetch session must keep to its limit')
    } else {
      if (before.source !== stated.source) before.told = null
      Object.assign(before, stated, { isAnswered: false, isWatched: true })
      // Move the partition to the back of the queue.
      this.#news.delete(before)
      this.#unheard.delete(before)
    }
    this.#news.add(entry)
    return entry
  }

  /** Removes a partition from the session. @returns null if it was not in the session. */
  forget(key: PartitionKey): SessionPartition<S> | null {
    const entry = this.#partitions.get(key)
    if (entry === undefined) return null
    this.#partitions.delete(key)
    this.#news.delete(entry)
    this.#unheard.delete(entry)
    entry.isWatched = false
    return entry
  }

  /** Marks a partition as changed (records, offsets, ISR or leader). */
  moved(key: PartitionKey): void {
    const entry = this.#partitions.get(key)
    if (entry?.isWatched !== true) return
    this.#news.add(entry)
    this.#unheard.add(entry)
  }

  /** Call on each fetch request. @returns the partitions that changed since the last request and are not listed in this one. */
  heard(): readonly SessionPartition<S>[] {
    const unheard = [...this.#unheard].filter(({ isWatched }) => isWatched)
    this.#unheard.clear()
    return unheard
  }

  /** Dequeues the dirty partitions in order. Use `requeue` to put one back. */
  *look(): Generator<SessionPartition<S>> {
    for (const entry of this.#news) {
      this.#news.delete(entry)
      if (entry.isWatched) yield entry
    }
  }

  /** Requeues partitions that still have data to send. */
  keep(keys: Iterable<PartitionKey>): void {
    const again: Entry<S>[] = []
    for (const key of keys) {
      const entry = this.#partitions.get(key)
      if (entry?.isWatched === true) again.push(entry)
    }
    // Requeued partitions go first, since they have waited longer.
    const meanwhile = [...this.#news]
    this.#news.clear()
    for (const entry of again) this.#news.add(entry)
    for (const entry of meanwhile) this.#news.add(entry)
  }

  /** Records a high watermark that was sent in a notification rather than in a fetch response. */
  noted(key: PartitionKey, highWatermark: Offset): void {
    const entry = this.#partitions.get(key)
    if (entry !== undefined) entry.told = { highWatermark, logStartOffset: entry.told?.logStartOffset ?? -1 }
  }

  /** Records that a response included the partition. With `ends`, the fetcher must send a new fetch offset for it. */
  answered(key: PartitionKey, what: { readonly told: ToldBounds | null; readonly ends: boolean }): void {
    const entry = this.#partitions.get(key)
    if (entry === undefined) return
    entry.isAnswered = true
    entry.told = what.told
    if (!what.ends) return
    entry.isWatched = false
    this.#news.delete(entry)
    this.#unheard.delete(entry)
  }
}

/** For a partition without new records: whether a response must include it, and whether its high watermark changed. */
export function newsOf(
  partition: Pick<SessionPartition<unknown>, 'isAnswered' | 'told'>,
  bounds: ToldBounds,
): { readonly isOpen: boolean; readonly isHighWatermarkNew: boolean } {
  const { told, isAnswered } = partition
  return {
    isOpen: !isAnswered || told?.logStartOffset !== bounds.logStartOffset,
    isHighWatermarkNew: told?.highWatermark !== bounds.highWatermark,
  }
}
