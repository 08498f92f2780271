import { settledWithin } from '../../base/async/settled-within.ts'
import { toVltavaError, VltavaError } from '../../model/errors.ts'
import { OFFSETS_TOPIC } from '../../model/group-names.ts'
import type { PartitionIndex } from '../../model/ids.ts'
import type { Api } from '../../protocol/api.ts'
import type { BrokerRequest } from '../cluster/any-broker.ts'
import { abortableContext, type ClientContext } from '../cluster/client-context.ts'
import type { ClusterRequests } from '../cluster/cluster-calls.ts'
import type { BrokerView } from '../cluster/cluster-view.ts'
import { COORDINATOR_TIMEOUT_MS } from '../cluster/coordinator.ts'
import { resolveTimeoutOptions, type TimeoutOptions } from './admin-options.ts'
import { freshestMetadata, type MaybeStale, staleFlag } from './metadata-freshness.ts'

/** One admin call. It must send and wait only through this `context` or its `calls`, or it would outlive its signal. */
export interface AdminCall {
  readonly context: ClientContext
  readonly calls: ClusterRequests
  readonly deadlineMs: number
}

/**
 * Starts the timeout of a call and ties its requests to its signal.
 * @throws VltavaError INVALID_ARGUMENT, ABORTED
 */
export function startCall(client: ClientContext, options: TimeoutOptions, call: string): AdminCall {
  const { timeoutMs, signal } = resolveTimeoutOptions(options, call)
  const context = abortableContext(client, signal, call)
  return { context, calls: context.calls, deadlineMs: context.calls.deadlineMs(timeoutMs) }
}

export interface BrokerQuery<Request, Response> {
  readonly api: Api<Request, Response>
  readonly request: NoInfer<Request>
  /** Also limits the time for connecting. */
  readonly deadlineMs: number
}

export function remainingMs({ environment }: ClientContext, deadlineMs: number): number {
  return Math.max(1, Math.ceil(deadlineMs - environment.clock.monotonicMs()))
}

/**
 * For calls that must not wait for a frozen broker.
 * Sends one request without retries, and returns the response or the error. An API that the broker lacks is UNSUPPORTED_VERSION.
 * @throws VltavaError ABORTED, CLOSED
 */
export async function queryBroker<Request, Response>(
  context: ClientContext,
  broker: BrokerView,
  { api, request, deadlineMs }: BrokerQuery<Request, Response>,
): Promise<Response | VltavaError> {
  const { calls, environment } = context
  const send = async (): Promise<Response> => {
    const connection = await calls.dial(broker)
    if (!connection.supports(api)) throw new VltavaError('UNSUPPORTED_VERSION')
    return (await calls.query(connection, api, request, { timeoutMs: remainingMs(context, deadlineMs) })).body
  }
  const timeoutMs = remainingMs(context, deadlineMs)
  let outcome: Response | VltavaError = new VltavaError(
    'REQUEST_TIMED_OUT',
    `No response within ${timeoutMs} ms.`,
  )
  const sent = send()
    .catch(toVltavaError)
    .then((result) => {
      outcome = result
    })
  await settledWithin(environment.clock, [sent], timeoutMs)
  return outcome instanceof VltavaError ? unlessCallEnded(outcome) : outcome
}

/** Returns an error that is about the cluster, and throws one that means that the caller has given up. */
export function unlessCallEnded(thrown: unknown): VltavaError {
  const error = toVltavaError(thrown)
  if (error.code === 'ABORTED' || error.code === 'CLOSED') throw error
  return error
}

export function coordinatorRequest<Request, Response>(
  api: Api<Request, Response>,
  body: NoInfer<Request>,
): BrokerRequest<Response> {
  return async (connection, timeoutMs) => (await connection.request(api, body, { timeoutMs })).body
}

/** Sends a request to the leader of each partition of `__consumer_offsets`. Throws if one of them fails until the deadline. */
export async function queryGroupCoordinators<Response>(
  { context, calls, deadlineMs }: AdminCall,
  requestFor: (partition: PartitionIndex) => BrokerRequest<Response>,
): Promise<MaybeStale & { readonly responses: readonly Response[] }> {
  const metadata = await freshestMetadata(context, [OFFSETS_TOPIC], deadlineMs)
  const responses = await Promise.all(
    (metadata.topics[0]?.partitions ?? []).map(({ partition }) =>
      calls.sendToLeader({
        topic: OFFSETS_TOPIC,
        partition,
        deadlineMs,
        request: (connection, { timeoutMs }) =>
          requestFor(partition)(connection, Math.min(timeoutMs, COORDINATOR_TIMEOUT_MS)),
      }),
    ),
  )
  // Also check the client's latest metadata: a controller may have been elected while this call waited for a coordinator.
  return { ...staleFlag({ controllerId: metadata.controllerId ?? calls.view.controllerId }), responses }
}

/**
 * Runs an optional part of a call, which must not use up its time. The signal aborts after `timeoutMs`, or with the call.
 * @returns the result, or why there is none
 * @throws VltavaError ABORTED, CLOSED
 */
export async function attemptWithin<T>(
  { calls, environment }: ClientContext,
  timeoutMs: number,
  part: (signal: AbortSignal) => Promise<T>,
): Promise<T | VltavaError> {
  const stop = new AbortController()
  let isTimedOut = false
  const timer = environment.clock.setTimer(timeoutMs, () => {
    isTimedOut = true
    stop.abort()
  })
  try {
    return await calls.abort.step(
      () => part(stop.signal),
      () => stop.abort(),
    )
  } catch (thrown) {
    calls.abort.throwIfAborted()
    return isTimedOut
      ? new VltavaError('REQUEST_TIMED_OUT', `It took over ${timeoutMs} ms.`)
      : unlessCallEnded(thrown)
  } finally {
    timer.cancel()
    // A part that failed may have other requests in flight.
    stop.abort()
  }
}
