// Translates configs between Vltava's own (native) form and that of Kafka's admin APIs: their sources, types, synonyms and "no limit"
// values. The *synonyms* of a config are the values that are set for it under any name, in order of precedence.
// A *topic default* is a broker setting that gives a topic config its default, as log.retention.ms does for retention.ms.
import type { ConfigChange } from '../../core/metadata/decisions/decide-configs.ts'
import {
  CONFIG_VALUE_MAX_CHARACTERS,
  canonicalValue,
  type TopicSetting,
} from '../../core/metadata/settings/config-values.ts'
import { GROUP_CONFIGS, type GroupConfigSpec } from '../../core/metadata/settings/group-configs.ts'
import { NODE_SETTINGS, type NodeSetting } from '../../core/metadata/settings/node-settings.ts'
import { isTopicSetting, TOPIC_SETTINGS, topicSettingOf } from '../../core/metadata/settings/topic-configs.ts'
import {
  defaultNamesOf,
  defaultValuesOf,
  effectiveDefault,
  isTopicDefault,
  NO_TOPIC_DEFAULTS,
  TOPIC_DEFAULTS,
  type TopicDefaults,
} from '../../core/metadata/settings/topic-defaults.ts'
import type { ResponseOf } from '../../formats/protocol/api.ts'
import type { describeConfigs } from '../../formats/protocol/configs.ts'
import { VltavaError } from '../../model/errors.ts'

export type Resource = 'topic' | 'broker' | 'group'

export interface KafkaConfig {
  readonly name: string
  readonly value: string | null
  readonly readOnly: boolean
  readonly configSource: number
  readonly isSensitive: boolean
  /** The values in order of precedence: the effective one, then the defaults. */
  readonly synonyms: readonly (Pick<KafkaConfig, 'name' | 'value'> & { readonly source: number })[]
  readonly configType: number
  readonly documentation: string
}

type NativeConfig = Pick<
  ResponseOf<typeof describeConfigs>['configs'][number],
  'name' | 'value' | 'defaultValue' | 'doc' | 'source' | 'dynamic'
>
type Synonym = Pick<NativeConfig, 'name' | 'value' | 'source'>

export const CONFIG_SOURCE_CODES = {
  topic: 1,
  broker: 2,
  'all-brokers': 3,
  node: 4,
  default: 5,
  group: 8,
} as const
const CONFIG_TYPE_CODES = { boolean: 1, string: 2, int: 3, long: 5, double: 6, list: 7, password: 9 } as const

/** Long.MAX_VALUE, which corresponds to Number.MAX_SAFE_INTEGER in Vltava. */
const KAFKA_NO_LIMIT = '9223372036854775807'
const NATIVE_NO_LIMIT = String(Number.MAX_SAFE_INTEGER)

/** The limits of the native requests on a config's name and on the number of changes. Longer input is invalid, even once truncated. */
const CONFIG_NAME_MAX_CHARACTERS = 200
const CHANGES_MAX = 100

/** A broker config of Kafka that clients send but Vltava lacks. It is reported with a fixed value and never stored. */
interface FixedValueConfig {
  readonly type: keyof typeof CONFIG_TYPE_CODES
  readonly value: string
  readonly doc: string
}

const FIXED_BROKER_CONFIGS: Readonly<Record<string, FixedValueConfig>> = {
  // kafka-reassign-partitions --verify deletes this config.
  'replica.alter.log.dirs.io.max.bytes.per.second': {
    type: 'long',
    value: KAFKA_NO_LIMIT,
    doc: 'A broker has one data directory.',
  },
}

const NATIVE_CONFIGS: Readonly<
  Record<Resource, Readonly<Record<string, TopicSetting | NodeSetting | GroupConfigSpec>>>
> = {
  topic: TOPIC_SETTINGS,
  broker: NODE_SETTINGS,
  group: GROUP_CONFIGS,
}

export function toKafkaConfigs(
  resource: Resource,
  native: readonly NativeConfig[],
  defaults = NO_TOPIC_DEFAULTS,
): KafkaConfig[] {
  const fixed = Object.entries(resource === 'broker' ? FIXED_BROKER_CONFIGS : {}).map(
    ([name, { value, doc }]) =>
      ({ name, value, defaultValue: value, doc, source: 'default', dynamic: false }) as const,
  )
  return [...native, ...fixed].map((config) => {
    const { name, value, doc, source, dynamic } = config
    const type = configTypeName(resource, name)
    const isSensitive = type === 'password'
    const shown = (text: string): string | null =>
      isSensitive ? null : text === NATIVE_NO_LIMIT ? KAFKA_NO_LIMIT : text
    const synonyms = (resource === 'topic' ? topicSynonyms : ownSynonyms)(config, defaults).map(
      (synonym) => ({
        name: synonym.name,
        value: shown(synonym.value),
        source: CONFIG_SOURCE_CODES[synonym.source],
      }),
    )
    return {
      name,
      value: isUnsetDefault(config) ? null : shown(value),
      readOnly: !dynamic,
      configSource: CONFIG_SOURCE_CODES[source],
      isSensitive,
      synonyms,
      configType: CONFIG_TYPE_CODES[type],
      documentation: doc,
    }
  })
}

/**
 * The topic's override, then the defaults that are set under broker names, then the built-in default. The last two are left out if no
 * broker setting has a value for this config.
 */
export function topicSynonyms(
  { name, value, source, defaultValue }: NativeConfig,
  defaults: TopicDefaults,
): readonly Synonym[] {
  const own = source === 'topic' ? [{ name, value, source }] : []
  const inherited = source === 'topic' ? defaultValue : value
  const usualDefault = effectiveDefault(defaults, name)?.value ?? String(topicSettingOf(name)?.default)
  // A topic with a key index, or with the old default retention of seven days, has defaults that come from no broker setting.
  if (inherited !== usualDefault) return [...own, { name, value: inherited, source: 'default' }]
  const [brokerName] = defaultNamesOf(name)
  const configured = defaultValuesOf(defaults, name)
  const hasValue =
    configured.length > 0 || (brokerName !== undefined && TOPIC_DEFAULTS[brokerName].hasBuiltInValue)
  return [...own, ...(hasValue ? [...configured, builtInSynonym(name)] : [])]
}

/** The synonyms of a broker setting or a group config. As in Kafka, the list begins with the config's own name, or is empty. */
function ownSynonyms(
  { name, value, source, defaultValue }: NativeConfig,
  defaults: TopicDefaults,
): readonly Synonym[] {
  if (source === 'default') return isUnsetDefault({ name, source }) ? [] : [{ name, value, source }]
  if (!isTopicDefault(name))
    return [
      { name, value, source },
      { name, value: defaultValue, source: 'default' },
    ]
  const { target } = TOPIC_DEFAULTS[name]
  const configured = defaultValuesOf(defaults, target)
  return [...configured.slice(configured.findIndex((one) => one.name === name)), builtInSynonym(target)]
}

/** Whether a broker setting is null, like log.retention.ms while only log.retention.hours has a value. */
function isUnsetDefault({ name, source }: Pick<NativeConfig, 'name' | 'source'>): boolean {
  return source === 'default' && isTopicDefault(name) && !TOPIC_DEFAULTS[name].hasBuiltInValue
}

function builtInSynonym(target: string): Synonym {
  const name = defaultNamesOf(target).at(-1)!
  return { name, value: String(TOPIC_DEFAULTS[name].setting.default), source: 'default' }
}

export function isList({ configType }: KafkaConfig): boolean {
  return configType === CONFIG_TYPE_CODES.list
}

function configTypeName(resource: Resource, name: string): keyof typeof CONFIG_TYPE_CODES {
  const spec = isTopicDefault(name) ? TOPIC_DEFAULTS[name].setting : NATIVE_CONFIGS[resource][name]
  if (spec === undefined) return FIXED_BROKER_CONFIGS[name]!.type
  switch (spec.type) {
    case 'integer':
      return spec.max < 2 ** 31 ? 'int' : 'long'
    case 'ratio':
      return 'double'
    case 'choice':
      if (spec.values.includes('false')) return 'boolean'
      return spec.values.some((value) => value.includes(',')) ? 'list' : 'string'
    case 'replicas':
      return 'list'
    case 'release':
      return 'string'
    case 'text':
      if (name === 'cluster.secret') return 'password'
      return spec.isList ? 'list' : 'string'
  }
}

/**
 * Converts Kafka's changes to native ones. A null value deletes a config. A change of a fixed-value broker config is dropped if it keeps or
 * deletes the value, and throws INVALID_CONFIG otherwise. The controller validates the rest.
 */
export function toNativeConfigChanges<Change extends ConfigChange>(
  resource: Resource,
  changes: readonly Change[],
): Change[] {
  if (resource === 'topic') return toTopicConfigChanges(changes)
  return changes.flatMap((change) => {
    const { name } = change
    // No config has a name that the native request cannot carry, so there is nothing to delete.
    if (change.value === null && name.length > CONFIG_NAME_MAX_CHARACTERS) return []
    const value = change.value?.trim()
    if (!Object.hasOwn(FIXED_BROKER_CONFIGS, name))
      return [exceedsSafeInteger(value) ? { ...change, value: NATIVE_NO_LIMIT } : change]
    const fixed = FIXED_BROKER_CONFIGS[name]!
    if (value === undefined || value.toLowerCase() === fixed.value.toLowerCase()) return []
    throw new VltavaError(
      'INVALID_CONFIG',
      `${name} must be ${JSON.stringify(fixed.value)}, got ${JSON.stringify(value.slice(0, 60))}. ${fixed.doc}`,
    )
  })
}

/**
 * Fits the changes into a native request. Invalid ones are passed on too, so that the controller logs the refusal and keeps the
 * topic from being auto-created. Deletions of unknown configs are dropped.
 */
export function toTopicConfigChanges<Change extends ConfigChange>(changes: readonly Change[]): Change[] {
  return changes
    .filter(({ name, value }) => value !== null || isTopicSetting(name))
    .slice(0, CHANGES_MAX)
    .map((change) => {
      const { name, value } = change
      if (value === null) return change
      const setting = topicSettingOf(name)
      const canonical = setting && canonicalValue(setting, value)
      return {
        ...change,
        name: name.slice(0, CONFIG_NAME_MAX_CHARACTERS),
        value: canonical ?? value.slice(0, CONFIG_VALUE_MAX_CHARACTERS),
      }
    })
}

/** Detects int64 values above 2^53, which are treated as "no limit". */
function exceedsSafeInteger(value = ''): boolean {
  return /^\d{16,19}$/.test(value) && !Number.isSafeInteger(Number(value))
}

export function requireValue({ name, value }: ConfigChange): ConfigChange & { readonly value: string } {
  if (value !== null) return { name, value }
  throw new VltavaError('INVALID_CONFIG', `${name} has no value; give one or leave the setting out.`)
}
