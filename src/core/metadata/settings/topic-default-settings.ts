// The broker settings that are defaults for topics, under Kafka's names. Kafka calls them the synonyms of the topic configs.

import { VltavaError } from '../../../model/errors.ts'
import { INT32_MAX } from '../../../model/id-schemas.ts'
import { REPLICAS_MAX } from '../../../model/limits.ts'
import { allowedValues, canonicalValue, type TopicSetting } from './topic-config-values.ts'
import { TOPIC_SETTINGS, type TopicSettingName } from './topic-configs.ts'

export const REPLICATION_FACTOR_DEFAULT = 3

/** The replication factor of a new topic while default.replication.factor is not set. */
export function builtInReplicationFactor(brokersCount: number): number {
  return Math.max(1, Math.min(REPLICATION_FACTOR_DEFAULT, brokersCount))
}

/** What a default applies to: a topic config, or the replication factor of new topics. */
export type DefaultTarget = TopicSettingName | 'replication.factor'

/** The names of each default, in order of precedence. */
const NAMES_BY_TARGET = {
  'replication.factor': ['default.replication.factor'],
  'min.insync.replicas': ['min.insync.replicas'],
  'unclean.leader.election.enable': ['unclean.leader.election.enable'],
  'max.message.bytes': ['message.max.bytes'],
  'cleanup.policy': ['log.cleanup.policy'],
  'retention.ms': ['log.retention.ms', 'log.retention.minutes', 'log.retention.hours'],
  'retention.bytes': ['log.retention.bytes'],
  'segment.bytes': ['log.segment.bytes'],
  'segment.ms': ['log.roll.ms', 'log.roll.hours'],
  'index.interval.bytes': ['log.index.interval.bytes'],
  'file.delete.delay.ms': ['log.segment.delete.delay.ms'],
  'flush.messages': ['log.flush.interval.messages'],
  'flush.ms': ['log.flush.interval.ms', 'log.flush.scheduler.interval.ms'],
  'min.cleanable.dirty.ratio': ['log.cleaner.min.cleanable.ratio'],
  'min.compaction.lag.ms': ['log.cleaner.min.compaction.lag.ms'],
  'max.compaction.lag.ms': ['log.cleaner.max.compaction.lag.ms'],
  'delete.retention.ms': ['log.cleaner.delete.retention.ms'],
  'compression.type': ['compression.type'],
  'compression.gzip.level': ['compression.gzip.level'],
  'compression.lz4.level': ['compression.lz4.level'],
  'compression.zstd.level': ['compression.zstd.level'],
  'message.timestamp.type': ['log.message.timestamp.type'],
  'message.timestamp.before.max.ms': ['log.message.timestamp.before.max.ms'],
  'message.timestamp.after.max.ms': ['log.message.timestamp.after.max.ms'],
  'segment.index.bytes': ['log.index.size.max.bytes'],
  'segment.jitter.ms': ['log.roll.jitter.ms', 'log.roll.jitter.hours'],
  preallocate: ['log.preallocate'],
  'max.decompressed.message.bytes': ['max.decompressed.message.bytes'],
  'local.retention.ms': ['log.local.retention.ms'],
  'local.retention.bytes': ['log.local.retention.bytes'],
  'remote.copy.lag.ms': ['log.remote.copy.lag.ms'],
  'remote.copy.lag.bytes': ['log.remote.copy.lag.bytes'],
} as const satisfies Partial<Record<DefaultTarget, readonly string[]>>

export type TopicDefaultName = (typeof NAMES_BY_TARGET)[keyof typeof NAMES_BY_TARGET][number]

export interface TopicDefaultSetting {
  readonly target: DefaultTarget
  /** The allowed values, the built-in default and the description, in the unit of this name. */
  readonly setting: TopicSetting
  /** The factor that converts a value to the unit of the target. */
  readonly scale: number
  /** As in Kafka, only the last name of a target shows the built-in default. The others have no value until they are set. */
  readonly hasBuiltInValue: boolean
}

const REPLICATION_FACTOR: TopicSetting = {
  type: 'integer',
  unit: 'replicas',
  min: 1,
  max: REPLICAS_MAX,
  default: REPLICATION_FACTOR_DEFAULT,
  doc: 'The replication factor of a topic that is created without one. If it is not set, a cluster with fewer than 3 brokers uses all of them.',
}

const MS_PER_UNIT = { minutes: 60_000, hours: 3_600_000 } as const

export const DEFAULT_TARGETS = Object.keys(NAMES_BY_TARGET) as readonly DefaultTarget[]

/** The broker names of a topic config, in order of precedence; empty if it has no cluster-wide default. */
export function defaultNamesOf(target: string): readonly TopicDefaultName[] {
  return Object.hasOwn(NAMES_BY_TARGET, target) ? NAMES_BY_TARGET[target as keyof typeof NAMES_BY_TARGET] : []
}

function defaultSettingOf(target: DefaultTarget, name: TopicDefaultName): TopicDefaultSetting {
  if (target === 'replication.factor')
    return { target, setting: REPLICATION_FACTOR, scale: 1, hasBuiltInValue: true }
  const names = defaultNamesOf(target)
  const before = names.slice(0, names.indexOf(name))
  const unless = before.length === 0 ? '' : `, unless ${before.join(' or ')} is set`
  const config: TopicSetting = TOPIC_SETTINGS[target]
  let setting = { ...config, doc: `The default of the topic config \`${target}\`${unless}.` }
  // An inert config is accepted for compatibility with Kafka, and changes nothing.
  if (config.inert !== undefined) setting.doc += ` It has no effect. ${config.doc}`
  // Kafka refuses 0 here too. It reads like "no limit", and would empty every topic.
  if (setting.type === 'integer' && target === 'retention.ms')
    setting = { ...setting, except: 0, acceptsLower: true }
  const unit = name.endsWith('.hours') ? 'hours' : name.endsWith('.minutes') ? 'minutes' : null
  const scale = unit === null ? 1 : MS_PER_UNIT[unit]
  if (setting.type === 'integer' && unit !== null)
    setting = {
      ...setting,
      unit,
      max: INT32_MAX,
      default: setting.default === -1 ? -1 : setting.default / scale,
    }
  return { target, setting, scale, hasBuiltInValue: name === names.at(-1) }
}

export const TOPIC_DEFAULTS = Object.fromEntries(
  DEFAULT_TARGETS.flatMap((target) =>
    defaultNamesOf(target).map((name) => [name, defaultSettingOf(target, name)]),
  ),
) as Readonly<Record<TopicDefaultName, TopicDefaultSetting>>

export const TOPIC_DEFAULT_NAMES = Object.keys(TOPIC_DEFAULTS) as readonly TopicDefaultName[]

export function isTopicDefault(name: string): name is TopicDefaultName {
  return Object.hasOwn(TOPIC_DEFAULTS, name)
}

/** Validates the value of a default and returns its canonical form. */
export function checkedTopicDefault(name: TopicDefaultName, value: string): string {
  const { setting } = TOPIC_DEFAULTS[name]
  const checked = canonicalValue(setting, value)
  if (checked !== null) return checked
  throw new VltavaError(
    'INVALID_CONFIG',
    `${name} must be ${allowedValues(setting)}, got ${JSON.stringify(value.slice(0, 60))}.`,
  )
}

export interface NodeSettingRow {
  readonly type: 'text'
  readonly fallback: null
  readonly isList?: true
  readonly doc: string
  readonly clusterWide: true
}

/** The rows for NODE_SETTINGS. A node only reports these values to the controller, so it keeps them as text. */
export const TOPIC_DEFAULT_NODE_SETTINGS = Object.fromEntries(
  TOPIC_DEFAULT_NAMES.map((name): [string, NodeSettingRow] => [
    name,
    {
      type: 'text',
      fallback: null,
      ...(name === 'log.cleanup.policy' && { isList: true }),
      doc: TOPIC_DEFAULTS[name].setting.doc,
      clusterWide: true,
    },
  ]),
) as Readonly<Record<TopicDefaultName, NodeSettingRow>>
