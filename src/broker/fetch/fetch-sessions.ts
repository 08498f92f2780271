import type { Clock } from '../../base/clock.ts'
import { VltavaError } from '../../model/errors.ts'
import { type PartitionKey, partitionKey } from '../../model/ids.ts'
import {
  FETCH_SESSION_PARTITIONS_MAX,
  FETCH_SESSION_REQUESTS_MAX,
  FETCH_SESSIONS_PER_CONNECTION_MAX,
} from '../../model/limits.ts'
import { ITEM_BYTES, type MemoryUse } from '../../model/memory-budgets.ts'
import type { PendingResponse } from '../../net/pending-response.ts'
import { endsStatement } from '../../protocol/fetch-session.ts'
import { FetchSession, type SessionPartition } from '../../replication/fetch-session.ts'
import { ParkedFetches, type PartitionWatcher } from '../partition/delayed-requests.ts'
import {
  Fetch,
  type FetchAnswer,
  type FetchContext,
  type FetchOptions,
  type FetchRequest,
  type PartitionReads,
  type PartitionResponse,
  type ReadPosition,
} from './answer-fetch.ts'
import { ReaderPriority } from './reader-priority.ts'
import type { FetchReader, ResponseBudget } from './response-budget.ts'

export interface FetchSessionsOptions<
  Request extends FetchRequest,
  Position extends ReadPosition,
  Reader extends FetchReader,
> {
  readonly clock: Clock
  readonly reads: PartitionReads<Request, Position, Reader>
  readonly budget: ResponseBudget
  readonly servesFollowers: boolean
  /** The memory for all sessions and their partitions. */
  readonly maxBytes: number
}

/**
 * The fetch sessions of all connections. A session lives as long as its connection, so none is evicted to make room: a fetch that
 * finds no room is answered without a session.
 */
export class FetchSessions<
  Request extends FetchRequest,
  Position extends ReadPosition,
  Reader extends FetchReader,
> {
  readonly #options: FetchSessionsOptions<Request, Position, Reader>
  readonly #byConnection = new Map<Reader, Map<number, ServedSession<Request, Position, Reader>>>()
  readonly #sessionlessPriorities = new WeakMap<Reader, ReaderPriority>()
  /** Both are running sums: after a failover thousands of sessions begin at once, and each checks the budget. */
  #count = 0
  #partitions = 0

  constructor(options: FetchSessionsOptions<Request, Position, Reader>) {
    this.#options = options
  }

  get count(): number {
    return this.#count
  }

  get partitions(): number {
    return this.#partitions
  }

  get memory(): MemoryUse {
    const usedBytes = this.#count * ITEM_BYTES.session + this.#partitions * ITEM_BYTES.sessionPartition
    return { usedBytes, limitBytes: this.#options.maxBytes }
  }

  /** Fetches that wait for a partition to move. */
  get parked(): number {
    return this.#sum((session) => session.parked)
  }

  /**
   * Answers a fetch in its session, or without one.
   * @param response the memory of the records stays in the budget until it is sent; null: only until the answer
   * @throws VltavaError FETCH_SESSION_ID_NOT_FOUND, and what `ServedSession.answer` throws
   */
  answer(
    request: Request,
    connection: Reader,
    response: PendingResponse | null = null,
  ): FetchAnswer | Promise<FetchAnswer> {
    const session = request.session === null ? null : this.#resolve(request.session, request, connection)
    if (session !== null) return session.answer(request, response)
    const { clock, reads, budget, servesFollowers } = this.#options
    const priority = this.#sessionlessPriorities.get(connection) ?? new ReaderPriority(servesFollowers)
    this.#sessionlessPriorities.set(connection, priority)
    const positions = request.partitions.map((partition) => ({
      key: partitionKey(partition.topicId, partition.partition),
      position: reads.takePosition(partition, request, connection),
    }))
    const parkOn = positions.flatMap(({ position }) => reads.parkOn(position))
    const options = { clock, reads, budget, priority, connection }
    return new Fetch(request, new SessionlessFetch(positions, parkOn), options).answer(response)
  }

  /** Finds the session of a request; epoch 0 begins it anew. @returns null if there is no room for one */
  #resolve(
    { id, epoch }: NonNullable<Request['session']>,
    { partitions }: Request,
    connection: Reader,
  ): ServedSession<Request, Position, Reader> | null {
    const sessions = this.#byConnection.get(connection)
    const found = sessions?.get(id)
    if (epoch > 0) {
      if (found !== undefined) return found
      throw new VltavaError('FETCH_SESSION_ID_NOT_FOUND')
    }
    found?.end()
    if (sessions?.delete(id)) this.#count--
    const isFull = (sessions?.size ?? 0) >= FETCH_SESSIONS_PER_CONNECTION_MAX
    if (isFull || !connection.isOpen || !this.#fits(1, partitions.length)) return null
    const { clock, reads, budget, servesFollowers } = this.#options
    const priority = new ReaderPriority(servesFollowers)
    const hasRoomFor = (more: number): boolean => more === 0 || this.#fits(0, more)
    const onResized = (more: number): void => {
      this.#partitions += more
    }
    const session = new ServedSession(id, {
      clock,
      reads,
      budget,
      priority,
      connection,
      hasRoomFor,
      onResized,
    })
    this.#sessionsOf(connection).set(id, session)
    this.#count++
    return session
  }

  #fits(moreSessions: number, morePartitions: number): boolean {
    const { usedBytes, limitBytes } = this.memory
    const moreBytes = moreSessions * ITEM_BYTES.session + morePartitions * ITEM_BYTES.sessionPartition
    return usedBytes + moreBytes <= limitBytes
  }

  #sessionsOf(connection: Reader): Map<number, ServedSession<Request, Position, Reader>> {
    let sessions = this.#byConnection.get(connection)
    if (sessions === undefined) {
      sessions = new Map()
      this.#byConnection.set(connection, sessions)
      connection.onClose(() => {
        for (const session of this.#byConnection.get(connection)?.values() ?? []) {
          session.end()
          this.#count--
        }
        this.#byConnection.delete(connection)
      })
    }
    return sessions
  }

  #sum(count: (session: ServedSession<Request, Position, Reader>) => number): number {
    let sum = 0
    for (const sessions of this.#byConnection.values())
      for (const session of sessions.values()) sum += count(session)
    return sum
  }
}

/** Reads all partitions of the request at each look, and answers about all of them in their order. */
class SessionlessFetch<Position> implements FetchContext<Position> {
  readonly id = null
  readonly isOver = false
  readonly parkOn: readonly ParkedFetches[]
  readonly #partitions: readonly SessionPartition<Position>[]

  constructor(
    positions: readonly { readonly key: string; readonly position: Position }[],
    parkOn: readonly ParkedFetches[],
  ) {
    this.#partitions = positions.map(({ key, position }) => ({
      key,
      statement: position,
      isAnswered: false,
      told: null,
      isWatched: true,
    }))
    this.parkOn = parkOn
  }

  look(): readonly SessionPartition<Position>[] {
    return this.#partitions
  }

  keep(): void {}

  /** Remembers the high watermark, so that the reader is told once. The answer has every partition, whatever was told before. */
  noted(partition: SessionPartition<Position>, highWatermark: number): void {
    Object.assign(partition, { told: { highWatermark, logStartOffset: -1 } })
  }

  answered(): void {}
}

export interface ServedSessionOptions<
  Request extends FetchRequest,
  Position extends ReadPosition,
  Reader extends FetchReader,
> extends FetchOptions<Request, Position, Reader> {
  /** Whether the broker has room for this many more partitions in sessions. */
  readonly hasRoomFor: (partitions: number) => boolean
  readonly onResized: (morePartitions: number) => void
}

interface Watched {
  readonly watcher: PartitionWatcher
  readonly at: readonly ParkedFetches[]
}

/**
 * One fetch session at the broker. It answers its requests one after the other, remembers where the reader stands in each
 * partition, and has a fetch look at the partitions with news alone.
 */
export class ServedSession<
  Request extends FetchRequest,
  Position extends ReadPosition,
  Reader extends FetchReader,
> implements FetchContext<Position>
{
  readonly id: number
  readonly #options: ServedSessionOptions<Request, Position, Reader>
  readonly #core = new FetchSession<Position>({ partitionsMax: FETCH_SESSION_PARTITIONS_MAX })
  readonly #watched = new Map<PartitionKey, Watched>()
  readonly #parked = new ParkedFetches()
  readonly parkOn = [this.#parked]
  /** Resolves when the last request is answered; null while none is under way. */
  #lastAnswer: Promise<void> | null = null
  /** Requests that wait for the last answer. */
  #waiting = 0
  #isEnded = false
  #reportedSize = 0

  constructor(id: number, options: ServedSessionOptions<Request, Position, Reader>) {
    this.id = id
    this.#options = options
  }

  /** Partitions that the session remembers. */
  get size(): number {
    return this.#isEnded ? 0 : this.#core.size
  }

  /** Fetches that wait for a partition to move: 0 or 1. */
  get parked(): number {
    return this.#parked.size
  }

  /**
   * Answers the next request. One that is parked is answered first, so that both ends agree on the order.
   * @throws VltavaError INVALID_FETCH_SESSION_EPOCH, FETCH_SESSION_ID_NOT_FOUND, INVALID_REQUEST; then the session is over.
   */
  answer(request: Request, response: PendingResponse | null): FetchAnswer | Promise<FetchAnswer> {
    const lastAnswer = this.#lastAnswer
    if (lastAnswer === null) return this.#holdNext(this.#serve(request, response))
    if (this.#waiting >= FETCH_SESSION_REQUESTS_MAX) {
      this.end()
      const detail = `${FETCH_SESSION_REQUESTS_MAX} requests of the fetch session wait for their turn already.`
      throw new VltavaError('INVALID_REQUEST', detail)
    }
    this.#waiting++
    const answer = lastAnswer.then(() => {
      this.#waiting--
      return this.#serve(request, response)
    })
    this.#parked.wakeAll()
    return this.#holdNext(answer)
  }

  /** Forgets all partitions, and answers a parked fetch. */
  end(): void {
    if (this.#isEnded) return
    this.#isEnded = true
    this.#reportSize()
    for (const key of [...this.#watched.keys()]) this.#unwatch(key)
    this.#parked.wakeAll()
  }

  get isOver(): boolean {
    return this.#waiting > 0 || this.#isEnded
  }

  look(): Iterable<SessionPartition<Position>> {
    return this.#isEnded ? [] : this.#core.look()
  }

  keep(keys: readonly PartitionKey[]): void {
    this.#core.keep(keys)
  }

  noted({ key }: SessionPartition<Position>, highWatermark: number): void {
    this.#core.noted(key, highWatermark)
  }

  answered({ key }: SessionPartition<Position>, response: PartitionResponse): void {
    const { error, highWatermark, logStartOffset } = response
    const ends = endsStatement(response)
    this.#core.answered(key, { told: error === null ? { highWatermark, logStartOffset } : null, ends })
    if (ends) this.#unwatch(key)
  }

  /** The next request waits for this answer. */
  #holdNext<A extends FetchAnswer>(answer: A | Promise<A>): A | Promise<A> {
    if (!(answer instanceof Promise)) return answer
    const settled = (): void => {
      if (this.#lastAnswer === done) this.#lastAnswer = null
    }
    const done: Promise<void> = answer.then(settled, settled)
    this.#lastAnswer = done
    return answer
  }

  #serve(request: Request, response: PendingResponse | null): FetchAnswer | Promise<FetchAnswer> {
    this.#check(request)
    this.#take(request)
    this.#reportSize()
    return new Fetch(request, this, this.#options).answer(response)
  }

  #reportSize(): void {
    this.#options.onResized(this.size - this.#reportedSize)
    this.#reportedSize = this.size
  }

  #check({ session, partitions }: Request): void {
    if (this.#isEnded) throw new VltavaError('FETCH_SESSION_ID_NOT_FOUND')
    if (!this.#core.advance(session!.epoch)) {
      this.end()
      throw new VltavaError('INVALID_FETCH_SESSION_EPOCH')
    }
    const more = this.#core.countNew(
      partitions.map(({ topicId, partition }) => partitionKey(topicId, partition)),
    )
    if (this.#core.size + more > FETCH_SESSION_PARTITIONS_MAX) {
      this.end()
      const detail = `A fetch session has at most ${FETCH_SESSION_PARTITIONS_MAX} partitions; fetch without one.`
      throw new VltavaError('INVALID_REQUEST', detail)
    }
    if (this.#options.hasRoomFor(more)) return
    this.end()
    const detail = 'The broker has no room for more partitions in sessions.'
    throw new VltavaError('FETCH_SESSION_ID_NOT_FOUND', detail)
  }

  #take(request: Request): void {
    const { reads, connection } = this.#options
    for (const { topicId, partition } of request.forgotten) {
      const key = partitionKey(topicId, partition)
      if (this.#core.forget(key) !== null) this.#unwatch(key)
    }
    for (const partition of request.partitions) {
      const key = partitionKey(partition.topicId, partition.partition)
      const position = reads.takePosition(partition, request, connection)
      this.#unwatch(key)
      this.#core.state(key, { statement: position, source: reads.roleOf(position) })
      this.#watch(key, reads.parkOn(position))
    }
    for (const { statement } of this.#core.heard()) reads.heardAgain?.(statement)
  }

  #watch(key: PartitionKey, at: readonly ParkedFetches[]): void {
    const watcher = {
      moved: (): void => {
        this.#core.moved(key)
        this.#parked.wakeAll()
      },
    }
    for (const parked of at) parked.watch(watcher)
    this.#watched.set(key, { watcher, at })
  }

  #unwatch(key: PartitionKey): void {
    const watched = this.#watched.get(key)
    if (watched === undefined) return
    this.#watched.delete(key)
    for (const parked of watched.at) parked.unwatch(watched.watcher)
  }
}
