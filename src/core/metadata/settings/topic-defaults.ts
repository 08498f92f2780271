// Resolves the cluster-wide topic defaults. They come from the metadata alone, never from a node's own configuration, so that all nodes
// agree on the configs of a topic (ADR 53).
//
// A topic default is a broker setting such as `log.retention.hours`. Its *target* is the topic config that it stands in for, here
// `retention.ms`. A topic's *overrides* are the configs that are set on the topic itself.
//
// Start at `configResolver`. The file's last part, from PLACEHOLDER on, handles the special default of retention.ms.
import { VltavaError } from '../../../model/errors.ts'
import { INT32_MAX } from '../../../model/id-schemas.ts'
import type { NodeId } from '../../../model/ids.ts'
import { hasKeyIndex, KEY_INDEX_COMPACTION_LAG_MIN_MS } from '../../../model/keys.ts'
import { REPLICAS_MAX } from '../../../model/limits.ts'
import { waitsForQueues } from '../../../model/queues/queue-policy.ts'
import { isCoordinatorTopic } from '../../../model/topic-name.ts'
import { allowedValues, canonicalValue, type TopicSetting } from './config-values.ts'
import {
  type ConfigMap,
  DEFAULT_NAMES,
  type DefaultTarget,
  TOPIC_SETTINGS,
  topicConfigOf,
} from './topic-configs.ts'

export const REPLICATION_FACTOR_DEFAULT = 3

/** The replication factor of a new topic while default.replication.factor is not set. */
export function builtInReplicationFactor(brokersCount: number): number {
  return Math.max(1, Math.min(REPLICATION_FACTOR_DEFAULT, brokersCount))
}

export type TopicDefaultName = (typeof DEFAULT_NAMES)[keyof typeof DEFAULT_NAMES][number]

interface TopicDefaultSetting {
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

export const DEFAULT_TARGETS = Object.keys(DEFAULT_NAMES) as readonly DefaultTarget[]

/** The broker names of a topic config, in order of precedence; empty if it has no cluster-wide default. */
export function defaultNamesOf(target: string): readonly TopicDefaultName[] {
  return Object.hasOwn(DEFAULT_NAMES, target) ? DEFAULT_NAMES[target as keyof typeof DEFAULT_NAMES] : []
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

/** The defaults that are set, by their broker names. */
export interface TopicDefaults {
  /** The dynamic settings of all brokers. They take precedence. */
  readonly 'all-brokers': ConfigMap
  /** The values on which the configurations of all brokers last agreed. */
  readonly node: ConfigMap
}

interface DefaultValue {
  readonly name: TopicDefaultName
  readonly value: string
  readonly source: keyof TopicDefaults
}

const NO_CONFIGS: ReadonlyMap<string, string> = new Map()
export const NO_TOPIC_DEFAULTS: TopicDefaults = { 'all-brokers': NO_CONFIGS, node: NO_CONFIGS }

export function topicDefaultsOf(image: {
  readonly brokerConfigs: ReadonlyMap<NodeId | null, ConfigMap>
  readonly staticTopicDefaults: ConfigMap
}): TopicDefaults {
  return { 'all-brokers': image.brokerConfigs.get(null) ?? NO_CONFIGS, node: image.staticTopicDefaults }
}

/** The defaults that apply to a topic. None applies to a coordinator's topic, where they could lose or refuse its records. */
export function defaultsForTopic(defaults: TopicDefaults, topicName: string): TopicDefaults {
  return isCoordinatorTopic(topicName) ? NO_TOPIC_DEFAULTS : defaults
}

/** The values that are set for a topic config, in order of precedence. */
export function defaultValuesOf(defaults: TopicDefaults, target: string): readonly DefaultValue[] {
  return (['all-brokers', 'node'] as const).flatMap((source) =>
    defaultNamesOf(target).flatMap((name) => {
      const value = defaults[source].get(name)
      return value === undefined ? [] : [{ name, value, source }]
    }),
  )
}

/** The default of a topic config, in the unit of that config; null if none is set. */
export function effectiveDefault(defaults: TopicDefaults, target: string): DefaultValue | null {
  const [first] = defaultValuesOf(defaults, target)
  if (first === undefined) return null
  const { scale } = TOPIC_DEFAULTS[first.name]
  return scale === 1 || first.value === '-1'
    ? first
    : { ...first, value: String(Number(first.value) * scale) }
}

/** default.replication.factor; null if it is not set. */
export function defaultReplicationFactor(defaults: TopicDefaults): number | null {
  const set = effectiveDefault(defaults, 'replication.factor')
  return set === null ? null : Number(set.value)
}

interface TopicOverrides {
  readonly name: string
  readonly overrides: ConfigMap
}

export type ResolveConfigs = (topic: TopicOverrides) => ConfigMap

/** The defaults that are set, by the names of their topic configs. */
export function clusterDefaultConfigs(defaults: TopicDefaults): ConfigMap {
  const inherited = new Map<string, string>()
  const isAnySet = defaults['all-brokers'].size + defaults.node.size > 0
  for (const target of isAnySet ? DEFAULT_TARGETS : []) {
    const set = effectiveDefault(defaults, target)
    if (set !== null && target !== 'replication.factor') inherited.set(target, set.value)
  }
  return inherited
}

/** Returns the function that lays a topic's overrides over the defaults. Its results share maps wherever they can. */
export function configResolver(defaults: TopicDefaults): ResolveConfigs {
  const inherited = clusterDefaultConfigs(defaults)
  return ({ name, overrides }) => {
    // A topic with a key index adjusts the defaults for retention and compaction, because it usually holds state that must not expire.
    if (hasKeyIndex(overrides)) return new Map([...inheritedConfigs(inherited, overrides), ...overrides])
    if (inherited.size === 0 || isCoordinatorTopic(name)) return overrides
    return overrides.size === 0 ? inherited : new Map([...inherited, ...overrides])
  }
}

export const RETENTION_CONFIGS = ['cleanup.policy', 'retention.ms', 'retention.bytes'] as const

export const COMPACTION_LAG = 'min.compaction.lag.ms'

/**
 * The default max.message.bytes of a topic that holds state. An append is atomic, so it is one batch and cannot be split. The producers of
 * Durable Streams (the HTTP streams) send once they have 1 MiB, so with their last message and the separators they need up to 3 MiB.
 */
const STATE_MAX_MESSAGE_BYTES_DEFAULT = 4 * 1024 * 1024

/**
 * Whether the topic holds state, so that only its own configs may delete its records. That is every indexed topic except one that waits for
 * queues: there the index only looks up ids, and finished jobs are meant to expire.
 */
export function holdsState(overrides: ConfigMap): boolean {
  return hasKeyIndex(overrides) && !waitsForQueues(overrides)
}

/**
 * What a topic with these overrides takes of the cluster's defaults. A topic with `key.index` usually holds state that must not expire. It
 * then does not take the defaults for retention and compaction as they are, so that no change of those can delete its records (ADR 101).
 */
export function inheritedConfigs(clusterDefaults: ConfigMap, overrides: ConfigMap): ConfigMap {
  if (!hasKeyIndex(overrides)) return clusterDefaults
  const lagMs = Math.max(Number(clusterDefaults.get(COMPACTION_LAG) ?? 0), KEY_INDEX_COMPACTION_LAG_MIN_MS)
  const inherited = new Map(clusterDefaults).set(COMPACTION_LAG, String(lagMs))
  if (!holdsState(overrides)) return inherited
  if (!inherited.has('max.message.bytes'))
    inherited.set('max.message.bytes', String(STATE_MAX_MESSAGE_BYTES_DEFAULT))
  const policy = inherited.get('cleanup.policy')
  // Drop `compact`, which would remove the history of each key and the ids of its appends. Never add `delete`, which would put a retention
  // limit into effect that has had none so far.
  if (policy !== undefined) inherited.set('cleanup.policy', policy.includes('delete') ? 'delete' : '')
  return inherited.set('retention.ms', '-1').set('retention.bytes', '-1')
}

/**
 * Stands for the default retention, which is no limit unless the cluster has a default of its own.
 *
 * Up to release 0.6.0, a topic without retention.ms kept its records for seven days. Those topics keep that retention, and a node of 0.6.0
 * must agree with every other node on what a topic keeps. So a missing retention.ms means seven days for ever, and the controller stores a
 * *placeholder* for "no limit" on each topic that should not have them. All releases read the placeholder as -1.
 *
 * The placeholder is not the choice of the topic's owner. Descriptions therefore show it as a default, and it gives way to a default that
 * an operator sets for the cluster.
 *
 * It is a valid spelling of -1 that no request can store, because the values of requests are made canonical.
 */
const PLACEHOLDER = '-01'

export function hasRetentionDefault(defaults: TopicDefaults): boolean {
  return effectiveDefault(defaults, 'retention.ms') !== null
}

/** The overrides to store, so that the topic has the default retention unless it sets its own. */
export function withDefaultRetention(
  { name, overrides }: TopicOverrides,
  defaults: TopicDefaults,
): ConfigMap {
  return overrides.has('retention.ms') || hasRetentionDefault(defaults) || isCoordinatorTopic(name)
    ? overrides
    : new Map(overrides).set('retention.ms', PLACEHOLDER)
}

export function withoutPlaceholder(overrides: ConfigMap): ConfigMap {
  return overrides.get('retention.ms') === PLACEHOLDER
    ? new Map([...overrides].filter(([name]) => name !== 'retention.ms'))
    : overrides
}

/**
 * The stored overrides as users see them. A placeholder can meet a default of the cluster, after a restore or if a controller of 0.6.0 has
 * set that default. It still applies then, and so counts as the topic's own value.
 */
export function ownConfigs(overrides: ConfigMap, defaults: TopicDefaults): ConfigMap {
  return overrides.get('retention.ms') === PLACEHOLDER && hasRetentionDefault(defaults)
    ? new Map(overrides).set('retention.ms', '-1')
    : withoutPlaceholder(overrides)
}

/** Whether a topic with these resolved configs deletes records after seven days, although nobody has set that limit. */
export function expiresByOldDefault(configs: ConfigMap): boolean {
  return !configs.has('retention.ms') && topicConfigOf(configs).cleanupDeletes
}
