// The configs of share groups that override no node setting. The others are in group-configs.ts.
import type { TopicName } from '../../model/ids.ts'
import {
  SHARE_BACKOFF_MAX_MS,
  SHARE_BACKOFF_RECORDS_MAX,
  SHARE_STATE_RANGES_MAX,
} from '../../model/limits.ts'
import { QUEUE_BACKOFF_MAX_DEFAULT_MS, type QueueConfig } from '../../model/queues/queue-config.ts'
import { ISOLATION_LEVELS } from '../../model/transactions/transaction.ts'
import type { GroupConfigSpec } from './inert-group-configs.ts'
import type { ComponentSettings } from './node-settings.ts'
import type { ConfigMap } from './topic-configs.ts'

export const DEAD_LETTER_TOPIC_CONFIG = 'errors.deadletterqueue.topic.name'
const DEAD_LETTER_COPY_CONFIG = 'errors.deadletterqueue.copy.record.enable'

const ENABLED = { type: 'choice', values: ['false', 'true'], default: 'true' } as const
const BACKOFF = { type: 'integer', unit: 'ms', min: 0, max: SHARE_BACKOFF_MAX_MS } as const
const OFFSET_RESET =
  /^(?:earliest|latest|by_duration:P(?!$)(?:(\d+)D)?(?:T(?!$)(?:(\d+)H)?(?:(\d+)M)?(?:(\d+(?:[.,]\d{0,9})?)S)?)?)$/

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
} as const satisfies Readonly<Record<string, GroupConfigSpec>>

type ShareGroupConfigName = keyof typeof SHARE_GROUP_CONFIGS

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
  return {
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
  }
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
