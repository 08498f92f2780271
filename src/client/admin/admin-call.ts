// Building blocks of the admin methods. Each method checks its options and starts a `Call`, which owns its deadline, its abort signal and
// its retries. The other functions cover what a plain request with retries cannot: a broker that may be frozen, a question to all group
// coordinators, a result that comes in pages, and a step whose failure must not fail the method.
import { settledWithin } from '../../base/async/waiting.ts'
import type { Api } from '../../formats/protocol/api.ts'
import { toVltavaError, VltavaError } from '../../model/errors.ts'
import { OFFSETS_TOPIC } from '../../model/group-names.ts'
import type { PartitionIndex } from '../../model/ids.ts'
import { type Attempt, Call, type RequestBody, toBroker, toLeader } from '../cluster/call.ts'
import type { ClientContext } from '../cluster/client-context.ts'
import type { BrokerView } from '../cluster/cluster-view.ts'
import { COORDINATOR_TIMEOUT_MS } from '../cluster/coordinator.ts'
import { CallAbort, SIGNAL_OPTION } from '../common/abort.ts'
import {
  callbackOption,
  customOption,
  integerOption,
  isNonNegativeInteger,
  type Option,
  type OptionsInput,
  resolveOptions,
} from '../common/options.ts'
import { freshestMetadata, type MaybeStale, staleFlag } from './metadata-freshness.ts'

export const TIMEOUT_MIN_MS = 100

export const TIMEOUT_OPTIONS = {
  /** Timeout including retries. 100 to 300,000 ms, default 30,000. */
  timeoutMs: integerOption({ min: TIMEOUT_MIN_MS, max: 300_000, fallback: 30_000 }),
  /** Aborts the call and stops its retries. It rejects with ABORTED, which is `definite` unless a change was already sent. */
  signal: SIGNAL_OPTION,
} as const

/** The options that every admin call takes. */
export type TimeoutOptions = OptionsInput<typeof TIMEOUT_OPTIONS>

export const PARTITIONS_OPTION = customOption<readonly PartitionIndex[] | null>({
  fallback: null,
  allowed: 'a list of partition numbers from 0, or null for all',
  check: (value) => value === null || (Array.isArray(value) && value.every(isNonNegativeInteger)),
})

export const REQUIRED_TEXT_OPTION: Option<string> = {
  allowed: 'text',
  check: (value) => typeof value === 'string',
}

export function optionalTextOption(charactersMax: number): Option<string | null> {
  return customOption<string | null>({
    fallback: null,
    allowed: `text of at most ${charactersMax} characters`,
    check: (value) => value === null || (typeof value === 'string' && value.length <= charactersMax),
  })
}

export const FILTER_OPTION = customOption<string | null>({
  fallback: null,
  allowed: 'text or null',
  check: (value) => value === null || typeof value === 'string',
})

export function listenerOption<T>(): Option<((progress: T) => void) | null> {
  return callbackOption()
}

export function throwIfInvalidArgument(problem: string | null, call: string): void {
  if (problem !== null) throw new VltavaError('INVALID_ARGUMENT', `${call}: ${problem}`)
}

/**
 * Starts the timeout of a call and ties its requests to its signal. A method that changes something continues with `run`.
 * @throws VltavaError INVALID_ARGUMENT, ABORTED
 */
export function startCall(context: ClientContext, options: TimeoutOptions, method: string): Call {
  const { timeoutMs, signal } = resolveOptions(TIMEOUT_OPTIONS, options, method)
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

export async function fetchAllPages<Entry>(
  fetchPage: (
    after: string | null,
  ) => Promise<{ readonly entries: readonly Entry[]; readonly next: string | null }>,
): Promise<readonly Entry[]> {
  let page = await fetchPage(null)
  const all = [...page.entries]
  while (page.next !== null) {
    page = await fetchPage(page.next)
    all.push(...page.entries)
  }
  return all
}

/**
 * Runs an optional part of a call, which must not use up its time. The signal aborts after `timeoutMs`, with the call, or when the
 * part has ended.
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
