// Building blocks of the admin methods. Each method starts a `Call`, which owns its deadline, its abort signal and its retries. The other
// functions cover what a plain request with retries cannot: a broker that may be frozen, a question to all group coordinators, and a step
// whose failure must not fail the method.
import { settledWithin } from '../../base/async/settled-within.ts'
import type { Api } from '../../formats/protocol/api.ts'
import { toVltavaError, VltavaError } from '../../model/errors.ts'
import { OFFSETS_TOPIC } from '../../model/group-names.ts'
import type { PartitionIndex } from '../../model/ids.ts'
import { type Attempt, Call, type RequestBody, toBroker, toLeader } from '../cluster/call.ts'
import type { ClientContext } from '../cluster/client-context.ts'
import type { BrokerView } from '../cluster/cluster-view.ts'
import { COORDINATOR_TIMEOUT_MS } from '../cluster/coordinator.ts'
import { CallAbort } from '../common/abort.ts'
import { resolveTimeoutOptions, type TimeoutOptions } from './admin-options.ts'
import { freshestMetadata, type MaybeStale, staleFlag } from './metadata-freshness.ts'

/**
 * Starts the timeout of a call and ties its requests to its signal. A method that changes something continues with `run`.
 * @throws VltavaError INVALID_ARGUMENT, ABORTED
 */
export function startCall(context: ClientContext, options: TimeoutOptions, method: string): Call {
  const { timeoutMs, signal } = resolveTimeoutOptions(options, method)
  const abort = new CallAbort(context.abortListeners, signal, method)
  abort.throwIfAborted()
  return new Call(context, timeoutMs, abort)
}

/**
 * Sends one request to one broker, without retries, and returns the response or the error. The call's deadline also limits the time for
 * connecting, so a frozen broker cannot hold up the caller.
 * @throws VltavaError ABORTED, CLOSED
 */
export async function queryBroker<Request, Response>(
  call: Call,
  broker: BrokerView,
  api: Api<Request, Response>,
  body: RequestBody<Request>,
): Promise<Response | VltavaError> {
  const timeoutMs = call.remainingMs
  let outcome: Response | VltavaError = new VltavaError(
    'REQUEST_TIMED_OUT',
    `No response within ${timeoutMs} ms.`,
  )
  const sent = call
    .exchange(toBroker(broker), ({ send }) => send(api, body))
    .catch(toVltavaError)
    .then((result) => {
      outcome = result
    })
  await settledWithin(call.context.environment.clock, [sent], timeoutMs)
  return outcome instanceof VltavaError ? unlessCallEnded(outcome) : outcome
}

/** Returns the error, so that the caller can report it. Throws it instead if the call was aborted or the client was closed. */
export function unlessCallEnded(thrown: unknown): VltavaError {
  const error = toVltavaError(thrown)
  if (error.code === 'ABORTED' || error.code === 'CLOSED') throw error
  return error
}

/** Sends a request to the leader of each partition of `__consumer_offsets`. Throws if one of them fails until the deadline. */
export async function queryGroupCoordinators<Response>(
  call: Call,
  query: (attempt: Attempt, partition: PartitionIndex) => Promise<Response>,
): Promise<MaybeStale & { readonly responses: readonly Response[] }> {
  const metadata = await freshestMetadata(call, [OFFSETS_TOPIC])
  const responses = await Promise.all(
    (metadata.topics[0]?.partitions ?? []).map(({ partition }) =>
      call.exchange(toLeader(OFFSETS_TOPIC, partition, COORDINATOR_TIMEOUT_MS), (attempt) =>
        query(attempt, partition),
      ),
    ),
  )
  // Also check the client's latest metadata: a controller may have been elected while this call waited for a coordinator.
  return { ...staleFlag({ controllerId: metadata.controllerId ?? call.view.controllerId }), responses }
}

/**
 * Runs an optional part of a call, which must not use up its time. The signal aborts after `timeoutMs`, or with the call.
 * @returns the result, or why there is none
 * @throws VltavaError ABORTED, CLOSED
 */
export async function attemptWithin<T>(
  call: Call,
  timeoutMs: number,
  part: (call: Call, signal: AbortSignal) => Promise<T>,
): Promise<T | VltavaError> {
  const { environment, abortListeners } = call.context
  const stop = new AbortController()
  const abort = new CallAbort(abortListeners, stop.signal, 'an optional part')
  let isTimedOut = false
  const timer = environment.clock.setTimer(timeoutMs, () => {
    isTimedOut = true
    stop.abort()
  })
  try {
    return await call.abort.step(
      () => part(call.renewed(call.remainingMs, abort), stop.signal),
      () => stop.abort(),
    )
  } catch (thrown) {
    call.abort.throwIfAborted()
    return isTimedOut
      ? new VltavaError('REQUEST_TIMED_OUT', `It took over ${timeoutMs} ms.`)
      : unlessCallEnded(thrown)
  } finally {
    timer.cancel()
    // A part that failed may have other requests in flight.
    stop.abort()
  }
}
