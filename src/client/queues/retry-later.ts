import { brandErrorClass } from '../../base/errors.ts'
import { isDate } from '../../base/type-checks.ts'
import type { Duration } from '../../base/units.ts'
import { VltavaError } from '../../model/errors.ts'
import { SHARE_BACKOFF_MAX_MS, SHARE_DELAY_MIN_MS } from '../../model/limits.ts'
import { checkOptionName, isPlainObject, showValue } from '../common/options.ts'
import { toMs } from '../common/unit-options.ts'

/**
 * Throw it from the handler of a queue worker to run the job again at a time of your choice. That costs no attempt, not even the
 * last one, and `onError` is not called, unless you pass `countsAttempt`.
 * In the handler of a consumer group it is an ordinary error. Subclasses work too.
 * @example
 * ```ts
 * import { createClient, RetryLater, text } from 'vltava/client'
 *
 * const client = createClient({ bootstrap: '127.0.0.1:7101' })
 * const webhooks = client.topic('webhooks', { value: text() })
 * await webhooks.create({ queue: true, ifNotExists: true })
 * const worker = webhooks.work('callers', async ({ value }) => {
 *   const { ok, status, headers } = await fetch('https://example.com/hook', { method: 'POST', body: value })
 *   if (status === 429) throw new RetryLater(1000 * Number(headers.get('retry-after')) || '30s')
 *   if (!ok) throw new Error(`HTTP ${status}`)
 * })
 * await worker.done
 * ```
 */
export class RetryLater extends Error {
  static {
    brandErrorClass(RetryLater, 'vltava.retry-later')
  }

  override name = 'RetryLater'
  /** The delay in milliseconds, or the time of the retry. */
  readonly delay: number | Date
  /** Whether the attempt fails as for any error. `cause` is then the job's error, and the delay may be under a second. */
  readonly countsAttempt: boolean

  /**
   * Takes milliseconds, a duration such as `'30s'`, or a `Date`. The job waits at least 1 second, also for 0 or a time in the past.
   * A delay that is invalid or longer than a day fails the attempt with INVALID_ARGUMENT.
   */
  constructor(
    delay: Duration | Date,
    options?: { readonly cause?: unknown; readonly countsAttempt?: boolean | undefined },
  ) {
    super(
      `A retry was requested with the delay ${showValue(delay)}.${options?.countsAttempt ? '' : ' Only work() honors it; elsewhere this is an ordinary error.'}`,
      options,
    )
    if (isPlainObject(options))
      for (const name in options)
        checkOptionName(options, name, { known: ['cause', 'countsAttempt'] }, 'RetryLater')
    const parsed = isDate(delay) ? delay : toMs(delay)
    const isValid = isDate(parsed)
      ? !Number.isNaN(parsed.getTime())
      : Number.isFinite(parsed) && parsed <= SHARE_BACKOFF_MAX_MS
    if (!isValid) throw invalidDelayError(delay)
    this.delay = parsed
    this.countsAttempt = options?.countsAttempt === true
  }
}

/** The `delayMs` of the release. A `Date` is checked only here, because it takes the client's clock. */
export function releaseDelayMs({ delay, countsAttempt }: RetryLater, wallMs: number): number | VltavaError {
  const delayMs = Math.max(
    countsAttempt ? 0 : SHARE_DELAY_MIN_MS,
    Math.ceil(isDate(delay) ? delay.getTime() - wallMs : delay),
  )
  return delayMs <= SHARE_BACKOFF_MAX_MS ? delayMs : invalidDelayError(delay)
}

function invalidDelayError(delay: unknown): VltavaError {
  const detail = `RetryLater: the delay must be milliseconds, a duration such as "30s" or a Date, and at most 24h, got ${showValue(delay)}. To wait longer, send a new job with the option delay.`
  return new VltavaError('INVALID_ARGUMENT', detail)
}
