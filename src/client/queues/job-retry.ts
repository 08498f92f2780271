// The retry options of a single job. They replace those of its queue, but cannot exceed the queue's number of attempts.
// The sender stores them as JSON in a header of the record, and the worker reads them from there and applies them (ADR 107).
import { SHARE_BACKOFF_MAX_MS, SHARE_DELIVERY_COUNT_MAX } from '../../model/limits.ts'
import { type BackoffOverrides, RETRY_HEADER } from '../../model/queues/jobs.ts'
import { customOption, type OptionsInput, resolveOptions } from '../common/options.ts'
import type { ConsumerRecord, ProducerHeader } from '../common/records.ts'
import { durationOption, toMs } from '../common/unit-options.ts'

const JOB_RETRY_OPTIONS = {
  /** Maximum attempts, including the first. The queue's limit applies too. 1 to 1,000. Default: the queue's. */
  attempts: customOption<number | null>({
    fallback: null,
    allowed: `an integer from 1 to ${SHARE_DELIVERY_COUNT_MAX}`,
    check: (value) => value === null || within(value, 1, SHARE_DELIVERY_COUNT_MAX) !== undefined,
  }),
  /** The wait before the first retry. It doubles each time, up to `maxBackoff`. At most `'24h'`. Default: the queue's. */
  backoff: durationOption({ min: 0, max: '24h', fallback: null }),
  /** The longest wait between attempts. Set it to `backoff` for a fixed wait. At most `'24h'`. Default: the queue's. */
  maxBackoff: durationOption({ min: 0, max: '24h', fallback: null }),
} as const

/** How one job is retried. */
export type JobRetryOptions = OptionsInput<typeof JOB_RETRY_OPTIONS>

interface JobRetry extends BackoffOverrides {
  readonly attempts?: number | undefined
}

/** @throws VltavaError INVALID_ARGUMENT */
export function withRetryHeader(
  headers: readonly ProducerHeader[],
  options: JobRetryOptions,
  call: string,
): ProducerHeader[] {
  const { attempts, backoff, maxBackoff } = resolveOptions(JOB_RETRY_OPTIONS, options, `${call}: retry`)
  const retry: JobRetry = {
    attempts: attempts ?? undefined,
    backoffMs: backoff === null ? undefined : Math.ceil(toMs(backoff)),
    backoffMaxMs: maxBackoff === null ? undefined : Math.ceil(toMs(maxBackoff)),
  }
  return [
    ...headers.filter(({ key }) => key !== RETRY_HEADER),
    { key: RETRY_HEADER, value: JSON.stringify(retry) },
  ]
}

/** Any producer can set the header, so whatever is invalid in it is left to the queue's policy. */
export function retryOf({ headers }: ConsumerRecord): JobRetry {
  const value = headers.findLast(({ key }) => key === RETRY_HEADER)?.value
  if (!value) return {}
  try {
    const { attempts, backoffMs, backoffMaxMs } = JSON.parse(new TextDecoder().decode(value))
    return {
      attempts: within(attempts, 1, SHARE_DELIVERY_COUNT_MAX),
      backoffMs: within(backoffMs, 0, SHARE_BACKOFF_MAX_MS),
      backoffMaxMs: within(backoffMaxMs, 0, SHARE_BACKOFF_MAX_MS),
    }
  } catch {
    return {}
  }
}

function within(value: unknown, min: number, max: number): number | undefined {
  return typeof value === 'number' && Number.isInteger(value) && value >= min && value <= max
    ? value
    : undefined
}
