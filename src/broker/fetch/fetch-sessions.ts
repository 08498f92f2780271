// The broker's state of fetch sessions (KIP-227): the position of a fetcher in each partition, and which partitions have changed.
//
// A fetch is *parked* while it waits for records. Without a session, it is in the *wait lists* of its partitions, which wake it directly.
// With a session, a change takes three steps. The partition's wait list calls the session's `PartitionSubscription`. The session marks the
// partition *dirty*, which means that it must be read again. It then wakes its own wait list, in which its fetch is parked.
//
// A `Position` is what a consumer or a follower has requested of one partition. A session also times two things: the pushes to a distant
// fetcher (`FetchWindow`), and the news of high watermarks to a follower (`HighWatermarkDelay`).

import { WakeTimer } from '../../base/async/deadlines.ts'
import { InterruptibleSleep } from '../../base/async/waiting.ts'
import type { Clock } from '../../base/clock.ts'
import { FetchSession, PushPacing, type SessionPartition } from '../../core/replication/fetch-session.ts'
import { needsNewFetchOffset } from '../../formats/protocol/fetch-session-reader.ts'
import { HIGH_WATERMARK_DELAY_MAX_MS, STANDING_WINDOW_MS } from '../../formats/protocol/peer/replication.ts'
import { VltavaError } from '../../model/errors.ts'
import type { TopicPartition } from '../../model/ids.ts'
import {
  FETCH_SESSION_PARTITIONS_MAX,
  FETCH_SESSION_REQUESTS_MAX,
  FETCH_SESSIONS_PER_CONNECTION_MAX,
} from '../../model/limits.ts'
import { MEMORY_BYTES_PER_ITEM, type MemoryUse } from '../../model/memory-budgets.ts'
import { ParkedFetches, type PartitionWatcher } from '../partition/delayed-requests.ts'
import type { FetchRequest, PartitionData } from './fetch-data.ts'
import { type FetchConnection, ReaderMemoryPriority } from './response-memory-budget.ts'

/** The partitions of a fetch: those that its request names, or those of its session that may have changed. */
export interface FetchPartitions<Position> {
  readonly isSession: boolean
  readonly memoryPriority: ReaderMemoryPriority
  /** Where the fetch parks: in the session's own list, or else in those of the partitions. */
  readonly waitLists: readonly ParkedFetches[]
  /** Whether the fetch must complete now, because its session has ended or has another request waiting. */
  readonly mustComplete: boolean
  /**
   * Stores what a request asks of a partition.
   * @param role the source of the records, compared only by identity. If it changes, a session reports the log's offsets again.
   * @param waitLists the lists that wake a fetch when the partition changes
   */
  add(target: TopicPartition, position: Position, role: unknown, waitLists: readonly ParkedFetches[]): void
  /**
   * Call after `add` for all partitions of a request. Returns those that have changed since the session's previous request, and that this
   * one does not list. By omitting them, the fetcher confirms that its position there is the same as before.
   */
  takeChangedNotInRequest(): readonly SessionPartition<Position>[]
  /** Whether the fetch can park without reading, because there is nothing to send now. May delay new high watermarks as a side effect. */
  canParkUnread(): boolean
  /**
   * The next partition to read; null if there is none. A session returns each only once, until it changes or is requeued.
   * @param index the number of partitions that this read has taken so far
   */
  takePartition(index: number): SessionPartition<Position> | null
  requeue(partitions: readonly SessionPartition<Position>[]): void
  /** Returns whether the notification of the partition's new high watermark is delayed. A parked fetch is then woken when it is due. */
  delayHighWatermark(partition: SessionPartition<Position>): boolean
  /** Records a high watermark that was sent to the client outside of a response. */
  highWatermarkSent(partition: SessionPartition<Position>, highWatermark: number): void
}

/** What sessions need of a `FetchStrategy`. */
interface SessionStrategy<Position> {
  readonly fetcher: 'consumer' | 'follower'
  isCaughtUp(position: Position): boolean
  canDelayHighWatermark?(position: Position): boolean
}

/** The session cache. A session stays until it is closed or replaced, or its connection closes. It is never evicted. */
export class FetchSessions<Position> {
  readonly #clock: Clock
  readonly #strategy: SessionStrategy<Position>
  readonly #limitBytes: number
  readonly #sessionsByConnection = new Map<FetchConnection, Map<number, BrokerFetchSession<Position>>>()
  /** These are running totals, because after a failover thousands of sessions start at once and each checks the memory limit. */
  #sessionCount = 0
  #partitions = 0
  #reservedBytes = 0

  constructor(clock: Clock, strategy: SessionStrategy<Position>, limitBytes: number) {
    this.#clock = clock
    this.#strategy = strategy
    this.#limitBytes = limitBytes
  }

  get count(): number {
    return this.#sessionCount
  }

  get partitions(): number {
    return this.#partitions
  }

  get memory(): MemoryUse {
    const usedBytes =
      this.#reservedBytes +
      this.#sessionCount * MEMORY_BYTES_PER_ITEM.session +
      this.#partitions * MEMORY_BYTES_PER_ITEM.sessionPartition
    return { usedBytes, limitBytes: this.#limitBytes }
  }

  get parked(): number {
    let parked = 0
    for (const sessions of this.#sessionsByConnection.values())
      for (const session of sessions.values()) parked += session.parkedFetchCount
    return parked
  }

  /** Finds the request's session, or creates it at epoch 0. Returns null if the request has no session or the cache is full. */
  resolve(
    { session, partitions }: FetchRequest,
    connection: FetchConnection,
  ): BrokerFetchSession<Position> | null {
    if (session === null) return null
    const { id, epoch } = session
    const sessions = this.#sessionsByConnection.get(connection)
    const found = sessions?.get(id)
    if (epoch > 0) {
      if (found !== undefined) return found
      throw new VltavaError('FETCH_SESSION_ID_NOT_FOUND')
    }
    this.close(connection, id)
    const isFull = (sessions?.size ?? 0) >= FETCH_SESSIONS_PER_CONNECTION_MAX
    if (isFull || !connection.isOpen || !this.#hasRoomFor(1, partitions.length)) return null
    const created = new BrokerFetchSession<Position>(id, this.#clock, this.#strategy, {
      canGrowBy: (added) => added === 0 || this.#hasRoomFor(0, added),
      onResized: (added) => {
        this.#partitions += added
      },
    })
    const connectionSessions = sessions ?? this.#addConnection(connection)
    connectionSessions.set(id, created)
    this.#sessionCount++
    return created
  }

  close(connection: FetchConnection, id: number): void {
    const sessions = this.#sessionsByConnection.get(connection)
    sessions?.get(id)?.end()
    if (sessions?.delete(id)) this.#sessionCount--
  }

  /** Counts session state that the caller keeps against the memory limit, if it fits. A negative amount releases memory. */
  tryReserve(bytes: number): boolean {
    if (bytes > 0 && this.memory.usedBytes + bytes > this.#limitBytes) return false
    this.#reservedBytes += bytes
    return true
  }

  #hasRoomFor(moreSessions: number, morePartitions: number): boolean {
    const moreBytes =
      moreSessions * MEMORY_BYTES_PER_ITEM.session + morePartitions * MEMORY_BYTES_PER_ITEM.sessionPartition
    return this.memory.usedBytes + moreBytes <= this.#limitBytes
  }

  #addConnection(connection: FetchConnection): Map<number, BrokerFetchSession<Position>> {
    const sessions = new Map<number, BrokerFetchSession<Position>>()
    this.#sessionsByConnection.set(connection, sessions)
    connection.onClose(() => {
      for (const session of sessions.values()) {
        session.onConnectionClosed()
        this.#sessionCount--
      }
      sessions.clear()
      this.#sessionsByConnection.delete(connection)
    })
    return sessions
  }
}

/** Counts a session's partitions against the memory limit of the session cache. */
interface SessionCacheQuota {
  canGrowBy(partitions: number): boolean
  onResized(addedPartitions: number): void
}

/** One fetch session. It watches its partitions, so that a fetch reads only those that changed. */
export class BrokerFetchSession<Position> implements FetchPartitions<Position> {
  readonly isSession = true
  readonly id: number
  readonly memoryPriority: ReaderMemoryPriority
  /** The time in which a distant fetcher may get *pushes*: further responses that need no new request. */
  readonly window: FetchWindow
  readonly #strategy: SessionStrategy<Position>
  readonly #quota: SessionCacheQuota
  readonly #state = new FetchSession<Position>({ partitionsMax: FETCH_SESSION_PARTITIONS_MAX })
  readonly #subscriptions = new Map<SessionPartition<Position>, PartitionSubscription<Position>>()
  readonly #parkedFetches = new ParkedFetches()
  readonly waitLists = [this.#parkedFetches]
  /** Resolves when the latest request has completed; null while none is in flight. */
  #lastRequestDone: Promise<void> | null = null
  #queuedRequestCount = 0
  #isEnded = false
  #closeListener: (() => void) | null = null
  #partitionsCountedInQuota = 0
  readonly #highWatermarkDelay: HighWatermarkDelay | null
  /** Whether the latest request wants a partition to be reported even if only its log start offset has moved. */
  #reportsLogStartMoves = false

  constructor(id: number, clock: Clock, strategy: SessionStrategy<Position>, quota: SessionCacheQuota) {
    const isFollower = strategy.fetcher === 'follower'
    this.id = id
    this.memoryPriority = new ReaderMemoryPriority(isFollower)
    this.#strategy = strategy
    this.#quota = quota
    this.window = new FetchWindow(clock, isFollower ? STANDING_WINDOW_MS : 0)
    this.#highWatermarkDelay = isFollower
      ? new HighWatermarkDelay(clock, () => this.#parkedFetches.wakeAll())
      : null
  }

  get size(): number {
    return this.#isEnded ? 0 : this.#state.size
  }

  get parkedFetchCount(): number {
    return this.#parkedFetches.size
  }

  get isServing(): boolean {
    return this.#lastRequestDone !== null
  }

  get mustComplete(): boolean {
    return this.#queuedRequestCount > 0 || this.#isEnded
  }

  /** Serves requests one at a time, so that both ends agree on their order. A new request completes a parked one at once. */
  enqueue<Result>(serve: () => Result | Promise<Result>): Result | Promise<Result> {
    const result = this.#lastRequestDone === null ? serve() : this.#serveAfter(this.#lastRequestDone, serve)
    if (!(result instanceof Promise)) return result
    const onSettled = (): void => {
      if (this.#lastRequestDone === settled) this.#lastRequestDone = null
    }
    const settled: Promise<void> = result.then(onSettled, onSettled)
    this.#lastRequestDone = settled
    return result
  }

  /** Validates the epoch and the size of a request, and removes its forgotten partitions. An error ends the session. */
  beginRequest(request: FetchRequest, nowMs: number): void {
    const { session, partitions, forgotten } = request
    if (this.#isEnded) throw new VltavaError('FETCH_SESSION_ID_NOT_FOUND')
    if (!this.#state.advanceEpoch(session!.epoch)) this.#abort(new VltavaError('INVALID_FETCH_SESSION_EPOCH'))
    const added = this.#state.countNewPartitions(partitions)
    if (this.#state.size + added > FETCH_SESSION_PARTITIONS_MAX) {
      const detail = `A fetch session has at most ${FETCH_SESSION_PARTITIONS_MAX} partitions; fetch without one.`
      this.#abort(new VltavaError('INVALID_REQUEST', detail))
    }
    if (!this.#quota.canGrowBy(added)) {
      const detail = 'The broker has no room for more partitions in sessions.'
      this.#abort(new VltavaError('FETCH_SESSION_ID_NOT_FOUND', detail))
    }
    for (const target of forgotten) {
      const partition = this.#state.forget(target)
      if (partition !== null) this.#unwatch(partition)
    }
    this.#updateQuotaUsage()
    this.#reportsLogStartMoves = request.reportsLogStartMoves === true
    this.beginRead(request, nowMs)
  }

  /** Notes whether the request allows delayed high watermarks. Call it before reading for a response or a push. */
  beginRead({ allowsLateHighWatermarks }: FetchRequest, nowMs: number): void {
    this.#highWatermarkDelay?.onRequest(allowsLateHighWatermarks === true, nowMs)
  }

  advance(partition: SessionPartition<Position>, position: Position): void {
    this.#state.advance(partition, position)
  }

  add(target: TopicPartition, position: Position, role: unknown, waitLists: readonly ParkedFetches[]): void {
    const partition = this.#state.upsert(target, position, role)
    const subscription = this.#subscriptions.get(partition)
    if (subscription?.watches(waitLists) === true) return
    subscription?.cancel()
    this.#subscriptions.set(partition, new PartitionSubscription(this, partition, waitLists))
    this.#updateQuotaUsage()
  }

  onPartitionChanged(partition: SessionPartition<Position>, isHighWatermarkOnly: boolean): void {
    this.#state.markDirty(partition, isHighWatermarkOnly)
    if (!isHighWatermarkOnly || !this.delayHighWatermark(partition)) this.#parkedFetches.wakeAll()
  }

  /** A new log start offset does not complete a parked fetch. The next response carries it. */
  onLogStartMoved(partition: SessionPartition<Position>): void {
    if (this.#reportsLogStartMoves) this.#state.markDirty(partition)
  }

  delayHighWatermark({ position }: SessionPartition<Position>): boolean {
    const delay = this.#highWatermarkDelay
    return delay !== null && this.#strategy.canDelayHighWatermark?.(position) === true && delay.tryDelay()
  }

  canParkUnread(): boolean {
    return !this.mustComplete && this.#state.everyDirty(this.#canWait)
  }

  /** A dirty partition needs no read if the fetcher is caught up. A follower's partition also needs its high watermark to be delayed. */
  readonly #canWait = (partition: SessionPartition<Position>): boolean =>
    this.#strategy.isCaughtUp(partition.position) &&
    (this.#highWatermarkDelay === null || this.delayHighWatermark(partition))

  takeChangedNotInRequest(): readonly SessionPartition<Position>[] {
    return this.#state.takeChangedPartitions()
  }

  takePartition(): SessionPartition<Position> | null {
    return this.#isEnded ? null : this.#state.takeDirty()
  }

  requeue(partitions: readonly SessionPartition<Position>[]): void {
    this.#state.requeue(partitions)
  }

  highWatermarkSent(partition: SessionPartition<Position>, highWatermark: number): void {
    this.#state.onHighWatermarkSent(partition, highWatermark)
  }

  onPartitionResponse(partition: SessionPartition<Position>, data: PartitionData): void {
    const { error, diverging, bounds } = data
    this.#state.onResponse(partition, error === null ? bounds : null, needsNewFetchOffset(data))
    // After records, the next request lists the partition again, so its subscription stays.
    if (error !== null || diverging !== null) this.#unwatch(partition)
  }

  /**
   * Calls back when the connection closes. The session's parked fetch registers here and not with the connection, because the session
   * listens for the close anyway.
   */
  onClose(callback: () => void): () => void {
    this.#closeListener = callback
    return this.#removeCloseListener
  }

  readonly #removeCloseListener = (): void => {
    this.#closeListener = null
  }

  onConnectionClosed(): void {
    this.end()
    this.#closeListener?.()
  }

  /** Drops all partitions and completes a parked fetch. */
  end(): void {
    if (this.#isEnded) return
    this.#isEnded = true
    this.window.close()
    this.#highWatermarkDelay?.stop()
    this.#updateQuotaUsage()
    for (const partition of this.#subscriptions.keys()) this.#unwatch(partition)
    this.#parkedFetches.wakeAll()
  }

  #serveAfter<Result>(previous: Promise<void>, serve: () => Result | Promise<Result>): Promise<Result> {
    if (this.#queuedRequestCount >= FETCH_SESSION_REQUESTS_MAX) {
      const detail = `${FETCH_SESSION_REQUESTS_MAX} requests of the fetch session wait for their turn already.`
      this.#abort(new VltavaError('INVALID_REQUEST', detail))
    }
    this.#queuedRequestCount++
    const result = previous.then(() => {
      this.#queuedRequestCount--
      return serve()
    })
    this.#parkedFetches.wakeAll()
    return result
  }

  #abort(error: VltavaError): never {
    this.end()
    throw error
  }

  #updateQuotaUsage(): void {
    this.#quota.onResized(this.size - this.#partitionsCountedInQuota)
    this.#partitionsCountedInQuota = this.size
  }

  #unwatch(partition: SessionPartition<Position>): void {
    this.#subscriptions.get(partition)?.cancel()
    this.#subscriptions.delete(partition)
  }
}

/** Watches one partition for a session. It lasts across requests, as long as the partition has the same wait lists. */
class PartitionSubscription<Position> implements PartitionWatcher {
  readonly #session: BrokerFetchSession<Position>
  readonly #partition: SessionPartition<Position>
  readonly #waitLists: readonly ParkedFetches[]

  constructor(
    session: BrokerFetchSession<Position>,
    partition: SessionPartition<Position>,
    waitLists: readonly ParkedFetches[],
  ) {
    this.#session = session
    this.#partition = partition
    this.#waitLists = waitLists
    for (const waitList of waitLists) waitList.watch(this)
  }

  watches(waitLists: readonly ParkedFetches[]): boolean {
    if (waitLists.length !== this.#waitLists.length) return false
    for (let i = 0; i < waitLists.length; i++) if (waitLists[i] !== this.#waitLists[i]) return false
    return true
  }

  onChange(isHighWatermarkOnly: boolean): void {
    if (this.#partition.isActive) this.#session.onPartitionChanged(this.#partition, isHighWatermarkOnly)
  }

  onLogStartMoved(): void {
    this.#session.onLogStartMoved(this.#partition)
  }

  cancel(): void {
    for (const waitList of this.#waitLists) waitList.unwatch(this)
  }
}

type Mutable<T> = { -readonly [Key in keyof T]: T[Key] }

const NO_PARTITIONS: readonly never[] = []

/** Reads and reports every partition of the request, in request order. */
export class SessionlessPartitions<Position> implements FetchPartitions<Position> {
  readonly isSession = false
  readonly memoryPriority: ReaderMemoryPriority
  readonly waitLists: ParkedFetches[] = []
  readonly mustComplete = false
  readonly #partitions: SessionPartition<Position>[] = []

  constructor(memoryPriority: ReaderMemoryPriority) {
    this.memoryPriority = memoryPriority
  }

  add(target: TopicPartition, position: Position, _role: unknown, waitLists: readonly ParkedFetches[]): void {
    this.#partitions.push({ target, position, hasResponse: false, lastSent: null, isActive: true })
    this.waitLists.push(...waitLists)
  }

  takeChangedNotInRequest(): readonly SessionPartition<Position>[] {
    return NO_PARTITIONS
  }

  takePartition(index: number): SessionPartition<Position> | null {
    return this.#partitions[index] ?? null
  }

  canParkUnread(): boolean {
    return false
  }

  requeue(): void {}

  delayHighWatermark(): boolean {
    return false
  }

  highWatermarkSent(partition: Mutable<SessionPartition<Position>>, highWatermark: number): void {
    partition.lastSent = { highWatermark, logStartOffset: -1 }
  }
}

/**
 * The time in which a session may get *pushes*: from the response to its latest request until the next request (ADR 105). A distant fetcher
 * would otherwise wait a whole round trip for new records. So its request can grant a window, in which the broker sends further responses
 * as records arrive.
 */
export class FetchWindow {
  /** The bytes of batches that were pushed since the last response. */
  pushedBytes = 0
  readonly #clock: Clock
  readonly #standingMs: number
  readonly #pacing = new PushPacing()
  /** The pause between two pushes. */
  #gap: InterruptibleSleep | null = null
  /** The number of the request whose window is open. Incrementing it ends that window. */
  #latestRequest = 0

  /** @param standingMs for how long the fetcher can hold its next request back; 0 if it cannot */
  constructor(clock: Clock, standingMs = 0) {
    this.#clock = clock
    this.#standingMs = standingMs
  }

  /** Whether the fetcher is distant enough for pushes to help, judged by the time from a response to the next request. */
  get isUseful(): boolean {
    return this.#pacing.isUseful
  }

  /** Whether a window that opens now should *stand*: stay open for `standingMs` longer, so that the fetcher needs fewer requests. */
  get shouldStand(): boolean {
    return this.#pacing.savesRequests(this.#standingMs, this.#clock.monotonicMs())
  }

  onRecords(): void {
    if (this.#standingMs > 0) this.#pacing.onRecords(this.#clock.monotonicMs())
  }

  /**
   * Call when a request arrives. It ends the previous window, and returns the number of the request.
   * @param fetchesInFlight how many earlier fetches still awaited their response when the fetcher sent this one. The round trip is measured
   * by it. null if the request grants no window.
   */
  onRequest(fetchesInFlight: number | null, nowMs: number = this.#clock.monotonicMs(), heldMs = 0): number {
    this.#pacing.onRequest(fetchesInFlight, nowMs, heldMs)
    this.close()
    return this.#latestRequest
  }

  /** Call when a request completes. Returns whether pushes should follow its response. */
  onResponse(requestNumber: number): boolean {
    this.#pacing.onResponse(this.#clock.monotonicMs())
    return requestNumber === this.#latestRequest && this.isUseful
  }

  /**
   * Calls `pushNext` repeatedly, with a pause before each call, until it resolves to false or the window ends. If a push is still parked
   * when the window ends, the caller must complete it.
   */
  async run(
    requestNumber: number,
    pushNext: (maxWaitMs: number) => Promise<boolean>,
    stands = false,
  ): Promise<void> {
    const { gapMs, windowMs } = this.#pacing
    const endMs = this.#clock.monotonicMs() + windowMs + (stands ? this.#standingMs : 0)
    this.#gap ??= new InterruptibleSleep(this.#clock)
    while (requestNumber === this.#latestRequest) {
      await this.#gap.sleep(gapMs)
      const leftMs = Math.ceil(endMs - this.#clock.monotonicMs())
      if (requestNumber !== this.#latestRequest || leftMs <= 0 || !(await pushNext(leftMs))) return
    }
  }

  close(): void {
    this.#latestRequest++
    if (this.#gap !== null && this.#gap.pendingSleepCount > 0) this.#gap.wake()
  }
}

/** The delay for a session that has been idle, where another response is unlikely to follow soon. */
export const HIGH_WATERMARK_DELAY_MIN_MS = 10

/**
 * Decides how long the new high watermarks of a follower's session wait for a response to carry them (ADR 79). A leader tells its followers
 * about each one. On a busy partition the next response follows soon anyway, so a short delay saves a separate notification.
 */
class HighWatermarkDelay {
  readonly #clock: Clock
  readonly #onDue: () => void
  /** The timer keeps running when a response carries the high watermarks, which is cheaper than a new timer for each request. */
  readonly #timer: WakeTimer
  #lastRequestAtMs = Number.NEGATIVE_INFINITY
  /** 0 while high watermarks must be sent at once. */
  #delayMs = 0
  /** When the delayed high watermarks must be sent; null if none has been delayed since the latest request. */
  #dueMs: number | null = null

  constructor(clock: Clock, onDue: () => void) {
    this.#clock = clock
    this.#onDue = onDue
    this.#timer = new WakeTimer(clock, () => this.#checkDue())
  }

  /**
   * Starts afresh for a new request. The previous response has carried the delayed high watermarks, or this request finds them again.
   * @param isAllowed whether the follower's request accepts late high watermarks
   */
  onRequest(isAllowed: boolean, nowMs: number): void {
    const isBusy = nowMs - this.#lastRequestAtMs < 2 * HIGH_WATERMARK_DELAY_MAX_MS
    const delayMs = isBusy ? HIGH_WATERMARK_DELAY_MAX_MS : HIGH_WATERMARK_DELAY_MIN_MS
    this.#delayMs = isAllowed ? delayMs : 0
    this.#lastRequestAtMs = nowMs
    this.#dueMs = null
  }

  /** Returns whether a new high watermark may wait. If so, `onDue` is called unless another request arrives first. */
  tryDelay(): boolean {
    if (this.#delayMs === 0) return false
    if (this.#dueMs === null) {
      this.#dueMs = this.#clock.monotonicMs() + this.#delayMs
      this.#timer.arm(this.#dueMs)
    }
    return true
  }

  stop(): void {
    this.#delayMs = 0
    this.#timer.cancel()
  }

  #checkDue(): void {
    if (this.#dueMs === null) return
    if (this.#clock.monotonicMs() < this.#dueMs) {
      this.#timer.arm(this.#dueMs)
      return
    }
    this.#delayMs = 0
    this.#onDue()
  }
}
