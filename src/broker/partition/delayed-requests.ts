// Requests that wait at a partition (Kafka's purgatory): an append until it is written, an acks=all produce until its records are
// committed, a DeleteRecords until all ISR members have applied it, and a fetch until there is data.

import { CoalescedTask } from '../../base/async/microtask.ts'
import { deferred } from '../../base/async/promises.ts'
import type { Clock, Timer } from '../../base/clock.ts'
import type { PartitionLeader } from '../../core/replication/partition-leader.ts'
import { VltavaError } from '../../model/errors.ts'
import type { NodeId, Offset } from '../../model/ids.ts'

export interface WriteListener {
  onWriteSucceeded?(): void
  onWriteFailed(error: unknown): void
}

interface WatchedWrite {
  readonly written: Promise<void>
  readonly listeners: WriteListener[]
  readonly notified: Promise<void>
}

/**
 * Reports the outcome of the appends of one request or fetch response, without a promise and two closures for every partition. Appends to
 * many logs can share one write, and so one `written` promise. Consecutive appends that do also share one subscription to it.
 */
export class WriteWatcher {
  #latest: WatchedWrite | null = null

  /** Returns a promise that all listeners of the write share. It resolves once they are notified, and rejects if one throws. */
  watch(written: Promise<void>, listener: WriteListener): Promise<void> {
    const write = this.#latest?.written === written ? this.#latest : this.#subscribe(written)
    write.listeners.push(listener)
    return write.notified
  }

  #subscribe(written: Promise<void>): WatchedWrite {
    const listeners: WriteListener[] = []
    const notified = written.then(
      () => {
        this.#closeSubscription(written)
        for (const listener of listeners) listener.onWriteSucceeded?.()
      },
      (error: unknown) => {
        this.#closeSubscription(written)
        for (const listener of listeners) listener.onWriteFailed(error)
      },
    )
    this.#latest = { written, listeners, notified }
    return this.#latest
  }

  /** A listener that joined a subscription after its notification would never be called. */
  #closeSubscription(written: Promise<void>): void {
    if (this.#latest?.written === written) this.#latest = null
  }
}

/** A produce request that waits for the high watermark, or with acks=1 the leader's fsync, to reach `endOffset`. */
export interface PendingAck {
  readonly endOffset: Offset
  /**
   * Set for the broker's own writes, such as a coordinator's. Their callers take any error to mean that the leadership has ended, so
   * `failRequests` spares them.
   */
  readonly isInternal?: true
  /** Called exactly once; null means success. */
  settle(error: VltavaError | null): void
}

/** The pending produce requests of one leader epoch, sorted by offset. */
export class PendingAcks {
  #pending: PendingAck[] = []
  /** The index of the first produce request in `#pending` that has not completed. */
  #firstPendingIndex = 0

  get size(): number {
    return this.#pending.length - this.#firstPendingIndex
  }

  add(ack: PendingAck): void {
    let at = this.#pending.length
    // Keep the requests sorted by offset. Only the retry of an already appended batch arrives out of order.
    while (at > this.#firstPendingIndex && this.#pending[at - 1]!.endOffset > ack.endOffset) at--
    if (at === this.#pending.length) this.#pending.push(ack)
    else this.#pending.splice(at, 0, ack)
  }

  release(highWatermark: Offset): void {
    while (this.#firstPendingIndex < this.#pending.length) {
      const next = this.#pending[this.#firstPendingIndex]!
      if (next.endOffset > highWatermark) break
      this.#firstPendingIndex++
      next.settle(null)
    }
    // A completed entry retains its whole request, but removing each at once would be quadratic. So they are removed
    // once they make up half of the array.
    if (this.#firstPendingIndex === 0 || this.#firstPendingIndex * 2 < this.#pending.length) return
    for (let to = 0; to < this.size; to++) this.#pending[to] = this.#pending[this.#firstPendingIndex + to]!
    for (; this.#firstPendingIndex > 0; this.#firstPendingIndex--) this.#pending.pop()
  }

  remove(ack: PendingAck): void {
    const at = this.#pending.indexOf(ack, this.#firstPendingIndex)
    if (at >= 0) this.#pending.splice(at, 1)
  }

  /**
   * Fails the requests of clients, and keeps the broker's own writes. It is used when the leader's lease has expired, but its role goes on.
   */
  failRequests(error: VltavaError): void {
    const pending = this.#pending.slice(this.#firstPendingIndex)
    this.#pending = pending.filter(({ isInternal }) => isInternal)
    this.#firstPendingIndex = 0
    for (const ack of pending) if (!ack.isInternal) ack.settle(error)
  }

  failAll(error: VltavaError): void {
    const failed = this.#pending.slice(this.#firstPendingIndex)
    this.#pending = []
    this.#firstPendingIndex = 0
    for (const ack of failed) ack.settle(error)
  }
}

/** A DeleteRecords request that waits until the log start offset of every ISR member has reached `offset`. */
export interface PendingDeletion {
  readonly offset: Offset
  /** Called exactly once; null means success. */
  settle(error: VltavaError | null): void
}

type IsrLogStartOffsets = Pick<PartitionLeader, 'isBelowMinIsr' | 'followerLogStartOffset'>

/** The pending deletions of one leader epoch. Each completes once no electable replica has the records. */
export class PendingDeletions {
  readonly #isrLogStarts: IsrLogStartOffsets
  readonly #pending = new Set<PendingDeletion>()

  constructor(isrLogStarts: IsrLogStartOffsets) {
    this.#isrLogStarts = isrLogStarts
  }

  get isEmpty(): boolean {
    return this.#pending.size === 0
  }

  /** The replicas whose log start offset is below `offset` or unknown. */
  replicasStartingBelow(offset: Offset, replicas: readonly NodeId[]): readonly NodeId[] {
    return replicas.filter((id) => this.#isrLogStarts.followerLogStartOffset(id) < offset)
  }

  add(deletion: PendingDeletion): void {
    this.#pending.add(deletion)
  }

  remove(deletion: PendingDeletion): void {
    this.#pending.delete(deletion)
  }

  /**
   * Completes the deletions that all ISR followers have applied. None completes while the ISR is below min.insync.replicas:
   * replicas outside the ISR may then be elected (KIP-966), and their log start offsets are unknown.
   */
  release(followers: () => readonly NodeId[]): void {
    if (this.#pending.size === 0 || this.#isrLogStarts.isBelowMinIsr) return
    const replicas = followers()
    for (const deletion of [...this.#pending]) {
      if (this.replicasStartingBelow(deletion.offset, replicas).length > 0) continue
      this.#pending.delete(deletion)
      deletion.settle(null)
    }
  }

  failAll(error: VltavaError): void {
    for (const deletion of [...this.#pending]) {
      this.#pending.delete(deletion)
      deletion.settle(error)
    }
  }
}

/** `wake` makes a parked fetch read again and decide whether it can complete. It must not add to a wait list synchronously. */
interface ParkedFetch {
  wake(): void
}

/** The subscription of a fetch session or a `KeyWatch` to a partition. It is notified of every change, even while no fetch is parked. */
export interface PartitionWatcher {
  onChange(isHighWatermarkOnly: boolean): void
  onLogStartMoved?(): void
}

/** A wait list: the fetches parked on one partition, and the fetch sessions that watch it. */
export class ParkedFetches {
  /** The oldest fetch, if it found the list empty. Most lists never have a second, and a Set is rebuilt whenever it empties. */
  #first: ParkedFetch | null = null
  #others: Set<ParkedFetch> | null = null
  #watchers: Set<PartitionWatcher> | null = null
  /** `#watchers` as an array, which is quicker to walk for every batch; null after a change. */
  #watcherList: readonly PartitionWatcher[] | null = null
  readonly #onFetchOrWatcherAdded: () => void

  constructor(onFetchOrWatcherAdded: () => void = () => {}) {
    this.#onFetchOrWatcherAdded = onFetchOrWatcherAdded
  }

  get size(): number {
    return (this.#first === null ? 0 : 1) + (this.#others?.size ?? 0)
  }

  get isEmpty(): boolean {
    return this.size === 0 && this.#watchers === null
  }

  add(fetch: ParkedFetch): void {
    if (this.size === 0) this.#first = fetch
    else if (fetch !== this.#first) {
      this.#others ??= new Set()
      this.#others.add(fetch)
    }
    this.#onFetchOrWatcherAdded()
  }

  remove(fetch: ParkedFetch): void {
    if (fetch === this.#first) this.#first = null
    else this.#others?.delete(fetch)
  }

  watch(watcher: PartitionWatcher): void {
    this.#watchers ??= new Set()
    this.#watchers.add(watcher)
    this.#watcherList = null
    this.#onFetchOrWatcherAdded()
  }

  unwatch(watcher: PartitionWatcher): void {
    this.#watchers?.delete(watcher)
    if (this.#watchers?.size === 0) this.#watchers = null
    this.#watcherList = null
  }

  /** Notifies the sessions without waking a parked fetch. */
  logStartMoved(): void {
    for (const watcher of this.#watchers ?? []) watcher.onLogStartMoved?.()
  }

  /** @param isHighWatermarkOnly whether nothing has changed but the high watermark */
  wakeAll(isHighWatermarkOnly = false): void {
    this.#first?.wake()
    if (this.#others !== null) for (const fetch of this.#others) fetch.wake()
    if (this.#watchers === null) return
    this.#watcherList ??= [...this.#watchers]
    const watchers = this.#watcherList
    for (let i = 0; i < watchers.length; i++) {
      const watcher = watchers[i]!
      // An earlier watcher may have removed this one.
      if (watchers === this.#watcherList || this.#watchers?.has(watcher))
        watcher.onChange(isHighWatermarkOnly)
    }
  }
}

interface DelayedFetchOptions {
  readonly clock: Clock
  readonly connection: { onClose(callback: () => void): () => void }
  readonly maxWaitMs: number
  /** The lists that the fetch joins while it waits. A partition wakes the fetches in its list when it changes. */
  readonly waitLists: readonly ParkedFetches[]
  /** Skips the first attempt. Set it if the caller has just found that the request cannot complete, and has not awaited anything since. */
  readonly isJustChecked?: boolean
}

/** A parked request, like Kafka's delayed operations. It fails with CONNECTION_LOST if its connection closes. */
export class DelayedFetch<Result> implements ParkedFetch {
  readonly #result = deferred<Result>()
  readonly result = this.#result.promise
  /** Whether `maxWaitMs` is over, so that `tryComplete` must complete the request. */
  isExpired = false
  isDone = false
  readonly #waitLists: readonly ParkedFetches[]
  readonly #tryComplete: (delayed: DelayedFetch<Result>) => void
  readonly #timer: Timer
  readonly #retry = new CoalescedTask(() => this.tryNow())
  #removeCloseListener: () => void = () => {}

  /** `tryComplete` is called now, after partitions change, and at the timeout. If it throws, the request fails. */
  constructor(options: DelayedFetchOptions, tryComplete: (delayed: DelayedFetch<Result>) => void) {
    this.#waitLists = options.waitLists
    this.#tryComplete = tryComplete
    this.#timer = options.clock.setTimer(options.maxWaitMs, () => {
      this.isExpired = true
      this.tryNow()
    })
    for (let i = 0; i < this.#waitLists.length; i++) this.#waitLists[i]!.add(this)
    this.#removeCloseListener = options.connection.onClose(() => {
      this.fail(new VltavaError('CONNECTION_LOST', 'The reader has gone.'))
    })
    if (this.isDone) this.#removeCloseListener()
    // Try once now: a partition may have changed while the caller was reading files.
    if (options.isJustChecked !== true) this.tryNow()
  }

  /**
   * Schedules a retry instead of running it now. One produce request, write or fetch changes many partitions in one loop, and a retry after
   * that loop puts them all in one response.
   */
  wake(): void {
    this.#retry.schedule()
  }

  tryNow(): void {
    if (this.isDone) return
    try {
      this.#tryComplete(this)
    } catch (error) {
      this.fail(error)
    }
  }

  /** Unparks the request first, so that the side effects of `buildResult` cannot wake it. */
  complete(buildResult: () => Result): void {
    this.#unpark()
    this.#result.resolve(buildResult())
  }

  fail(error: unknown): void {
    if (!this.isDone) this.#unpark()
    this.#result.reject(error)
  }

  #unpark(): void {
    this.isDone = true
    this.#timer.cancel()
    this.#removeCloseListener()
    for (let i = 0; i < this.#waitLists.length; i++) this.#waitLists[i]!.remove(this)
  }
}
