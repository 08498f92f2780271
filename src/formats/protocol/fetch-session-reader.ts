// The fetcher's side of an incremental fetch session (KIP-227), for consumers and followers. In a session, a request lists only the
// partitions whose fetch state (offset and limits) the broker does not have yet. This file tracks each partition's fetch state as last
// sent, and which states to send next. If the broker has no capacity for the session, every request lists all partitions.
//
// The broker responds to a session's requests in order, so a fetch state applies to its own request's response and all later ones, until a
// response invalidates it (`needsNewFetchOffset`).
//
// The fetcher calls `nextRequest`, sends the result, and reports the outcome with `handleResponse` or `requestFailed`. The session has
// three states:
// - None (`#sessionEpoch` is 0): the next request tries to start one.
// - Starting (`#sessionEpoch` is above 0, but not `#isOpen`): that request is in flight, and further requests go without a session.
// - Open: the broker has accepted the session, and requests list only changes.

import { LinkedQueue, QueueNode } from '../../base/collections.ts'
import { type PartitionKey, PartitionMap, partitionOfKey, type TopicPartition } from '../../model/ids.ts'
import { FETCH_SESSION_PARTITIONS_MAX, PARTITIONS_PER_REQUEST_MAX } from '../../model/limits.ts'

interface FetchSessionReaderOptions<S> {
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

class ReaderPartition<S> {
  readonly key: PartitionKey
  readonly toSendNode = new QueueNode<ReaderPartition<S>>(this)
  readonly maybeChangedNode = new QueueNode<ReaderPartition<S>>(this)
  /** The fetch state that the broker has; null if none was sent, or a response has invalidated it. */
  sent: PartitionFetchState<S> | null = null
  /** The number of the request that carried `sent`. */
  sentInRequest = 0
  /** Whether the partition is in the broker's session cache, even if the broker needs a new fetch offset for it. */
  isCachedByBroker: boolean

  constructor(key: PartitionKey, isCachedByBroker: boolean) {
    this.key = key
    this.isCachedByBroker = isCachedByBroker
  }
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
  /** In a session: the partitions that the response covers, in its order. */
  readonly about: readonly TopicPartition[]
  /** For each partition of the response: whether its result, such as records or an error, has invalidated its fetch offset. */
  readonly needsNewOffset: readonly boolean[]
}

/** The fetch offset and limits that a partition's response is for; null if they have changed since, so it must be ignored. */
export type RespondedFetchState<S> = PartitionFetchState<S> | null

export class FetchSessionReader<S> {
  readonly #sessionId: number
  readonly #isSameFetchState: (a: S, b: S) => boolean
  readonly #sessionPartitionsMax: number
  readonly #requestPartitionsMax: number
  readonly #partitions = new Map<PartitionKey, ReaderPartition<S>>()
  /** The same partitions, as responses name them. */
  readonly #partitionsByIndex = new PartitionMap<ReaderPartition<S>>()
  /** Partitions whose fetch offset and limits must be sent next, oldest first. */
  readonly #partitionsToSend = new LinkedQueue<ReaderPartition<S>>()
  /** Partitions whose fetch offset or limits may have changed; checked when the next request is built. */
  readonly #maybeChangedPartitions = new LinkedQueue<ReaderPartition<S>>()
  /** Removed partitions that are still in the broker's session cache. */
  readonly #partitionsToForget = new Set<PartitionKey>()
  /** The number of partitions whose `sent` is not null. */
  #activeCount = 0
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
    return this.#activeCount > 0
  }

  get hasPartitionsToSend(): boolean {
    return this.#partitionsToSend.first !== null
  }

  get partitionsToSend(): readonly PartitionKey[] {
    const keys: PartitionKey[] = []
    for (let node = this.#partitionsToSend.first; node !== null; node = node.next) keys.push(node.value.key)
    return keys
  }

  /** Whether the partition's fetch offset was sent and no response has invalidated it. */
  isFetchOffsetSent(key: PartitionKey): boolean {
    return (this.#partitions.get(key)?.sent ?? null) !== null
  }

  add(key: PartitionKey): void {
    if (!this.#partitions.has(key)) {
      const partition = new ReaderPartition<S>(key, this.#partitionsToForget.has(key))
      this.#partitions.set(key, partition)
      this.#partitionsByIndex.set(partitionOfKey(key), partition)
    }
    this.markForSending(key)
  }

  remove(key: PartitionKey): void {
    const partition = this.#partitions.get(key)
    if (partition === undefined) return
    this.#partitions.delete(key)
    this.#partitionsByIndex.delete(partitionOfKey(key))
    this.#partitionsToSend.delete(partition.toSendNode)
    this.#maybeChangedPartitions.delete(partition.maybeChangedNode)
    if (partition.sent !== null) this.#activeCount--
    if (partition.isCachedByBroker) this.#partitionsToForget.add(key)
  }

  /** Schedules the partition's fetch offset and limits to be sent as soon as possible. */
  markForSending(key: PartitionKey): void {
    const partition = this.#partitions.get(key)
    if (partition !== undefined) this.#partitionsToSend.add(partition.toSendNode)
  }

  /** Like `markForSending`, but also if nothing has changed. The broker then responds for the partition again. */
  markForResending(key: PartitionKey): void {
    const partition = this.#partitions.get(key)
    if (partition !== undefined && partition.sent !== null) this.#resend(partition)
    else this.markForSending(key)
  }

  /** Notes that the partition's fetch offset or limits may have changed, without triggering a request. */
  markMaybeChanged(key: PartitionKey): void {
    const partition = this.#partitions.get(key)
    if (partition?.toSendNode.isQueued === false) this.#maybeChangedPartitions.add(partition.maybeChangedNode)
  }

  /** Unschedules partitions whose fetch offset and limits the broker already has. Returns whether a request is still needed. */
  pruneUnchangedPartitions(current: (key: PartitionKey) => S | null): boolean {
    for (let node = this.#partitionsToSend.first; node !== null; ) {
      const partition = node.value
      node = node.next
      const fetchState = current(partition.key)
      if (fetchState === null) continue
      if (!this.#isKnownToBroker(partition, fetchState)) return true
      this.#partitionsToSend.delete(partition.toSendNode)
    }
    return false
  }

  /** @param current returns a partition's fetch offset and limits; null postpones the partition to a later request */
  nextRequest(current: (key: PartitionKey) => S | null): SessionRequest<S> {
    const isTooLarge = this.#partitions.size > this.#sessionPartitionsMax
    if (isTooLarge && this.#sessionEpoch > 0) this.reset()
    const requestNumber = ++this.#lastRequestNumber
    const updates: PartitionFetchState<S>[] = []
    // While the session's first request is in flight, further requests are sessionless.
    const isInSession = !isTooLarge && (this.#sessionEpoch === 0 || this.#isOpen)
    if (isInSession && this.#sessionEpoch === 0) {
      this.#firstRequestNumber = requestNumber
      this.#clearBrokerCache()
    }
    this.#collectUpdates(this.#partitionsToSend, updates, current, isInSession)
    if (!isInSession) return { requestNumber, session: null, updates, forgotten: [] }
    // Skip this for a session's first request, which already lists all partitions.
    if (this.#isOpen) this.#collectUpdates(this.#maybeChangedPartitions, updates, current, isInSession)
    const forgotten = this.#partitionsToForget.size === 0 ? [] : this.#takeForgotten()
    const session = { id: this.#sessionId, epoch: this.#sessionEpoch++ }
    return { requestNumber, session, updates, forgotten }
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
    // The session of this request has ended since.
    if (request.requestNumber < this.#firstRequestNumber || this.#sessionEpoch === 0)
      return response.about.map(() => null)
    this.#isOpen = true
    return response.about.map(({ topicId, partition }, i) => {
      const found = this.#partitionsByIndex.get(topicId, partition)
      // The broker built this response before it received the partition's latest fetch offset.
      if (found === undefined || found.sent === null || found.sentInRequest > request.requestNumber)
        return null
      const { sent } = found
      if (response.needsNewOffset[i]) this.#resend(found)
      else this.#maybeChangedPartitions.add(found.maybeChangedNode)
      return sent
    })
  }

  /**
   * The broker may or may not have processed a failed request, so one of the current session resets that session. After any other, only
   * its own partitions are sent again.
   */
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
    for (const partition of this.#partitions.values()) {
      if (partition.sent !== null) this.#resend(partition)
      this.#maybeChangedPartitions.delete(partition.maybeChangedNode)
    }
    this.#clearBrokerCache()
    this.#sessionEpoch = 0
    this.#firstRequestNumber = this.#lastRequestNumber + 1
    this.#isOpen = false
  }

  #clearBrokerCache(): void {
    this.#partitionsToForget.clear()
    for (const partition of this.#partitions.values()) partition.isCachedByBroker = false
  }

  #takeForgotten(): readonly TopicPartition[] {
    const keys = [...this.#partitionsToForget].slice(0, this.#requestPartitionsMax)
    for (const key of keys) {
      this.#partitionsToForget.delete(key)
      const addedAgain = this.#partitions.get(key)
      if (addedAgain !== undefined) addedAgain.isCachedByBroker = false
    }
    return keys.map(partitionOfKey)
  }

  /** Adds the queued partitions whose fetch state is new to `updates`, the list of the latest request, until that is full. */
  #collectUpdates(
    queue: LinkedQueue<ReaderPartition<S>>,
    updates: PartitionFetchState<S>[],
    current: (key: PartitionKey) => S | null,
    isInSession: boolean,
  ): void {
    for (let next = queue.first; next !== null && updates.length < this.#requestPartitionsMax; ) {
      const node = next
      next = node.next
      const partition = node.value
      const { key } = partition
      const fetchState = current(key)
      if (fetchState === null) continue
      queue.delete(node)
      if (this.#isKnownToBroker(partition, fetchState)) continue
      if (partition.sent === null) this.#activeCount++
      partition.sent = { key, fetchState }
      partition.sentInRequest = this.#lastRequestNumber
      partition.isCachedByBroker ||= isInSession
      if (this.#partitionsToForget.size > 0) this.#partitionsToForget.delete(key)
      updates.push(partition.sent)
    }
  }

  #isKnownToBroker({ sent }: ReaderPartition<S>, fetchState: S): boolean {
    return sent !== null && this.#isSameFetchState(sent.fetchState, fetchState)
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
    const matched = request.updates.map(({ key }) => this.#sentIn(key, request.requestNumber)?.sent ?? null)
    // Requeue empty partitions first, so that those with records cannot starve them.
    request.updates.forEach(({ key }, i) => {
      if (response.needsNewOffset[i] === false) this.#requeue(key, request.requestNumber)
    })
    for (const { key } of request.updates) this.#requeue(key, request.requestNumber)
    return matched
  }

  /** The partition, if its current fetch state was sent in the request with this number. */
  #sentIn(key: PartitionKey, requestNumber: number): ReaderPartition<S> | null {
    const partition = this.#partitions.get(key)
    return partition?.sentInRequest === requestNumber && partition.sent !== null ? partition : null
  }

  #requeue(key: PartitionKey, requestNumber: number): void {
    const partition = this.#sentIn(key, requestNumber)
    if (partition !== null) this.#resend(partition)
  }

  /** Invalidates the partition's `sent`, which must not be null, and schedules it for a later request. */
  #resend(partition: ReaderPartition<S>): void {
    partition.sent = null
    this.#activeCount--
    this.#partitionsToSend.add(partition.toSendNode)
  }
}

/**
 * Whether a partition response (records, an error or a divergence) invalidates the fetch offset that the session holds, so that
 * the fetcher must send it again. Both ends apply this rule.
 */
export function needsNewFetchOffset(response: {
  readonly error: unknown
  readonly diverging: unknown
  readonly batchesBytes: number
  readonly continuesAt?: number | undefined
}): boolean {
  if (response.continuesAt !== undefined) return false
  return response.error !== null || response.diverging !== null || response.batchesBytes > 0
}
