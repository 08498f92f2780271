import { brandErrorClass } from '../../base/errors.ts'
import { VltavaError } from '../../model/errors.ts'

/**
 * Throw it from a handler when a retry cannot help. The record goes straight to the dead-letter topic; without one, a consumer
 * group's worker stops, and a queue discards the record. Subclasses work too.
 * @example
 * ```ts
 * import { createClient, json, PermanentError } from 'vltava/client'
 *
 * const client = createClient({ bootstrap: '127.0.0.1:7101' })
 * const payments = client.topic('payments', { value: json<{ cents: number }>() })
 * const worker = payments.consume('billing', ({ value }) => {
 *   if (value.cents < 0) throw new PermanentError('negative amount')
 * }, { retry: { attempts: 5 }, deadLetter: true })
 * await worker.done
 * ```
 */
export class PermanentError extends Error {
  static {
    brandErrorClass(PermanentError, 'vltava.permanent')
  }

  override name = 'PermanentError'

  constructor(message?: string, options?: { readonly cause?: unknown }) {
    super(message, options)
  }
}

/** Whether a handler's error rules out further attempts. */
export function isPermanentFailure(thrown: unknown): boolean {
  if (thrown instanceof VltavaError) return thrown.code === 'DECODE_FAILED' && !thrown.retriable
  return thrown instanceof PermanentError
}
