// Runs the first step of a worker, such as creating its topics, before the worker joins its group. A worker runs in the background and has
// no caller that could retry, so the step is repeated for as long as the cluster has an outage.
import { InterruptibleSleep } from '../../base/async/interruptible-sleep.ts'
import { toVltavaError, type VltavaError } from '../../model/errors.ts'
import type { ClientContext } from '../cluster/client-context.ts'
import { retryDelayMs } from '../cluster/retry.ts'
import { CallAbort } from '../common/abort.ts'
import { nextRetryState, type RetryState } from './group-context.ts'

/** Whether the error is worth waiting out. That is not so if the client has never reached the cluster, whose address may be wrong. */
export function isOutage(client: ClientContext, error: VltavaError): boolean {
  return error.retriable && client.metadata.view.clusterId !== null
}

type Prepare = (signal: AbortSignal) => Promise<void>

interface PrepareOptions {
  /** Must abort when the worker closes. */
  readonly signal: AbortSignal
  readonly onRetry: (state: RetryState) => void
}

/** The number of forced recoveries that the cluster has had, as far as the client has learned. */
export function knownRecoveryCount({ connections, metadata }: ClientContext): number {
  return connections.recoveryCountOf(metadata.view.clusterId)
}

/**
 * Resolves once `prepare` has succeeded, or the signal has aborted. `prepare` runs again after each forced recovery, because the recovered
 * metadata may lack the topics that the worker had created.
 */
export async function prepareWorker(
  client: ClientContext,
  prepare: Prepare,
  options: PrepareOptions,
): Promise<void> {
  const { signal } = options
  await repeatThroughOutage(client, prepare, options)
  if (signal.aborted) return
  let recoveryCount = knownRecoveryCount(client)
  const stopListening = client.metadata.onUpdate(() => {
    if (knownRecoveryCount(client) === recoveryCount) return
    recoveryCount = knownRecoveryCount(client)
    // If a topic stays missing, the worker reports that when it needs the topic.
    repeatThroughOutage(client, prepare, { signal, onRetry: () => {} }).catch(() => {})
  })
  signal.addEventListener('abort', stopListening)
}

async function repeatThroughOutage(
  client: ClientContext,
  prepare: Prepare,
  { signal, onRetry }: PrepareOptions,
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
