// Defines and validates the configs that can be set for a single group or queue, which include all of Kafka's. There are three kinds:
// - those that override a setting of the coordinator;
// - further configs of queues. Workers also bring options of their own when they join a queue. *Pinning* the queue keeps them from changing
//   the stored options, and makes some configs override those;
// - *inert* ones, which are validated within Kafka's default bounds and only stored, so that tools which copy or declare them work.

import { VltavaError } from '../../../model/errors.ts'
import { INT32_MAX } from '../../../model/id-schemas.ts'
import type { TopicName } from '../../../model/ids.ts'
import {
  GROUP_CONFIG_VALUE_MAX_CHARACTERS,
  SHARE_BACKOFF_MAX_MS,
  SHARE_BACKOFF_RECORDS_MAX,
  SHARE_LIMIT_MAX,
  SHARE_STATE_RANGES_MAX,
} from '../../../model/limits.ts'
import {
  parseRate,
  QUEUE_BACKOFF_MAX_DEFAULT_MS,
  QUEUE_PAUSED_CONFIG,
  QUEUE_PINNED_CONFIG,
  type QueueConfig,
  type QueueOptions,
  type QueueRateLimit,
} from '../../../model/queues/queue-policy.ts'
import { ISOLATION_LEVELS } from '../../../model/transactions.ts'
import {
  allowedValues,
  canonicalValue,
  NO_LIMIT,
  type SettingBase,
  type TopicSetting,
} from './config-values.ts'
import { type ComponentSettings, NODE_SETTINGS } from './node-settings.ts'
import type { ConfigMap } from './topic-configs.ts'

interface TextConfig extends SettingBase {
  readonly type: 'text'
  readonly isList?: true
  readonly pattern: {
    readonly regex: RegExp
    /** A further check of a value that matches. */
    readonly accepts?: (value: string) => boolean
    readonly meaning: string
  }
  readonly default: string
}

export type GroupConfigSpec = TopicSetting | TextConfig

/**
 * Each overrides the coordinator's setting of the same name with the prefix `group.`. `field` is that setting's name in the code, and
 * `bounds` names the controller's settings for its minimum and maximum.
 */
const OVERRIDING_CONFIGS = {
  'consumer.session.timeout.ms': {
    field: 'sessionTimeoutMs',
    bounds: ['groupSessionTimeoutMinMs', 'groupSessionTimeoutMaxMs'],
    doc: 'A member without a heartbeat for this long is removed. Members of a classic group choose their own timeout.',
  },
  'consumer.heartbeat.interval.ms': {
    field: 'heartbeatIntervalMs',
    bounds: ['groupHeartbeatIntervalMinMs', 'groupHeartbeatIntervalMaxMs'],
    doc: 'How often a member sends a heartbeat; at least three times per session timeout. Members of a classic group choose their own interval.',
  },
  'consumer.assignment.interval.ms': {
    field: 'assignmentIntervalMs',
    bounds: ['groupAssignmentIntervalMinMs', 'groupAssignmentIntervalMaxMs'],
    doc: 'The shortest time between two assignments. Members that join or leave meanwhile share one rebalance. It does not apply to a classic group.',
  },
  'share.session.timeout.ms': {
    field: 'shareSessionTimeoutMs',
    bounds: ['shareSessionTimeoutMinMs', 'shareSessionTimeoutMaxMs'],
    doc: 'A member of a share group without a heartbeat for this long is removed.',
  },
  'share.heartbeat.interval.ms': {
    field: 'shareHeartbeatIntervalMs',
    bounds: ['shareHeartbeatIntervalMinMs', 'shareHeartbeatIntervalMaxMs'],
    doc: 'How often a member of a share group sends a heartbeat; at least three times per session timeout.',
  },
  'share.assignment.interval.ms': {
    field: 'shareAssignmentIntervalMs',
    bounds: ['shareAssignmentIntervalMinMs', 'shareAssignmentIntervalMaxMs'],
    doc: 'The shortest time between two assignments of the Kafka clients in a share group.',
  },
  'share.record.lock.duration.ms': {
    field: 'shareLockDurationMs',
    bounds: ['shareLockDurationMinMs', 'shareLockDurationMaxMs'],
    doc: 'How long a member of a share group holds a record without renewing its lock.',
  },
  'share.delivery.count.limit': {
    field: 'shareDeliveryCountLimit',
    bounds: ['shareDeliveryCountLimitMin', 'shareDeliveryCountLimitMax'],
    doc: 'How often a share group delivers a record at most.',
  },
  'share.partition.max.record.locks': {
    field: 'shareLocksMax',
    bounds: ['shareLockLimitMin', 'shareLockLimitMax'],
    doc: 'The most records of one partition that the members of a share group may hold at once.',
  },
} as const

type OverridingConfigName = keyof typeof OVERRIDING_CONFIGS
type OverridingConfig = (typeof OVERRIDING_CONFIGS)[OverridingConfigName]

export type GroupConfigBounds = Pick<ComponentSettings<'controller'>, OverridingConfig['bounds'][number]>

const OVERRIDING_CONFIG_NAMES = Object.keys(OVERRIDING_CONFIGS) as readonly OverridingConfigName[]

export const DEAD_LETTER_TOPIC_CONFIG = 'errors.deadletterqueue.topic.name'
const DEAD_LETTER_COPY_CONFIG = 'errors.deadletterqueue.copy.record.enable'
const ENABLED = { type: 'choice', values: ['false', 'true'], default: 'true' } as const
const DISABLED = { ...ENABLED, default: 'false' } as const
const BACKOFF = { type: 'integer', unit: 'ms', min: 0, max: SHARE_BACKOFF_MAX_MS } as const
const OFFSET_RESET =
  /^(?:earliest|latest|by_duration:P(?!$)(?:(\d+)D)?(?:T(?!$)(?:(\d+)H)?(?:(\d+)M)?(?:(\d+(?:[.,]\d{0,9})?)S)?)?)$/
const PAUSE_HINT = `to stop all deliveries, set ${QUEUE_PAUSED_CONFIG}`

const SHARE_GROUP_CONFIGS = {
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

// An inert config is a `hint` if it tunes a part of Kafka that works differently here, and a `missing-feature` if Vltava lacks its feature.
// An `isHidden` config is listed only for the groups that set it.
const OFFLOAD = { type: 'choice', values: ['false', 'true'], default: 'true', isHidden: true } as const
const NO_THREADS = {
  inert: 'hint',
  doc: 'Stored, but has no effect: the coordinator has no background threads.',
} as const
const STREAMS = {
  inert: 'missing-feature',
  doc: 'Stored, but has no effect: Vltava has no streams groups.',
} as const

function streamsInteger(unit: 'ms' | 'count', fallback: number, min: number, max: number): TopicSetting {
  return { ...STREAMS, type: 'integer', unit, default: fallback, min, max }
}

const INERT_GROUP_CONFIGS: Readonly<Record<string, GroupConfigSpec>> = {
  'consumer.assignor.offload.enable': { ...OFFLOAD, ...NO_THREADS },
  'share.assignor.offload.enable': { ...OFFLOAD, ...NO_THREADS },
  'streams.session.timeout.ms': streamsInteger('ms', 45_000, 45_000, 60_000),
  'streams.heartbeat.interval.ms': streamsInteger('ms', 5_000, 5_000, 15_000),
  'streams.assignment.interval.ms': streamsInteger('ms', 1_000, 0, 15_000),
  'streams.assignor.offload.enable': { ...OFFLOAD, ...STREAMS },
  'streams.num.standby.replicas': streamsInteger('count', 0, 0, 2),
  'streams.initial.rebalance.delay.ms': streamsInteger('ms', 3_000, 0, INT32_MAX),
  'streams.task.offset.interval.ms': { ...streamsInteger('ms', 60_000, 15_000, INT32_MAX), isHidden: true },
  'streams.num.warmup.replicas': { ...streamsInteger('count', 2, 0, 20), isHidden: true },
  'streams.acceptable.recovery.lag': { ...streamsInteger('count', 10_000, 0, NO_LIMIT), isHidden: true },
  'streams.rack.aware.assignment.tags': {
    ...STREAMS,
    type: 'text',
    isList: true,
    default: '',
    pattern: { regex: /^\P{Cc}*$/u, meaning: 'a list of tag keys' },
  },
  'streams.assignor.name': { ...STREAMS, type: 'choice', values: ['sticky'], default: 'sticky' },
}

/** The overriding configs have the range of their node setting here; `groupConfigSpec` narrows it to the configured bounds. */
export const GROUP_CONFIGS: Readonly<Record<string, GroupConfigSpec>> = {
  ...Object.fromEntries(
    OVERRIDING_CONFIG_NAMES.map((name): [string, GroupConfigSpec] => {
      const unit = name.endsWith('.ms') ? 'ms' : 'count'
      const { min, max, fallback } = NODE_SETTINGS[`group.${name}`]
      const { doc } = OVERRIDING_CONFIGS[name]
      return [name, { type: 'integer', unit, min, max, default: fallback, doc }]
    }),
  ),
  ...SHARE_GROUP_CONFIGS,
  ...INERT_GROUP_CONFIGS,
}

function isOverridingConfig(name: string): name is OverridingConfigName {
  return Object.hasOwn(OVERRIDING_CONFIGS, name)
}

/** The node setting that applies while the group config is unset; null if there is none. */
export function nodeSettingOfGroupConfig(name: string): `group.${OverridingConfigName}` | null {
  return isOverridingConfig(name) ? `group.${name}` : null
}

/**
 * @param bounds null where the controllers' settings are not known
 * @throws VltavaError INVALID_CONFIG for an unknown name
 */
export function groupConfigSpec(name: string, bounds: GroupConfigBounds | null): GroupConfigSpec {
  const spec = Object.hasOwn(GROUP_CONFIGS, name) ? GROUP_CONFIGS[name] : undefined
  if (spec === undefined)
    throw new VltavaError(
      'INVALID_CONFIG',
      `Unknown group config ${JSON.stringify(name.slice(0, 200))}. Consumer groups have ${OVERRIDING_CONFIG_NAMES.filter((known) => known.startsWith('consumer.')).join(', ')}. To list all, run: vltava config describe --group NAME`,
    )
  if (bounds === null || spec.type !== 'integer' || !isOverridingConfig(name)) return spec
  const [min, max] = OVERRIDING_CONFIGS[name].bounds
  return { ...spec, min: bounds[min], max: bounds[max] }
}

export function allowedGroupConfigValues(spec: GroupConfigSpec): string {
  if (spec.type !== 'text') return allowedValues(spec)
  return `${spec.pattern.meaning}, in at most ${GROUP_CONFIG_VALUE_MAX_CHARACTERS} characters`
}

/**
 * Validates one value and returns its canonical form.
 * @throws VltavaError INVALID_CONFIG for an unknown name, or a value that is not allowed
 */
export function checkGroupConfigValue(name: string, given: string, bounds: GroupConfigBounds | null): string {
  const spec = groupConfigSpec(name, bounds)
  const value = given.trim()
  const checked = spec.type === 'text' ? spec.pattern.regex.exec(value)?.[0] : canonicalValue(spec, value)
  const isAccepted = spec.type !== 'text' || spec.pattern.accepts?.(value) !== false
  if (isAccepted && typeof checked === 'string' && checked.length <= GROUP_CONFIG_VALUE_MAX_CHARACTERS)
    return checked
  const remedy = isOverridingConfig(name)
    ? ` The controllers' settings ${['min', 'max'].map((end) => `group.${name.replace('.', `.${end}.`)}`).join(' and ')} define the range.`
    : ''
  throw new VltavaError(
    'INVALID_CONFIG',
    `${name} must be ${allowedGroupConfigValues(spec)}, got ${JSON.stringify(given.slice(0, 60))}.${remedy}`,
  )
}

/** The coordinator's settings for one group. `configs` is undefined for a group that has none. */
export function withGroupConfigs(
  settings: ComponentSettings<'groups'>,
  configs: ConfigMap | undefined,
): ComponentSettings<'groups'> {
  if (configs === undefined) return settings
  const overridden = { ...settings }
  for (const name of OVERRIDING_CONFIG_NAMES) {
    const value = configs.get(name)
    if (value !== undefined) overridden[OVERRIDING_CONFIGS[name].field] = Number(value)
  }
  return overridden
}

/**
 * Parses a queue's configs. Only a pinned queue gets `pinned`, with the configs that are set and override the workers' options.
 * @param settings already overridden by the group's configs
 */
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

/** A number is the duration of `by_duration:` in milliseconds; null means that the config is unset. */
function parseOffsetReset(value: string | undefined): QueueConfig['offsetReset'] {
  if (value === undefined) return null
  if (value === 'earliest' || value === 'latest') return value
  const [, days = '0', hours = '0', minutes = '0', seconds = '0'] = OFFSET_RESET.exec(value) ?? []
  const totalMinutes = (Number(days) * 24 + Number(hours)) * 60 + Number(minutes)
  return Math.round((totalMinutes * 60 + Number(seconds.replace(',', '.'))) * 1_000)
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
