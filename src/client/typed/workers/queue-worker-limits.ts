// The options of `work()` that set a queue's order and limits.
import type { Duration } from '../../../base/units.ts'
import { SHARE_LIMIT_MAX } from '../../../model/limits.ts'
import type { QueueOptions, QueueRateLimit } from '../../../model/queues/queue-policy.ts'
import { isQueueLimit } from '../../../model/queues/rate-limit.ts'
import { customOption, type Option, type ResolvedOptions, resolveOptions } from '../../common/options.ts'
import { durationOption, toMs } from '../../common/unit-options.ts'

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

export const LIMIT_OPTIONS = {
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

export function toLimitOptions({
  orderByKey,
  globalConcurrency,
  rateLimit,
}: ResolvedOptions<typeof LIMIT_OPTIONS>): Pick<
  QueueOptions,
  'ordersByKey' | 'concurrencyLimit' | 'rateLimit'
> {
  return {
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
