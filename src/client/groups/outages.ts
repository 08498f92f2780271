// Lets a worker wait out an outage. A worker runs in the background and has no caller that could retry, so its first step, such as creating
// its topics, is repeated for as long as the cluster is unavailable.
//
// An outage outside the handler must not use up a record's attempts either, and so turn it into a dead letter. A codec that depends on a
// service, such as a schema registry, reports an outage with CODEC_UNAVAILABLE. That says nothing about the record, so the worker postpones
// it without counting an attempt. It does the same if it must check whether a replayed or retried record has been erased, and cannot reach
// the partition from which the record came.
import { InterruptibleSleep } from '../../base/async/waiting.ts'
import type { Clock } from '../../base/clock.ts'
import type { Log } from '../../base/log.ts'
import { isCodecUnavailable, toVltavaError, VltavaError } from '../../model/errors.ts'
import { type ClientContext, knownRecoveryCount } from '../cluster/client-context.ts'
import { nextRetryState, type RetryState, retryDelayMs } from '../cluster/retry.ts'
import { CallAbort } from '../common/abort.ts'
import type { WorkerHandlerContext } from './run-options.ts'

const PAUSE_MIN_MS = 250
export const CODEC_PAUSE_MAX_MS = 5_000

/** Whether the error is worth waiting out. That is not so if the client has never reached the cluster, whose address may be wrong. */
export function isOutage(client: ClientContext, error: VltavaError): boolean {
  return error.retriable && client.metadata.view.clusterId !== null
}

type Prepare = (signal: AbortSignal) => Promise<void>

/**
 * Resolves once `prepare` has succeeded, or the signal has aborted. `prepare` runs again whenever an operator has forced a recovery of the
 * cluster, because the recovered metadata may lack the topics that the worker had created.
 * @param signal must abort when the worker closes
 */
export async function prepareWorker(
  client: ClientContext,
  prepare: Prepare,
  signal: AbortSignal,
  onRetry: (state: RetryState) => void,
): Promise<void> {
  await repeatThroughOutage(client, prepare, signal, onRetry)
  if (signal.aborted) return
  let recoveryCount = knownRecoveryCount(client)
  const stopListening = client.metadata.onUpdate(() => {
    if (knownRecoveryCount(client) === recoveryCount) return
    recoveryCount = knownRecoveryCount(client)
    // If a topic stays missing, the worker reports that when it needs the topic.
    repeatThroughOutage(client, prepare, signal, () => {}).catch(() => {})
  })
  signal.addEventListener('abort', stopListening)
}

async function repeatThroughOutage(
  client: ClientContext,
  prepare: Prepare,
  signal: AbortSignal,
  onRetry: (state: RetryState) => void,
): Promise<void> {
  const { clock, random } = client.environment
  const abort = new CallAbort(client.abortListeners, signal, 'worker')
  const sleeper = new InterruptibleSleep(clock)
  signal.addEventListener('abort', () => sleeper.stop())
  let state: RetryState | null = null
  while (!signal.aborted) {
    const startedAtMs = clock.monotonicMs()
    try {
      return await abort.step(() => prepare(signal))
    } catch (thrown) {
      if (signal.aborted) return
      const error = toVltavaError(thrown)
      if (!isOutage(client, error)) throw error
      state = nextRetryState(state, error, startedAtMs)
      onRetry(state)
      await sleeper.sleep(retryDelayMs(state.failures, client.settings, random))
    }
  }
}

/**
 * Whether the failure is such an outage. `context.decoded` is undefined until the record is decoded, so it shows that the failure came
 * before the handler. LEADER_NOT_AVAILABLE at that stage is how the check for erased records fails.
 * A codec's outage in the handler's own code, as when it encodes a record to send, counts only with `exactlyOnce`, which sets
 * `collectOutput`. Any other handler may already have had effects, so it must not be repeated without a limit.
 */
export function costsNoAttempt(thrown: unknown, context: WorkerHandlerContext): thrown is VltavaError {
  if (thrown instanceof VltavaError && thrown.code === 'LEADER_NOT_AVAILABLE')
    return context.decoded === undefined
  return isCodecUnavailable(thrown) && (context.decoded === undefined || context.collectOutput !== undefined)
}

/** Counts a failure, and logs the first of an outage. */
export function nextCodecOutage(
  {
    clock,
    log,
    options,
  }: { readonly clock: Clock; readonly log: Log; readonly options: { readonly group: string | null } },
  before: RetryState | null,
  error: VltavaError,
): RetryState {
  const fields = { group: options.group, detail: error.message }
  if (before === null && isCodecUnavailable(error)) log.warn('codec-unavailable', fields)
  else if (before === null) log.warn('replay-postponed', fields)
  return nextRetryState(before, error, clock.monotonicMs())
}

/** The pause before the next try. It is as long as the outage has lasted, within limits, so the pauses double however many records fail. */
export function codecPauseMs({ firstFailureAtMs }: RetryState, nowMs: number): number {
  return Math.min(CODEC_PAUSE_MAX_MS, Math.max(PAUSE_MIN_MS, Math.ceil(nowMs - firstFailureAtMs)))
}
