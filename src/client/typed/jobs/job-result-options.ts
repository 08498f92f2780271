// The arguments of `topic.result()` and `topic.resultKey()`.
import { isDate } from '../../../base/type-checks.ts'
import type { Duration } from '../../../base/units.ts'
import { VltavaError } from '../../../model/errors.ts'
import { isJobAddress, type JobAddress } from '../../admin/queues/job-calls.ts'
import { type AbortOptions, SIGNAL_OPTION } from '../../common/abort.ts'
import { isNonNegativeInteger, type Option, showValue } from '../../common/options.ts'
import { durationOption } from '../../common/unit-options.ts'
import { callbackOption } from '../../consumer/basic-consumer-options.ts'
import { RESULTS_OPTION, type ResultsTopic } from './job-result-format.ts'

/** Names a delayed job, or one run of a schedule: the first record that a timer publishes from a given time on. */
export interface DelayedJob {
  /** What the delayed `send` returned, or the id of the schedule. */
  readonly timerId: string
  /** The job's `at`, or an earlier time by the brokers' clock. A `Date`, or milliseconds since 1970. The topic is searched from there. */
  readonly since: Date | number
}

const WAIT_OPTIONS = {
  timeout: durationOption({ min: '1ms', max: '24h', fallback: '30s' }),
  signal: SIGNAL_OPTION,
} as const

export const QUEUE_OPTION: Option<string> = {
  allowed: 'the name of the queue, as given to work()',
  check: (value) => typeof value === 'string',
}

export const RESULT_KEY_OPTIONS = { queue: QUEUE_OPTION, ...WAIT_OPTIONS } as const

export const RESULT_OPTIONS = {
  ...RESULT_KEY_OPTIONS,
  results: RESULTS_OPTION,
  onProgress: callbackOption<(value: unknown) => unknown>(),
} as const

/** The options of `topic.resultKey()`. Only `queue` is required. */
export interface ResultKeyOptions extends AbortOptions {
  /** The name of the queue, as given to `work()`. */
  readonly queue: string
  /** How long to wait. The job goes on afterwards. `'1ms'` to `'24h'`, default `'30s'`. */
  readonly timeout?: Duration | undefined
}

/** The options of `topic.result()`. `queue` and `results` are required. */
export interface ResultOptions<Result> extends ResultKeyOptions {
  /** The topic that the queue's workers have as `results`. */
  readonly results: ResultsTopic<Result, never>
  /** Called for each progress record before the result, from the first. It is not awaited, and its errors are logged. Default: none. */
  readonly onProgress?: ((value: Result) => unknown) | null | undefined
}

export function requireReceiptOf(topic: string, receipt: { readonly topic?: unknown }, method: string): void {
  if (receipt.topic === topic) return
  const detail = `${method}: the receipt is of topic ${showValue(receipt.topic)}, not "${topic}". Call it on the topic that the job was sent to.`
  throw new VltavaError('INVALID_ARGUMENT', detail)
}

export function requireJob(job: unknown, topic: string, method: string): JobAddress | DelayedJob {
  const invalid = (detail: string): VltavaError => new VltavaError('INVALID_ARGUMENT', `${method}: ${detail}`)
  if (isJobAddress(job) && Number.isSafeInteger(job.timestampMs ?? 0)) {
    requireReceiptOf(topic, job, method)
    return job
  }
  if (Object(job).delayed !== undefined)
    throw invalid('the job is delayed, so it has no offset yet. Use job({ queue, receipt }).result().')
  const { timerId, since } = (job ?? {}) as Partial<DelayedJob>
  const sinceMs = isDate(since) || typeof since === 'number' ? new Date(since).getTime() : Number.NaN
  if (typeof timerId === 'string' && isNonNegativeInteger(sinceMs)) return { timerId, since: sinceMs }
  const advice =
    typeof job === 'string' || timerId !== undefined
      ? 'A timer id can name several jobs, so give the due time as since.'
      : 'Await the send first; with acks: 0 it has no offset.'
  throw invalid(`needs a receipt, or { timerId, since } for a delayed job, got ${showValue(job)}. ${advice}`)
}
