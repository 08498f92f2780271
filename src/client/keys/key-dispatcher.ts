// Sends the calls by key (appends or gets) of one client. Concurrent calls share requests, but each key is retried by itself, so a key that
// has to wait holds up no other key. A `KeyApi` (append-api.ts or get-api.ts) chooses the broker of a call, sends the request and judges
// the errors. `PendingCalls`, at the end of this file, ends the calls.
//
// The calls of one key wait in a `KeyQueue`. That queue is in one place at a time, which keeps the calls of a key in order:
// - in `#unrouted`, until the loop has chosen its broker;
// - in `#waiting`, for metadata or for the end of a backoff;
// - in the list of a broker, until a request takes its calls;
// - in no list, while that request is in flight, or while a call that contradicts the cached metadata is checked against fresh metadata.

import { WakeTimer } from '../../base/async/deadlines.ts'
import { type Deferred, deferred } from '../../base/async/promises.ts'
import { settledWithin } from '../../base/async/waiting.ts'
import { LinkedQueue, QueueNode } from '../../base/collections.ts'
import { ResponseTimes } from '../../base/pacing.ts'
import type { Connection } from '../../io/net/connection.ts'
import { type ErrorName, toVltavaError, VltavaError } from '../../model/errors.ts'
import type { NodeId } from '../../model/ids.ts'
import { KEY_RETRY_EVENT, KEYS_PER_REQUEST_MAX } from '../../model/keys.ts'
import { DISTANT_BROKER_MIN_MS } from '../../model/limits.ts'
import type { ClientContext } from '../cluster/client-context.ts'
import {
  type BrokerView,
  noLeaderError,
  UNKNOWN_TOPIC_WAIT_MS,
  unknownTopicError,
} from '../cluster/cluster-view.ts'
import { retryAction, retryDelayMs } from '../cluster/retry.ts'
import { WorkLoop } from '../cluster/work-loop.ts'
import { abortedError } from '../common/abort.ts'
import { closedError } from '../common/options.ts'
import { Throttles } from '../producer/flow-control.ts'
import {
  type KeyApi,
  type KeyCall,
  type MetadataCheck,
  type SentCall,
  type Target,
  withDefinite,
} from './key-call.ts'

/** The usual limit of requests in flight to one broker. Further calls wait, and then share a request. */
const REQUESTS_IN_FLIGHT = 4
/** Each time this long has passed, one more request may exceed that limit, so that a stalled partition does not block its whole broker. */
const EXTRA_REQUEST_AFTER_MS = 250
const REQUESTS_IN_FLIGHT_MAX = 64
/** A distant broker gets extra requests sooner, or calls would wait for most of a round trip. */
const REQUESTS_PER_ROUND_TRIP_MAX = 16

/**
 * A replicated write costs the brokers as much as dozens of appends in it. So while a request with at least this many appends is in flight,
 * small requests wait for all responses, and then leave together and share their fsyncs. They wait at most a millisecond for each append in
 * that request, so that a slow link still gets several requests in flight. An API can set another minimum.
 */
const LINGER_CALLS_MIN = 8
const LINGER_MAX_MS = 20

/** The pending calls are split over two requests only beyond this many. For fewer, a second request costs more than it gains. */
const UNSPLIT_CALLS_MAX = 64

/** A larger call is sent alone. */
const REQUEST_MAX_BYTES = 1024 * 1024

/** A request that takes longer makes the client look for a new leader. A replaced leader has this long to respond. */
const LEADER_CHECK_INTERVAL_MS = 500

/** Backoffs end at multiples of this time, so that retries share requests, and one scan of the waiting keys resumes many of them. */
const BACKOFF_GRID_MS = 10

/**
 * The causes of these errors end without a change of metadata that would cut the backoff short. So their backoff stops growing early, at
 * 100 ms by default.
 */
const POLLED_ERRORS: ReadonlySet<ErrorName> = new Set<ErrorName>([
  'KEY_INDEX_LOADING',
  'KEY_IN_TRANSACTION',
  'REPLICA_BEHIND',
])
const POLL_BACKOFF_STEPS_MAX = 2

interface Request<Call, Result> {
  readonly queues: KeyQueue<Call, Result>[]
  readonly calls: SentCall<Call, Result>[]
  readonly sentAtMs: number
  sizeBytes: number
  deadlineMs: number
  checkAtMs: number
  isLeaderReplaced: boolean
}

interface BrokerState<Call, Result> {
  readonly queues: LinkedQueue<KeyQueue<Call, Result>>
  readonly requests: Set<Request<Call, Result>>
  readonly responseTimes: ResponseTimes
  lastSentAtMs: number
}

export class KeyDispatcher<Call extends KeyCall, Result> {
  readonly pending: PendingCalls<Call, Result>
  readonly #context: ClientContext
  readonly #api: KeyApi<Call, Result>
  readonly #loop: WorkLoop
  readonly #throttles: Throttles | null
  readonly #unrouted = new LinkedQueue<KeyQueue<Call, Result>>()
  readonly #waiting = new LinkedQueue<KeyQueue<Call, Result>>()
  readonly #brokers = new Map<NodeId, BrokerState<Call, Result>>()
  #nextBackoffEndMs = Number.POSITIVE_INFINITY

  constructor(context: ClientContext, api: KeyApi<Call, Result>) {
    this.#context = context
    this.#api = api
    this.pending = new PendingCalls(context)
    this.#throttles = this.#writes
      ? new Throttles(context.environment, () => this.#loop.wake(), api.api.key)
      : null
    this.#loop = new WorkLoop(context, {
      run: (nowMs, metadataUpdated) => this.#run(nowMs, metadataUpdated),
      onDialFailed: (broker, error) => {
        for (const queue of valuesOf(this.#stateOf(broker).queues)) this.#couldNotSend(queue, error)
      },
    })
  }

  /** Throws ABORTED or BUFFER_FULL; other errors reject. */
  submit(call: Call): Promise<Result> {
    const { queue, inQueue, result } = this.pending.add(call)
    if (queue.calls.first === inQueue) queue.moveTo(this.#unrouted)
    this.#loop.wake()
    return result.promise
  }

  /** Waits for the calls in progress, and then fails the rest. */
  async close(timeoutMs: number): Promise<void> {
    if (timeoutMs > 0 && !this.pending.isEmpty)
      await settledWithin(this.#context.environment.clock, [this.pending.drained()], timeoutMs)
    this.#loop.close()
    this.#throttles?.close()
    this.pending.rejectAll(closedError('client'))
  }

  get #writes(): boolean {
    return this.#api.api.effect === 'change'
  }

  /** One run of the loop: routes the unrouted keys to their brokers, sends what is due, and checks the leaders of slow requests. */
  #run(nowMs: number, metadataUpdated: boolean): void {
    if (metadataUpdated)
      for (const { queues } of this.#brokers.values())
        for (const queue of valuesOf(queues)) queue.moveTo(this.#unrouted)
    if (metadataUpdated || nowMs >= this.#nextBackoffEndMs) this.#resumeWaiting(nowMs, metadataUpdated)
    while (this.#unrouted.first !== null) this.#route(this.#unrouted.first.value, nowMs)
    const lingerEndMs = this.#lingerEndMs(nowMs)
    for (const [brokerId, state] of this.#brokers) {
      this.#sendQueued(state, nowMs, lingerEndMs)
      for (const request of state.requests) this.#checkLeaders(brokerId, request, nowMs)
    }
    if (this.#unrouted.first !== null) this.#loop.wake()
    this.#loop.wakeAt(this.#nextBackoffEndMs)
  }

  #resumeWaiting(nowMs: number, metadataUpdated: boolean): void {
    this.#nextBackoffEndMs = Number.POSITIVE_INFINITY
    for (const queue of valuesOf(this.#waiting)) {
      if (metadataUpdated && (queue.target === null || this.#hasNewLeader(queue.target))) {
        this.#failIfTopicIsMissing(queue, nowMs)
        queue.failures = 0
        queue.notBeforeMs = 0
      }
      this.#requeue(queue, nowMs)
    }
  }

  #failIfTopicIsMissing({ topic: { name }, calls }: KeyQueue<Call, Result>, nowMs: number): void {
    const { view, bootstrapFailure } = this.#context.metadata
    if (view.topic(name) !== null) return
    const unknown = view.unknownTopic(name)
    const error =
      unknown === null
        ? bootstrapFailure
        : unknownTopicError(name, { unknown, nowMs, waitMs: UNKNOWN_TOPIC_WAIT_MS })
    if (error !== null) for (const pending of valuesOf(calls)) this.pending.reject(pending, error)
  }

  #hasNewLeader({ topic, partition }: Target): boolean {
    const latest = this.#context.metadata.view.topic(topic.name)
    return (
      latest?.topicId !== topic.topicId ||
      latest.partitions[partition]?.leaderEpoch !== topic.partitions[partition]!.leaderEpoch
    )
  }

  #requeue(queue: KeyQueue<Call, Result>, nowMs: number): void {
    const mustWait = queue.notBeforeMs > nowMs
    queue.moveTo(mustWait ? this.#waiting : this.#unrouted)
    if (mustWait) this.#nextBackoffEndMs = Math.min(this.#nextBackoffEndMs, queue.notBeforeMs)
  }

  /** Moves the queue out of `#unrouted`, by its first call. If routing fails that call, the queue stays, and its next call is routed. */
  #route(queue: KeyQueue<Call, Result>, nowMs: number): void {
    const { metadata } = this.#context
    const { name } = queue.topic
    const topic = metadata.view.topic(name)
    if (topic === null) {
      queue.target = null
      queue.lastError = metadata.view.unknownTopic(name)?.error ?? queue.lastError
      queue.notBeforeMs = Number.POSITIVE_INFINITY
      queue.moveTo(this.#waiting)
      metadata.requestTopic(name)
      return
    }
    metadata.refreshIfOld(topic, nowMs)
    const first = queue.calls.first!.value
    const target = this.#targetOf(first, topic)
    if (target === null) return
    if (typeof target === 'function') {
      this.#awaitCheck(first, target())
      return
    }
    queue.target = target
    queue.routedCall = first
    if (target.broker === null)
      this.#couldNotSend(queue, noLeaderError(metadata.view, name, target.partition))
    else queue.moveTo(this.#stateOf(target.broker).queues)
  }

  /**
   * Where the call must go. A function in place of a target means that the call contradicts the cached metadata; the function checks it
   * against fresh metadata. Returns null if routing has failed the call.
   */
  #targetOf(pending: PendingCall<Call, Result>, topic: Target['topic']): Target | MetadataCheck | null {
    try {
      return this.#api.route(pending.call, topic, pending.unconfirmedAttempts > 0)
    } catch (thrown) {
      this.pending.reject(pending, toVltavaError(thrown))
      return null
    }
  }

  #awaitCheck(pending: PendingCall<Call, Result>, check: Promise<unknown>): void {
    const { queue } = pending
    queue.moveTo(null)
    queue.target = null
    const release = (): void => this.#release([queue])
    check
      .then(
        // The check has passed, so the cache is stale. Its refresh ends this backoff.
        () => this.#backOff(queue, Number.POSITIVE_INFINITY),
        (thrown: unknown) => this.pending.reject(pending, toVltavaError(thrown)),
      )
      .then(release, release)
  }

  #stateOf({ brokerId }: BrokerView): BrokerState<Call, Result> {
    let state = this.#brokers.get(brokerId)
    if (state === undefined) {
      state = {
        queues: new LinkedQueue(),
        requests: new Set(),
        responseTimes: new ResponseTimes(),
        lastSentAtMs: 0,
      }
      this.#brokers.set(brokerId, state)
    }
    return state
  }

  /** Until when small requests wait for the large ones in flight (see `LINGER_CALLS_MIN`). */
  #lingerEndMs(nowMs: number): number {
    const { lingerCallsMin = LINGER_CALLS_MIN } = this.#api
    let endMs = nowMs
    for (const { requests } of this.#brokers.values())
      for (const { calls, sizeBytes, sentAtMs } of requests) {
        // Waiting would not make full requests larger.
        const isFull = calls.length === KEYS_PER_REQUEST_MAX || sizeBytes > REQUEST_MAX_BYTES / 2
        if (calls.length >= lingerCallsMin && !isFull)
          endMs = Math.max(endMs, sentAtMs + Math.min(LINGER_MAX_MS, calls.length))
      }
    return endMs
  }

  #sendQueued(state: BrokerState<Call, Result>, nowMs: number, lingerEndMs: number): void {
    while (state.queues.first !== null && state.requests.size < REQUESTS_IN_FLIGHT_MAX) {
      const broker = state.queues.first.value.target!.broker!
      const connection = this.#context.connections.connectedTo(broker)
      if (connection === null) {
        this.#loop.dial(broker)
        return
      }
      // Each wait replaces the one before: the linger of a small request, the gap before an extra request, and a quota's throttle.
      let notBeforeMs = hasAtLeast(state.queues, UNSPLIT_CALLS_MAX) ? nowMs : lingerEndMs
      if (state.requests.size >= REQUESTS_IN_FLIGHT)
        notBeforeMs = state.lastSentAtMs + extraRequestAfterMs(state.responseTimes)
      if (this.#throttles?.allowedInFlightBytes(connection, nowMs) === 0)
        notBeforeMs = this.#throttles.nextThrottleEndMs(nowMs)
      if (notBeforeMs > nowMs) {
        this.#loop.wakeAt(notBeforeMs)
        return
      }
      const request = this.#fillRequest(state, nowMs)
      if (request.calls.length > 0) this.#send(connection, state, request, nowMs)
    }
  }

  #fillRequest({ queues }: BrokerState<Call, Result>, nowMs: number): Request<Call, Result> {
    const request: Request<Call, Result> = {
      queues: [],
      calls: [],
      sentAtMs: nowMs,
      sizeBytes: 0,
      deadlineMs: nowMs,
      checkAtMs: nowMs + LEADER_CHECK_INTERVAL_MS,
      isLeaderReplaced: false,
    }
    // With all calls in one request, the client and the broker would take turns instead of working at once.
    const share = Math.max(UNSPLIT_CALLS_MAX, this.pending.count / 2)
    while (queues.first !== null && request.calls.length < share) {
      const queue = queues.first.value
      const countBefore = request.calls.length
      if (!hasRoom(request, queue.calls.first!.value.call)) break
      this.#addCalls(request, queue, nowMs)
      const isSent = request.calls.length > countBefore
      queue.moveTo(isSent ? null : this.#unrouted)
      if (isSent) request.queues.push(queue)
    }
    return request
  }

  /** Adds the first calls of the queue, as far as they fit and go to its partition. */
  #addCalls(request: Request<Call, Result>, queue: KeyQueue<Call, Result>, nowMs: number): void {
    const target = queue.target!
    for (let node = queue.calls.first; node !== null && hasRoom(request, node.value.call); ) {
      const pending = node.value
      const { sizeBytes, limits } = pending.call
      node = node.next
      // Do not send a call after its deadline. After a freeze of the process, compaction may have removed the record of an earlier attempt,
      // by which the leader would recognize the retry.
      if (limits.deadlineMs <= nowMs) {
        this.pending.expire(pending)
        continue
      }
      const own = pending === queue.routedCall ? target : this.#targetOf(pending, target.topic)
      if (own === null) continue
      if (typeof own === 'function' || own.partition !== target.partition) return
      if (this.#writes) pending.unconfirmedAttempts++
      request.calls.push(this.#toSentCall(pending))
      request.sizeBytes += sizeBytes
      request.deadlineMs = Math.max(request.deadlineMs, limits.deadlineMs)
    }
  }

  /**
   * The handle through which the API reports a call's outcome. A failure's `effect` is `none` if this attempt wrote nothing, `never` if no
   * earlier attempt did either, and otherwise `unknown`. `unconfirmedAttempts` counts the attempts that may have written.
   */
  #toSentCall(pending: PendingCall<Call, Result>): SentCall<Call, Result> {
    const { call, queue } = pending
    return {
      call,
      target: queue.target!,
      // The count includes this attempt.
      mayBeStored: pending.unconfirmedAttempts > 1,
      succeed: (result) => {
        queue.failures = 0
        queue.lastError = null
        this.pending.resolve(pending, result)
      },
      fail: (error, effect) => {
        if (effect === 'never') pending.unconfirmedAttempts = 0
        else if (effect === 'none' && this.#writes) pending.unconfirmedAttempts--
        this.#handleFailure(pending, error)
      },
    }
  }

  #send(
    connection: Connection,
    state: BrokerState<Call, Result>,
    request: Request<Call, Result>,
    nowMs: number,
  ): void {
    state.requests.add(request)
    state.lastSentAtMs = nowMs
    this.#api.send(connection, request.calls, Math.ceil(request.deadlineMs - nowMs)).then(
      (reportOutcomes) => {
        if (!state.requests.delete(request)) return
        reportOutcomes()
        // A retriable error comes back without a write, and so faster than any success can.
        if (request.queues.every(({ lastError }) => lastError === null))
          state.responseTimes.add(this.#context.environment.clock.monotonicMs() - nowMs)
        this.#release(request.queues)
      },
      (thrown: unknown) => this.#failRequest(state, request, toVltavaError(thrown)),
    )
  }

  #failRequest(state: BrokerState<Call, Result>, request: Request<Call, Result>, error: VltavaError): void {
    if (!state.requests.delete(request)) return
    const effect = error.definite && error.code !== 'PROTOCOL_VIOLATION' ? 'none' : 'unknown'
    for (const sent of request.calls) sent.fail(error, effect)
    this.#release(request.queues)
  }

  /**
   * Gives up a request whose broker is no longer the leader: one check notes the new leader, and the next fails the request. A paused or
   * isolated leader neither responds nor closes its connection.
   */
  #checkLeaders(brokerId: NodeId, request: Request<Call, Result>, nowMs: number): void {
    const { metadata } = this.#context
    if (nowMs >= request.checkAtMs) {
      if (request.isLeaderReplaced) {
        const detail = `Broker ${brokerId} was replaced as the leader while the request was in flight, and did not respond.`
        const error = new VltavaError('NOT_LEADER_OR_FOLLOWER', detail, { definite: false })
        this.#failRequest(this.#brokers.get(brokerId)!, request, error)
        return
      }
      request.isLeaderReplaced = request.calls.some(({ target: { topic, partition } }) => {
        const latest = metadata.view.topic(topic.name)?.partitions[partition]
        return topic.partitions[partition]!.leader === brokerId && (latest?.leader ?? brokerId) !== brokerId
      })
      request.checkAtMs = nowMs + LEADER_CHECK_INTERVAL_MS
      metadata.requestRefresh(brokerId)
    }
    this.#loop.wakeAt(request.checkAtMs)
  }

  #couldNotSend(queue: KeyQueue<Call, Result>, error: VltavaError): void {
    this.#handleFailure(queue.calls.first!.value, error)
    this.#requeue(queue, this.#context.environment.clock.monotonicMs())
  }

  /**
   * Applies the API's decision: `fail` rejects the call, `back-off` delays its key, and `repeat` does not. A key whose new leader is known
   * is not delayed either. The caller must requeue the key's queue.
   */
  #handleFailure(pending: PendingCall<Call, Result>, error: VltavaError): void {
    if (pending.hasEnded) return
    const { queue, call } = pending
    const target = queue.target!
    const action = this.#api.afterFailure?.(call, error, target) ?? (error.retriable ? 'back-off' : 'fail')
    if (action === 'fail') this.pending.reject(pending, error)
    // Only the error of a key's first call decides the backoff, because the errors of its later calls follow from it.
    if (queue.calls.first !== pending.inQueue) return
    // The last attempt has little time, and its timeout must not hide the cause of the retries.
    if (error.code !== 'REQUEST_TIMED_OUT' || queue.lastError === null) queue.lastError = error
    if (this.#hasNewLeader(target)) return
    const isPolled = POLLED_ERRORS.has(error.code)
    if (!isPolled && retryAction(error) === 'refresh')
      this.#context.metadata.requestRefresh(target.broker?.brokerId ?? null)
    if (action !== 'back-off') return
    this.#backOff(queue, isPolled ? POLL_BACKOFF_STEPS_MAX : Number.POSITIVE_INFINITY)
    const fields = { topic: call.topic, failures: queue.failures, code: error.code, detail: error.message }
    this.#context.environment.log.debug(KEY_RETRY_EVENT, fields)
  }

  #backOff(queue: KeyQueue<Call, Result>, stepsMax: number): void {
    const { settings, environment } = this.#context
    const delayMs = retryDelayMs(Math.min(++queue.failures, stepsMax), settings, environment.random)
    const endMs = environment.clock.monotonicMs() + Math.max(1, delayMs)
    queue.notBeforeMs = Math.ceil(endMs / BACKOFF_GRID_MS) * BACKOFF_GRID_MS
  }

  #release(queues: readonly KeyQueue<Call, Result>[]): void {
    const nowMs = this.#context.environment.clock.monotonicMs()
    for (const queue of queues) this.#requeue(queue, nowMs)
    this.#loop.wake()
  }
}

function hasAtLeast<T>(list: LinkedQueue<T>, count: number): boolean {
  let node = list.first
  for (let i = 1; i < count && node !== null; i++) node = node.next
  return node !== null
}

function hasRoom<Call extends KeyCall, Result>(
  { calls, sizeBytes }: Request<Call, Result>,
  call: KeyCall,
): boolean {
  return (
    calls.length === 0 ||
    (calls.length < KEYS_PER_REQUEST_MAX &&
      sizeBytes + call.sizeBytes <= REQUEST_MAX_BYTES &&
      call.isErasure === calls[0]!.call.isErasure)
  )
}

function extraRequestAfterMs(responseTimes: ResponseTimes): number {
  return responseTimes.isDistant(DISTANT_BROKER_MIN_MS)
    ? Math.min(EXTRA_REQUEST_AFTER_MS, responseTimes.gapMs(REQUESTS_PER_ROUND_TRIP_MAX))
    : EXTRA_REQUEST_AFTER_MS
}

/** The memory limit of one dispatcher, so appends and gets each have their own. It allows about 100,000 small calls at once. */
const PENDING_MAX_BYTES = 128 * 1024 * 1024
/** The objects and promises of one call. */
const CALL_OVERHEAD_BYTES = 1024

/** Metadata stays cached between calls for this many topics. */
const IDLE_TOPICS_MAX = 500

/** Finding the expired calls visits all of them, so it happens at most this often. */
const EXPIRY_INTERVAL_MS = 20

interface TopicCalls<Call, Result> {
  readonly name: string
  readonly queues: Map<string, KeyQueue<Call, Result>>
  callsCount: number
}

/**
 * The calls of one key (`orderKey`), which are sent in order. A call without an order key has a queue of its own. The dispatcher moves a
 * queue between its lists as a whole, so a key that waits holds up no other.
 */
class KeyQueue<Call, Result> {
  readonly calls = new LinkedQueue<PendingCall<Call, Result>>()
  readonly topic: TopicCalls<Call, Result>
  readonly #node: QueueNode<KeyQueue<Call, Result>> = new QueueNode(this)
  #list: LinkedQueue<KeyQueue<Call, Result>> | null = null
  /** Where its first call was last routed to. */
  target: Target | null = null
  /** The call for which `target` was chosen. */
  routedCall: PendingCall<Call, Result> | null = null
  failures = 0
  /** When the backoff after a failure ends; Infinity while the queue waits for its topic's metadata. */
  notBeforeMs = 0
  lastError: VltavaError | null = null

  constructor(topic: TopicCalls<Call, Result>) {
    this.topic = topic
  }

  /** An empty queue joins no list, and is never used again. */
  moveTo(list: LinkedQueue<KeyQueue<Call, Result>> | null): void {
    this.#list?.delete(this.#node)
    this.#list = this.calls.first === null ? null : list
    this.#list?.add(this.#node)
  }
}

class PendingCall<Call, Result> {
  readonly call: Call
  readonly queue: KeyQueue<Call, Result>
  readonly result: Deferred<Result> = deferred()
  readonly inQueue: QueueNode<PendingCall<Call, Result>> = new QueueNode(this)
  readonly inAll: QueueNode<PendingCall<Call, Result>> = new QueueNode(this)
  /** Attempts to write that are in flight, or ended with an unknown outcome. */
  unconfirmedAttempts = 0
  stopListening: (() => void) | null = null

  constructor(call: Call, queue: KeyQueue<Call, Result>) {
    this.call = call
    this.queue = queue
  }

  get hasEnded(): boolean {
    return !this.inAll.isQueued
  }
}

/**
 * The calls that have not ended yet. It keeps the calls of each key in order, limits their memory, and ends them at their deadline or
 * abort. It also decides whether an error is *definite*, which promises that the call had no effect: only if no attempt may have written
 * anything.
 */
class PendingCalls<Call extends KeyCall, Result> {
  readonly #context: ClientContext
  readonly #all = new LinkedQueue<PendingCall<Call, Result>>()
  readonly #topics = new Map<string, TopicCalls<Call, Result>>()
  readonly #timer: WakeTimer
  #count = 0
  #sizeBytes = 0
  #drained: Deferred<void> | null = null

  constructor(context: ClientContext) {
    this.#context = context
    this.#timer = new WakeTimer(context.environment.clock, () => this.#expireAll())
  }

  get count(): number {
    return this.#count
  }

  get isEmpty(): boolean {
    return this.#all.first === null
  }

  hasCalls(topic: string): boolean {
    return this.#count > 0 && (this.#topics.get(topic)?.callsCount ?? 0) > 0
  }

  /** Resolves when the present calls with these order keys have ended; null if there are none. */
  whenEnded(topic: string, orderKeys: Iterable<string>): Promise<unknown> | null {
    const calls = [...orderKeys].flatMap((orderKey) => {
      const queue = this.#topics.get(topic)?.queues.get(orderKey)
      return queue === undefined ? [] : valuesOf(queue.calls)
    })
    return calls.length === 0 ? null : Promise.allSettled(calls.map(({ result }) => result.promise))
  }

  lastErrorOf(topic: string, orderKey: string): VltavaError | null {
    return this.#topics.get(topic)?.queues.get(orderKey)?.lastError ?? null
  }

  /** @throws VltavaError ABORTED, BUFFER_FULL */
  add(call: Call): PendingCall<Call, Result> {
    const { orderKey, sizeBytes } = call
    const { method, signal, deadlineMs } = call.limits
    if (signal?.aborted) throw abortedError(signal, { call: method })
    if (this.#sizeBytes + sizeBytes + CALL_OVERHEAD_BYTES > PENDING_MAX_BYTES) {
      const detail = `${method}: the calls in progress have reached their limit of ${PENDING_MAX_BYTES} bytes. Await some before you start more.`
      throw new VltavaError('BUFFER_FULL', detail)
    }
    const topic = this.#topics.get(call.topic) ?? this.#addTopic(call.topic)
    const queue = (orderKey === null ? undefined : topic.queues.get(orderKey)) ?? new KeyQueue(topic)
    if (orderKey !== null) topic.queues.set(orderKey, queue)
    const pending = new PendingCall(call, queue)
    queue.calls.add(pending.inQueue)
    this.#all.add(pending.inAll)
    topic.callsCount++
    this.#count++
    this.#sizeBytes += sizeBytes + CALL_OVERHEAD_BYTES
    this.#timer.arm(deadlineMs)
    if (signal !== null)
      pending.stopListening = this.#context.abortListeners.add(signal, () => {
        const possibleEffect = pending.unconfirmedAttempts > 0 ? 'the records may still be stored' : undefined
        if (this.#remove(pending))
          pending.result.reject(abortedError(signal, { call: method, possibleEffect }))
      })
    return pending
  }

  resolve(pending: PendingCall<Call, Result>, result: Result): void {
    if (this.#remove(pending)) pending.result.resolve(result)
  }

  reject(pending: PendingCall<Call, Result>, error: VltavaError): void {
    if (this.#remove(pending)) pending.result.reject(withDefinite(error, pending.unconfirmedAttempts === 0))
  }

  expire(pending: PendingCall<Call, Result>): void {
    const { topic, limits } = pending.call
    const cause = pending.queue.lastError ?? this.#context.metadata.lastFailure ?? undefined
    const reason = cause === undefined ? 'No broker has responded.' : `The last error: ${cause.message}`
    const detail = `${limits.method}: timed out on topic "${topic}". ${reason}`
    this.reject(pending, new VltavaError(cause?.code ?? 'REQUEST_TIMED_OUT', detail, { cause }))
  }

  /** Resolves when the last call ends. There must be one. */
  drained(): Promise<void> {
    this.#drained ??= deferred()
    return this.#drained.promise
  }

  rejectAll(error: VltavaError): void {
    while (this.#all.first !== null) this.reject(this.#all.first.value, error)
  }

  #addTopic(name: string): TopicCalls<Call, Result> {
    const topic = { name, queues: new Map(), callsCount: 0 }
    this.#topics.set(name, topic)
    this.#context.metadata.retain(name)
    return topic
  }

  #remove(pending: PendingCall<Call, Result>): boolean {
    if (pending.hasEnded) return false
    const { metadata } = this.#context
    const { queue, call } = pending
    const { topic } = queue
    pending.stopListening?.()
    this.#all.delete(pending.inAll)
    this.#count--
    this.#sizeBytes -= call.sizeBytes + CALL_OVERHEAD_BYTES
    queue.calls.delete(pending.inQueue)
    if (queue.calls.first === null) {
      queue.moveTo(null)
      if (call.orderKey !== null) topic.queues.delete(call.orderKey)
    }
    if (--topic.callsCount > 0) return true
    if (this.#topics.size > IDLE_TOPICS_MAX || metadata.view.topic(topic.name) === null) {
      this.#topics.delete(topic.name)
      metadata.release(topic.name)
    }
    if (this.isEmpty) {
      this.#timer.cancel()
      this.#drained?.resolve()
    }
    return true
  }

  #expireAll(): void {
    const nowMs = this.#context.environment.clock.monotonicMs()
    let nextMs = Number.POSITIVE_INFINITY
    for (const pending of valuesOf(this.#all)) {
      const { deadlineMs } = pending.call.limits
      if (deadlineMs <= nowMs) this.expire(pending)
      else nextMs = Math.min(nextMs, deadlineMs)
    }
    this.#timer.arm(Math.max(nextMs, nowMs + EXPIRY_INTERVAL_MS))
  }
}

/** A copy, so that the loop over it can change the list. */
function valuesOf<T>(list: LinkedQueue<T>): T[] {
  const values: T[] = []
  for (let node = list.first; node !== null; node = node.next) values.push(node.value)
  return values
}
