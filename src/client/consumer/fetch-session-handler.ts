// A consumer's fetch session (KIP-227) with one broker. The broker remembers a partition's fetch offset until it returns records or an
// error for it, so an idle partition is listed only once. A partition's request therefore stays *pending* across several fetches. This file
// tracks the pending requests, and works out which partitions the next fetch must add, update or remove.
//
// This class sends no fetches. fetcher.ts does, and it also updates `pollBackoff`, `nextFetchNotBeforeMs` and `isIdle`.
import { setTimerAfterIo } from '../../base/async/deadlines.ts'
import type { Clock, Timer } from '../../base/clock.ts'
import type { RequestOf } from '../../formats/protocol/api.ts'
import { fetch } from '../../formats/protocol/fetch.ts'
import {
  FetchSessionReader,
  type RespondedFetchState,
  type SessionRequest,
  type SessionResponse,
} from '../../formats/protocol/fetch-session-reader.ts'
import type { Connection } from '../../io/net/connection.ts'
import { LARGE_TRANSFER_BYTES, MIN_PROGRESS_BYTES } from '../../io/net/transfer-monitor.ts'
import { type NodeId, type PartitionKey, partitionKey, type TopicId } from '../../model/ids.ts'
import type { IsolationLevel } from '../../model/transactions.ts'
import { PollBackoff } from './fetch-rules.ts'
import type { PartitionRequest, PartitionState } from './subscription-state.ts'

/** The per-partition byte limit may grow to this multiple of the largest partition's bytes in the last fetch response. */
const PARTITION_LIMIT_GROWTH_FACTOR = 4

export interface FetchLimits {
  readonly maxBytes: number
  readonly maxPartitionBytes: number
}

export interface PendingPartitionRequest {
  readonly state: PartitionState
  readonly request: PartitionRequest
}

export interface PendingFetch extends PendingPartitionRequest {
  readonly body: RequestOf<typeof fetch>['partitions'][number]
}

/** Whether the response still applies: a seek or a leader change invalidates the request. */
export function isRequestStillValid({ state, request }: PendingPartitionRequest): boolean {
  return state.fetch.inFlightRequest === request
}

export class FetchSessionHandler {
  readonly brokerId: NodeId
  readonly connection: Connection
  /** Paces the fetches without a session, if the broker responds to them early and without records. */
  readonly pollBackoff = new PollBackoff()
  /** Runs the session's protocol: it knows what the broker has been told, and builds the incremental requests. */
  readonly #sessionReader: FetchSessionReader<PendingFetch>
  readonly #pendingFetches = new Map<PartitionKey, PendingFetch>()
  readonly #pendingCountByTopic = new Map<TopicId, number>()
  /** The partitions whose request may have been invalidated or paused since the last fetch. */
  readonly #changedKeys = new Set<PartitionKey>()
  /** For each topic, a lower bound of the byte limits of its pending requests. */
  readonly #lowestLimitByTopic = new Map<TopicId, number>()
  readonly #sessionId: number | null
  readonly #isolation: IsolationLevel | undefined
  /** The earliest monotonic time for the next fetch, unless it adds partitions to the fetch session. */
  nextFetchNotBeforeMs = 0
  /** Whether the last fetch of the open session waited its full `maxWaitMs` and returned nothing. */
  isIdle = false
  /** Whether the next response is likely to be large: at the start, and after a large one. */
  expectsLargeResponse = true
  #lastLargestPartitionBytes = 0

  /** @param sessionId null to fetch without a session, so that every fetch lists all partitions */
  constructor(
    brokerId: NodeId,
    connection: Connection,
    sessionId: number | null,
    isolation?: IsolationLevel,
  ) {
    this.brokerId = brokerId
    this.connection = connection
    this.#sessionId = sessionId
    this.#isolation = isolation
    this.#sessionReader = new FetchSessionReader({
      id: sessionId ?? 0,
      isSameFetchState: (a, b) => a.request === b.request && a.body.maxBytes === b.body.maxBytes,
      ...(sessionId === null && { sessionPartitionsMax: 0 }),
    })
  }

  get isOpen(): boolean {
    return this.#sessionReader.isOpen
  }

  /** Whether the fetch session contains partitions, so that a fetch that lists none can still return records. */
  get hasPartitions(): boolean {
    return this.#sessionReader.isOpen && this.#sessionReader.hasActivePartitions
  }

  get hasOnlyFollowerReads(): boolean {
    for (const { request } of this.#pendingFetches.values()) if (!request.fromReplica) return false
    return this.#pendingFetches.size > 0
  }

  /** The pending partition requests of those topics that this broker serves only as a follower. */
  requestsOfFollowerOnlyTopics(): readonly PendingFetch[] {
    const all = [...this.#pendingFetches.values()]
    const led = new Set(all.filter(({ request }) => !request.fromReplica).map(({ body }) => body.topicId))
    return all.filter(({ body }) => !led.has(body.topicId))
  }

  get pendingRequests(): Iterable<PendingPartitionRequest> {
    return this.#pendingFetches.values()
  }

  topicIds(): readonly TopicId[] {
    return [...this.#pendingCountByTopic.keys()]
  }

  /**
   * Scales the fetch limits down to the bytes that the network can transfer in a short time. The per-partition limit shrinks too: a
   * broker reserves that limit for each partition that it reads from disk, so a small fetch would otherwise return only one partition.
   * The most that one partition returned in the last response raises that limit again, so that a partition with a backlog can fill the
   * whole fetch.
   */
  limitToBandwidth(limits: FetchLimits, minBytes: number): FetchLimits {
    const { transferMonitor } = this.connection
    // A connection to a broker in the same process has no monitor.
    if (transferMonitor === null) return limits
    const { maxBytes, maxPartitionBytes } = limits
    // Keep the limits above `minBytes`, or every fetch would wait for `maxWaitMs`.
    const windowBytes = Math.max(transferMonitor.nextFetchMaxBytes, 2 * minBytes)
    if (windowBytes >= maxBytes) return limits
    const partitionBytes = Math.max(
      Math.ceil((maxPartitionBytes * windowBytes) / maxBytes),
      PARTITION_LIMIT_GROWTH_FACTOR * Math.max(this.#lastLargestPartitionBytes, minBytes),
    )
    return {
      maxBytes: Math.ceil(windowBytes),
      maxPartitionBytes: Math.min(maxPartitionBytes, partitionBytes),
    }
  }

  add({ state, request }: PendingPartitionRequest, topicId: TopicId, maxPartitionBytes: number): void {
    const { partition, position } = state
    const key = partitionKey(topicId, partition)
    const body = {
      topicId,
      partition,
      currentLeaderEpoch: request.leaderEpoch,
      fetchOffset: position.fetchOffset,
      maxBytes: maxPartitionBytes,
      lastFetchedEpoch: position.lastFetchedEpoch,
      fromReplica: request.fromReplica,
      isolation: this.#isolation,
    }
    this.#forget(key)
    this.#pendingFetches.set(key, { state, request, body })
    this.#pendingCountByTopic.set(topicId, (this.#pendingCountByTopic.get(topicId) ?? 0) + 1)
    this.#sessionReader.add(key)
    this.#trackLimit(body)
    // The partition adds its key to this set when it changes, as after a seek or a pause. So `nextRequest` need not scan all partitions.
    state.sessionWatch = { changed: this.#changedKeys, key }
    this.#changedKeys.add(key)
  }

  /**
   * Re-requests partitions whose byte limit in the fetch session is far below what the bandwidth now allows: a batch above the
   * limit is returned only if it comes first in a response. Call only with no fetch in flight, whose records would be dropped.
   */
  raisePartitionByteLimits(partitionLimits: ReadonlyMap<TopicId, number>): void {
    if (this.connection.transferMonitor === null) return
    const isFarBelow = (topicId: TopicId, bytes: number): boolean =>
      2 * bytes <= (partitionLimits.get(topicId) ?? 0)
    if (![...this.#lowestLimitByTopic].some(([topicId, bytes]) => isFarBelow(topicId, bytes))) return
    this.#lowestLimitByTopic.clear()
    for (const [key, fetchState] of this.#pendingFetches) {
      let { body } = fetchState
      if (isFarBelow(body.topicId, body.maxBytes)) {
        body = { ...body, maxBytes: partitionLimits.get(body.topicId)! }
        this.#pendingFetches.set(key, { ...fetchState, body })
        this.#sessionReader.markForSending(key)
      }
      this.#trackLimit(body)
    }
  }

  /** Builds the next fetch. Invalidated requests, paused partitions and excluded topics leave the session. */
  nextRequest(isExcluded: (topicId: TopicId) => boolean = () => false): SessionRequest<PendingFetch> {
    for (const key of this.topicIds().some(isExcluded) ? this.#pendingFetches.keys() : this.#changedKeys) {
      const fetchState = this.#pendingFetches.get(key)
      if (fetchState === undefined) continue
      const { state } = fetchState
      if (isRequestStillValid(fetchState) && !state.isPaused && !isExcluded(fetchState.body.topicId)) continue
      if (isRequestStillValid(fetchState)) state.fetch.endRequest()
      this.#forget(key)
    }
    this.#changedKeys.clear()
    return this.#sessionReader.nextRequest((key) => this.#pendingFetches.get(key) ?? null)
  }

  /**
   * Returns the matching request for each partition of the response; null if the response does not fit the session. An element is null if
   * the fetch offset or the limits of its partition have changed since, so that its result must be ignored.
   */
  handleResponse(
    request: SessionRequest<PendingFetch>,
    response: SessionResponse,
  ): readonly RespondedFetchState<PendingFetch>[] | null {
    const matched = this.#sessionReader.handleResponse(request, response)
    const hasNoSession = response.sessionId === null
    matched?.forEach((one, i) => {
      // The partition rejoins the fetch session once its next fetch offset is known.
      if (one !== null && (hasNoSession || response.needsNewOffset[i])) this.#forget(one.key)
    })
    return matched
  }

  /**
   * Call when the broker has returned records and goes on pushing from their end, without a new request. This moves the pending request to
   * the consumer's new position, so that listing the partition again does not fetch the same records.
   */
  advance(key: PartitionKey): void {
    const pending = this.#pendingFetches.get(key)!
    const { fetchOffset, lastFetchedEpoch } = pending.state.position
    this.#pendingFetches.set(key, { ...pending, body: { ...pending.body, fetchOffset, lastFetchedEpoch } })
  }

  trackResponseSizes(partitions: readonly { readonly batchesBytes: number }[], payloadBytes: number): void {
    this.expectsLargeResponse = payloadBytes >= LARGE_TRANSFER_BYTES / 2
    if (payloadBytes === 0) return
    this.#lastLargestPartitionBytes = partitions.reduce(
      (max, { batchesBytes }) => Math.max(max, batchesBytes),
      0,
    )
  }

  /** Forgets and returns the partition requests that a failed fetch has ended. With a session, those are all pending requests. */
  handleFailure(request: SessionRequest<PendingFetch>): readonly PendingFetch[] {
    // If a sessionless fetch failed, keep the partitions that a newer fetch has requested, or they would never get a response.
    const lost =
      request.session === null
        ? request.updates.flatMap(({ key, fetchState }) =>
            this.#pendingFetches.get(key) === fetchState ? [fetchState] : [],
          )
        : [...this.#pendingFetches.values()]
    this.#sessionReader.requestFailed(request)
    for (const { body } of lost) this.#forget(partitionKey(body.topicId, body.partition))
    return lost
  }

  /** Call when the connection has closed. Returns the partition requests that got no response. */
  abandonPendingRequests(): readonly PendingPartitionRequest[] {
    const lost = [...this.#pendingFetches.values()]
    for (const key of [...this.#pendingFetches.keys()]) this.#forget(key)
    return lost
  }

  closeSession(): void {
    if (this.#sessionId === null || !this.isOpen || !this.connection.isOpen) return
    // A fetch with session epoch 0 replaces the broker's session with an empty one; the response is ignored.
    this.connection.notify(fetch, {
      maxWaitMs: 0,
      minBytes: 0,
      maxBytes: 1,
      partitions: [],
      session: { id: this.#sessionId, epoch: 0 },
      forgotten: [],
    })
  }

  #trackLimit({ topicId, maxBytes }: PendingFetch['body']): void {
    this.#lowestLimitByTopic.set(
      topicId,
      Math.min(maxBytes, this.#lowestLimitByTopic.get(topicId) ?? maxBytes),
    )
  }

  #forget(key: PartitionKey): void {
    this.#sessionReader.remove(key)
    const topicId = this.#pendingFetches.get(key)?.body.topicId
    if (topicId === undefined) return
    this.#pendingFetches.delete(key)
    const count = this.#pendingCountByTopic.get(topicId)! - 1
    if (count > 0) {
      this.#pendingCountByTopic.set(topicId, count)
      return
    }
    this.#pendingCountByTopic.delete(topicId)
    this.#lowestLimitByTopic.delete(topicId)
  }
}

/** Calls back after `timeoutMs`. The timeout restarts if the connection has received data meanwhile, as on a slow link. */
export function setSilenceTimer(
  clock: Clock,
  { connection: { liveness }, timeoutMs }: { readonly connection: Connection; readonly timeoutMs: number },
  onSilent: () => void,
): Timer {
  const start = (): Timer => {
    const startBytes = liveness?.receivedBytes ?? 0
    return setTimerAfterIo(clock, timeoutMs, () => {
      if ((liveness?.receivedBytes ?? 0) - startBytes < MIN_PROGRESS_BYTES) onSilent()
      else timer = start()
    })
  }
  let timer = start()
  return { cancel: () => timer.cancel() }
}
