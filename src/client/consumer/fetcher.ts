// Fetches the records of one consumer into its buffer, with one fetch session per broker for all of its topics. Each run of the loop plans
// every topic (topic-fetch.ts), merges the plans by broker, and sends the fetches that the buffer has space for. After a response,
// `onProgress` wakes whoever reads the buffer: consumer.ts, or groups/assignment.ts, which wakes the loop or the handler scheduler of a
// group consumer. The top of typed/workers/worker.ts follows a record from here to its handler.
//
// The buffer's limit is `maxBufferedBytes`. A fetch in flight *reserves* its byte limit there. Its response can still be larger, because a
// broker returns the first batch whatever its size. A fetch can also grant the broker a *window*: bytes that the broker may *push* as
// further responses before the next fetch arrives. That brings a distant consumer new records without a round trip.
//
// A plan lists the partitions that need a *request*. A partition has one request at a time (`PendingFetch`), which in a session can outlast
// many fetches. `endRequest` frees the partition for the next plan. A request that has ended, as after a seek or a leader change, fails
// `isRequestStillValid`, and its result is ignored. `hasDynamicAssignment` means that the consumer is a group consumer.
import type { Timer } from '../../base/clock.ts'
import type { ResponseOf } from '../../formats/protocol/api.ts'
import { fetch } from '../../formats/protocol/fetch.ts'
import {
  needsNewFetchOffset,
  type RespondedFetchState,
  type SessionRequest,
} from '../../formats/protocol/fetch-session-reader.ts'
import type { Connection, ReceivedMessage } from '../../io/net/connection.ts'
import { toVltavaError, VltavaError } from '../../model/errors.ts'
import type { NodeId, TopicId } from '../../model/ids.ts'
import { WorkLoop } from '../cluster/work-loop.ts'
import { filteredWaitMs } from '../reads/key-filter.ts'
import { copyBytes, RefCountedResponseBuffer } from './consumer-batch.ts'
import type { ConsumerContext } from './consumer-context.ts'
import type { FetchOptions } from './consumer-options.ts'
import { emptyResponsePauseMs } from './fetch-rules.ts'
import {
  type FetchLimits,
  FetchSessionHandler,
  isRequestStillValid,
  type PendingFetch,
  setSilenceTimer,
} from './fetch-session-handler.ts'
import type { PartitionState } from './subscription-state.ts'
import { type BrokerFetchPlan, TopicFetch, type TopicResolver, throwUncaught } from './topic-fetch.ts'

/** Timeout of a fetch from a follower, on top of `maxWaitMs`. Short, because the consumer can fall back to the leader. */
const FOLLOWER_FETCH_TIMEOUT_MS = 5_000

/** Maximum in-flight fetches per session. A second fetch adds partitions, and makes the broker complete the first at once. */
const FETCHES_PER_SESSION_MAX = 2

/**
 * Fetches with the option `keys` wait long and have no session, so a partition that becomes fetchable gets a fetch of its own. The buffer
 * is divided so that each broker has room for this many such fetches.
 */
const FILTERED_FETCHES_PER_BROKER = 8

/** An idle group member long-polls for longer and reserves less buffer, or 10,000 of them would cause 20,000 responses a second. */
const IDLE_FETCH_WAIT_MS = 30_000

const IDLE_FETCH_SIZE_FRACTION = 1 / 64

/** The memory of records that a group consumer's handlers have not finished; it counts against `maxBufferedBytes`. */
export interface ReadAheadMemory {
  /** The part of the buffer that fetches must leave free. */
  readonly reservedBytes: number
  readonly bytes: number
}

interface FetchInFlight {
  readonly session: FetchSessionHandler
  readonly request: SessionRequest<PendingFetch>
  readonly maxBytes: number
  /** The fetch's `maxBytes`, divided among its topics. */
  readonly reservedBytes: ReadonlyMap<TopicFetch, number>
  readonly sentAtMs: number
}

type FetchResponse = ReceivedMessage<ResponseOf<typeof fetch>>
type MatchedRequests = readonly RespondedFetchState<PendingFetch>[]
type AddedPartitions = ReadonlyMap<TopicFetch, readonly PartitionState[]>

export class Fetcher {
  readAheadMemory: ReadAheadMemory | null = null
  readonly #context: ConsumerContext
  readonly #onProgress: () => void
  readonly #topics = new Set<TopicFetch>()
  readonly #topicsById = new Map<TopicId, TopicFetch>()
  readonly #fetchesInFlight = new Set<FetchInFlight>()
  readonly #sessions = new Map<NodeId, FetchSessionHandler>()
  #loop: WorkLoop | null = null
  /** The id of the sessions at all brokers; null to fetch without a session, as with the option `keys`. */
  #sessionId: number | null = null
  #startedAtMs = 0

  constructor(context: ConsumerContext, onProgress: () => void) {
    this.#context = context
    this.#onProgress = onProgress
  }

  get topics(): ReadonlySet<TopicFetch> {
    return this.#topics
  }

  addTopic(resolver: TopicResolver): TopicFetch {
    this.#loop ??= this.#startLoop()
    const topic = new TopicFetch(this.#context, resolver, () => this.#notifyProgress())
    this.#topics.add(topic)
    this.wake()
    return topic
  }

  removeTopic(topic: TopicFetch): void {
    if (!this.#topics.delete(topic)) return
    this.#topicsById.delete(topic.topicId!)
    for (const session of this.#sessions.values()) {
      if (session.topicIds().some((topicId) => this.#topicsById.has(topicId))) continue
      session.closeSession()
      this.#sessions.delete(session.brokerId)
    }
    topic.close()
    if (this.#topics.size > 0) return
    this.#loop!.close()
    this.#loop = null
    this.#context.client.fetchSessionIds.release(this.#sessionId)
  }

  moveTopicToBackOfQueue(topic: TopicFetch): void {
    if (this.#topics.size > 1 && this.#topics.delete(topic)) this.#topics.add(topic)
  }

  topicBufferBudgets(): TopicBufferBudgets {
    const maxBytes = this.#context.options.maxBufferedBytes - (this.readAheadMemory?.reservedBytes ?? 0)
    const bufferedBytes = [...this.#topics].map(({ subscription }) => subscription.bufferedBytes)
    return new TopicBufferBudgets(maxBytes, bufferedBytes)
  }

  wake(): void {
    this.#loop?.wake()
  }

  wakeAt(dueMs: number): void {
    this.#loop?.wakeAt(dueMs)
  }

  #startLoop(): WorkLoop {
    const { client, keys } = this.#context
    this.#sessionId = keys === undefined ? client.fetchSessionIds.acquire() : null
    this.#startedAtMs = this.#nowMs()
    return new WorkLoop(client, {
      run: (nowMs, metadataUpdated) => this.#run(nowMs, metadataUpdated),
      onDialFailed: ({ brokerId }, error) => {
        for (const topic of this.#topics) topic.dialFailed(brokerId, error)
        this.#onProgress()
      },
    })
  }

  #run(nowMs: number, metadataUpdated: boolean): void {
    const byBroker = new Map<NodeId, Map<TopicFetch, BrokerFetchPlan>>()
    let dueMs = Number.POSITIVE_INFINITY
    for (const topic of this.#topics) {
      const plan = topic.plan(nowMs, metadataUpdated)
      if (plan === null) continue
      this.#topicsById.set(topic.topicId!, topic)
      dueMs = Math.min(dueMs, plan.earliestRetryAtMs)
      for (const [brokerId, brokerPlan] of plan.byBroker)
        byBroker.set(brokerId, (byBroker.get(brokerId) ?? new Map()).set(topic, brokerPlan))
    }
    // A user-supplied logger may have closed the consumer during planning.
    if (this.#loop === null) return
    for (const plans of byBroker.values()) this.#sendPlannedFetches(plans)
    // A session also needs a next fetch if it gains no partitions, to go on polling those that it has.
    for (const session of this.#sessions.values()) {
      if (!session.connection.isOpen) this.#dropSession(session)
      if (!session.connection.isOpen || !session.hasPartitions) continue
      if (nowMs >= session.nextFetchNotBeforeMs) this.#fetch(session, new Map())
      else dueMs = Math.min(dueMs, session.nextFetchNotBeforeMs)
    }
    this.wakeAt(dueMs)
  }

  #sendPlannedFetches(plans: ReadonlyMap<TopicFetch, BrokerFetchPlan>): void {
    const { broker } = plans.values().next().value!
    const connection = this.#context.client.connections.connectedTo(broker)
    if (connection === null) {
      this.#loop?.dial(broker)
      return
    }
    const additions = new Map<TopicFetch, readonly PartitionState[]>()
    for (const [topic, plan] of plans) {
      // This sends the plan's offset lookups and checks of consistency tokens, and returns the partitions that are ready for a fetch.
      const states = topic.sendPreFetchRequests(plan)
      if (states.length > 0) additions.set(topic, states)
    }
    if (additions.size > 0) this.#fetch(this.#sessionFor(broker.brokerId, connection), additions)
  }

  #sessionFor(brokerId: NodeId, connection: Connection): FetchSessionHandler {
    const found = this.#sessions.get(brokerId)
    if (found?.connection === connection) return found
    if (found !== undefined) this.#dropSession(found)
    const session = new FetchSessionHandler(
      brokerId,
      connection,
      this.#sessionId,
      this.#context.options.isolation,
    )
    this.#sessions.set(brokerId, session)
    return session
  }

  /** Forgets a session that has no fetch in flight, and ends the requests of its partitions, so that they are planned again. */
  #dropSession(session: FetchSessionHandler): void {
    if (this.#hasFetchInFlight(session)) return
    if (this.#sessions.get(session.brokerId) === session) this.#sessions.delete(session.brokerId)
    for (const pending of session.abandonPendingRequests())
      if (isRequestStillValid(pending)) pending.state.fetch.endRequest()
    this.wake()
  }

  #hasFetchInFlight(session: FetchSessionHandler): boolean {
    return [...this.#fetchesInFlight].some((one) => one.session === session)
  }

  /**
   * Sends the session's next fetch, with the partitions in `additions`, unless a fetch in flight suffices or the buffer is full. Its byte
   * limit starts from what each topic may add to the buffer (`allowances`), and is lowered to fit the link's bandwidth, and again for an
   * idle group member. The topics reserve that limit in proportion to their allowances.
   */
  #fetch(session: FetchSessionHandler, additions: AddedPartitions): void {
    const { options, hasDynamicAssignment } = this.#context
    const inSession = [...this.#fetchesInFlight].filter(
      (one) => one.session === session && one.request.session,
    )
    if (session.isOpen && inSession.length >= FETCHES_PER_SESSION_MAX) return
    if (additions.size === 0 && inSession.some(isResponseStillNeeded)) return
    const budgets = this.topicBufferBudgets()
    if (budgets.starvesEmptyTopics) this.#evictPausedOverBudget(budgets)
    const allowances = this.#fetchLimitsByTopic(session, additions, budgets)
    if (additions.size > 0 && ![...additions.keys()].some((topic) => allowances.has(topic))) return
    const allowedBytes = [...allowances.values()].map(({ maxBytes }) => maxBytes)
    const limitBytes = Math.min(
      options.maxBytes,
      budgets.fetchLimitBytes(allowedBytes, this.#inFlightBytes()),
    )
    if (limitBytes <= 0) return

    const limitsForBandwidth = (maxPartitionBytes: number): FetchLimits =>
      session.limitToBandwidth({ maxBytes: limitBytes, maxPartitionBytes }, options.minBytes)
    const isIdleMember =
      hasDynamicAssignment &&
      session.isIdle &&
      additions.size === 0 &&
      options.minBytes === 1 &&
      options.readFrom === 'leader'
    const maxBytes = Math.ceil(
      limitsForBandwidth(limitBytes).maxBytes * (isIdleMember ? IDLE_FETCH_SIZE_FRACTION : 1),
    )
    const maxWaitMs = isIdleMember ? Math.max(options.maxWaitMs, IDLE_FETCH_WAIT_MS) : options.maxWaitMs
    const totalBytes = sum(allowedBytes)
    const reservedBytes = new Map<TopicFetch, number>()
    const partitionLimits = new Map<TopicId, number>()
    for (const [topic, { maxBytes: bytes, maxPartitionBytes }] of allowances) {
      reservedBytes.set(topic, Math.ceil(maxBytes * (bytes / totalBytes)))
      partitionLimits.set(topic.topicId!, limitsForBandwidth(maxPartitionBytes).maxPartitionBytes)
    }
    if (!this.#hasFetchInFlight(session)) session.raisePartitionByteLimits(partitionLimits)
    for (const topic of allowances.keys()) {
      const topicId = topic.topicId!
      for (const state of additions.get(topic) ?? [])
        session.add(
          topic.beginPartitionRequest(state, session.brokerId),
          topicId,
          partitionLimits.get(topicId)!,
        )
    }
    // Exclude topics that have used up their part of `maxBufferedBytes`, or they would take the space of other topics.
    const request = session.nextRequest((topicId) => {
      // A removed topic stays in the session until this request.
      const topic = this.#topicsById.get(topicId)
      return topic === undefined || budgets.isTopicFull(topic.subscription.bufferedBytes)
    })
    const sentAtMs = this.#nowMs()
    const waitMs =
      this.#context.keys === undefined ? maxWaitMs : filteredWaitMs(maxWaitMs, sentAtMs - this.#startedAtMs)
    this.#send({ session, request, maxBytes, reservedBytes, sentAtMs }, waitMs)
  }

  /** Evicts paused partitions' records from topics above their equal share of the buffer, so that other topics do not starve. */
  #evictPausedOverBudget(budgets: TopicBufferBudgets): void {
    const topics = [...this.#topics]
    if (!topics.some(({ subscription }) => subscription.hasReadablePartition)) return
    for (const topic of topics)
      if (budgets.exceedsEqualBudget(topic.subscription.bufferedBytes))
        this.wakeAt(topic.evictPausedRecords(this.#nowMs()))
  }

  /** The bytes that each topic may add to the buffer with the session's next fetch. A topic that may add none is left out. */
  #fetchLimitsByTopic(
    session: FetchSessionHandler,
    additions: AddedPartitions,
    budgets: TopicBufferBudgets,
  ): ReadonlyMap<TopicFetch, FetchLimits> {
    const earlier = [...this.#fetchesInFlight]
      .filter(isResponseStillNeeded)
      .map((one) => ({ session: one.session, reservedBytes: reservedBytesByTopic(one) }))
    const { options, hasDynamicAssignment, keys } = this.#context
    const fetchesPerBroker = keys === undefined ? 1 : FILTERED_FETCHES_PER_BROKER
    const sessionTopics = session.isOpen ? session.topicIds().map((id) => this.#topicsById.get(id)) : []
    // A topic normally has one fetch in flight per broker, so an earlier fetch that reserves space for it blocks this one. The exception is
    // a fetch that adds partitions, if the session is open or the consumer has `keys`.
    const mayOverlap = (session.isOpen || keys !== undefined) && additions.size > 0
    const blocking = earlier.filter(
      (other) => other.session.brokerId === session.brokerId && !(mayOverlap && other.session === session),
    )
    const allowances = new Map<TopicFetch, FetchLimits>()
    for (const topic of new Set([...additions.keys(), ...sessionTopics])) {
      if (!topic?.isFetchable || blocking.some(({ reservedBytes }) => reservedBytes.has(topic))) continue
      const { subscription, brokersCount } = topic
      const { bufferedBytes } = subscription
      const limits = { ...options, maxBufferedBytes: budgets.topicLimitBytes(bufferedBytes) }
      // The topic's budget is divided into shares, one for each fetch that may be in flight, and passed on as `brokersCount`. A group
      // member has two for each broker, so that half stays unreserved and a newly assigned partition need not wait for a long poll to end.
      const sharesCount = hasDynamicAssignment
        ? 2 * Math.max(1, brokersCount)
        : fetchesPerBroker * brokersCount
      const divided = options.causal
        ? causalFetchLimits(limits, sharesCount, subscription.size)
        : { brokersCount: sharesCount, maxPartitionBytes: options.maxPartitionBytes }
      // Cap the buffer space counted per in-flight fetch. Otherwise a long poll that was sent when the topic's buffer budget was
      // larger would block other fetches.
      const perFetchBytes = Math.floor(limits.maxBufferedBytes / Math.max(1, divided.brokersCount))
      const reserved = earlier.map((one) => Math.min(one.reservedBytes.get(topic) ?? 0, perFetchBytes))
      const takenBytes = bufferedBytes + sum(reserved)
      const bytes = budgets.isTopicFull(bufferedBytes)
        ? null
        : nextFetchByteLimit({ ...limits, ...divided, takenBytes })
      if (bytes !== null)
        allowances.set(topic, { maxBytes: bytes, maxPartitionBytes: divided.maxPartitionBytes })
      else if (subscription.hasReadablePartition) this.wakeAt(topic.evictPausedRecords(this.#nowMs()))
    }
    return allowances
  }

  /**
   * A connection allows only so many long polls. A fetch without a session may therefore wait for its turn in a lane, one for idle readers
   * and one for those with a backlog.
   */
  #send(inFlight: FetchInFlight, maxWaitMs: number): void {
    const { session, request, maxBytes } = inFlight
    const { minBytes, requestTimeoutMs } = this.#context.options
    let fetchesInFlight = 0
    for (const other of this.#fetchesInFlight) if (other.session === session) fetchesInFlight++
    // A consumer that waits for `minBytes` has asked for fewer responses, not for earlier ones.
    const hasWindow = request.session !== null && minBytes === 1
    this.#fetchesInFlight.add(inFlight)
    const body = {
      // Do not long-poll in a session's first fetch: partitions can be added only after its response.
      maxWaitMs: this.#context.hasDynamicAssignment && request.requestNumber === 1 ? 0 : maxWaitMs,
      minBytes: Math.min(minBytes, maxBytes),
      maxBytes,
      partitions: request.updates.map(({ fetchState }) => fetchState.body),
      session: request.session,
      forgotten: request.forgotten,
      keys: this.#context.keys,
      windowBytes: hasWindow ? maxBytes : undefined,
      fetchesInFlight: hasWindow ? fetchesInFlight : undefined,
    }
    const graceMs = session.hasOnlyFollowerReads
      ? Math.min(requestTimeoutMs, FOLLOWER_FETCH_TIMEOUT_MS)
      : requestTimeoutMs
    const followerTimer =
      graceMs > FOLLOWER_FETCH_TIMEOUT_MS
        ? this.#setFollowerTimeoutTimer(session, maxWaitMs + FOLLOWER_FETCH_TIMEOUT_MS)
        : null
    const endDownload = session.expectsLargeResponse
      ? session.connection.transferMonitor?.beginLargeFetch()
      : undefined
    const { connection, pollBackoff } = session
    const lane = pollBackoff.isIdle ? 'idle-reader' : 'backlog'
    this.#context.client.connections.longPolls
      .send(connection, {
        lane: request.session === null ? lane : null,
        maxWaitMs: body.maxWaitMs,
        isWanted: () => this.#loop !== null && isResponseStillNeeded(inFlight),
        send: (waitMs) =>
          connection.request(fetch, { ...body, maxWaitMs: waitMs }, { timeoutMs: maxWaitMs + graceMs }),
      })
      .then(
        (response) => this.#handleResponse(inFlight, response, maxWaitMs),
        (error: unknown) => this.#handleFailure(inFlight, toVltavaError(error)),
      )
      .then(() => {
        this.#fetchesInFlight.delete(inFlight)
        followerTimer?.cancel()
        endDownload?.()
        // If a new connection has replaced this fetch session, free its partitions so that they are requested again.
        if (this.#sessions.get(session.brokerId) !== session) this.#dropSession(session)
        this.#notifyProgress()
      }, throwUncaught)
  }

  /**
   * Times out the topics that a fetch reads only from follower replicas, so that they fall back to their leaders early. Topics
   * that the broker leads wait the full `requestTimeoutMs`.
   */
  #setFollowerTimeoutTimer(session: FetchSessionHandler, timeoutMs: number): Timer | null {
    const { client, options } = this.#context
    if (options.readFrom === 'leader' || this.#topics.size === 1) return null
    const requests = session.requestsOfFollowerOnlyTopics()
    if (requests.length === 0) return null
    return setSilenceTimer(client.environment.clock, { connection: session.connection, timeoutMs }, () => {
      this.#failRequests(requests, new VltavaError('REQUEST_TIMED_OUT'))
      this.#notifyProgress()
    })
  }

  /** Returns the request of each partition in the response. If the response does not fit, it fails the fetch and returns null. */
  #match(inFlight: FetchInFlight, { body, payload }: FetchResponse): MatchedRequests | null {
    const { session, request } = inFlight
    const { partitions, sessionId, about } = body
    const payloadBytes = sum(partitions.map(({ batchesBytes }) => batchesBytes))
    const needsNewOffset = partitions.map(needsNewFetchOffset)
    const matched =
      payloadBytes === payload.length
        ? session.handleResponse(request, { sessionId, about, needsNewOffset })
        : null
    if (matched === null) {
      const detail = `The answer is about ${partitions.length} partitions and ${payloadBytes} bytes; asked were ${request.updates.length}, sent ${payload.length} bytes.`
      this.#handleFailure(inFlight, new VltavaError('PROTOCOL_VIOLATION', detail))
    }
    return matched
  }

  /** Delivers the response. If it is empty and came before `maxWaitMs`, the next fetch pauses, so that the loop does not spin. */
  #handleResponse(inFlight: FetchInFlight, response: FetchResponse, maxWaitMs: number): void {
    const { session, sentAtMs } = inFlight
    const { body, payload } = response
    const { partitions, sessionId } = body
    const matched = this.#match(inFlight, response)
    if (matched === null) return
    session.trackResponseSizes(partitions, payload.length)
    const nowMs = this.#nowMs()
    const cameEarly = payload.length === 0 && nowMs - sentAtMs < this.#context.options.maxWaitMs
    session.isIdle = session.isOpen && payload.length === 0 && !cameEarly
    const earlyPauseMs = cameEarly ? emptyResponsePauseMs(response, nowMs - sentAtMs) : 0
    if (cameEarly) session.nextFetchNotBeforeMs = nowMs + earlyPauseMs
    const pauseMs = Math.max(
      earlyPauseMs,
      sessionId === null
        ? session.pollBackoff.afterResponse(partitions, payload, maxWaitMs, nowMs - sentAtMs)
        : 0,
    )
    this.#bufferResponse(session, matched, response, pauseMs > 0 ? nowMs + pauseMs : null)
    response.pushes?.listen((push) => this.#handlePush(inFlight, push))
  }

  /** A push that does not fit into the buffer is dropped, and its partitions are requested again. */
  #handlePush(inFlight: FetchInFlight, push: FetchResponse): void {
    const { session } = inFlight
    if (this.#loop === null) return
    const matched = this.#match(inFlight, push) ?? []
    session.isIdle = false
    if (this.#hasSpaceForPush(session, push.payload.length))
      this.#bufferResponse(session, matched, push, null)
    else
      for (const one of matched)
        if (one !== null && isRequestStillValid(one.fetchState)) one.fetchState.state.fetch.endRequest()
    this.#notifyProgress()
  }

  /**
   * Whether the buffer can take a push. The session's own fetch does not count, because the broker takes the pushed bytes from its limit.
   */
  #hasSpaceForPush(session: FetchSessionHandler, bytes: number): boolean {
    return bytes === 0 || bytes + this.#inFlightBytes(session) <= this.topicBufferBudgets().freeBytes
  }

  #inFlightBytes(except?: FetchSessionHandler): number {
    let bytes = 0
    for (const one of this.#fetchesInFlight)
      if (one.session !== except && isResponseStillNeeded(one)) bytes += one.maxBytes
    return bytes
  }

  /** Passes each partition's result to its topic. `pauseUntilMs` delays the next request of the partitions whose request ends here. */
  #bufferResponse(
    session: FetchSessionHandler,
    matched: MatchedRequests,
    { body, payload }: FetchResponse,
    pauseUntilMs: number | null,
  ): void {
    const { partitions, sessionId } = body
    const bytesByTopic = new Map<TopicId, number>()
    for (const [i, one] of matched.entries()) {
      const { batchesBytes } = partitions[i]!
      if (one === null || batchesBytes === 0) continue
      const { topicId } = one.fetchState.body
      bytesByTopic.set(topicId, (bytesByTopic.get(topicId) ?? 0) + batchesBytes)
    }
    // Copy the batches out of a multi-topic response, or a slowly consumed topic would keep the other topics' bytes in memory.
    // Track memory per topic, not per partition, because each release of memory replans the fetches of all partitions.
    const topicFrames =
      bytesByTopic.size > 1
        ? new Map([...bytesByTopic].map(([topicId, bytes]) => [topicId, new RefCountedResponseBuffer(bytes)]))
        : null
    const wholeFrame = new RefCountedResponseBuffer(
      payload.length,
      this.#context.options.reuseBuffers ? () => session.connection.recycle(payload) : null,
    )
    let position = 0
    for (const [i, one] of matched.entries()) {
      const result = partitions[i]!
      const start = position
      position += result.batchesBytes
      const topic = one && this.#topicsById.get(one.fetchState.body.topicId)
      if (!topic || !isRequestStillValid(one.fetchState)) continue
      const { state } = one.fetchState
      // In a fetch session, the broker keeps polling a partition until it returns records or an error for it.
      const hasEnded = sessionId === null || needsNewFetchOffset(result)
      if (hasEnded) state.fetch.endRequest()
      const succeeded = topic.handleResponse(one.fetchState, result, {
        batches:
          topicFrames === null ? payload.subarray(start, position) : copyBytes(payload, start, position),
        frame: topicFrames?.get(topic.topicId!) ?? wholeFrame,
      })
      if (succeeded && pauseUntilMs !== null && hasEnded) state.fetch.retry.backOffUntil(pauseUntilMs)
      // `continuesAt` is the offset at which the broker continues by itself. If the consumer is not at that offset, it must ask anew.
      if (result.continuesAt === undefined || !isRequestStillValid(one.fetchState)) continue
      const isInStep = state.position.fetchOffset === result.continuesAt
      if (isInStep && !this.#mayChangeReplica(one.fetchState)) session.advance(one.key)
      else state.fetch.endRequest()
    }
  }

  /**
   * Whether to end the partition's request so that its replica is chosen again. Only a new request chooses, so a partition could otherwise
   * stay forever at a replica that was only the second choice.
   */
  #mayChangeReplica({ state }: PendingFetch): boolean {
    return this.#context.options.readFrom !== 'leader' && state.replicaSelector.isChoiceOld(this.#nowMs())
  }

  #handleFailure({ session, request }: FetchInFlight, error: VltavaError): void {
    this.#failRequests(session.handleFailure(request), error)
  }

  #failRequests(requests: readonly PendingFetch[], error: VltavaError): void {
    for (const pending of requests) {
      if (!isRequestStillValid(pending)) continue
      pending.state.fetch.endRequest()
      this.#topicsById.get(pending.body.topicId)?.requestFailed(pending, error)
    }
  }

  #notifyProgress(): void {
    if (this.#loop === null) return
    this.#onProgress()
    this.wake()
  }

  #nowMs(): number {
    return this.#context.client.environment.clock.monotonicMs()
  }
}

/** The buffer bytes that a fetch reserves per topic. A sessionless fetch reserves none for a topic with no valid request. */
function reservedBytesByTopic({
  session,
  request,
  reservedBytes,
}: FetchInFlight): ReadonlyMap<TopicFetch, number> {
  if (request.session !== null && session.isOpen) return reservedBytes
  const wanted = new Set<TopicId | null>()
  for (const { fetchState } of request.updates)
    if (isRequestStillValid(fetchState)) wanted.add(fetchState.body.topicId)
  return new Map([...reservedBytes].filter(([{ topicId }]) => wanted.has(topicId)))
}

/** Whether any part of the response will be used. If not, the fetch needs no buffer space and blocks no other. */
function isResponseStillNeeded({ session, request }: FetchInFlight): boolean {
  if (request.session === null || !session.isOpen)
    return request.updates.some(({ fetchState }) => isRequestStillValid(fetchState))
  for (const pending of session.pendingRequests) if (isRequestStillValid(pending)) return true
  return false
}

/**
 * With `causal`, a record waits for the records of other partitions that it depends on. The buffer must then have room for all partitions
 * at once, so fetches use half of it, and each partition a share.
 */
function causalFetchLimits(
  { maxBufferedBytes, maxPartitionBytes }: FetchOptions,
  sharesCount: number,
  partitionsCount: number,
): { readonly brokersCount: number; readonly maxPartitionBytes: number } {
  // The limits of all partitions add up to about a quarter of the buffer. Doubling the number of shares halves each share in
  // `nextFetchByteLimit`.
  const partBytes = Math.ceil(maxBufferedBytes / 4 / partitionsCount)
  return {
    brokersCount: 2 * Math.max(1, sharesCount),
    maxPartitionBytes: Math.min(maxPartitionBytes, partBytes),
  }
}

/**
 * The byte limit of the next fetch; null if too little of the buffer is free. The buffer is divided among the brokers, so that a
 * long poll at an idle broker cannot block fetches from the others.
 */
export function nextFetchByteLimit(buffer: {
  readonly maxBufferedBytes: number
  /** Bytes that are buffered or reserved by in-flight fetches. */
  readonly takenBytes: number
  /** The number of equal shares. It can be a multiple of the number of brokers. */
  readonly brokersCount: number
  readonly maxBytes: number
  readonly maxPartitionBytes: number
}): number | null {
  const { maxBufferedBytes, takenBytes, brokersCount, maxBytes, maxPartitionBytes } = buffer
  const shareBytes = Math.max(1, Math.floor(maxBufferedBytes / Math.max(1, brokersCount)))
  const freeBytes = Math.min(shareBytes, maxBufferedBytes - takenBytes)
  // A fetch smaller than `maxPartitionBytes` is not worth a round trip: wait for more buffer space.
  return freeBytes < Math.min(maxPartitionBytes, shareBytes) ? null : Math.min(freeBytes, maxBytes)
}

/**
 * A snapshot of how the buffer is divided among the topics, so that a busy or slowly consumed topic cannot starve the others. `ownBytes`
 * parameters are one topic's buffered bytes.
 *
 * Each topic has an equal share. A fetch has one byte limit for all its topics, so a busy topic can exceed its share. That stops once the
 * topics above their share hold half of the buffer; the other topics divide the rest equally.
 */
export class TopicBufferBudgets {
  readonly usedBytes: number
  readonly #equalBytesPerTopic: number
  /** What each of the other topics gets if they equally divide the space that the topics above their share have left. */
  readonly #leftoverBytesPerTopic: number
  readonly freeBytes: number
  /** How much more the topics above their share may buffer before they hold half of the buffer. */
  readonly #busyTopicsHeadroomBytes: number

  /** @param bufferedBytes one entry per topic. */
  constructor(maxBytes: number, bufferedBytes: readonly number[]) {
    this.usedBytes = sum(bufferedBytes)
    this.#equalBytesPerTopic = Math.floor(maxBytes / bufferedBytes.length)
    const above = bufferedBytes.filter((bytes) => bytes > this.#equalBytesPerTopic)
    this.#leftoverBytesPerTopic = Math.floor((maxBytes - sum(above)) / (bufferedBytes.length - above.length))
    this.freeBytes = maxBytes - this.usedBytes
    this.#busyTopicsHeadroomBytes = Math.floor(maxBytes / 2) - sum(above)
  }

  /** Whether some topics fill so much of the buffer that a topic with nothing buffered gets under half of its equal share. */
  get starvesEmptyTopics(): boolean {
    return this.topicLimitBytes(0) < this.#equalBytesPerTopic / 2
  }

  exceedsEqualBudget(ownBytes: number): boolean {
    return ownBytes > this.#equalBytesPerTopic
  }

  /** How much a topic may buffer in all: its equal share, or less if the other topics have not left that much. */
  topicLimitBytes(ownBytes: number): number {
    const limitBytes = Math.min(this.#equalBytesPerTopic, this.freeBytes + ownBytes)
    return this.exceedsEqualBudget(ownBytes) ? limitBytes : Math.min(limitBytes, this.#leftoverBytesPerTopic)
  }

  isTopicFull(ownBytes: number): boolean {
    return ownBytes >= this.topicLimitBytes(ownBytes)
  }

  /**
   * The byte limit of one fetch; 0 or less forbids it. `allowedBytes` lists how much more each of its topics may buffer.
   * The whole response may belong to one topic, so only the smallest allowance is sure to keep each topic within its share. The fetch may
   * ask for more, up to the sum of the allowances, as far as the busy topics have headroom. It never asks for more than the free space that
   * the fetches in flight leave.
   */
  fetchLimitBytes(allowedBytes: readonly number[], inFlightBytes: number): number {
    if (allowedBytes.length === 0) return 0
    const pooledBytes = Math.min(sum(allowedBytes), this.#busyTopicsHeadroomBytes - inFlightBytes)
    return Math.min(Math.max(Math.min(...allowedBytes), pooledBytes), this.freeBytes - inFlightBytes)
  }
}

const sum = (values: readonly number[]): number => values.reduce((total, value) => total + value, 0)
