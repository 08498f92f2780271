// Pauses a queue, or pins its policy so that joining workers cannot change it. Both *switches* are group configs. A change reaches the
// coordinator with the metadata. Each partition's leader learns of it from the response to its next write of the queue's state to the
// coordinator. The calls wait until the change is in effect.

import type { Duration } from '../../../base/units.ts'
import { toVltavaError, VltavaError } from '../../../model/errors.ts'
import {
  SHARE_BACKOFF_MAX_MS,
  SHARE_DELIVERY_COUNT_MAX,
  SHARE_LIMIT_MAX,
  SHARE_LOCK_MAX_MS,
  SHARE_LOCK_MIN_MS,
  SHARE_RATE_PERIOD_MAX_MS,
} from '../../../model/limits.ts'
import { isQueueLimit, QUEUE_PAUSED_CONFIG, QUEUE_PINNED_CONFIG } from '../../../model/queues/queue-policy.ts'
import { ISOLATION_LEVELS } from '../../../model/transactions.ts'
import type { Call } from '../../cluster/call.ts'
import {
  choiceOption,
  customOption,
  type Option,
  type OptionsInput,
  resolveOptions,
} from '../../common/options.ts'
import { durationOption, toMs } from '../../common/unit-options.ts'
import { TIMEOUT_OPTIONS, type TimeoutOptions, unlessCallEnded } from '../admin-call.ts'
import { changeConfigs, fetchConfigs } from '../config-calls.ts'
import { type DescribeQueueResponse, fetchQueue } from './queue-description.ts'
import { rateLimitText } from './queue-text.ts'

/** Each state write gives a leader a lease: it may deliver jobs for 1 s after the write began. The rest is a margin for its clock. */
const LEASE_WAIT_MS = 1_250
const POLL_MS = 100

export const PAUSE = { config: QUEUE_PAUSED_CONFIG, field: 'isPaused' } as const
export const PIN = { config: QUEUE_PINNED_CONFIG, field: 'isPinned' } as const

type Switch = typeof PAUSE | typeof PIN

interface ConfigChange {
  readonly name: string
  readonly value: string | null
}

export async function pauseQueue(call: Call, queue: string): Promise<void> {
  await switchOn(call, queue, PAUSE)
  // Once the lease has passed, even a leader that does not respond has stopped delivering. `call.pause` may return early, hence the loop.
  const lease = call.renewed(LEASE_WAIT_MS)
  while (!lease.isExpired && !call.isExpired) await call.pause(Math.min(lease.remainingMs, call.remainingMs))
  await awaitEffect(
    call,
    queue,
    // `isPausing` means that the coordinator has the pause, but the leader of some partition may still deliver.
    ({ isPaused, isPausing }) => lease.isExpired && isPaused === true && !isPausing,
  )
}

/** @param others configs to set in the same change */
export async function switchOn(
  call: Call,
  queue: string,
  { config, field }: Switch,
  others: readonly ConfigChange[] = [],
): Promise<void> {
  // Fetch the queue first: group configs can be set for any name, so a misspelt one would succeed.
  await fetchQueue(call, queue)
  await alter(call, queue, [{ name: config, value: 'true' }, ...others])
  await awaitEffect(call, queue, (response) => response[field] === true)
}

export async function switchOff(call: Call, queue: string, { config, field }: Switch): Promise<void> {
  const found = await fetchQueue(call, queue).catch(async (thrown: unknown) => {
    // The config outlives a deleted queue, and would apply to the next one of that name.
    if (toVltavaError(thrown).code === 'GROUP_ID_NOT_FOUND' && (await isSet(call, queue, config))) return null
    throw thrown
  })
  await alter(call, queue, [{ name: config, value: null }])
  if (found !== null) await awaitEffect(call, queue, (response) => response[field] === false)
}

function alter(call: Call, queue: string, changes: readonly ConfigChange[]): Promise<void> {
  return changeConfigs(call, { resource: 'group', name: queue, changes, validateOnly: false })
}

async function isSet(call: Call, queue: string, config: string): Promise<boolean> {
  const configs = await fetchConfigs(call, { resource: 'group', name: queue })
  return configs.some(({ name, isDefault }) => name === config && !isDefault)
}

async function awaitEffect(
  call: Call,
  queue: string,
  isInEffect: (response: DescribeQueueResponse) => boolean,
): Promise<void> {
  const unconfirmed = `The change of queue "${queue}" is stored, but is not known to be in effect.`
  while (!call.isExpired) {
    const { response } = await fetchQueue(call, queue).catch((thrown: unknown) => {
      const cause = unlessCallEnded(thrown)
      throw new VltavaError(cause.code, `${unconfirmed} ${cause.message}`, { cause })
    })
    if (isInEffect(response)) return
    await call.pause(Math.min(POLL_MS, call.remainingMs))
  }
  throw new VltavaError(
    'REQUEST_TIMED_OUT',
    `${unconfirmed} The timeout is too short, a broker is slow, or someone has undone the change. Repeat the call.`,
  )
}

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

/** Turns the values that `queues.pin` is to set into group configs. */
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
