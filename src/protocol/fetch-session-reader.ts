// The fetcher's side of a fetch session. It tracks each partition's fetch state (offset and limits) as last sent to the broker,
// and which states to send next. If the broker has no capacity for the session, every request lists all partitions.
//
// The broker responds to a session's requests in order, so a fetch state applies to its own request's response and all later
// ones, until a response invalidates it (`needsNewFetchOffset`).
import { type PartitionKey, partitionKey, partitionOfKey, type TopicPartition } from '../model/ids.ts'
import { FETCH_SESSION_PARTITIONS_MAX, PARTITIONS_PER_REQUEST_MAX } from '../model/limits.ts'

export interface FetchSessionReaderOptions<S> {
  /** Identifies the session within its connection, from 1. */
  readonly id: number
  readonly isSameFetchState: (a: S, b: S) => boolean
  readonly sessionPartitionsMax?: number
  readonly requestPartitionsMax?: number
}

interface PartitionFetchState<S> {
  readonly key: PartitionKey
  readonly fetchState: S
}

interface SentFetchState<S> {
  readonly partition: PartitionFetchState<S>
  /** The number of the request that carried it. */
  readonly number: number
}

/** A fetch request, which must be sent before the next one is built. */
export interface SessionRequest<S> {
  readonly requestNumber: number
  readonly session: { readonly id: number; readonly epoch: number } | null
  readonly updates: readonly PartitionFetchState<S>[]
  readonly forgotten: readonly TopicPartition[]
}

export interface SessionResponse {
  readonly sessionId: number | null
  readonly about: readonly TopicPartition[]
  readonly needsNewOffset: readonly boolean[]
}

/** The fetch offset and limits that a partition's response is for; null if they have changed since, so it must be ignored. */
export type RespondedFetchState<S> = PartitionFetchState<S> | null

export class FetchSessionReader<S> {
  readonly #sessionId: number
  readonly #isSameFetchState: (a: S, b: S) => boolean
  readonly #sessionPartitionsMax: number
  readonly #requestPartitionsMax: number
  readonly #partitions = new Set<PartitionKey>()
  readonly #sentFetchStates = new Map<PartitionKey, SentFetchState<S>>()
  /** Partitions whose fetch offset and limits must be sent next, oldest first. */
  readonly #partitionsToSend = new Set<PartitionKey>()
  /** Partitions whose fetch offset or limits may have changed; checked when the next request is built. */
  readonly #maybeChangedPartitions = new Set<PartitionKey>()
  readonly #partitionsToForget = new Set<PartitionKey>()
  /** Partitions in the broker's session cache, even if it needs a new fetch offset for them. */
  readonly #partitionsCachedByBroker = new Set<PartitionKey>()
  #lastRequestNumber = 0
  /** The number of the session's first request; responses to earlier requests belong to a previous session. */
  #firstRequestNumber = 0
  #sessionEpoch = 0
  #isOpen = false

  constructor(options: FetchSessionReaderOptions<S>) {
    this.#sessionId = options.id
    this.#isSameFetchState = options.isSameFetchState
    this.#sessionPartitionsMax = options.sessionPartitionsMax ?? FETCH_SESSION_PARTITIONS_MAX
    this.#requestPartitionsMax = options.requestPartitionsMax ?? PARTITIONS_PER_REQUEST_MAX
  }

  get isOpen(): boolean {
    return this.#isOpen
  }

  /** Whether the broker has a valid fetch offset for any partition. */
  get hasActivePartitions(): boolean {
    return this.#sentFetchStates.size > 0
  }

  get hasPartitionsToSend(): boolean {
    return this.#partitionsToSend.size > 0
  }

  get partitionsToSend(): Iterable<PartitionKey> {
    return this.#partitionsToSend
  }

  /** Whether the partition's fetch offset was sent and no response has invalidated it. */
  isFetchOffsetSent(key: PartitionKey): boolean {
    return this.#sentFetchStates.has(key)
  }

  add(key: PartitionKey): void {
    this.#partitions.add(key)
    this.#partitionsToSend.add(key)
  }

  remove(key: PartitionKey): void {
    this.#partitions.delete(key)
    this.#partitionsToSend.delete(key)
    this.#maybeChangedPartitions.delete(key)
    this.#sentFetchStates.delete(key)
    if (this.#partitionsCachedByBroker.has(key)) this.#partitionsToForget.add(key)
  }

  /** Schedules the partition's fetch offset and limits to be sent as soon as possible. */
  markForSending(key: PartitionKey): void {
    if (this.#partitions.has(key)) this.#partitionsToSend.add(key)
  }

  /** Notes that the partition's fetch offset or limits may have changed, without triggering a request. */
  markMaybeChanged(key: PartitionKey): void {
    if (!this.#partitionsToSend.has(key) && this.#partitions.has(key)) this.#maybeChangedPartitions.add(key)
  }

  /** Unschedules partitions whose fetch offset and limits the broker already has. Returns whether a request is still needed. */
  pruneUnchangedPartitions(current: (key: PartitionKey) => S | null): boolean {
    for (const key of this.#partitionsToSend) {
      const fetchState = current(key)
      if (fetchState === null) continue
      if (!this.#isKnownToBroker(key, fetchState)) return true
      this.#partitionsToSend.delete(key)
    }
    return false
  }

  /** @param current returns a partition's fetch offset and limits; null postpones the partition to a later request */
  nextRequest(current: (key: PartitionKey) => S | null): SessionRequest<S> {
    const isTooLarge = this.#partitions.size > this.#sessionPartitionsMax
    if (isTooLarge && this.#sessionEpoch > 0) this.reset()
    const requestNumber = ++this.#lastRequestNumber
    const updates = this.#collectUpdates(this.#partitionsToSend, {
      number: requestNumber,
      current,
      max: this.#requestPartitionsMax,
    })
    // While the session's first request is in flight, further requests are sessionless.
    if (isTooLarge || (this.#sessionEpoch > 0 && !this.#isOpen))
      return { requestNumber, session: null, updates, forgotten: [] }
    if (this.#sessionEpoch === 0) {
      this.#firstRequestNumber = requestNumber
      this.#partitionsToForget.clear()
      this.#partitionsCachedByBroker.clear()
    }
    const max = this.#requestPartitionsMax - updates.length
    // Skip this for a session's first request, which already lists all partitions.
    if (this.#isOpen)
      updates.push(
        ...this.#collectUpdates(this.#maybeChangedPartitions, { number: requestNumber, current, max }),
      )
    const forgotten = [...this.#partitionsToForget].slice(0, this.#requestPartitionsMax)
    for (const key of forgotten) {
      this.#partitionsToForget.delete(key)
      this.#partitionsCachedByBroker.delete(key)
    }
    for (const { key } of updates) this.#partitionsCachedByBroker.add(key)
    const session = { id: this.#sessionId, epoch: this.#sessionEpoch++ }
    return { requestNumber, session, updates, forgotten: forgotten.map(partitionOfKey) }
  }

  /**
   * @returns the fetch state for each partition of the response, in order; null if the response does not match the request, in
   * which case the session is reset and the whole response must be discarded
   */
  handleResponse(
    request: SessionRequest<S>,
    response: SessionResponse,
  ): readonly RespondedFetchState<S>[] | null {
    if (response.sessionId === null) return this.#handleSessionlessResponse(request, response)
    const isMatching =
      response.sessionId === request.session?.id && response.about.length === response.needsNewOffset.length
    if (!isMatching) {
      this.requestFailed(request)
      return null
    }
    if (request.requestNumber < this.#firstRequestNumber || this.#sessionEpoch === 0)
      return response.about.map(() => null)
    this.#isOpen = true
    return response.about.map(({ topicId, partition }, i) => {
      const found = this.#sentFetchStates.get(partitionKey(topicId, partition))
      // The broker built this response before it received the partition's latest fetch offset.
      if (found === undefined || found.number > request.requestNumber) return null
      const { key } = found.partition
      if (response.needsNewOffset[i]) {
        this.#sentFetchStates.delete(key)
        this.#partitionsToSend.add(key)
      } else this.#maybeChangedPartitions.add(key)
      return found.partition
    })
  }

  /** The broker may or may not have processed a failed request, so the session is reset. */
  requestFailed(request: SessionRequest<S>): void {
    if (
      request.session !== null &&
      request.requestNumber >= this.#firstRequestNumber &&
      this.#sessionEpoch > 0
    )
      this.reset()
    else for (const { key } of request.updates) this.#requeue(key, request.requestNumber)
  }

  /** Ends the session, for example when its connection closes. The next session sends every partition again. */
  reset(): void {
    for (const key of this.#sentFetchStates.keys()) this.#partitionsToSend.add(key)
    this.#sentFetchStates.clear()
    this.#maybeChangedPartitions.clear()
    this.#partitionsToForget.clear()
    this.#partitionsCachedByBroker.clear()
    this.#sessionEpoch = 0
    this.#firstRequestNumber = this.#lastRequestNumber + 1
    this.#isOpen = false
  }

  #collectUpdates(
    keys: Set<PartitionKey>,
    options: {
      readonly number: number
      readonly current: (key: PartitionKey) => S | null
      readonly max: number
    },
  ): PartitionFetchState<S>[] {
    const updates: PartitionFetchState<S>[] = []
    for (const key of keys) {
      if (updates.length === options.max) break
      const fetchState = options.current(key)
      if (fetchState === null) continue
      keys.delete(key)
      if (this.#isKnownToBroker(key, fetchState)) continue
      const partition = { key, fetchState }
      this.#sentFetchStates.set(key, { partition, number: options.number })
      this.#partitionsToForget.delete(key)
      updates.push(partition)
    }
    return updates
  }

  #isKnownToBroker(key: PartitionKey, fetchState: S): boolean {
    const found = this.#sentFetchStates.get(key)
    return found !== undefined && this.#isSameFetchState(found.partition.fetchState, fetchState)
  }

  /** Handles a sessionless response: its partitions are in request order, and the broker remembers none of them. */
  #handleSessionlessResponse(
    request: SessionRequest<S>,
    response: SessionResponse,
  ): readonly RespondedFetchState<S>[] | null {
    const isMidSession = request.session !== null && request.session.epoch > 0 && this.#isOpen
    if (isMidSession || response.needsNewOffset.length !== request.updates.length) {
      this.requestFailed(request)
      return null
    }
    if (request.session !== null && request.requestNumber >= this.#firstRequestNumber) {
      this.#sessionEpoch = 0
      this.#isOpen = false
    }
    const matched = request.updates.map(({ key, fetchState }) =>
      this.#sentFetchStates.get(key)?.number === request.requestNumber ? { key, fetchState } : null,
    )
    // Requeue empty partitions first, so that those with records cannot starve them.
    request.updates.forEach(({ key }, i) => {
      if (response.needsNewOffset[i] === false) this.#requeue(key, request.requestNumber)
    })
    for (const { key } of request.updates) this.#requeue(key, request.requestNumber)
    return matched
  }

  #requeue(key: PartitionKey, number: number): void {
    if (this.#sentFetchStates.get(key)?.number !== number) return
    this.#sentFetchStates.delete(key)
    this.#partitionsToSend.add(key)
  }
}
