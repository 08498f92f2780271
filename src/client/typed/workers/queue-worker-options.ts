// The options of `topic.work()`, and their translation into what the worker asks of its queue (a share group). Some options, such as
// `retry`, make up the queue's *policy*, which all its workers share. A *source* is a topic whose jobs the worker takes.
//
// For an option of the policy, `undefined` and `null` differ. An option that is *left out* keeps the value that the queue has, and `null`
// returns it to the default. Both resolve to null here, so `leftOut` lists the former. Only for `orderByKey`, `globalConcurrency` and
// `rateLimit` does `null` keep the value too, and `false` turns them off, which is sent as 0 for a limit. `deadLetter` takes no `null`: its
// default is `true`.
import { isDate } from '../../../base/type-checks.ts'
import type { Duration } from '../../../base/units.ts'
import { VltavaError } from '../../../model/errors.ts'
import { checkGroupId } from '../../../model/group-names.ts'
import { SHARE_DELIVERY_COUNT_MAX, SHARE_LIMIT_MAX, SHARE_PRIORITIES_MAX } from '../../../model/limits.ts'
import {
  isQueueLimit,
  type QueueOptions,
  type QueueRateLimit,
  type QueueStart,
  RESETTABLE_OPTIONS,
  type ResettableOption,
} from '../../../model/queues/queue-policy.ts'
import { ISOLATION_LEVELS } from '../../../model/transactions.ts'
import {
  type StoredTopic,
  storedDeadLetter,
  WITHOUT_POLICY,
  withEffectiveValues,
} from '../../admin/queues/stored-options.ts'
import { isStartPosition } from '../../cluster/start-position.ts'
import { SIGNAL_OPTION } from '../../common/abort.ts'
import {
  booleanOption,
  callbackOption,
  choiceOption,
  customOption,
  integerOption,
  type Option,
  type OptionsInput,
  type ResolvedOptions,
  resolveOptions,
} from '../../common/options.ts'
import { durationOption, toMs } from '../../common/unit-options.ts'
import type { Stall } from '../../groups/group-options.ts'
import { RUN_OPTIONS } from '../../groups/run-options.ts'
import type { QueueConsumerOptions, QueueSubscription, QueueTerms } from '../../queues/queue-context.ts'
import { RESULTS_OPTION, type ResultsTopic } from '../jobs/job-result-format.ts'
import { type FailureTopics, resolveFailureTopics } from './failure-topics.ts'
import { type FailedAttempt, requireGroupName, WORKER_OPTIONS } from './worker-options.ts'

/** Describes a failed attempt to the `onError` of a queue worker. */
export interface FailedQueueAttempt<Value = unknown, Key = unknown>
  extends Omit<FailedAttempt<Value, Key>, 'action'> {
  /** What follows. After `'lock-lost'` the record is delivered again, unless the broker counts that as its last attempt. */
  readonly action: 'retry' | 'dead-letter' | 'discard' | 'lock-lost'
}

/** Tells `onAcknowledged` whether the broker stored the outcome of an attempt. */
export interface QueueAcknowledgement extends Pick<FailedAttempt, 'topic' | 'partition' | 'offset' | 'raw'> {
  /** The attempt, from 1. */
  readonly attempt: number
  /** `'accept'` if the handler succeeded, `'reject'` if a retry cannot help, and `'release'` after `RetryLater` or any other error. */
  readonly type: 'accept' | 'release' | 'reject'
  /**
   * - `'confirmed'`: stored. After a confirmed accept, the record is never delivered again.
   * - `'refused'`: not stored, because the worker had lost the lock.
   * - `'unknown'`: there was no confirmation, so it may or may not be stored.
   */
  readonly outcome: 'confirmed' | 'refused' | 'unknown'
  /** Why it was not confirmed; null if it was. */
  readonly error: VltavaError | null
}

/** How many jobs a queue may start in a period. */
export interface QueueRateLimitOptions {
  /** The deliveries in each period, including retries. 1 to 1,000,000. */
  readonly max: number
  /** The length of the period, such as `'1s'`. At most `'24h'`. */
  readonly per: Duration
  /**
   * How many deliveries may go out at once after a quiet time. They refill at the rate, so a period can have up to `max + burst`. 1 to
   * 1,000,000. Default: the share of 250 ms, rounded up.
   */
  readonly burst?: number | undefined
}

const LIMIT: Option<number> = {
  allowed: `an integer from 1 to ${SHARE_LIMIT_MAX} (to stop all jobs, use "vltava queue pause")`,
  check: isQueueLimit,
}

const BURST = customOption<number | null>({
  fallback: null,
  allowed: `an integer from 1 to ${SHARE_LIMIT_MAX}`,
  check: (value) => value === null || isQueueLimit(value),
})

function optionalInteger(min: number, max: number): Option<number | null> {
  const { allowed, check } = integerOption({ min, max, fallback: min })
  return customOption<number | null>({
    fallback: null,
    allowed,
    check: (value) => value === null || check(value),
  })
}

const QUEUE_RETRY_OPTIONS = {
  /** Maximum deliveries per record, including the first. 1 to 1,000. Default: what the queue has, at first the group config or else 5. */
  attempts: optionalInteger(1, SHARE_DELIVERY_COUNT_MAX),
  /** The wait before the first retry. It doubles each time. At most `'24h'`. Default: what the queue has, at first the group config or else `'1s'`. */
  backoff: durationOption({ min: 0, max: '24h', fallback: null }),
  /** The longest wait between attempts. At most `'24h'`. Default: what the queue has, at first the group config or else the longer of `'5m'` and `backoff`. */
  maxBackoff: durationOption({ min: 0, max: '24h', fallback: null }),
  /**
   * Shortens each backoff by a random part of up to this fraction, so that jobs that failed together are not retried together. 0 to 1,
   * in steps of 0.01. Default: what the queue has, at first the group config or else 0.
   */
  jitter: customOption<number | null>({
    fallback: null,
    allowed: 'a number from 0 to 1',
    check: (value) => value === null || (typeof value === 'number' && value >= 0 && value <= 1),
  }),
} as const

/** How a queue retries a record whose handler throws. `null` returns an option to the group config, or else to its first value. */
export type QueueRetryOptions = OptionsInput<typeof QUEUE_RETRY_OPTIONS>

/** The options that apply to the whole queue. One that a worker leaves out keeps its value (JOB-20). */
const GROUP_WIDE_OPTIONS = {
  /** How the broker retries a record whose handler throws. Default: what the queue has, at first 5 attempts with a backoff from 1 s up to 5 minutes. */
  retry: customOption<QueueRetryOptions>({
    fallback: {},
    allowed: WORKER_OPTIONS.retry.allowed,
    check: WORKER_OPTIONS.retry.check,
  }),
  /**
   * Where a record goes after its last attempt: with `true` to `dlq.<topic>.<group>`, or to the topic with this name. The worker
   * creates that topic if it is missing, and also a retry topic, from which it reads replayed records. `false` discards the record.
   * Default: what the queue has, at first `true`.
   */
  deadLetter: customOption<boolean | string>({ ...WORKER_OPTIONS.deadLetter, fallback: true }),
  /**
   * How long a record stays locked without a renewal. The worker renews locks by itself, so this limits only how long the event
   * loop may be blocked or the worker unreachable. `'1s'` to `'1h'`. Default: what the queue has, at first (or with `null`) the
   * group config or else `'30s'`.
   */
  lockDuration: durationOption({ min: '1s', max: '1h', fallback: null }),
  /**
   * `'read_uncommitted'` also delivers records of open and aborted transactions. Default: what the queue has, at first (or with `null`) the
   * group config or else `'read_committed'`.
   */
  isolation: choiceOption([...ISOLATION_LEVELS, null], null),
  /**
   * With `true`, a job starts only after the previous job with its key is finished, across all workers and through retries. `false`
   * turns that off. A group config overrides it. Default: what the queue has, at first no order.
   */
  orderByKey: customOption<boolean | null>({
    fallback: null,
    allowed: 'true or false',
    check: (value) => value === null || typeof value === 'boolean',
  }),
  /**
   * Maximum running jobs across all workers and topics of the queue. 1 to 1,000,000; `false` removes the limit. A group config
   * overrides it. Default: what the queue has, at first no limit.
   */
  globalConcurrency: customOption<number | false | null>({
    fallback: null,
    allowed: `false or ${LIMIT.allowed}`,
    check: (value) => value === null || value === false || LIMIT.check(value),
  }),
  /**
   * Maximum deliveries in a period across all workers and topics of the queue, such as `{ max: 100, per: '1s' }`. `false` removes the
   * limit. A group config overrides it. Default: what the queue has, at first no limit.
   */
  rateLimit: customOption<QueueRateLimitOptions | false | null>({
    fallback: null,
    allowed: 'false or an object such as { max: 100, per: "1s" }',
    check: (value) => value === false || typeof value === 'object',
  }),
} as const

const QUEUE_WORKER_OPTIONS = {
  /** Maximum concurrent handlers of this worker. Without `orderByKey`, records run in no particular order. 1 to 10,000, default 1. */
  concurrency: RUN_OPTIONS.concurrency,
  ...GROUP_WIDE_OPTIONS,
  /** Where a new queue starts: `'beginning'`, `'end'` or a `Date`. Default: the group config, or else `'beginning'`. */
  from: customOption<'beginning' | 'end' | Date | null>({
    fallback: null,
    allowed: '"beginning", "end" or a Date from 1970 on',
    check: (value) =>
      value === null || ((typeof value === 'string' || isDate(value)) && isStartPosition(value)),
  }),
  /**
   * How long a handler may run. After that its `signal` aborts, the attempt fails with HANDLER_FAILED, and the next record takes
   * its slot. Default: no limit.
   */
  timeout: durationOption({ min: 1, fallback: null }),
  /** Closes the worker after this many handler calls. It never takes more records than that. Default: no limit. */
  limit: optionalInteger(1, Number.MAX_SAFE_INTEGER),
  /** Whether `retry` also applies to a record that cannot be decoded, which a newer worker may understand. Default false. */
  retryDecodeErrors: WORKER_OPTIONS.retryDecodeErrors,
  results: customOption<ResultsTopic<unknown> | null>({ ...RESULTS_OPTION, fallback: null }),
  /** Also stores progress and results under the job's own key, so that a page can follow all jobs of its user. Default false. */
  resultsByKey: booleanOption(false),
  onError: callbackOption<(error: unknown, failure: FailedQueueAttempt) => unknown>(),
  /** Called when the broker has stored the outcome of an attempt, or has not. It is not awaited, and its errors are logged. */
  onAcknowledged: callbackOption<(acknowledgement: QueueAcknowledgement) => unknown>(),
  /** Called every 10 seconds while `health()` reports a stall. It is not awaited, and its errors are logged. */
  onStalled: callbackOption<(stall: Stall) => unknown>(),
  /**
   * How long `close()` waits for running handlers. After that their `signal` aborts, and their records are delivered again without
   * losing an attempt. At most `'1h'`, default `'30s'`.
   */
  shutdownTimeout: WORKER_OPTIONS.shutdownTimeout,
  /** Aborting it closes the worker. Default: none. */
  signal: SIGNAL_OPTION,
} as const

/** The options of `topic.work()` and `client.work()`. All are optional. */
export type QueueWorkerOptions<Value = unknown, Key = unknown, Result = never> = Omit<
  OptionsInput<typeof QUEUE_WORKER_OPTIONS>,
  'onError' | 'results'
> & {
  /** Called after every failed attempt, with what the handler threw, DECODE_FAILED or LOCK_LOST. Its own errors are logged. */
  readonly onError?: ((error: unknown, failure: FailedQueueAttempt<Value, Key>) => unknown) | null | undefined
  /** Where the worker stores what the handler returns, before it accepts the job. Only a job's first result is stored. Default: none. */
  readonly results?: ResultsTopic<unknown, Result> | undefined
}

type Resolved = ResolvedOptions<typeof QUEUE_WORKER_OPTIONS>

interface QueueSource {
  readonly topic: string
  readonly failureTopics: FailureTopics | null
}

export interface ResolvedQueueWorkerOptions extends Resolved {
  readonly group: string
  /** The topics of the worker, the most urgent first. */
  readonly topics: readonly string[]
  /** What the worker sends when it joins. `stored` has the topics that the queue has already, with their policies. */
  readonly plan: (
    stored: ReadonlyMap<string, StoredTopic>,
  ) => QueueTerms & { readonly sources: readonly QueueSource[] }
  readonly consumer: Omit<QueueConsumerOptions, 'prepare' | 'handler' | 'onFailure' | 'onAcknowledged'>
}

export function resolveQueueWorkerOptions(
  topics: readonly string[],
  group: string,
  given: QueueWorkerOptions<unknown, unknown, unknown>,
): ResolvedQueueWorkerOptions {
  requireGroupName(group, 'work')
  checkGroupId(group)
  const options = resolveOptions(QUEUE_WORKER_OPTIONS, given, 'work')
  const { concurrency, timeout, limit, signal, results, resultsByKey } = options
  if (resultsByKey && results === null) throw invalid('option "resultsByKey" needs "results".')
  if (results !== null && topics.includes(results.name))
    throw invalid(
      `the worker reads "${results.name}", so it would get its own results as jobs. Give results another topic.`,
    )
  // The worker of `vltava consume --queue` sets no policy, and has no dead-letter or retry topics.
  const hasNoPolicy = WITHOUT_POLICY in given
  const toSources = (stored: ReadonlyMap<string, StoredTopic>): readonly QueueSource[] =>
    topics.map((topic) => {
      // The worker's option comes first, then what the queue has stored for the topic, and then the default.
      const deadLetter = !hasNoPolicy && (given.deadLetter ?? storedDeadLetter(stored.get(topic)) ?? true)
      return { topic, failureTopics: resolveFailureTopics('work', topic, group, deadLetter) }
    })
  const from = toQueueStart(options.from)
  const stated = toGroupOptions(options)
  const leftOut = leftOutOptions(given)
  const plan: ResolvedQueueWorkerOptions['plan'] = (stored) => {
    const sources = toSources(stored)
    // An empty name means that failed jobs are discarded.
    const deadLetterTopic = sources[0]?.failureTopics?.deadLetter ?? ''
    // A coordinator of 0.6.0 ignores `leftOut`, so those options are also sent with the values that the queue has.
    const requested = withEffectiveValues({ ...stated, deadLetterTopic }, leftOut, stored.get(topics[0]!))
    return {
      sources,
      topics: toSubscriptions(sources, from),
      options: hasNoPolicy ? null : requested,
      leftOut,
    }
  }
  const consumer = {
    group,
    // The stored policies are not known yet. `prepare` in queue-worker.ts fetches them, and calls `plan` again before the worker joins.
    topics: plan(new Map()).topics,
    concurrency,
    limit: limit ?? Number.POSITIVE_INFINITY,
    handlerTimeoutMs: timeout === null ? Number.POSITIVE_INFINITY : toMs(timeout),
    shutdownTimeoutMs: toMs(options.shutdownTimeout),
    onStalled: options.onStalled,
    signal,
  }
  return { ...options, group, topics, plan, consumer }
}

function leftOutOptions(given: QueueWorkerOptions<unknown, unknown, unknown>): ResettableOption[] {
  const { retry = {} } = given
  const values = {
    deliveryCountLimit: retry.attempts,
    lockDurationMs: given.lockDuration,
    backoffMs: retry.backoff,
    backoffMaxMs: retry.maxBackoff,
    backoffJitterPercent: retry.jitter,
    deadLetterTopic: given.deadLetter,
    isolation: given.isolation,
  }
  return RESETTABLE_OPTIONS.filter((name) => values[name] === undefined)
}

function toGroupOptions(options: Resolved): Omit<QueueOptions, 'deadLetterTopic'> {
  const { retry, lockDuration, isolation, orderByKey, globalConcurrency, rateLimit } = options
  const { attempts, backoff, maxBackoff, jitter } = resolveOptions(QUEUE_RETRY_OPTIONS, retry, 'work: retry')
  return {
    deliveryCountLimit: attempts,
    lockDurationMs: lockDuration === null ? null : toMs(lockDuration),
    backoffMs: backoff === null ? null : toMs(backoff),
    backoffMaxMs: maxBackoff === null ? null : toMs(maxBackoff),
    isolation,
    ...(jitter !== null && { backoffJitterPercent: Math.round(jitter * 100) }),
    ...(orderByKey !== null && { ordersByKey: orderByKey }),
    ...(globalConcurrency !== null && { concurrencyLimit: globalConcurrency || 0 }),
    ...(rateLimit !== null && { rateLimit: toRateLimit(rateLimit) }),
  }
}

function toRateLimit(given: QueueRateLimitOptions | false): QueueRateLimit {
  if (given === false) return { max: 0, perMs: 1_000 }
  const { allowed, check } = durationOption({ min: 1, max: '24h', fallback: '1s' })
  const period: Option<Duration> = { allowed, check }
  const { max, per, burst } = resolveOptions(
    { max: LIMIT, per: period, burst: BURST },
    given,
    'work: rateLimit',
  )
  return { max, perMs: toMs(per), ...(burst !== null && { burst }) }
}

function toQueueStart(from: Resolved['from']): QueueStart | null {
  if (from === null) return null
  return typeof from === 'string' ? { type: from } : { type: 'timestamp', timestampMs: from.getTime() }
}

/**
 * Turns the worker's topics into its subscriptions. Each has the dead-letter and retry topics that it would have alone. A subscription's
 * `deadLetterTopic` is undefined if the group's applies, and '' if its failed jobs are discarded although the group has one.
 * @param sources the most urgent first. The group's options name the dead-letter topic of the first.
 */
function toSubscriptions(
  sources: readonly QueueSource[],
  from: QueueStart | null,
): readonly QueueSubscription[] {
  if (sources.length === 0 || sources.length > SHARE_PRIORITIES_MAX)
    throw invalid(`needs 1 to ${SHARE_PRIORITIES_MAX} topics, got ${sources.length}.`)
  const subscriptions = sources.flatMap(({ topic, failureTopics }, priority): QueueSubscription[] => {
    if (failureTopics === null)
      return [{ topic, from, priority, deadLetterTopic: sources[0]!.failureTopics === null ? undefined : '' }]
    const { deadLetter, retry } = failureTopics
    // The retry topic, which brings replayed dead letters back, has the priority of its source, and starts at its beginning so that no
    // replay is skipped.
    const deadLetterTopic = deadLetter === sources[0]!.failureTopics?.deadLetter ? undefined : deadLetter
    return [
      { topic, from, priority, deadLetterTopic },
      { topic: retry, from: { type: 'beginning' }, priority, deadLetterTopic },
    ]
  })
  const names = subscriptions.map(({ topic }) => topic)
  for (const [index, name] of names.entries()) {
    if (names.indexOf(name) < index)
      throw invalid(`the worker would read "${name}" twice. List each topic once, and no retry topic.`)
    if (sources.some(({ failureTopics }) => failureTopics?.deadLetter === name))
      throw invalid(
        `the worker reads "${name}", so it would get its own dead letters. Give deadLetter another name.`,
      )
  }
  return subscriptions
}

function invalid(detail: string): VltavaError {
  return new VltavaError('INVALID_ARGUMENT', `work: ${detail}`)
}
