// Defines the configs of queues that override no node setting, and parses a queue's configs into a `QueueConfig`. The other group configs
// are in group-configs.ts. Workers also bring options of their own when they join a queue. Pinning the queue keeps them from changing the
// stored options, and makes some configs override those.

import type { TopicName } from '../../../model/ids.ts'
import {
  SHARE_BACKOFF_MAX_MS,
  SHARE_BACKOFF_RECORDS_MAX,
  SHARE_LIMIT_MAX,
  SHARE_STATE_RANGES_MAX,
} from '../../../model/limits.ts'
import {
  QUEUE_BACKOFF_MAX_DEFAULT_MS,
  QUEUE_PAUSED_CONFIG,
  QUEUE_PINNED_CONFIG,
  type QueueConfig,
} from '../../../model/queues/queue-config.ts'
import type { QueueOptions, QueueRateLimit } from '../../../model/queues/queue-policy.ts'
import { parseRate } from '../../../model/queues/rate-limit.ts'
import { ISOLATION_LEVELS } from '../../../model/transactions/transaction.ts'
import type { GroupConfigSpec } from './inert-group-configs.ts'
import type { ComponentSettings } from './node-settings.ts'
import type { ConfigMap } from './topic-configs.ts'

export const DEAD_LETTER_TOPIC_CONFIG = 'errors.deadletterqueue.topic.name'
const DEAD_LETTER_COPY_CONFIG = 'errors.deadletterqueue.copy.record.enable'

const ENABLED = { type: 'choice', values: ['false', 'true'], default: 'true' } as const
const DISABLED = { ...ENABLED, default: 'false' } as const
const BACKOFF = { type: 'integer', unit: 'ms', min: 0, max: SHARE_BACKOFF_MAX_MS } as const
const OFFSET_RESET =
  /^(?:earliest|latest|by_duration:P(?!$)(?:(\d+)D)?(?:T(?!$)(?:(\d+)H)?(?:(\d+)M)?(?:(\d+(?:[.,]\d{0,9})?)S)?)?)$/

const PAUSE_HINT = `to stop all deliveries, set ${QUEUE_PAUSED_CONFIG}`

/** The configs that pause, pin, order and limit a queue, and add jitter to its retries. */
const JOB_CONTROL_CONFIGS = {
  [QUEUE_PAUSED_CONFIG]: {
    ...DISABLED,
    doc: 'Whether a share group delivers nothing. Records that members hold can still be renewed and finished.',
  },
  [QUEUE_PINNED_CONFIG]: {
    ...DISABLED,
    doc: 'Whether joining workers leave the stored options as they are. The group configs that are set then override those options, except the dead-letter topic.',
  },
  'share.order.by.key': {
    ...DISABLED,
    doc: "Whether a record is delivered only after the previous one with its key is finished. If set, it overrides the workers' option.",
  },
  'share.concurrency.limit': {
    type: 'text',
    default: 'none',
    pattern: {
      regex: /^(?:none|-1|[1-9]\d*)$/,
      accepts: (value) => parseConcurrencyLimit(value) <= SHARE_LIMIT_MAX,
      meaning: `"none", or an integer from 1 to ${SHARE_LIMIT_MAX} (${PAUSE_HINT})`,
    },
    doc: "The most records that all members of a share group may hold at once. If set, it overrides the workers' option.",
  },
  'share.rate.limit': {
    type: 'text',
    default: 'none',
    pattern: {
      regex: /^.+$/,
      accepts: (value) => parseRateLimit(value) !== undefined,
      meaning: `"none", or 1 to ${SHARE_LIMIT_MAX} deliveries in a period of up to 24h, such as 100/1s or "1000/24h burst 50" (${PAUSE_HINT})`,
    },
    doc: "The most deliveries of a share group in a period. A burst is how many may go out at once after a quiet time. If set, it overrides the workers' option.",
  },
  'share.retry.backoff.jitter.percent': {
    type: 'integer',
    unit: 'count',
    min: 0,
    max: 100,
    default: 0,
    doc: 'Each backoff is shortened by a random part of up to this percentage.',
  },
} as const satisfies Readonly<Record<string, GroupConfigSpec>>

export const SHARE_GROUP_CONFIGS = {
  'share.auto.offset.reset': {
    type: 'text',
    default: 'latest',
    pattern: {
      regex: OFFSET_RESET,
      meaning: '"earliest", "latest", or "by_duration:" with an ISO 8601 duration such as PT1H',
    },
    doc: 'Where a share group begins in a topic, decided at its first subscription. If unset, native workers begin at the log start.',
  },
  'share.isolation.level': {
    type: 'choice',
    values: ISOLATION_LEVELS,
    default: 'read_uncommitted',
    doc: 'Whether a share group delivers records of aborted and open transactions. If unset, native workers read committed.',
  },
  'share.renew.acknowledge.enable': {
    ...ENABLED,
    doc: 'Whether the members of a share group may renew their locks.',
  },
  'share.retry.backoff.ms': {
    ...BACKOFF,
    default: 0,
    doc: 'The wait after the first release of a record. It doubles with each delivery. If unset, it is 1 s for native workers.',
  },
  'share.retry.backoff.max.ms': {
    ...BACKOFF,
    default: QUEUE_BACKOFF_MAX_DEFAULT_MS,
    doc: 'The longest wait after a release. If unset, it is never shorter than the first wait.',
  },
  'share.partition.max.backoff.records': {
    type: 'integer',
    unit: 'records',
    min: 1,
    max: SHARE_BACKOFF_RECORDS_MAX,
    default: 100_000,
    doc: 'With this many records of a partition in backoff, a share group delivers no new records from it.',
  },
  'share.partition.max.state.ranges': {
    type: 'integer',
    unit: 'count',
    min: 1,
    max: SHARE_STATE_RANGES_MAX,
    default: 10_000,
    doc: 'With this many ranges of unfinished records in a partition, a share group delivers no new records from it.',
  },
  [DEAD_LETTER_TOPIC_CONFIG]: {
    type: 'text',
    default: '',
    pattern: { regex: /^(?!__)[\w.-]*$/, meaning: 'empty, or a topic name that does not begin with "__"' },
    doc: 'The topic for the records that a share group rejects or delivers too often; empty discards them. It must exist and have errors.deadletterqueue.group.enable=true.',
  },
  [DEAD_LETTER_COPY_CONFIG]: {
    ...ENABLED,
    doc: "Whether a dead letter has the key, value and headers of its record. Kafka's default is false.",
  },
  ...JOB_CONTROL_CONFIGS,
} as const satisfies Readonly<Record<string, GroupConfigSpec>>

type ShareGroupConfigName = keyof typeof SHARE_GROUP_CONFIGS

/**
 * The group configs that override the workers' options while a queue is pinned, each with the name of its option. The dead-letter topic is
 * left out: a worker that subscribed with its own dead-letter topic was never authorized for the one in the config.
 */
export const PINNED_OPTIONS = [
  ['share.delivery.count.limit', 'deliveryCountLimit'],
  ['share.record.lock.duration.ms', 'lockDurationMs'],
  ['share.retry.backoff.ms', 'backoffMs'],
  ['share.retry.backoff.max.ms', 'backoffMaxMs'],
  ['share.retry.backoff.jitter.percent', 'backoffJitterPercent'],
  ['share.isolation.level', 'isolation'],
] as const satisfies readonly (readonly [string, keyof QueueOptions])[]

/** @param settings already overridden by the group's configs */
export function queueConfigOf(
  settings: ComponentSettings<'groups'>,
  configs: ConfigMap | undefined,
): QueueConfig {
  const text = (name: ShareGroupConfigName): string | undefined => configs?.get(name)
  const number = (name: ShareGroupConfigName): number | null =>
    configs?.has(name) ? Number(text(name)) : null
  const backoffRecords = 'share.partition.max.backoff.records'
  const ranges = 'share.partition.max.state.ranges'
  const parsed = <T>(name: ShareGroupConfigName, parse: (value: string) => T): T | undefined =>
    configs?.has(name) ? parse(text(name)!) : undefined
  const config: QueueConfig = {
    deliveryCountLimit: settings.shareDeliveryCountLimit,
    lockDurationMs: settings.shareLockDurationMs,
    locksMax: settings.shareLocksMax,
    backoffMs: number('share.retry.backoff.ms'),
    backoffMaxMs: number('share.retry.backoff.max.ms'),
    backoffRecordsMax: number(backoffRecords) ?? SHARE_GROUP_CONFIGS[backoffRecords].default,
    rangesMax: number(ranges) ?? SHARE_GROUP_CONFIGS[ranges].default,
    deadLetterTopic: text(DEAD_LETTER_TOPIC_CONFIG) || null,
    copiesRecord: text(DEAD_LETTER_COPY_CONFIG) !== 'false',
    isolation: ISOLATION_LEVELS.find((level) => level === text('share.isolation.level')) ?? null,
    allowsRenewal: text('share.renew.acknowledge.enable') !== 'false',
    offsetReset: parseOffsetReset(text('share.auto.offset.reset')),
    backoffJitterPercent: parsed('share.retry.backoff.jitter.percent', Number),
    ordersByKey: parsed('share.order.by.key', (value) => value === 'true'),
    concurrencyLimit: parsed('share.concurrency.limit', parseConcurrencyLimit),
    rateLimit: parsed('share.rate.limit', parseRateLimit),
    isPaused: text(QUEUE_PAUSED_CONFIG) === 'true' || undefined,
  }
  if (text(QUEUE_PINNED_CONFIG) !== 'true') return config
  const pinned = PINNED_OPTIONS.filter(([name]) => configs?.has(name)).map(
    ([, option]) => [option, config[option]] as const,
  )
  return { ...config, pinned: Object.fromEntries(pinned) }
}

function parseConcurrencyLimit(value: string): number {
  return value === 'none' ? 0 : Math.max(0, Number(value))
}

/** Returns undefined if the value is not allowed. A `max` of 0 stands for no limit, as does a concurrency limit of 0. */
function parseRateLimit(value: string): QueueRateLimit | undefined {
  return value === 'none' || value === '-1' ? { max: 0, perMs: 1 } : parseRate(value)
}

/** The dead-letter topic that a change of configs sets; null if it sets none. */
export function newDeadLetterTopic(request: {
  readonly resource: string
  readonly changes: readonly { readonly name: string; readonly value: string | null }[]
}): TopicName | null {
  if (request.resource !== 'group') return null
  const set = request.changes.filter(({ name, value }) => name === DEAD_LETTER_TOPIC_CONFIG && value?.trim())
  return set.at(-1)?.value?.trim() ?? null
}

function parseOffsetReset(value: string | undefined): QueueConfig['offsetReset'] {
  if (value === undefined) return null
  if (value === 'earliest' || value === 'latest') return value
  const [, days = '0', hours = '0', minutes = '0', seconds = '0'] = OFFSET_RESET.exec(value) ?? []
  const totalMinutes = (Number(days) * 24 + Number(hours)) * 60 + Number(minutes)
  return Math.round((totalMinutes * 60 + Number(seconds.replace(',', '.'))) * 1_000)
}
