// A `Call` is one invocation of a client method, which may send several requests. It owns the method's deadline, its abort signal and its
// retries. A `Route` finds the broker for each attempt. Below the class are the routes to any broker, the controller, one given broker and
// a partition's leader, and the metadata lookups that they need. A `Coordinator` is a route too.
//
// The call also tracks the requests that change something (*changes*). A change whose response was lost may have been applied, so the
// method's error is `definite` only if every change that it sent was refused. A method can split off *parts* (`within`, `renewed`), which
// have their own deadlines but share that knowledge.

import { ProcessFreezeDetector } from '../../base/async/deadlines.ts'
import type { InterruptibleSleep } from '../../base/async/waiting.ts'
import type { AnyApi, Api } from '../../formats/protocol/api.ts'
import type { Connection } from '../../io/net/connection.ts'
import { tlsFailureCause } from '../../io/net/tls.ts'
import { type ErrorName, toVltavaError, VltavaError } from '../../model/errors.ts'
import type { LeaderEpoch, PartitionIndex, TopicId } from '../../model/ids.ts'
import { type CallAbort, CHANGE_WAS_SENT, neverAborted } from '../common/abort.ts'
import { requireOwnRequest } from '../common/environment.ts'
import { closedError } from '../common/options.ts'
import { type BrokerAddress, type MetadataOptions, metadataRequest } from './any-broker.ts'
import type { ClientContext } from './client-context.ts'
import {
  ClusterView,
  leaderOf,
  type MetadataResponse,
  noLeaderError,
  type TopicView,
  UNKNOWN_TOPIC_WAIT_MS,
  unknownTopicError,
} from './cluster-view.ts'
import { brokerTimeoutMs, retryDelayMs } from './retry.ts'
import { requirePartitionExists } from './start-position.ts'

export interface RetryPolicy {
  /** Default: the error is `retriable`. */
  readonly mayRetry?: (error: VltavaError) => boolean
  /** The backoff stops growing at this attempt. */
  readonly backoffStepsMax?: number
  /** Waking it ends a backoff, and stopping it ends the retries. Default: the client's. */
  readonly backoffSleeper?: InterruptibleSleep
}

/** Finds the broker for a request, and forgets it when it fails. */
export interface Route<Target = unknown> {
  readonly retryPolicy?: RetryPolicy
  /** Resolves to the error of a failed attempt. Rejects if a lookup failed for good, after retries of its own. */
  attempt<T>(
    call: Call,
    use: (connection: Connection, timeoutMs: number, target: Target) => Promise<T>,
  ): Promise<T | VltavaError>
}

/** A request without the broker's timeout, which each attempt derives from its own. */
export type RequestBody<Request> = Omit<NoInfer<Request>, 'timeoutMs'>

export interface Attempt<Target = unknown> {
  /** Do not send a change directly on this connection. It must go through `send`, or the call does not learn of it. */
  readonly connection: Connection
  readonly timeoutMs: number
  /** What the route has looked up, such as the topic id and leader epoch of `toLeader`; null if it has nothing. */
  readonly target: Target
  /** Whether an earlier attempt reached a broker. */
  readonly isRetry: boolean
  readonly send: <Request, Response>(
    api: Api<Request, Response>,
    body: RequestBody<Request>,
  ) => Promise<Response>
}

/** What all parts of one call share. */
interface CallState {
  /** Measures how long the process was paused, which extends the deadline. It runs only during retry loops, so a call needs no closing. */
  readonly freezeDetector: ProcessFreezeDetector
  retryLoops: number
  /** The number of attempts that sent a change, and are in flight or failed with an unknown outcome. */
  unconfirmedChanges: number
  hasConfirmedChange: boolean
  hasEnded: boolean
}

export class Call {
  readonly context: ClientContext
  /** Every wait of the call must go through `abort.step`, or it would continue after the signal has aborted. */
  readonly abort: CallAbort
  readonly #timeoutMs: number
  readonly #state: CallState
  /** The deadline on a clock that stands still while the process is frozen. */
  readonly #unfrozenDeadlineMs: number

  constructor(
    context: ClientContext,
    timeoutMs: number = context.settings.requestTimeoutMs,
    abort: CallAbort = neverAborted(),
    parent?: Call,
  ) {
    requireOwnRequest(context)
    const { clock } = context.environment
    this.context = context
    this.abort = abort
    this.#timeoutMs = timeoutMs
    this.#state = parent
      ? parent.#state
      : {
          freezeDetector: new ProcessFreezeDetector(clock),
          retryLoops: 0,
          unconfirmedChanges: 0,
          hasConfirmedChange: false,
          hasEnded: false,
        }
    this.#unfrozenDeadlineMs = clock.monotonicMs() + timeoutMs - this.#state.freezeDetector.frozenMs
  }

  get view(): ClusterView {
    return this.context.metadata.view
  }

  /** On the monotonic clock. It moves by the time that the process was frozen. */
  get deadlineMs(): number {
    return this.#unfrozenDeadlineMs + this.#state.freezeDetector.frozenMs
  }

  /** At least 1, so that it can be a timeout. */
  get remainingMs(): number {
    return Math.max(1, Math.ceil(this.#leftMs))
  }

  get isExpired(): boolean {
    return this.#leftMs <= 0
  }

  /** If true, a refusal such as "not found" may be the result of this call's own earlier attempt. */
  get hasUnconfirmedChange(): boolean {
    return this.#state.unconfirmedChanges > 0
  }

  /** A part of this call that ends after `timeoutMs`, or at the call's deadline if that is earlier. */
  within(timeoutMs: number): Call {
    return this.renewed(Math.min(timeoutMs, this.#leftMs))
  }

  /** A part of this call whose timeout starts now, for methods whose timeout applies to each request. */
  renewed(timeoutMs: number = this.#timeoutMs, abort: CallAbort = this.abort): Call {
    return new Call(this.context, timeoutMs, abort, this)
  }

  /**
   * Runs the whole of a method that changes something. Whichever step fails, the error is `definite` only if every change that was
   * sent has been refused. Nothing is sent afterwards.
   * @param alreadyDoneError how the cluster refuses the retry of a change that it has applied
   */
  async run<T>(method: (call: Call) => Promise<T>, alreadyDoneError?: ErrorName): Promise<T> {
    try {
      return await method(this)
    } catch (thrown) {
      const mayHaveChanged = this.hasUnconfirmedChange || this.#state.hasConfirmedChange
      if (!(mayHaveChanged && thrown instanceof VltavaError)) throw thrown
      if (thrown.code === 'ABORTED') this.abort.throwIfAborted(CHANGE_WAS_SENT)
      throw this.hasUnconfirmedChange ? this.withUnknownOutcome(thrown, alreadyDoneError) : indefinite(thrown)
    } finally {
      this.#state.hasEnded = true
    }
  }

  /** Says in the error that an attempt may have been applied, if so. Errors that a method returns in its result need this too. */
  withUnknownOutcome(error: VltavaError, alreadyDoneError?: ErrorName): VltavaError {
    // An error that is neither definite nor retriable needs no addition, because it already reports an unknown outcome.
    if (!this.hasUnconfirmedChange || !(error.definite || error.retriable)) return error
    const outcome =
      error.code === alreadyDoneError
        ? "An earlier attempt of this call was not answered, so it may have been this call's doing."
        : 'The outcome is unknown: an attempt was not answered, and may have been carried out.'
    return indefinite(error, `${error.message} ${outcome}`)
  }

  /** Sends a request, with the retries that the route allows. Throws the first error that is not retried. */
  send<Request, Response>(
    api: Api<Request, Response>,
    body: RequestBody<Request>,
    route: Route,
  ): Promise<Response> {
    return this.exchange(route, ({ send }) => send(api, body))
  }

  /**
   * Like `send`, for a request that depends on its target, or a response that can hold an error.
   * @param exchange makes one attempt. Once it has sent a change, a `definite` error from it means that the change was refused.
   */
  exchange<Target, T>(route: Route<Target>, exchange: (attempt: Attempt<Target>) => Promise<T>): Promise<T> {
    let attempts = 0
    return this.retry(async () => {
      let isOver = false
      const result = await route.attempt(this, (connection, timeoutMs, target) =>
        // An attempt that was given up while it was connecting must not be sent after the outcome has been reported.
        isOver || this.#state.hasEnded
          ? Promise.reject(new VltavaError('CLOSED', 'The call has ended.'))
          : this.abort.step(() =>
              this.#attempt({ connection, timeoutMs, target, isRetry: attempts++ > 0 }, exchange),
            ),
      )
      isOver = true
      return result
    }, route.retryPolicy)
  }

  /**
   * Repeats an attempt with backoff until the deadline, or for at most `bootstrapTimeoutMs` if no broker was ever reached.
   * @param attempt returns an error to have it retried, and throws one to end the retries
   */
  async retry<T>(attempt: () => Promise<T | VltavaError>, policy: RetryPolicy = {}): Promise<T> {
    const { settings, environment, backoffSleeper: clientSleeper } = this.context
    const { mayRetry, backoffStepsMax = Infinity, backoffSleeper = clientSleeper } = policy
    const bootstrap = this.within(settings.bootstrapTimeoutMs)
    if (this.#state.retryLoops++ === 0) this.#state.freezeDetector.start()
    try {
      for (let failures = 1; ; failures++) {
        const result = await attempt()
        if (!(result instanceof VltavaError)) return result
        if (!(mayRetry?.(result) ?? result.retriable)) throw result
        const pauseMs = Math.max(
          1,
          retryDelayMs(Math.min(failures, backoffStepsMax), settings, environment.random),
        )
        const hasTime = pauseMs < (result.code === 'BOOTSTRAP_UNREACHABLE' ? bootstrap : this).#leftMs
        if (hasTime) await this.abort.step(() => backoffSleeper.sleep(pauseMs))
        if (clientSleeper.isStopped) throw closedError('client')
        if (!hasTime || backoffSleeper.isStopped || this.isExpired) throw result
      }
    } finally {
      if (--this.#state.retryLoops === 0) this.#state.freezeDetector.stop()
    }
  }

  /** Repeats the check until it returns true, throws, or the time is up. Never rejects with a VltavaError. */
  async pollUntilTrue(check: (call: Call) => Promise<boolean>): Promise<void> {
    try {
      await this.retry(
        async () => (await this.abort.step(() => check(this))) || new VltavaError('REQUEST_TIMED_OUT'),
      )
    } catch (thrown) {
      if (!(thrown instanceof VltavaError)) throw thrown
    }
  }

  /** Waits between the rounds of a long call. Throws ABORTED or CLOSED. */
  async pause(ms: number): Promise<void> {
    const { backoffSleeper } = this.context
    await this.abort.step(() => backoffSleeper.sleep(ms))
    if (backoffSleeper.isStopped) throw closedError('client')
  }

  get #leftMs(): number {
    return this.deadlineMs - this.context.environment.clock.monotonicMs()
  }

  /**
   * Runs one attempt and keeps the count of changes. The attempt's first change counts as unconfirmed until the attempt succeeds, or is
   * refused with a `definite` error. After any other failure it stays unconfirmed for the rest of the call.
   */
  async #attempt<Target, T>(
    attempt: Omit<Attempt<Target>, 'send'>,
    exchange: (attempt: Attempt<Target>) => Promise<T>,
  ): Promise<T> {
    const { connection, timeoutMs } = attempt
    const state = this.#state
    let hasSentChange = false
    const send: Attempt['send'] = async (api: AnyApi, body: object) => {
      this.abort.throwIfAborted()
      if (api.effect === 'change' && !hasSentChange && !('validateOnly' in body && body.validateOnly)) {
        hasSentChange = true
        state.unconfirmedChanges++
      }
      // The encoder ignores the field for an API that lacks it.
      const request = { ...body, timeoutMs: brokerTimeoutMs(timeoutMs) }
      const { body: response } = await connection.request(api, request, { timeoutMs })
      // Brokers may lag behind the controller, so the client now rejects metadata older than its response.
      if (api.servedBy === 'controller through any broker' && 'metadataOffset' in response)
        this.view.observeMetadataOffset(response.metadataOffset)
      return response
    }
    try {
      const result = await exchange({ ...attempt, send })
      if (hasSentChange) state.unconfirmedChanges--
      state.hasConfirmedChange ||= hasSentChange
      return result
    } catch (thrown) {
      const { definite, code } = toVltavaError(thrown)
      if (hasSentChange && definite && code !== 'ABORTED') state.unconfirmedChanges--
      throw thrown
    }
  }
}

export function indefinite(cause: VltavaError, detail: string = cause.message): VltavaError {
  return new VltavaError(cause.code, detail, { definite: false, retriable: cause.retriable, cause })
}

/** Timeout per broker before the next one is tried. */
export const ATTEMPT_TIMEOUT_MS = 5_000

export const ANY_BROKER: Route = {
  retryPolicy: {
    mayRetry: (error) =>
      error.retriable && (error.code !== 'BOOTSTRAP_UNREACHABLE' || tlsFailureCause(error) === null),
  },
  attempt: ({ context, deadlineMs, abort }, use) =>
    context.anyBroker
      .send({
        request: (connection, timeoutMs) => use(connection, timeoutMs, null),
        attemptTimeoutMs: ATTEMPT_TIMEOUT_MS,
        deadlineMs,
        abort,
      })
      .catch(toVltavaError),
}

/** A route to the active controller, through any broker, which forwards the request. The timeout grows while commits have been slow. */
export const CONTROLLER: Route = {
  ...ANY_BROKER,
  attempt: (call, use) =>
    ANY_BROKER.attempt(call, (connection, minMs) =>
      call.context.commitTimes.attempt(minMs, (timeoutMs) =>
        use(connection, Math.min(timeoutMs, call.remainingMs), null),
      ),
    ),
}

/**
 * A route to one given broker. It makes a single attempt, since no other broker can take that broker's place.
 * @param timeoutMs counts from when the connection is open. Default: the rest of the call's time.
 */
export function toBroker(broker: BrokerAddress, timeoutMs?: number): Route {
  return {
    retryPolicy: { mayRetry: () => false },
    attempt: (call, use) =>
      dial(call, broker)
        .then((connection) => use(connection, timeoutMs ?? call.remainingMs, null))
        .catch(toVltavaError),
  }
}

/** A route to a partition's leader. It fetches fresh metadata for each attempt. */
export function toLeader(
  name: string,
  partition: PartitionIndex,
  attemptTimeoutMs: number = Infinity,
): Route<{ readonly topicId: TopicId; readonly currentLeaderEpoch: LeaderEpoch }> {
  return {
    attempt: async (call, use) => {
      const { view, topic } = await fetchTopic(call, name)
      requirePartitionExists(name, partition, topic.partitions.length)
      const leader = leaderOf(view, topic, partition)
      if (leader === null) return noLeaderError(view, name, partition)
      const target = { topicId: topic.topicId, currentLeaderEpoch: topic.partitions[partition]!.leaderEpoch }
      const timeoutMs = Math.min(attemptTimeoutMs, call.context.settings.requestTimeoutMs)
      return await dial(call, leader)
        .then((connection) => use(connection, Math.min(timeoutMs, call.remainingMs), target))
        .catch(toVltavaError)
    },
  }
}

export function dial({ context, abort }: Call, broker: BrokerAddress): Promise<Connection> {
  return abort.step(() => context.connections.dial(broker))
}

/** Fetches metadata of these topics (null: all) that is no older than any seen before. It caches the brokers, but none of the topics. */
export async function fetchMetadata(
  call: Call,
  topics: readonly string[] | null,
  options?: MetadataOptions,
): Promise<MetadataResponse> {
  const request = metadataRequest(call.view, topics, options)
  const response = await call.exchange(ANY_BROKER, ({ connection, timeoutMs }) =>
    request(connection, timeoutMs),
  )
  call.view.applyResponse(response, call.context.environment.clock.monotonicMs(), () => false)
  return response
}

/** The backoff for an unknown topic stops growing at this attempt, since the topic may just have been created. */
const UNKNOWN_TOPIC_BACKOFF_STEPS_MAX = 3

/** A topic and the broker list, from the same metadata response. */
export interface TopicSnapshot {
  readonly view: ClusterView
  readonly topic: TopicView
}

/** Fetches a topic's latest metadata. Throws UNKNOWN_TOPIC_OR_PARTITION after UNKNOWN_TOPIC_WAIT_MS. */
export function fetchTopic(call: Call, name: string, options?: MetadataOptions): Promise<TopicSnapshot> {
  const { clock } = call.context.environment
  // A view of its own, because the client's view caches only the topics that are retained (metadata-cache.ts).
  const view = new ClusterView()
  const attempt = async (): Promise<TopicSnapshot | VltavaError> => {
    view.applyResponse(
      await fetchMetadata(call, [name], options),
      clock.monotonicMs(),
      (other) => other === name,
    )
    const topic = view.topic(name)
    if (topic !== null) return { view, topic }
    const unknown = view.unknownTopic(name)
    if (unknown === null) return new VltavaError('PROTOCOL_VIOLATION', `The metadata omits topic "${name}".`)
    const error = unknownTopicError(name, {
      nowMs: clock.monotonicMs(),
      waitMs: UNKNOWN_TOPIC_WAIT_MS,
      unknown,
    })
    if (error !== null) throw error
    return unknown.error
  }
  return call.retry(attempt, { mayRetry: () => true, backoffStepsMax: UNKNOWN_TOPIC_BACKOFF_STEPS_MAX })
}
