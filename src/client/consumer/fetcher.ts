// Fetches the records of one consumer. Each run of the loop looks at every partition and asks the brokers for what is
// missing: where a partition starts, then its records, as long as the buffer has room. partition-errors.ts handles errors.
import { toVltavaError, VltavaError } from '../../model/errors.ts'
import type { LeaderEpoch, NodeId, Offset, TopicId } from '../../model/ids.ts'
import type { Connection } from '../../net/connection.ts'
import type { ResponseOf } from '../../protocol/api.ts'
import { errorOfWire } from '../../protocol/error-schema.ts'
import { fetch } from '../../protocol/fetch.ts'
import { endsStatement } from '../../protocol/fetch-session.ts'
import type { SessionRequest } from '../../protocol/fetch-session-reader.ts'
import type { ClientContext } from '../cluster/client-context.ts'
import {
  type BrokerView,
  type TopicView,
  UNKNOWN_TOPIC_WAIT_MS,
  unknownTopicError,
} from '../cluster/cluster-view.ts'
import {
  querySpecOf,
  readsAllPartitions,
  startingPositions,
  startOffsetOf,
} from '../cluster/start-position.ts'
import { WorkLoop } from '../cluster/work-loop.ts'
import { type Mark, type TokenTopic, tokenTopic } from '../common/token.ts'
import type { Marks } from '../reads/marks.ts'
import type { ResolvedConsumerOptions } from './consumer-options.ts'
import { causalLimits, fetchBytes, fetchLimits, planFetches } from './fetch-plan.ts'
import { FetchedFrame, readFetchedBatches } from './fetched-batches.ts'
import { FetchSessionHandler, isCurrent, type PendingFetch, type PendingRequest } from './leader-session.ts'
import { PartitionErrors, retriableIfCorrupt } from './partition-errors.ts'
import type { PartitionState } from './partition-state.ts'
import { PausedRecords } from './paused-records.ts'
import { ReplicaLagWatch } from './replica-lag-watch.ts'
import { SubscriptionState } from './subscription-state.ts'
import { TokenGate } from './token-gate.ts'

/** The pause after an empty answer that came before `maxWaitMs`: it keeps such a broker from being asked in a tight loop. */
const EMPTY_ANSWER_PAUSE_MS = 5

/**
 * How long a replica other than the leader may take beyond `maxWaitMs`. No metadata tells that it is in trouble, as it
 * would of a leader, and the leader can serve instead.
 */
const REPLICA_ANSWER_MAX_MS = 5_000

/** Fetches in flight in one session. The second one adds partitions; the broker then answers the first at once. */
const FETCHES_PER_SESSION_MAX = 2

export interface FetcherOptions {
  readonly context: ClientContext
  readonly options: ResolvedConsumerOptions
  /** The places that replicas must have before they are read. */
  readonly marks: Marks
  /** Called once, when the partitions are known and before the first request about them. An error it throws is fatal. */
  readonly onSubscribed: (subscription: SubscriptionState) => void
  /** Called when there may be batches to take, or an error to tell. */
  readonly onProgress: () => void
  readonly assigned?: AssignedFetching
}

/** For a consumer of several topics. It chooses the partitions itself, and notices a deleted topic. */
export interface AssignedFetching {
  readonly topicId: TopicId
  readonly subscription: SubscriptionState
  /** This topic's part of the buffer at the moment. */
  readonly maxBufferedBytes: () => number
}

interface FetchInFlight {
  readonly session: FetchSessionHandler
  readonly request: SessionRequest<PendingFetch>
  readonly maxBytes: number
  readonly sentAtMs: number
}

type FetchAnswer = ResponseOf<typeof fetch>
type PartitionAnswer = FetchAnswer['partitions'][number]

/** The batches of one partition in an answer, and the message that holds them. */
interface FetchedBytes {
  readonly batches: Uint8Array
  readonly frame: FetchedFrame
}

export class Fetcher {
  readonly #options: FetcherOptions
  readonly #errors: PartitionErrors
  readonly #loop: WorkLoop
  readonly #gate: TokenGate
  readonly #paused = new PausedRecords()
  #lagWatch: ReplicaLagWatch | null = null
  /** Without the time in which the process was frozen. */
  readonly #startDeadlineAwakeMs: number
  readonly #fetches = new Set<FetchInFlight>()
  readonly #sessions = new Map<NodeId, FetchSessionHandler>()
  readonly #sessionId: number | null
  #subscription: SubscriptionState | null = null
  /** The newest known number of partitions of the topic. */
  #partitionsCount = 0
  #topic: TokenTopic | null = null
  #fatal: VltavaError | null = null

  /** Starts at once. */
  constructor(options: FetcherOptions) {
    this.#options = options
    const { context, options: settings } = options
    const { environment, connections, metadata } = context
    this.#errors = new PartitionErrors({ context, options: settings })
    this.#subscription = options.assigned?.subscription ?? null
    this.#sessionId = context.sessionIds.take()
    this.#loop = new WorkLoop({
      clock: environment.clock,
      connections,
      metadata,
      run: (nowMs) => this.#run(nowMs),
      onDialFailed: (broker, error) => this.#dialFailed(broker, error),
    })
    this.#gate = new TokenGate({
      context,
      marks: options.marks,
      onFailed: (asked, error) => this.#requestFailed(asked, error),
      onRejected: (state, error) => (state === null ? this.#end(error) : this.#leaderFailed(state, error)),
      onProgress: () => this.#progress(),
    })
    this.#startDeadlineAwakeMs =
      environment.clock.monotonicMs() - metadata.frozenMs + settings.requestTimeoutMs
    metadata.join(settings.topic)
    this.wake()
  }

  /** null until the topic is known. */
  get subscription(): SubscriptionState | null {
    return this.#subscription
  }

  /** The error that ended all reading; null while there is none. */
  get fatal(): VltavaError | null {
    return this.#fatal
  }

  /** The topic as tokens name it; null until it is known. */
  get tokenTopic(): TokenTopic | null {
    return this.#topic
  }

  /** The partition of a mark. `'expected'`: it is read as soon as the metadata shows it. null: it is not read. */
  partitionOf({ topic, partition }: Mark): PartitionState | 'expected' | null {
    if (topic.topicId !== this.#topic?.topicId) return null
    const { context, options } = this.#options
    const state = this.#subscription?.partition(partition) ?? null
    if (state !== null || !readsAllPartitions(options.from, options.partitions)) return state
    context.metadata.requestRefresh()
    return 'expected'
  }

  /** Call it when the buffer has room again, and after the user changed the subscription. */
  wake(): void {
    this.#loop.wake()
  }

  close(): void {
    if (this.#loop.isClosed) return
    this.#loop.close()
    this.#lagWatch?.close()
    for (const session of this.#sessions.values()) session.end()
    this.#options.context.sessionIds.giveBack(this.#sessionId)
    this.#options.context.metadata.leave(this.#options.options.topic)
  }

  #run(nowMs: number): void {
    if (this.#fatal !== null) return
    const { metadata, connections, environment, settings } = this.#options.context
    const { readFrom, causal } = this.#options.options
    const topic = this.#knownTopic(nowMs)
    if (topic === null) return
    this.#subscription ??= this.#subscribe(topic)
    const subscription = this.#subscription
    if (subscription === null) return
    if (readFrom !== 'leader')
      this.#lagWatch ??= new ReplicaLagWatch(this.#options.context, topic.name, subscription)
    if (this.#options.assigned === undefined) this.#addNewPartitions(subscription, topic)
    const choice = {
      view: metadata.view,
      topic,
      nowMs,
      readFrom,
      rack: settings.rack,
      random: environment.random,
    }
    const plan = planFetches(subscription.partitions(), choice, (state) => !this.#gate.isOpen(state, topic))
    if (plan.lacksReplica) metadata.requestRefresh()
    let { dueMs } = plan
    for (const state of plan.leaderless) {
      const { partition, fetch: requests } = state
      const detail = `Partition ${partition} of topic "${topic.name}" has no leader at the moment.`
      requests.retry.tried(topic.partitions[partition]?.leaderEpoch ?? requests.retry.triedEpoch)
      this.#errors.leaderFailed(subscription, state, new VltavaError('LEADER_NOT_AVAILABLE', detail))
      dueMs = Math.min(dueMs, requests.retry.notBeforeMs)
    }
    for (const state of plan.outdated) {
      this.#errors.leaderOutdated(state, topic.partitions[state.partition]!.leaderEpoch)
      dueMs = Math.min(dueMs, state.fetch.retry.notBeforeMs)
    }
    const { brokersCount } = plan
    for (const { broker, locate, confirm, fetch: due } of plan.byBroker.values()) {
      const connection = connections.openTo(broker)
      if (connection === null) {
        this.#loop.dial(broker)
        continue
      }
      if (locate.length > 0) this.#locate(broker, locate, topic)
      for (const state of confirm) this.#gate.wait(this.#begin(state, topic, broker.brokerId), broker, topic)
      const wanted = causal
        ? due.filter(({ position, blockedOn }) => blockedOn === null && !position.hasBuffered)
        : due
      if (wanted.length > 0) {
        const session = this.#sessionWith(broker.brokerId, connection)
        this.#fetch({ session, wanted, topic, brokersCount })
      }
    }
    for (const session of this.#sessions.values()) {
      if (!session.connection.isOpen) this.#drop(session)
      if (!session.connection.isOpen || !session.isWatching) continue
      if (nowMs >= session.notBeforeMs) this.#fetch({ session, wanted: [], topic, brokersCount })
      else dueMs = Math.min(dueMs, session.notBeforeMs)
    }
    this.#loop.wakeAt(dueMs)
  }

  /** null while the topic is not known, and after a fatal error: the topic is missing, or another one has its name now. */
  #knownTopic(nowMs: number): TopicView | null {
    const { context, options, assigned } = this.#options
    const { metadata } = context
    const topic = metadata.view.topic(options.topic)
    if (assigned !== undefined && topic?.topicId !== assigned.topicId) {
      metadata.requestRefresh()
      return null
    }
    if (topic !== null) {
      metadata.refreshIfOld(topic, nowMs)
      if (!this.#gate.isValidFor(topic)) return null
      this.#topic ??= tokenTopic(metadata.view.clusterId!, topic)
      if (topic.topicId === this.#topic.topicId) return topic
      const detail = `Topic "${topic.name}" was deleted and created again; its offsets mean other records now. Make a new consumer.`
      return this.#end(new VltavaError('UNKNOWN_TOPIC_OR_PARTITION', detail))
    }
    const unknown = metadata.view.unknownTopic(options.topic)
    const state = { nowMs, waitMs: UNKNOWN_TOPIC_WAIT_MS }
    const error =
      unknown === null ? this.#startFailure(nowMs) : unknownTopicError(options.topic, { ...state, unknown })
    if (error !== null) return this.#end(error)
    metadata.requestRefresh()
    const dueMs = unknown === null ? this.#startDeadlineMs : unknown.sinceMs + UNKNOWN_TOPIC_WAIT_MS
    // A time in the past would wake the loop again and again; then only fresh metadata can bring news.
    if (this.#subscription === null && dueMs > nowMs) this.#loop.wakeAt(dueMs)
    return null
  }

  get #startDeadlineMs(): number {
    return this.#startDeadlineAwakeMs + this.#options.context.metadata.frozenMs
  }

  /** Why the consumer cannot start; null while it may still succeed, and once it has started. */
  #startFailure(nowMs: number): VltavaError | null {
    const { context, options } = this.#options
    const { bootstrapFailure, lastFailure } = context.metadata
    if (this.#subscription !== null) return null
    if (bootstrapFailure !== null || nowMs < this.#startDeadlineMs) return bootstrapFailure
    const detail = `The metadata of topic "${options.topic}" did not arrive within ${options.requestTimeoutMs} ms.`
    return lastFailure ?? new VltavaError('REQUEST_TIMED_OUT', detail, { definite: true })
  }

  #subscribe(topic: TopicView): SubscriptionState | null {
    const { from, partitions: chosen } = this.#options.options
    const { name, partitions } = topic
    try {
      const positions = startingPositions(from, { name, partitionsCount: partitions.length, chosen })
      const subscription = new SubscriptionState(positions)
      this.#partitionsCount = partitions.length
      this.#options.onSubscribed(subscription)
      this.#options.onProgress()
      return subscription
    } catch (thrown) {
      return this.#end(toVltavaError(thrown))
    }
  }

  /** Reads added partitions from their beginning, whatever `from` says: all of their records are newer than the consumer. */
  #addNewPartitions(subscription: SubscriptionState, { partitions: { length } }: TopicView): void {
    if (length <= this.#partitionsCount) return
    const { from, partitions: chosen } = this.#options.options
    if (readsAllPartitions(from, chosen)) {
      for (let added = this.#partitionsCount; added < length; added++) subscription.add(added, 'beginning')
    }
    this.#partitionsCount = length
  }

  /** Asks the leader where these partitions start. */
  #locate(broker: BrokerView, states: readonly PartitionState[], topic: TopicView): void {
    const { calls, metadata } = this.#options.context
    const asked = states.map((state) => this.#begin(state, topic, broker.brokerId))
    const queries = new Map(
      states.map(({ partition, position }) => [partition, querySpecOf(position.start!)!]),
    )
    calls.offsets({ view: metadata.view, topic }, queries).then((results) => {
      for (const one of asked) {
        if (!isCurrent(one)) continue
        const { state } = one
        state.fetch.end()
        const result = results.get(state.partition)!
        if (result instanceof VltavaError) this.#leaderFailed(state, retriableIfCorrupt(result))
        else this.#subscription!.located(state, startOffsetOf(state.position.start!, result))
      }
      this.#progress()
    }, throwUncaught)
  }

  /** The session on this connection. On a new connection a new session asks for every partition again. */
  #sessionWith(brokerId: NodeId, connection: Connection): FetchSessionHandler {
    const found = this.#sessions.get(brokerId)
    if (found?.connection === connection) return found
    if (found !== undefined) this.#drop(found)
    const session = new FetchSessionHandler({ brokerId, connection, id: this.#sessionId })
    this.#sessions.set(brokerId, session)
    return session
  }

  /** Forgets a session whose connection was closed or replaced, once its fetches in flight have ended. */
  #drop(session: FetchSessionHandler): void {
    if (this.#hasFetchInFlight(session)) return
    if (this.#sessions.get(session.brokerId) === session) this.#sessions.delete(session.brokerId)
    for (const asked of session.abandon()) if (isCurrent(asked)) asked.state.fetch.end()
    this.wake()
  }

  #hasFetchInFlight(session: FetchSessionHandler): boolean {
    for (const inFlight of this.#fetches) if (inFlight.session === session) return true
    return false
  }

  /** Sends the next fetch of the session, unless earlier ones or the buffer leave no room for it. */
  #fetch(next: {
    readonly session: FetchSessionHandler
    /** Partitions to add to those that the broker watches. */
    readonly wanted: readonly PartitionState[]
    readonly topic: TopicView
    readonly brokersCount: number
  }): void {
    const { session, wanted, topic, brokersCount } = next
    const { options, assigned } = this.#options
    const takenBytes = this.#takenBytes(session, wanted.length > 0)
    if (takenBytes === null) return
    const limits = { ...options, maxBufferedBytes: assigned?.maxBufferedBytes() ?? options.maxBufferedBytes }
    const shares = causalLimits(limits, {
      // Parked fetches leave half of the buffer free, so that a newly assigned partition does not wait for their end.
      brokersCount: assigned === undefined ? brokersCount : 2 * Math.max(1, brokersCount),
      partitionsCount: this.#subscription!.size,
    })
    const roomBytes = fetchBytes({ ...limits, ...shares, takenBytes })
    if (roomBytes === null) {
      this.#loop.wakeAt(this.#paused.evict(this.#subscription!, this.#nowMs()))
      return
    }
    const isIdle = assigned !== undefined && session.isIdle && wanted.length === 0
    const fitted = session.fitToLink(
      { maxBytes: roomBytes, maxPartitionBytes: shares.maxPartitionBytes },
      options.minBytes,
    )
    const { maxBytes, maxWaitMs } = fetchLimits(options, { roomBytes: fitted.maxBytes, isIdle })
    if (!this.#hasFetchInFlight(session)) session.raiseLimits(fitted.maxPartitionBytes)
    for (const state of wanted) {
      session.add(this.#begin(state, topic, session.brokerId), topic.topicId, fitted.maxPartitionBytes)
    }
    const request = session.nextRequest()
    const inFlight = { session, request, maxBytes, sentAtMs: this.#nowMs() }
    this.#fetches.add(inFlight)
    const body = {
      // Partitions can join a session only after its first answer, and the next assignment may come at any time.
      maxWaitMs: assigned !== undefined && request.number === 1 ? 0 : maxWaitMs,
      minBytes: Math.min(options.minBytes, maxBytes),
      maxBytes,
      partitions: request.stated.map(({ statement }) => statement.body),
      session: request.session,
      forgotten: request.forgotten,
    }
    const { requestTimeoutMs } = options
    const graceMs = session.isFollowerOnly
      ? Math.min(requestTimeoutMs, REPLICA_ANSWER_MAX_MS)
      : requestTimeoutMs
    const endDownload = session.expectsBacklog ? session.connection.link?.beginDownload() : undefined
    session.connection
      .request(fetch, body, { timeoutMs: maxWaitMs + graceMs })
      .then(
        ({ body: answer, payload }) => this.#answered(inFlight, answer, payload),
        (error: unknown) => this.#fetchFailed(inFlight, toVltavaError(error)),
      )
      .then(() => {
        this.#fetches.delete(inFlight)
        endDownload?.()
        // The loop does not see a replaced session, whose broker may still watch partitions.
        if (this.#sessions.get(session.brokerId) !== session) this.#drop(session)
        this.#progress()
      }, throwUncaught)
  }

  /**
   * Bytes in the buffer and of fetches in flight; null when an earlier fetch must be answered first.
   * @param addsPartitions whether the next fetch names partitions that the broker does not watch yet.
   */
  #takenBytes(session: FetchSessionHandler, addsPartitions: boolean): number | null {
    let takenBytes = this.#subscription!.bufferedBytes
    let sessionFetches = 0
    for (const other of this.#fetches) {
      const isSameSession = other.session === session
      if (isSameSession) sessionFetches++
      // The answer to a void fetch is dropped, so it takes no room and holds up no other fetch.
      if (!isStillWanted(other)) continue
      const mayOverlap = isSameSession && session.isOpen && addsPartitions
      if (other.session.brokerId === session.brokerId && !mayOverlap) return null
      takenBytes += other.maxBytes
    }
    return session.isOpen && sessionFetches >= FETCHES_PER_SESSION_MAX ? null : takenBytes
  }

  #answered(inFlight: FetchInFlight, answer: FetchAnswer, payload: Uint8Array): void {
    if (this.#loop.isClosed) return
    const { session, request, sentAtMs } = inFlight
    const { partitions, sessionId, about } = answer
    const payloadBytes = partitions.reduce((sum, { batchesBytes }) => sum + batchesBytes, 0)
    const ends = partitions.map(endsStatement)
    const answered =
      payloadBytes === payload.length ? session.handleResponse(request, { sessionId, about, ends }) : null
    if (answered === null) {
      const detail = `The answer is about ${partitions.length} partitions and ${payloadBytes} bytes; asked were ${request.stated.length}, sent ${payload.length} bytes.`
      this.#fetchFailed(inFlight, new VltavaError('PROTOCOL_VIOLATION', detail))
      return
    }
    session.recordSizes(partitions, payload.length)
    const nowMs = this.#nowMs()
    const cameEarly = payload.length === 0 && nowMs - sentAtMs < this.#options.options.maxWaitMs
    session.isIdle = session.isOpen && payload.length === 0 && !cameEarly
    if (cameEarly) session.notBeforeMs = nowMs + EMPTY_ANSWER_PAUSE_MS
    const frame = new FetchedFrame(payload.length)
    let position = 0
    for (const [i, one] of answered.entries()) {
      const result = partitions[i]!
      const batches = payload.subarray(position, position + result.batchesBytes)
      position += result.batchesBytes
      if (one === null || !isCurrent(one.statement)) continue
      const { state } = one.statement
      // Otherwise the broker goes on watching the partition for the same request.
      const hasEnded = sessionId === null || ends[i] === true
      if (hasEnded) state.fetch.end()
      const succeeded = this.#take(one.statement, result, { batches, frame })
      if (succeeded && cameEarly && hasEnded) state.fetch.retry.waitUntil(nowMs + EMPTY_ANSWER_PAUSE_MS)
    }
  }

  /** Takes the answer about one partition. @returns false when it was an error. */
  #take(asked: PendingRequest, result: PartitionAnswer, fetched: FetchedBytes): boolean {
    const { state, request } = asked
    if (result.error !== null) {
      this.#refused(asked, retriableIfCorrupt(errorOfWire(result.error)), result.logStartOffset)
      return false
    }
    if (result.diverging !== null) {
      this.#diverged(asked, result.diverging)
      return false
    }
    if (!this.#received(asked, fetched)) return false
    const { brokerId, fromReplica } = request
    if (fromReplica && fetched.batches.length > 0 && state.source.servedBy(brokerId)) {
      const { context, options } = this.#options
      const { partition } = state
      context.environment.log.debug('consume-from-replica', { topic: options.topic, partition, brokerId })
    }
    state.fetch.succeeded(result.highWatermark)
    return true
  }

  /** Only a leader's answer may reset the position: the log of another replica may begin and end elsewhere (REP-34). */
  #refused(asked: PendingRequest, error: VltavaError, logStartOffset: Offset): void {
    const { state, request } = asked
    if (error.code !== 'OFFSET_OUT_OF_RANGE' || request.fromReplica) this.#requestFailed(asked, error)
    else this.#errors.outOfRange(this.#subscription!, state, { error, logStartOffset })
  }

  /** Only the leader knows whether records were lost, so the answer of another replica counts as a failure. */
  #diverged(asked: PendingRequest, end: { readonly epoch: LeaderEpoch; readonly endOffset: Offset }): void {
    const { state, request } = asked
    if (!request.fromReplica) {
      this.#errors.diverged(this.#subscription!, state, end)
      return
    }
    const detail = `Broker ${request.brokerId} holds leader epoch ${end.epoch} up to offset ${end.endOffset} only.`
    this.#requestFailed(asked, new VltavaError('LOG_TRUNCATED', detail))
  }

  /** Checks and buffers the batches. @returns false when they are damaged. */
  #received(asked: PendingRequest, { batches, frame }: FetchedBytes): boolean {
    const { cpu } = this.#options.context.environment
    const { state, request } = asked
    const { fetchOffset } = state.position
    try {
      const checked = readFetchedBatches(batches, {
        fetchOffset,
        leaderEpoch: request.leaderEpoch,
        frame,
        cpu,
      })
      this.#subscription!.received(state, checked)
      return true
    } catch (thrown) {
      if (!(thrown instanceof VltavaError)) throw thrown
      this.#requestFailed(asked, thrown)
      return false
    }
  }

  #fetchFailed({ session, request }: FetchInFlight, error: VltavaError): void {
    if (this.#loop.isClosed) return
    for (const asked of session.handleFailure(request)) {
      if (!isCurrent(asked)) continue
      asked.state.fetch.end()
      this.#requestFailed(asked, error)
    }
  }

  #requestFailed({ state, request }: PendingRequest, error: VltavaError): void {
    if (request.fromReplica) this.#errors.replicaFailed(state, request.brokerId, error)
    else this.#leaderFailed(state, error)
  }

  #leaderFailed(state: PartitionState, error: VltavaError): void {
    this.#errors.leaderFailed(this.#subscription!, state, error)
  }

  /** Notes that a request about the partition goes to this broker. */
  #begin(state: PartitionState, topic: TopicView, brokerId: NodeId): PendingRequest {
    const { leader, leaderEpoch } = topic.partitions[state.partition]!
    const request = { brokerId, leaderEpoch, fromReplica: brokerId !== leader }
    state.fetch.begin(request)
    return { state, request }
  }

  #dialFailed({ brokerId }: BrokerView, error: VltavaError): void {
    const { context, options } = this.#options
    const topic = context.metadata.view.topic(options.topic)
    if (this.#subscription === null || topic === null) return
    for (const state of this.#subscription.partitions()) {
      const view = topic.partitions[state.partition]
      const isWaiting = state.phase !== 'failed' && state.fetch.inFlight === null
      if (view === undefined || state.source.brokerId !== brokerId || !isWaiting) continue
      state.fetch.retry.tried(view.leaderEpoch)
      if (view.leader === brokerId) this.#leaderFailed(state, error)
      else this.#errors.replicaFailed(state, brokerId, error)
    }
    this.#options.onProgress()
  }

  /** Ends all reading. */
  #end(error: VltavaError): null {
    this.#fatal = error
    this.#options.onProgress()
    return null
  }

  #progress(): void {
    if (this.#loop.isClosed) return
    this.#options.onProgress()
    this.wake()
  }

  #nowMs(): number {
    return this.#options.context.environment.clock.monotonicMs()
  }
}

/** Whether any part of the answer still counts. */
function isStillWanted({ session, request }: FetchInFlight): boolean {
  if (request.session === null || !session.isOpen)
    return request.stated.some(({ statement }) => isCurrent(statement))
  for (const asked of session.pending) if (isCurrent(asked)) return true
  return false
}

function throwUncaught(error: unknown): never {
  throw error
}
