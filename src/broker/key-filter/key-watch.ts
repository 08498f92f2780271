// Follows the end of one partition for all fetches of one isolation level that filter by key. It decompresses each new batch once, keeps
// the records of the watched keys, and wakes only their readers (KEY-18). A fetch that it covers never reads the log. The records are kept
// as cuts, which here means copies of a batch with only the records of one key.
//
// It is only a cache. After a change of role or a failed read it forgets what it knew and wakes every reader, which then reads the log
// itself and gets any error from there.
import { CoalescedTask } from '../../base/async/microtask.ts'
import type { TaskScope } from '../../base/async/task-scope.ts'
import { LinkedQueue, QueueNode } from '../../base/collections.ts'
import { AbortedBatches } from '../../core/log/aborted-transactions.ts'
import { cutByKey, mergeCuts } from '../../formats/record/batch-filter.ts'
import { baseOffsetOf, nextOffsetOf } from '../../formats/record/batch-format.ts'
import { VltavaError } from '../../model/errors.ts'
import type { Offset } from '../../model/ids.ts'
import { MEMORY_BYTES_PER_ITEM, type MemoryUse } from '../../model/memory-budgets.ts'
import type { BrokerContext } from '../cluster/broker-context.ts'
import { ParkedFetches, type PartitionWatcher } from '../partition/delayed-requests.ts'
import type { Partition } from '../partition/partition.ts'
import type { ConsumerBound, ReadResult, Replica } from '../partition/replica-read.ts'
import { eachBatch, type FilteredPage, type KeyFilter, SCAN_STEP_MAX_BYTES } from './key-scanner.ts'

/** Records, and keys that no fetch uses, are kept for one to two of these intervals. That is enough for a reader's next request. */
const KEY_SWEEP_INTERVAL_MS = 5_000

/** How far the watch has read. Each reset replaces this object, which invalidates the read in flight. */
interface WatchPosition {
  readonly replica: Replica
  readonly truncations: number
  /** The batches below it have been opened. */
  offset: Offset
  offsetAtLastSweep: Offset
  isReading: boolean
}

export class KeyWatch implements PartitionWatcher {
  readonly #context: BrokerContext
  readonly #partition: Partition
  readonly #isolation: ConsumerBound
  readonly #watchedKeys: WatchedKeys
  readonly #onClosed: () => void
  readonly #tasks: TaskScope
  readonly #keys = new Map<string, WatchedKey>()
  readonly #update = new CoalescedTask(() => this.#catchUp())
  /** null while the partition serves no consumers here. */
  #position: WatchPosition | null = null
  #isClosed = false

  constructor(
    context: BrokerContext,
    partition: Partition,
    isolation: ConsumerBound,
    watchedKeys: WatchedKeys,
    onClosed: () => void,
  ) {
    this.#context = context
    this.#partition = partition
    this.#isolation = isolation
    this.#watchedKeys = watchedKeys
    this.#onClosed = onClosed
    this.#tasks = context.tasks.child()
    this.#scheduleSweep()
    partition.highWatermarkWaiters.watch(this)
  }

  /** A fetch counts once for each of its keys. */
  get parkedCount(): number {
    let count = 0
    for (const { waiters } of this.#keys.values()) count += waiters.size
    return count
  }

  onChange(): void {
    this.#update.schedule()
  }

  /** Watches the keys from now on. Returns their wait lists, or null if a reader at this offset has to read the log. */
  watch(filter: KeyFilter, offset: Offset): readonly ParkedFetches[] | null {
    const position = this.#currentPosition()
    if (position === null) return null
    for (const name of filter.keyStrings) {
      const key = this.#keys.get(name) ?? this.#watchedKeys.create(name.length, position.offset)
      if (key === null) return null
      key.isUsed = true
      this.#keys.set(name, key)
    }
    return this.#keysKnownFrom(filter, offset)?.map(({ waiters }) => waiters) ?? null
  }

  /** Whether it is known that the keys had no record in this range. */
  hasNoMatch(filter: KeyFilter, startOffset: Offset, endOffset: Offset): boolean {
    const keys = this.#keysKnownFrom(filter, startOffset)
    if (keys === null || this.#position!.offset < endOffset) return false
    return cutsAfter(keys, startOffset).every(([baseOffset]) => baseOffset >= endOffset)
  }

  /**
   * Extends the page, which is the result of a filtered fetch, as far as the watch has read. Returns false if the watch does not know what
   * follows the page.
   */
  fill(page: FilteredPage, filter: KeyFilter, endOffset: Offset): boolean {
    const keys = this.#keysKnownFrom(filter, page.nextOffset)
    const { epochs } = this.#partition.log
    if (keys === null || epochs.epochAt(page.nextOffset) < 0) return false
    for (const [baseOffset, cuts] of cutsAfter(keys, page.nextOffset)) {
      page.skipAcrossEpochs(Math.min(baseOffset, endOffset), epochs)
      if (page.isFull || nextOffsetOf(cuts[0]!, 0) > endOffset) return true
      page.add(mergeCuts(cuts))
    }
    page.skipAcrossEpochs(Math.min(this.#position!.offset, endOffset), epochs)
    return true
  }

  /** The filter's keys, if the watch has all their records from the offset up to its own position; otherwise null. */
  #keysKnownFrom(filter: KeyFilter, offset: Offset): readonly WatchedKey[] | null {
    if (this.#currentPosition() === null) return null
    const keys: WatchedKey[] = []
    for (const name of filter.keyStrings) {
      const key = this.#keys.get(name)
      if (key === undefined) return null
      key.isUsed = true
      // A record that compaction or an erasure may have removed must not come back. No record from `unerasedFrom` on is erased. Dropping
      // cuts raises `knownFrom`, the offset from which the watch has all records of the key.
      this.#watchedKeys.dropCutsBelow(key, this.#partition.log.compaction.compactedBelow)
      this.#watchedKeys.dropCutsBelow(key, this.#partition.keyIndex?.unerasedFrom ?? 0)
      if (key.knownFrom > offset) return null
      keys.push(key)
    }
    return keys
  }

  /** Resets the watch first if the role or the log has changed. */
  #currentPosition(): WatchPosition | null {
    const replica = this.#servingReplica()
    const position = this.#position
    if (replica !== position?.replica || replica?.truncations !== position?.truncations) this.#reset()
    return this.#position
  }

  #servingReplica(): Replica | undefined {
    // A partition has stepped aside once a periodic check has confirmed that its lease has expired. A follower's `unavailableError` is null
    // while it may serve consumers.
    if (this.#isClosed || this.#partition.hasSteppedAside) return undefined
    const { leader, follower } = this.#partition
    const replica = follower?.replica
    return leader ?? (replica?.unavailableError(replica.highWatermark) === null ? replica : undefined)
  }

  #reset(): void {
    const replica = this.#servingReplica()
    const offset = replica?.bounds[this.#isolation] ?? 0
    this.#position =
      replica === undefined
        ? null
        : { replica, truncations: replica.truncations, offset, offsetAtLastSweep: offset, isReading: false }
    for (const key of this.#keys.values()) {
      this.#watchedKeys.dropCutsBelow(key, Number.POSITIVE_INFINITY)
      key.knownFrom = offset
      key.waiters.wakeAll()
    }
  }

  #catchUp(): void {
    // Close the watch now if the partition has no role, because it would not report that it closes.
    if (this.#partition.leader === null && this.#partition.follower === null) this.#close()
    const position = this.#currentPosition()
    if (
      position === null ||
      position.isReading ||
      position.offset >= position.replica.bounds[this.#isolation]
    )
      return
    position.isReading = true
    this.#tasks.spawn({ name: 'key-watch-read', onError: 'fatal' }, (run) =>
      this.#readToEnd(position).catch((thrown: unknown) => {
        if (!(thrown instanceof VltavaError)) throw thrown
        if (position !== this.#position) return run.skip()
        run.recordFailure(thrown)
        this.#reset()
      }),
    )
  }

  async #readToEnd(position: WatchPosition): Promise<void> {
    const { environment, directory } = this.#context
    const isolation = this.#isolation
    const { replica } = position
    while (position === this.#currentPosition() && position.offset < replica.bounds[isolation]) {
      const { offset } = position
      const pending = replica.read({
        offset,
        isolation,
        maxBytes: SCAN_STEP_MAX_BYTES,
        atLeastOneBatch: true,
      })
      const read = pending instanceof Promise ? await pending : pending
      if (position !== this.#currentPosition()) return
      this.#dispatch(position, read)
      directory.readBuffers.recycle(read.batches)
      // A follower's bound can lie inside a batch, which is readable only once the bound has moved.
      if (position.offset === offset && read.bounds[isolation] === replica.bounds[isolation]) break
      if (position.offset < replica.bounds[isolation])
        await new Promise<void>((resolve) => environment.clock.afterPendingIo(resolve))
    }
    position.isReading = false
  }

  /** Keeps the records of the watched keys from a read, wakes their readers, and advances the position. */
  #dispatch(position: WatchPosition, read: ReadResult): void {
    const { environment } = this.#context
    const counters = this.#context.counters.topic(this.#partition.topicId)
    const aborted = new AbortedBatches(read.aborted)
    let bytesLeft = SCAN_STEP_MAX_BYTES
    for (const batch of eachBatch(read)) {
      if (bytesLeft <= 0) return
      if (!aborted.isHidden(batch, 0)) {
        const { cuts, openedBytes } = cutByKey(batch, (name) => this.#keys.get(name), environment.cpu)
        bytesLeft -= openedBytes
        counters.filterWatchedBytes += openedBytes
        for (const [key, cut] of cuts) {
          this.#watchedKeys.addCut(key, cut)
          counters.filterWakeups += key.waiters.size
          key.waiters.wakeAll()
        }
      }
      position.offset = nextOffsetOf(batch, 0)
    }
  }

  #scheduleSweep(): void {
    this.#tasks.spawnAfter({ name: 'key-watch-sweep', onError: 'fatal' }, KEY_SWEEP_INTERVAL_MS, () =>
      this.#sweep(),
    )
  }

  /** Drops the records from before the previous sweep, and the keys that no fetch has used since. Without keys, the watch closes. */
  #sweep(): void {
    const position = this.#position
    for (const [name, key] of this.#keys) {
      this.#watchedKeys.dropCutsBelow(key, position?.offsetAtLastSweep ?? 0)
      if (!key.isUsed && key.waiters.isEmpty) {
        this.#watchedKeys.release(key)
        this.#keys.delete(name)
      }
      key.isUsed = false
    }
    if (position !== null) position.offsetAtLastSweep = position.offset
    if (this.#keys.size === 0) this.#close()
    else this.#scheduleSweep()
  }

  #close(): void {
    if (this.#isClosed) return
    this.#isClosed = true
    this.#tasks.cancel()
    this.#partition.highWatermarkWaiters.unwatch(this)
    this.#reset()
    for (const key of this.#keys.values()) this.#watchedKeys.release(key)
    this.#keys.clear()
    this.#onClosed()
  }
}

/** The cuts that end after the offset, grouped by the base offset of their batch, ascending. */
function cutsAfter(keys: readonly WatchedKey[], offset: Offset): readonly [Offset, Uint8Array[]][] {
  const byBatch = new Map<Offset, Uint8Array[]>()
  for (const { cuts } of keys)
    for (let i = cuts.length - 1; i >= 0 && nextOffsetOf(cuts[i]!.value.bytes, 0) > offset; i--) {
      const { bytes } = cuts[i]!.value
      const baseOffset = baseOffsetOf(bytes, 0)
      byBatch.set(baseOffset, [...(byBatch.get(baseOffset) ?? []), bytes])
    }
  return [...byBatch].toSorted(([a], [b]) => a - b)
}

/** The most cuts of one key. A reader that is further behind reads the log, where so many matches are worth a scan. */
const CUTS_PER_KEY_MAX = 256
/** Keys cannot be evicted, so they must leave some of the budget for records. */
const KEYS_BUDGET_FRACTION = 3 / 4

interface WatchedKey {
  readonly sizeBytes: number
  readonly waiters: ParkedFetches
  /** `cuts` has every record of the key from this offset on, as far as the partition has been searched for watched keys. */
  knownFrom: Offset
  /** Oldest first. */
  readonly cuts: QueueNode<{ readonly key: WatchedKey; readonly bytes: Uint8Array }>[]
  /** Whether a fetch has read the key since the last periodic search for unused keys. */
  isUsed: boolean
}

/**
 * The keys that filtered fetches wait for, each with its newest cuts, within the memory budget `key_filters`. When the budget is full, the
 * oldest cuts are dropped.
 */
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
