// The broker's state of fetch sessions (KIP-227): the position of a client in each partition, and which partitions changed.
import { VltavaError } from '../../model/errors.ts'
import { type PartitionKey, partitionKey } from '../../model/ids.ts'
import {
  FETCH_SESSION_PARTITIONS_MAX,
  FETCH_SESSION_REQUESTS_MAX,
  FETCH_SESSIONS_PER_CONNECTION_MAX,
} from '../../model/limits.ts'
import { MEMORY_BYTES_PER_ITEM, type MemoryUse } from '../../model/memory-budgets.ts'
import { needsNewFetchOffset } from '../../protocol/fetch-session.ts'
import { FetchSession, type SessionPartition } from '../../replication/fetch-session.ts'
import { ParkedFetches, type PartitionWatcher } from '../partition/delayed-requests.ts'
import type { FetchRequest } from './fetch-strategy.ts'
import type { PartitionData } from './partition-data.ts'
import { ReaderMemoryPriority } from './reader-memory-priority.ts'
import type { FetchConnection } from './response-memory-budget.ts'

/** The partitions of a fetch: those that its request names, or those of its session that may have changed. */
export interface FetchContext<Position> {
  readonly id: number | null
  readonly memoryPriority: ReaderMemoryPriority
  readonly waitLists: readonly ParkedFetches[]
  /** Whether the fetch must complete now, because its session has ended or has another request waiting. */
  readonly mustComplete: boolean
  /** The partitions to read now. A session returns each only once, until it changes or is requeued. */
  takePartitions(): Iterable<SessionPartition<Position>>
  requeue(keys: readonly PartitionKey[]): void
  /** Records a high watermark that was pushed to the client outside of a response. */
  highWatermarkSent(partition: SessionPartition<Position>, highWatermark: number): void
  onPartitionResponse(partition: SessionPartition<Position>, data: PartitionData): void
}

/** The session cache. A session lives as long as its connection and is never evicted. */
export class FetchSessions<Position> {
  readonly #memoryLimitBytes: number
  readonly #servesFollowers: boolean
  readonly #sessionsByConnection = new Map<FetchConnection, Map<number, BrokerFetchSession<Position>>>()
  /** These are running totals, because after a failover thousands of sessions start at once and each checks the memory limit. */
  #sessionCount = 0
  #partitions = 0

  constructor(memoryLimitBytes: number, servesFollowers: boolean) {
    this.#memoryLimitBytes = memoryLimitBytes
    this.#servesFollowers = servesFollowers
  }

  get count(): number {
    return this.#sessionCount
  }

  get partitions(): number {
    return this.#partitions
  }

  get memory(): MemoryUse {
    const usedBytes =
      this.#sessionCount * MEMORY_BYTES_PER_ITEM.session +
      this.#partitions * MEMORY_BYTES_PER_ITEM.sessionPartition
    return { usedBytes, limitBytes: this.#memoryLimitBytes }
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
    found?.end()
    if (sessions?.delete(id)) this.#sessionCount--
    const isFull = (sessions?.size ?? 0) >= FETCH_SESSIONS_PER_CONNECTION_MAX
    if (isFull || !connection.isOpen || !this.#hasRoomFor(1, partitions.length)) return null
    const created = new BrokerFetchSession<Position>(id, new ReaderMemoryPriority(this.#servesFollowers), {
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

  #hasRoomFor(moreSessions: number, morePartitions: number): boolean {
    const moreBytes =
      moreSessions * MEMORY_BYTES_PER_ITEM.session + morePartitions * MEMORY_BYTES_PER_ITEM.sessionPartition
    return this.memory.usedBytes + moreBytes <= this.#memoryLimitBytes
  }

  #addConnection(connection: FetchConnection): Map<number, BrokerFetchSession<Position>> {
    const sessions = new Map<number, BrokerFetchSession<Position>>()
    this.#sessionsByConnection.set(connection, sessions)
    connection.onClose(() => {
      for (const session of sessions.values()) {
        session.end()
        this.#sessionCount--
      }
      sessions.clear()
      this.#sessionsByConnection.delete(connection)
    })
    return sessions
  }
}

type Mutable<T> = { -readonly [Key in keyof T]: T[Key] }

/** Reads and reports every partition of the request, in request order. */
export class SessionlessFetchContext<Position> implements FetchContext<Position> {
  readonly id = null
  readonly memoryPriority: ReaderMemoryPriority
  readonly waitLists: ParkedFetches[] = []
  readonly mustComplete = false
  readonly #partitions: SessionPartition<Position>[] = []

  constructor(memoryPriority: ReaderMemoryPriority) {
    this.memoryPriority = memoryPriority
  }

  add(key: PartitionKey, position: Position, waitLists: readonly ParkedFetches[]): void {
    this.#partitions.push({ key, request: position, hasResponse: false, lastSent: null, isActive: true })
    this.waitLists.push(...waitLists)
  }

  takePartitions(): readonly SessionPartition<Position>[] {
    return this.#partitions
  }

  requeue(): void {}

  highWatermarkSent(partition: Mutable<SessionPartition<Position>>, highWatermark: number): void {
    partition.lastSent = { highWatermark, logStartOffset: -1 }
  }

  onPartitionResponse(): void {}
}

/** Counts a session's partitions against the memory limit of the session cache. */
interface SessionCacheQuota {
  canGrowBy(partitions: number): boolean
  onResized(addedPartitions: number): void
}

interface PartitionSubscription {
  readonly watcher: PartitionWatcher
  readonly waitLists: readonly ParkedFetches[]
}

/** One fetch session. It watches its partitions, so that a fetch reads only those that changed. */
export class BrokerFetchSession<Position> implements FetchContext<Position> {
  readonly id: number
  readonly memoryPriority: ReaderMemoryPriority
  readonly #quota: SessionCacheQuota
  readonly #state = new FetchSession<Position>({ partitionsMax: FETCH_SESSION_PARTITIONS_MAX })
  readonly #subscriptions = new Map<PartitionKey, PartitionSubscription>()
  readonly #parkedFetches = new ParkedFetches()
  readonly waitLists = [this.#parkedFetches]
  /** Resolves when the latest request has completed; null while none is in flight. */
  #lastRequestDone: Promise<void> | null = null
  #queuedRequestCount = 0
  #isEnded = false
  #partitionsCountedInQuota = 0

  constructor(id: number, memoryPriority: ReaderMemoryPriority, quota: SessionCacheQuota) {
    this.id = id
    this.memoryPriority = memoryPriority
    this.#quota = quota
  }

  get size(): number {
    return this.#isEnded ? 0 : this.#state.size
  }

  get parkedFetchCount(): number {
    return this.#parkedFetches.size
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
  beginRequest({ session, partitions, forgotten }: FetchRequest): void {
    if (this.#isEnded) throw new VltavaError('FETCH_SESSION_ID_NOT_FOUND')
    if (!this.#state.advanceEpoch(session!.epoch)) this.#abort(new VltavaError('INVALID_FETCH_SESSION_EPOCH'))
    const added = this.#state.countNewPartitions(
      partitions.map(({ topicId, partition }) => partitionKey(topicId, partition)),
    )
    if (this.#state.size + added > FETCH_SESSION_PARTITIONS_MAX) {
      const detail = `A fetch session has at most ${FETCH_SESSION_PARTITIONS_MAX} partitions; fetch without one.`
      this.#abort(new VltavaError('INVALID_REQUEST', detail))
    }
    if (!this.#quota.canGrowBy(added)) {
      const detail = 'The broker has no room for more partitions in sessions.'
      this.#abort(new VltavaError('FETCH_SESSION_ID_NOT_FOUND', detail))
    }
    for (const { topicId, partition } of forgotten) {
      const key = partitionKey(topicId, partition)
      if (this.#state.forget(key) !== null) this.#unwatch(key)
    }
    this.#updateQuotaUsage()
  }

  update(key: PartitionKey, position: Position, role: unknown, waitLists: readonly ParkedFetches[]): void {
    this.#unwatch(key)
    this.#state.upsert(key, { request: position, source: role })
    const watcher = {
      onChange: (): void => {
        this.#state.markDirty(key)
        this.#parkedFetches.wakeAll()
      },
    }
    for (const waitList of waitLists) waitList.watch(watcher)
    this.#subscriptions.set(key, { watcher, waitLists })
    this.#updateQuotaUsage()
  }

  takeChangedNotInRequest(): readonly SessionPartition<Position>[] {
    return this.#state.takeChangedPartitions()
  }

  takePartitions(): Iterable<SessionPartition<Position>> {
    return this.#isEnded ? [] : this.#state.takeDirty()
  }

  requeue(keys: readonly PartitionKey[]): void {
    this.#state.requeue(keys)
  }

  highWatermarkSent({ key }: SessionPartition<Position>, highWatermark: number): void {
    this.#state.onHighWatermarkSent(key, highWatermark)
  }

  onPartitionResponse({ key }: SessionPartition<Position>, data: PartitionData): void {
    const { highWatermark, logStartOffset } = data.bounds
    const ends = needsNewFetchOffset(data)
    this.#state.onResponse(key, {
      lastSent: data.error === null ? { highWatermark, logStartOffset } : null,
      ends,
    })
    if (ends) this.#unwatch(key)
  }

  /** Drops all partitions and completes a parked fetch. */
  end(): void {
    if (this.#isEnded) return
    this.#isEnded = true
    this.#updateQuotaUsage()
    for (const key of [...this.#subscriptions.keys()]) this.#unwatch(key)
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

  #unwatch(key: PartitionKey): void {
    const subscription = this.#subscriptions.get(key)
    if (subscription === undefined) return
    this.#subscriptions.delete(key)
    for (const waitList of subscription.waitLists) waitList.unwatch(subscription.watcher)
  }
}
