// What a worker does about errors before it has joined its group.
import { InterruptibleSleep } from '../../base/async/interruptible-sleep.ts'
import { toVltavaError, type VltavaError } from '../../model/errors.ts'
import type { ClientContext } from '../cluster/client-context.ts'
import { retryDelayMs } from '../cluster/retry.ts'
import { CallAbort } from '../common/abort.ts'
import { nextRetryState, type RetryState } from './group-context.ts'

/** An outage is waited out, but a cluster that was never reached may have a wrong address. */
export function isOutage(client: ClientContext, error: VltavaError): boolean {
  return error.retriable && client.metadata.view.clusterId !== null
}

/** Repeats `prepare` through an outage. Resolves once it has succeeded, or the signal has aborted. */
export async function prepareWorker(
  client: ClientContext,
  prepare: (signal: AbortSignal) => Promise<void>,
  { signal, onRetry }: { readonly signal: AbortSignal; readonly onRetry: (state: RetryState) => void },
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
