// A queue's *policy*: how it treats the records of one topic. The coordinator resolves the policy from the options of the workers and from
// the group's configs, and the partition leaders apply it. Group configs, the CLI and the client also parse its limits here.

import { shellQuote } from '../../base/display.ts'
import { parseDurationMs } from '../../base/units.ts'
import type { TopicName } from '../ids.ts'
import { SHARE_LIMIT_MAX, SHARE_RATE_PERIOD_MAX_MS } from '../limits.ts'
import type { IsolationLevel } from '../transactions.ts'

/** The rate limit of a whole queue. */
export interface QueueRateLimit {
  /** The deliveries in each period. */
  readonly max: number
  /** The length of the period. */
  readonly perMs: number
  /** The deliveries that may go out at once after a quiet time. If absent, the share of 250 ms, rounded up. */
  readonly burst?: number | undefined
}

/** What a native worker asks for. An option that is not null overrides the group config. */
export interface QueueOptions {
  readonly deliveryCountLimit: number | null
  readonly lockDurationMs: number | null
  readonly backoffMs: number | null
  readonly backoffMaxMs: number | null
  /** '' discards a record after its last attempt. */
  readonly deadLetterTopic: TopicName | null
  readonly isolation: IsolationLevel | null
  readonly backoffJitterPercent?: number | undefined
  // The remaining options keep their stored value if they are absent (JOB-20), and a group config overrides them.
  readonly ordersByKey?: boolean | undefined
  /** 0 removes the limit. */
  readonly concurrencyLimit?: number | undefined
  /** A `max` of 0 removes the limit. */
  readonly rateLimit?: QueueRateLimit | undefined
}

/**
 * The options for which null means the group config or the default. So a worker that leaves one of them out says that separately, and the
 * queue keeps its value.
 */
export const RESETTABLE_OPTIONS = [
  'deliveryCountLimit',
  'lockDurationMs',
  'backoffMs',
  'backoffMaxMs',
  'backoffJitterPercent',
  'deadLetterTopic',
  'isolation',
] as const

export type ResettableOption = (typeof RESETTABLE_OPTIONS)[number]

/** How a queue treats the records of one topic. */
export interface QueuePolicy {
  /** The most deliveries of a record, including the first. */
  readonly deliveryCountLimit: number
  /** How long a lock lasts without a renewal. */
  readonly lockDurationMs: number
  /** The wait after the first release of a record. It doubles with each delivery, up to `backoffMaxMs`. */
  readonly backoffMs: number
  /** The longest wait after a release. */
  readonly backoffMaxMs: number
  /** The most acquired records of one partition. */
  readonly locksMax: number
  /** With this many records of a partition in backoff, no new records are delivered. */
  readonly backoffRecordsMax: number
  /** With this many ranges of unfinished records in a partition, no new records are delivered. */
  readonly rangesMax: number
  /** The topic for failed records. null discards rejected records and those at the delivery count limit. */
  readonly deadLetterTopic: TopicName | null
  /** Whether a dead letter has the key, value and headers of its record. */
  readonly copiesRecord: boolean
  /** Whether records of aborted and open transactions are delivered. */
  readonly isolation: IsolationLevel
  /** Whether members may renew their locks. */
  readonly allowsRenewal: boolean
  /** Each backoff is shortened by a random part of up to this percentage. Absent without jitter. */
  readonly backoffJitterPercent?: number | undefined
  /** True if a record is delivered only after the previous one with its key is finished. */
  readonly ordersByKey?: boolean | undefined
  /** The most acquired records of the whole queue. Absent without a limit. */
  readonly concurrencyLimit?: number | undefined
  /** The most deliveries of the whole queue in a period. Absent without a limit. */
  readonly rateLimit?: QueueRateLimit | undefined
  /** True while the queue is paused. */
  readonly isPaused?: boolean | undefined
  /** True if joining workers cannot change the policy. */
  readonly isPinned?: boolean | undefined
}

export type QueueLimits = Pick<QueuePolicy, 'concurrencyLimit' | 'rateLimit'>

/** An option for which running workers have requested another value than the queue uses. */
export interface QueuePolicyConflict {
  /** The topic whose policy differs. */
  readonly topic: TopicName
  /** The option of `work()`, such as `retry.attempts`. */
  readonly option: string
  /** The value that the workers have requested, as text. */
  readonly requested: string
  /** The value that the queue uses, as text. */
  readonly effective: string
  /** The number of those workers. */
  readonly workerCount: number
  /** The client id of one of them. */
  readonly clientId: string
}

/** Where a share partition without stored state begins. A timestamp means the first record at or after it. */
export type QueueStart =
  | { readonly type: 'beginning' }
  | { readonly type: 'end' }
  | { readonly type: 'timestamp'; readonly timestampMs: number }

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

/**
 * Resolves a queue's policy, which is the settings in effect for one of its topics. Each setting comes from the options that native workers
 * have stated, else from the group's configs, else from the default of the members' protocol. The group config comes first for the order by
 * key and for the limits, and for every setting if an operator has pinned the policy.
 */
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

/** Whether the value is allowed as a concurrency limit, or as the number of deliveries in a period. */
export function isQueueLimit(value: unknown): boolean {
  return Number.isInteger(value) && (value as number) >= 1 && (value as number) <= SHARE_LIMIT_MAX
}

/** Reads `100/1s`, `100/s`, `1,500 records/s` and `1000/24h burst 50`. Returns undefined if the value is not allowed. */
export function parseRate(text: string): QueueRateLimit | undefined {
  const [, count = '0', period = '', burst] =
    /^(\d+|[1-9]\d{0,2}(?:,\d{3})+)(?: records)? ?\/ ?(.+?)(?: burst (\d+))?$/.exec(text) ?? []
  const max = Number(count.replaceAll(',', ''))
  const perMs = parseDurationMs(/^[a-z]/.test(period) ? `1${period}` : period) ?? 0
  if (!isQueueLimit(max) || perMs < 1 || perMs > SHARE_RATE_PERIOD_MAX_MS) return undefined
  if (burst === undefined) return { max, perMs }
  return isQueueLimit(Number(burst)) ? { max, perMs, burst: Number(burst) } : undefined
}

/** What follows the period in the text of a rate. */
export function burstSuffix({ burst }: QueueRateLimit): string {
  return burst === undefined ? '' : ` burst ${burst}`
}

/** The topic config with which retention keeps unfinished jobs (ADR 84). */
export const WAIT_FOR_QUEUES = 'retention.wait.for.queues'

export function waitsForQueues(configs: ReadonlyMap<string, string>): boolean {
  return configs.get(WAIT_FOR_QUEUES) === 'true'
}

export function waitForQueuesCommand(topic: string): string {
  return `vltava config alter --topic ${shellQuote(topic)} --set ${WAIT_FOR_QUEUES}=true`
}
