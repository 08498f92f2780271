// The fetch session of a consumer with one broker, usually a leader, on one connection. The broker watches the partitions
// of the session until it has an answer for them, so an idle partition is requested once.
import { type NodeId, type PartitionKey, partitionKey, type TopicId } from '../../model/ids.ts'
import type { Connection } from '../../net/connection.ts'
import { LARGE_TRANSFER_BYTES } from '../../net/link/link-monitor.ts'
import type { RequestOf } from '../../protocol/api.ts'
import { fetch } from '../../protocol/fetch.ts'
import {
  type Answered,
  FetchSessionReader,
  type SessionAnswer,
  type SessionRequest,
} from '../../protocol/fetch-session-reader.ts'
import { fitFetchLimits } from './fetch-plan.ts'
import type { PartitionRequest, PartitionState } from './partition-state.ts'

/** A request about one partition. */
export interface Asked {
  readonly state: PartitionState
  readonly request: PartitionRequest
}

export interface FetchStatement extends Asked {
  readonly body: RequestOf<typeof fetch>['partitions'][number]
}

/** Whether the answer still counts: a seek or a new leader makes the request void. */
export function isCurrent({ state, request }: Asked): boolean {
  return state.fetch.inFlight === request
}

export interface LeaderSessionOptions {
  readonly brokerId: NodeId
  readonly connection: Connection
  /** null: without a session, so that each fetch names all partitions. */
  readonly id: number | null
}

export class LeaderSession {
  readonly brokerId: NodeId
  readonly connection: Connection
  readonly #reader: FetchSessionReader<FetchStatement>
  /** The unanswered requests. */
  readonly #statements = new Map<PartitionKey, FetchStatement>()
  readonly #id: number | null
  /** The earliest monotonic time of a fetch that adds no partition. */
  notBeforeMs = 0
  /** Whether the last fetch of the open session waited its whole time for nothing. */
  isIdle = false
  /** Whether the last response was large, or none has come yet: the next one may then take its whole share of the link. */
  expectsBacklog = true
  /** The most bytes of one partition in the last response that had any. */
  #largestPartitionBytes = 0

  constructor({ brokerId, connection, id }: LeaderSessionOptions) {
    this.brokerId = brokerId
    this.connection = connection
    this.#id = id
    this.#reader = new FetchSessionReader({
      id: id ?? 0,
      isSame: (a, b) => a.request === b.request && a.body.maxBytes === b.body.maxBytes,
      ...(id === null && { sessionPartitionsMax: 0 }),
    })
  }

  /** Whether the broker has confirmed the session. */
  get isOpen(): boolean {
    return this.#reader.isOpen
  }

  /** Whether the broker watches partitions, so that a fetch without new ones can bring records. */
  get isWatching(): boolean {
    return this.#reader.isOpen && this.#reader.isWatching
  }

  /** Whether the broker leads none of the requested partitions. */
  get isOfReplica(): boolean {
    for (const { request } of this.#statements.values()) if (!request.fromReplica) return false
    return this.#statements.size > 0
  }

  /** The unanswered requests. */
  get asked(): Iterable<Asked> {
    return this.#statements.values()
  }

  /** Lowers the limits of a fetch to what the link carries in a short time. */
  fitToLink(
    limits: { readonly maxBytes: number; readonly maxPartitionBytes: number },
    minBytes: number,
  ): { readonly maxBytes: number; readonly maxPartitionBytes: number } {
    const { link } = this.connection
    if (link === null) return limits
    // A response that cannot reach `minBytes` would wait for `maxWaitMs` each time.
    return fitFetchLimits(limits, {
      windowBytes: Math.max(link.downloadShareBytes, 2 * minBytes),
      largestPartitionBytes: Math.max(this.#largestPartitionBytes, minBytes),
    })
  }

  /** Adds a partition to the next fetch, from its fetch offset on. */
  ask({ state, request }: Asked, topicId: TopicId, maxPartitionBytes: number): void {
    const { partition, position } = state
    const key = partitionKey(topicId, partition)
    const body = {
      topicId,
      partition,
      currentLeaderEpoch: request.leaderEpoch,
      fetchOffset: position.fetchOffset,
      maxBytes: maxPartitionBytes,
      lastFetchedEpoch: position.fetchEpoch,
      fromReplica: request.fromReplica,
    }
    this.#forget(key)
    this.#statements.set(key, { state, request, body })
    this.#reader.add(key)
  }

  /**
   * Requests partitions anew that the broker watches with a far lower limit than the link allows by now. A batch above its limit
   * comes only as the first of a response. Call it with no fetch in flight, whose records of these partitions would be dropped.
   */
  raiseLimits(maxPartitionBytes: number): void {
    if (this.connection.link === null) return
    for (const [key, statement] of this.#statements) {
      if (2 * statement.body.maxBytes > maxPartitionBytes) continue
      this.#statements.set(key, { ...statement, body: { ...statement.body, maxBytes: maxPartitionBytes } })
      this.#reader.markDue(key)
    }
  }

  /** Makes the next fetch, without void requests and paused partitions. */
  next(): SessionRequest<FetchStatement> {
    for (const [key, statement] of this.#statements) {
      const { state } = statement
      if (isCurrent(statement) && !state.isPaused) continue
      if (isCurrent(statement)) state.fetch.end()
      this.#forget(key)
    }
    return this.#reader.nextRequest((key) => this.#statements.get(key) ?? null)
  }

  /** @returns the request that each partition of the answer belongs to; null where the answer contradicts the session. */
  answered(
    request: SessionRequest<FetchStatement>,
    answer: SessionAnswer,
  ): readonly Answered<FetchStatement>[] | null {
    const answered = this.#reader.takeAnswer(request, answer)
    const hasNoSession = answer.sessionId === null
    answered?.forEach((one, i) => {
      // The next fetch offset is known only after the answer was read.
      if (one !== null && (hasNoSession || answer.ends[i])) this.#forget(one.key)
    })
    return answered
  }

  /** Notes the sizes in a response, by which the next fetch is fitted to the link. */
  noteSizes(partitions: readonly { readonly batchesBytes: number }[], payloadBytes: number): void {
    this.expectsBacklog = payloadBytes >= LARGE_TRANSFER_BYTES / 2
    if (payloadBytes === 0) return
    this.#largestPartitionBytes = partitions.reduce((max, { batchesBytes }) => Math.max(max, batchesBytes), 0)
  }

  /** A fetch failed. @returns the requests that will not be answered. */
  failed(request: SessionRequest<FetchStatement>): readonly Asked[] {
    // A newer fetch may have asked for a partition since. Forgotten here, it would wait for its answer for ever.
    const lost =
      request.session === null
        ? request.stated.flatMap(({ key, statement }) =>
            this.#statements.get(key) === statement ? [statement] : [],
          )
        : [...this.#statements.values()]
    this.#reader.requestFailed(request)
    for (const { body } of lost) this.#forget(partitionKey(body.topicId, body.partition))
    return lost
  }

  /** The connection has closed. @returns the requests that will not be answered. */
  abandoned(): readonly Asked[] {
    const lost = [...this.#statements.values()]
    for (const key of [...this.#statements.keys()]) this.#forget(key)
    return lost
  }

  /** Lets the broker forget the session. */
  end(): void {
    if (this.#id === null || !this.isOpen || !this.connection.isOpen) return
    // Begins the session anew without partitions; the answer is ignored.
    this.connection.notify(fetch, {
      maxWaitMs: 0,
      minBytes: 0,
      maxBytes: 1,
      partitions: [],
      session: { id: this.#id, epoch: 0 },
      forgotten: [],
    })
  }

  #forget(key: PartitionKey): void {
    this.#statements.delete(key)
    this.#reader.remove(key)
  }
}
