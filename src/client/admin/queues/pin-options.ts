// The values that `queues.pin` can set, and the group config of each.

import type { Duration } from '../../../base/units.ts'
import {
  SHARE_BACKOFF_MAX_MS,
  SHARE_DELIVERY_COUNT_MAX,
  SHARE_LIMIT_MAX,
  SHARE_LOCK_MAX_MS,
  SHARE_LOCK_MIN_MS,
  SHARE_RATE_PERIOD_MAX_MS,
} from '../../../model/limits.ts'
import { isQueueLimit } from '../../../model/queues/rate-limit.ts'
import { ISOLATION_LEVELS } from '../../../model/transactions/transaction.ts'
import {
  choiceOption,
  customOption,
  type Option,
  type OptionsInput,
  resolveOptions,
} from '../../common/options.ts'
import { durationOption, toMs } from '../../common/unit-options.ts'
import { TIMEOUT_OPTIONS, type TimeoutOptions } from '../admin-options.ts'
import { rateLimitText } from './policy-text.ts'
import type { ConfigChange } from './queue-switches.ts'

const isWithin = (value: unknown, min: number, max: number): boolean =>
  Number.isInteger(value) && (value as number) >= min && (value as number) <= max

const unsetOr = <T>(allowed: string, check: (value: unknown) => boolean): Option<T | null> =>
  customOption<T | null>({ fallback: null, allowed, check: (value) => value === null || check(value) })

function isRateLimit(value: unknown): boolean {
  const {
    max,
    per,
    burst = 1,
    ...others
  } = value as { readonly max: unknown; readonly per: Duration; readonly burst?: unknown }
  return (
    isQueueLimit(max) &&
    isQueueLimit(burst) &&
    isWithin(toMs(per), 1, SHARE_RATE_PERIOD_MAX_MS) &&
    Object.keys(others).length === 0
  )
}

const PIN_OPTIONS = {
  /** How often a job is delivered at most. Default (null): unchanged. */
  attempts: unsetOr<number>(`an integer from 1 to ${SHARE_DELIVERY_COUNT_MAX}`, (value) =>
    isWithin(value, 1, SHARE_DELIVERY_COUNT_MAX),
  ),
  /** The wait after the first failure. Default (null): unchanged. */
  backoff: durationOption({ min: 0, max: SHARE_BACKOFF_MAX_MS, fallback: null }),
  /** The longest wait after a failure. Default (null): unchanged. */
  maxBackoff: durationOption({ min: 0, max: SHARE_BACKOFF_MAX_MS, fallback: null }),
  /** Shortens each backoff by a random part of up to this fraction, from 0 to 1. Default (null): unchanged. */
  jitter: unsetOr<number>(
    'a number from 0 to 1',
    (value) => typeof value === 'number' && value >= 0 && value <= 1,
  ),
  /** How long a worker holds a job without renewing its lock. Default (null): unchanged. */
  lockDuration: durationOption({ min: SHARE_LOCK_MIN_MS, max: SHARE_LOCK_MAX_MS, fallback: null }),
  /** Whether records of aborted and open transactions are delivered. Default (null): unchanged. */
  isolation: choiceOption([...ISOLATION_LEVELS, null], null),
  /** Whether the jobs of a key run one after another. Default (null): unchanged. */
  orderByKey: unsetOr<boolean>('true or false', (value) => typeof value === 'boolean'),
  /** The most active jobs of the whole queue; `false` for no limit. Default (null): unchanged. */
  globalConcurrency: unsetOr<number | false>(
    `an integer from 1 to ${SHARE_LIMIT_MAX}, or false for no limit`,
    (value) => value === false || isQueueLimit(value),
  ),
  /** The most deliveries of the whole queue in a period, and their `burst` as in `work()`; `false` for no limit. Default (null): unchanged. */
  rateLimit: unsetOr<
    { readonly max: number; readonly per: Duration; readonly burst?: number | undefined } | false
  >(
    `{ max, per } with 1 to ${SHARE_LIMIT_MAX} deliveries in up to a day and optionally a burst in the same range, or false for no limit`,
    (value) => value === false || isRateLimit(value),
  ),
  ...TIMEOUT_OPTIONS,
} as const

/** The options of `queues.pin`. Each value that is given becomes a group config. */
export type PinQueueOptions = OptionsInput<typeof PIN_OPTIONS>

export function resolvePin(
  input: PinQueueOptions,
): TimeoutOptions & { readonly configs: readonly ConfigChange[] } {
  const options = resolveOptions(PIN_OPTIONS, input, 'queues.pin')
  const { jitter, globalConcurrency, rateLimit, timeoutMs, signal } = options
  const ms = (duration: Duration | null): number | null => (duration === null ? null : toMs(duration))
  const values = {
    'share.delivery.count.limit': options.attempts,
    'share.retry.backoff.ms': ms(options.backoff),
    'share.retry.backoff.max.ms': ms(options.maxBackoff),
    'share.retry.backoff.jitter.percent': jitter && Math.round(100 * jitter),
    'share.record.lock.duration.ms': ms(options.lockDuration),
    'share.isolation.level': options.isolation,
    'share.order.by.key': options.orderByKey,
    'share.concurrency.limit': globalConcurrency === false ? -1 : globalConcurrency,
    'share.rate.limit':
      rateLimit === false
        ? 'none'
        : rateLimit &&
          rateLimitText({ max: rateLimit.max, perMs: toMs(rateLimit.per), burst: rateLimit.burst }),
  }
  const configs = Object.entries(values).flatMap(([name, value]) =>
    value === null ? [] : [{ name, value: String(value) }],
  )
  return { configs, timeoutMs, signal }
}
