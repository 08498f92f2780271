// Resolves a queue's policy, which is the settings in effect for one of its topics. Each setting comes from the options that native workers
// have stated, else from the group's configs, else from the default of the members' protocol. The group config comes first for the order
// by key and for the limits, and for every setting if an operator has pinned the policy.
import type { TopicName } from '../ids.ts'
import type { IsolationLevel } from '../transactions/transaction.ts'
import type { QueueLimits } from './permits.ts'
import type { QueueOptions, QueuePolicy, QueueStart } from './queue-policy.ts'

export type QueueProtocol = 'native' | 'kafka'

export const QUEUE_PAUSED_CONFIG = 'share.paused'
export const QUEUE_PINNED_CONFIG = 'share.policy.pinned'

/** The configs of a share group. A field is null if it is unset and its default depends on the members' protocol. A limit of 0 is none. */
export interface QueueConfig
  extends Omit<QueuePolicy, 'backoffMs' | 'backoffMaxMs' | 'isolation' | 'isPinned'> {
  readonly backoffMs: number | null
  readonly backoffMaxMs: number | null
  readonly isolation: IsolationLevel | null
  /** A number is the age of the first record to deliver, in milliseconds. */
  readonly offsetReset: 'earliest' | 'latest' | number | null
  /** Present if the policy is pinned: the configs that are set, which then override the stored options. */
  readonly pinned?: Partial<QueueOptions> | undefined
}

export const NO_QUEUE_OPTIONS: QueueOptions = {
  deliveryCountLimit: null,
  lockDurationMs: null,
  backoffMs: null,
  backoffMaxMs: null,
  deadLetterTopic: null,
  isolation: null,
}

export const QUEUE_BACKOFF_MAX_DEFAULT_MS = 300_000

const DEFAULTS_BY_PROTOCOL = {
  native: { backoffMs: 1_000, isolation: 'read_committed', offsetReset: 'earliest' },
  kafka: { backoffMs: 0, isolation: 'read_uncommitted', offsetReset: 'latest' },
} as const

export function resolveQueuePolicy(
  topic: TopicName,
  { options: stored, protocol }: { readonly options: QueueOptions; readonly protocol: QueueProtocol },
  config: QueueConfig,
): QueuePolicy {
  const defaults = DEFAULTS_BY_PROTOCOL[protocol]
  const options = config.pinned === undefined ? stored : { ...stored, ...config.pinned }
  const firstBackoffMs = options.backoffMs ?? config.backoffMs ?? defaults.backoffMs
  // The default maximum must not shorten a backoff that somebody chose.
  const backoffMaxMs =
    options.backoffMaxMs ?? config.backoffMaxMs ?? Math.max(firstBackoffMs, QUEUE_BACKOFF_MAX_DEFAULT_MS)
  const deadLetterTopic = deadLetterTopicOf(options, config)
  const { concurrencyLimit, rateLimit } = overrideLimits(options, config)
  return {
    deliveryCountLimit: options.deliveryCountLimit ?? config.deliveryCountLimit,
    lockDurationMs: options.lockDurationMs ?? config.lockDurationMs,
    backoffMs: Math.min(firstBackoffMs, backoffMaxMs),
    backoffMaxMs,
    locksMax: config.locksMax,
    backoffRecordsMax: config.backoffRecordsMax,
    rangesMax: config.rangesMax,
    // A topic must not be its own dead-letter topic. A config change that races with a subscription can get past the checks for that. No
    // letter is written then, since the record is in that topic already.
    deadLetterTopic: deadLetterTopic === topic ? null : deadLetterTopic,
    copiesRecord: config.copiesRecord,
    isolation: options.isolation ?? config.isolation ?? defaults.isolation,
    allowsRenewal: config.allowsRenewal,
    // A jitter of 0, like `ordersByKey: false` below, means that the feature is off, and the policy then leaves it out.
    backoffJitterPercent: (options.backoffJitterPercent ?? config.backoffJitterPercent) || undefined,
    ordersByKey: (config.ordersByKey ?? options.ordersByKey) || undefined,
    concurrencyLimit,
    rateLimit,
    isPaused: config.isPaused,
    isPinned: config.pinned && true,
  }
}

/** An absent limit keeps the base's, and one of 0 removes it. */
export function overrideLimits(base: QueueLimits, override: QueueLimits): QueueLimits {
  const rateLimit = override.rateLimit ?? base.rateLimit
  return {
    concurrencyLimit: (override.concurrencyLimit ?? base.concurrencyLimit) || undefined,
    rateLimit: rateLimit?.max ? rateLimit : undefined,
  }
}

export function deadLetterTopicOf(options: QueueOptions, config: QueueConfig): TopicName | null {
  // An empty name means no dead letters. In the options, it also overrides a topic that the config names.
  return (options.deadLetterTopic ?? config.deadLetterTopic) || null
}

/** Where a group begins in a topic whose first subscriber names no start. */
export function configuredQueueStart(
  protocol: QueueProtocol,
  config: QueueConfig,
  wallMs: number,
): QueueStart {
  const reset = config.offsetReset ?? DEFAULTS_BY_PROTOCOL[protocol].offsetReset
  if (typeof reset === 'number') return { type: 'timestamp', timestampMs: Math.max(0, wallMs - reset) }
  return { type: reset === 'earliest' ? 'beginning' : 'end' }
}
