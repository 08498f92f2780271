// The keys that filtered fetches wait for, each with its newest records, within the memory budget `key_filters`. The records are kept as
// cuts, which here means copies of a batch with only the records of one key. When the budget is full, the oldest cuts are dropped.
import { LinkedQueue, QueueNode } from '../../base/linked-queue.ts'
import { nextOffsetOf } from '../../formats/record/batch-format.ts'
import type { Offset } from '../../model/ids.ts'
import { MEMORY_BYTES_PER_ITEM, type MemoryUse } from '../../model/memory-budgets.ts'
import { ParkedFetches } from '../partition/delayed-requests.ts'

/** The most cuts of one key. A reader that is further behind reads the log, where so many matches are worth a scan. */
const CUTS_PER_KEY_MAX = 256
/** Keys cannot be evicted, so they must leave some of the budget for records. */
const KEYS_BUDGET_FRACTION = 3 / 4

export interface WatchedKey {
  readonly sizeBytes: number
  readonly waiters: ParkedFetches
  /** `cuts` has every record of the key from this offset on, as far as the partition has been searched for watched keys. */
  knownFrom: Offset
  /** Oldest first. */
  readonly cuts: QueueNode<{ readonly key: WatchedKey; readonly bytes: Uint8Array }>[]
  /** Whether a fetch has read the key since the last periodic search for unused keys. */
  isUsed: boolean
}

export class WatchedKeys {
  count = 0
  readonly #limitBytes: number
  /** The cuts of all keys, oldest first. */
  readonly #cuts = new LinkedQueue<WatchedKey['cuts'][number]['value']>()
  #keyBytes = 0
  #cutBytes = 0

  constructor(limitBytes: number) {
    this.#limitBytes = limitBytes
  }

  get memory(): MemoryUse {
    return { usedBytes: this.#keyBytes + this.#cutBytes, limitBytes: this.#limitBytes }
  }

  /** Returns null if the budget is exhausted. */
  create(keyBytes: number, knownFrom: Offset): WatchedKey | null {
    const sizeBytes = MEMORY_BYTES_PER_ITEM.watchedKey + keyBytes
    if (this.#keyBytes + sizeBytes > this.#limitBytes * KEYS_BUDGET_FRACTION) return null
    this.#keyBytes += sizeBytes
    this.count++
    this.#evict()
    return { sizeBytes, waiters: new ParkedFetches(), knownFrom, cuts: [], isUsed: true }
  }

  release(key: WatchedKey): void {
    this.dropCutsBelow(key, Number.POSITIVE_INFINITY)
    this.#keyBytes -= key.sizeBytes
    this.count--
  }

  addCut(key: WatchedKey, bytes: Uint8Array): void {
    const node = new QueueNode({ key, bytes })
    this.#cuts.add(node)
    this.#cutBytes += MEMORY_BYTES_PER_ITEM.watchedBatch + bytes.length
    if (key.cuts.push(node) > CUTS_PER_KEY_MAX) this.#dropOldestCut(key)
    this.#evict()
  }

  dropCutsBelow(key: WatchedKey, offset: Offset): void {
    while (key.cuts.length > 0 && nextOffsetOf(key.cuts[0]!.value.bytes, 0) <= offset)
      this.#dropOldestCut(key)
  }

  #evict(): void {
    while (this.#keyBytes + this.#cutBytes > this.#limitBytes)
      this.#dropOldestCut(this.#cuts.first!.value.key)
  }

  #dropOldestCut(key: WatchedKey): void {
    const node = key.cuts.shift()!
    this.#cuts.delete(node)
    this.#cutBytes -= MEMORY_BYTES_PER_ITEM.watchedBatch + node.value.bytes.length
    key.knownFrom = nextOffsetOf(node.value.bytes, 0)
  }
}
