// The `timeout` of a plain send. It works through a signal, because a producer can already withdraw an aborted record.
import { VltavaError } from '../../model/errors.ts'
import type { ClientContext } from '../cluster/client-context.ts'
import { signalOf } from '../common/abort.ts'
import { toMs } from '../common/unit-options.ts'
import type { SendOptions } from './codecs/record-encoder.ts'
import { CALL_OPTIONS, checkOptions } from './keys/key-options.ts'

const TIMED_OUT = Symbol('timed out')

/**
 * Calls `send` with a signal that aborts at the timeout, or with the caller's signal.
 * @throws VltavaError INVALID_ARGUMENT
 */
export function withSendTimeout<T>(
  { context, topic }: { readonly context: ClientContext; readonly topic: string },
  options: Pick<SendOptions, 'timeout' | 'signal'>,
  send: (signal: AbortSignal | null) => Promise<T>,
): Promise<T> {
  const { timeout } = options
  const signal = signalOf(options, 'send')
  if (timeout === undefined || signal?.aborted) return send(signal)
  checkOptions(CALL_OPTIONS, { timeout }, 'send')
  const controller = new AbortController()
  const sending = send(controller.signal)
  const timer = context.environment.clock.setTimer(toMs(timeout), () => controller.abort(TIMED_OUT))
  const stopListening = signal && context.abortListeners.add(signal, () => controller.abort(signal.reason))
  return sending
    .catch((thrown: unknown) => {
      if (!(thrown instanceof VltavaError) || thrown.cause !== TIMED_OUT) throw thrown
      const { definite } = thrown
      const cause = context.metadata.lastFailure ?? undefined
      const outcome = definite
        ? 'It had no effect.'
        : 'The outcome is unknown: the record may still be stored.'
      const reason = cause === undefined ? '' : ` The last error: ${cause.message}`
      const detail = `send: no acknowledgement on topic "${topic}" within ${toMs(timeout)} ms (timeout). ${outcome}${reason}`
      throw new VltavaError('REQUEST_TIMED_OUT', detail, { definite, cause })
    })
    .finally(() => {
      timer.cancel()
      stopListening?.()
    })
}
