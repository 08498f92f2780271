// Describes the configs of a topic, a group, this broker or all brokers: each value, its default, and where it comes from.
//
// A topic's *overrides* are the configs that are set on the topic itself. A *topic default* is a broker setting such as
// `log.retention.hours`, and its *target* is the topic config that it stands in for, here `retention.ms`. Its source is `all-brokers` if it
// is set dynamically, which takes precedence, or `node` if the brokers' own configurations agree on it (`staticTopicDefaults`).
import { type ClusterImage, mayTakeReplicas, topicNamed } from '../../core/metadata/cluster-image.ts'
import { allowedValues, type TopicSetting } from '../../core/metadata/settings/config-values.ts'
import type { CurrentSettings } from '../../core/metadata/settings/current-settings.ts'
import {
  allowedGroupConfigValues,
  GROUP_CONFIGS,
  groupConfigSpec,
  nodeSettingOfGroupConfig,
} from '../../core/metadata/settings/group-configs.ts'
import {
  DYNAMIC_SETTING_NAMES,
  describeAllowedNodeValues,
  isDynamicSetting,
  NODE_SETTING_NAMES,
  NODE_SETTINGS,
  type NodeSettingName,
  parseBoundedInteger,
} from '../../core/metadata/settings/node-settings.ts'
import {
  TOPIC_SETTINGS,
  type TopicSettingName,
  toConfigList,
  valueIfMissing,
} from '../../core/metadata/settings/topic-configs.ts'
import {
  builtInReplicationFactor,
  clusterDefaultConfigs,
  defaultsForTopic,
  defaultValuesOf,
  effectiveDefault,
  inheritedConfigs,
  isTopicDefault,
  ownConfigs,
  TOPIC_DEFAULT_NAMES,
  TOPIC_DEFAULTS,
  type TopicDefaultName,
  type TopicDefaults,
  topicDefaultsOf,
} from '../../core/metadata/settings/topic-defaults.ts'
import type { RequestOf, ResponseOf } from '../../formats/protocol/api.ts'
import {
  type describeConfigs,
  GROUP_CONFIGS_PAGE_MAX,
  type listGroupConfigs,
} from '../../formats/protocol/configs.ts'
import { VltavaError } from '../../model/errors.ts'
import { checkGroupId } from '../../model/group-names.ts'
import type { NodeId } from '../../model/ids.ts'
import { KEY_INDEX } from '../../model/keys.ts'

type Request = RequestOf<typeof describeConfigs>
type Response = ResponseOf<typeof describeConfigs>
type ConfigEntry = Response['configs'][number]

interface NodeConfigSources {
  readonly nodeId: NodeId
  readonly image: ClusterImage
  readonly currentSettings: CurrentSettings
}

/** Rejects a request about another broker, whose static settings are not known here. */
export function describeResourceConfigs(node: NodeConfigSources, { resource, name }: Request): Response {
  if (resource === 'topic') return describeTopicConfigs(node.image, name)
  if (resource === 'group') return describeGroupConfigs(node, name)
  if (name === '') return describeClusterWideConfigs(node.image)
  if (name === String(node.nodeId)) return describeNodeConfigs(node)
  throw new VltavaError(
    'INVALID_REQUEST',
    `This is broker ${node.nodeId}; ask broker ${name.slice(0, 60)} itself for its settings.`,
  )
}

function describeTopicConfigs(image: ClusterImage, name: string): Response {
  return {
    metadataOffset: image.metadataOffset,
    configs: topicConfigEntries(
      topicNamed(image, name).overrides,
      defaultsForTopic(topicDefaultsOf(image), name),
    ),
  }
}

/** Lists the topic configs, except hidden ones that are not set. An inert config is one of Kafka's that is only stored. */
export function topicConfigEntries(
  storedOverrides: ReadonlyMap<string, string>,
  defaults: TopicDefaults,
): Response['configs'] {
  // A topic may store a placeholder for the default retention.ms. `ownConfigs` hides it, unless the cluster has a default of its own.
  const overrides = ownConfigs(storedOverrides, defaults)
  const names = Object.keys(TOPIC_SETTINGS) as TopicSettingName[]
  // These are the cluster's defaults, except that a topic with `key.index` adjusts those for retention and compaction.
  const defaultValues = inheritedConfigs(clusterDefaultConfigs(defaults), overrides)
  return names.toSorted().flatMap((setting) => {
    const row: TopicSetting = TOPIC_SETTINGS[setting]
    const value = overrides.get(setting)
    const inherited = effectiveDefault(defaults, setting)
    const defaultValue = defaultValues.get(setting) ?? String(row.default)
    const defaultSource = inherited?.value === defaultValue ? inherited.source : 'default'
    const isDefault = value === undefined
    if (isDefault && row.isHidden) return []
    // A config that is neither stored nor inherited has its `valueIfMissing`, which may differ from today's default.
    const isMissing = !storedOverrides.has(setting) && !defaultValues.has(setting)
    return {
      name: setting,
      value: value ?? (isMissing ? valueIfMissing(setting) : defaultValue),
      isDefault,
      defaultValue,
      allowed: allowedValues(row),
      doc: row.inert === undefined ? row.doc : `Has no effect. ${row.doc}`,
      source: isDefault ? defaultSource : 'topic',
      // A key index cannot be turned off.
      dynamic: setting !== KEY_INDEX || value !== 'true',
      hasEffect: row.inert === undefined,
    }
  })
}

export function groupConfigsPage(
  { metadataOffset, groupConfigs }: ClusterImage,
  after: string,
): ResponseOf<typeof listGroupConfigs> {
  const groups = [...groupConfigs.keys()]
    .filter((groupId) => groupId > after)
    .sort()
    .slice(0, GROUP_CONFIGS_PAGE_MAX)
    .map((groupId) => ({ groupId, configs: toConfigList(groupConfigs.get(groupId)!) }))
  return { metadataOffset, groups }
}

/** Any group can be described, because its configs may be set before it exists. */
function describeGroupConfigs({ image, currentSettings }: NodeConfigSources, groupId: string): Response {
  const stored = image.groupConfigs.get(checkGroupId(groupId))
  // The controller's settings give the minimum and maximum of some group configs.
  const bounds = currentSettings.forComponent('controller')
  const listed = Object.keys(GROUP_CONFIGS).filter(
    (name) => !GROUP_CONFIGS[name]!.isHidden || stored?.has(name),
  )
  const configs = listed.toSorted().map((name): ConfigEntry => {
    const spec = groupConfigSpec(name, bounds)
    const setting = nodeSettingOfGroupConfig(name)
    const inherited = setting === null ? null : currentSettings.get(setting)
    const defaultValue = String(inherited?.value ?? spec.default)
    const value = stored?.get(name)
    return {
      name,
      value: value ?? defaultValue,
      isDefault: value === undefined,
      defaultValue,
      allowed: allowedGroupConfigValues(spec),
      doc: spec.doc,
      source: value === undefined ? (inherited?.source ?? 'default') : 'group',
      dynamic: true,
      hasEffect: spec.inert === undefined,
    }
  })
  return { metadataOffset: image.metadataOffset, configs }
}

type ConfigValueWithSource = Pick<ConfigEntry, 'source'> & { readonly value: number | string | null }

function nodeConfigEntry(name: NodeSettingName, { value, source }: ConfigValueWithSource): ConfigEntry {
  const row = NODE_SETTINGS[name]
  return {
    name,
    value: String(value ?? ''),
    isDefault: source === 'default',
    defaultValue: String(row.fallback ?? ''),
    allowed: describeAllowedNodeValues(row),
    doc: row.doc,
    source,
    dynamic: isDynamicSetting(name),
    hasEffect: true,
  }
}

/**
 * Describes a broker config that is the default of a topic config. It shows the value that the cluster uses, which may not yet be the one
 * in this broker's own configuration.
 */
function topicDefaultEntry(image: ClusterImage, name: TopicDefaultName): ConfigEntry {
  const { target, setting, hasBuiltInValue } = TOPIC_DEFAULTS[name]
  const values = defaultValuesOf(topicDefaultsOf(image), target).filter((set) => set.name === name)
  // Some clients read default.replication.factor and create their topics with it, so it must fit the cluster.
  const builtIn =
    target === 'replication.factor'
      ? builtInReplicationFactor([...image.brokers.values()].filter(mayTakeReplicas).length)
      : setting.default
  // Several broker settings can have the same target. As in Kafka, only one of them shows the built-in default (`hasBuiltInValue`).
  const defaultValue = image.staticTopicDefaults.get(name) ?? (hasBuiltInValue ? String(builtIn) : '')
  return {
    name,
    value: values[0]?.value ?? defaultValue,
    isDefault: values.length === 0,
    defaultValue,
    allowed: allowedValues(setting),
    doc: setting.doc,
    hasEffect: setting.inert === undefined,
    source: values[0]?.source ?? 'default',
    dynamic: true,
  }
}

function describeClusterWideConfigs(image: ClusterImage): Response {
  // The key null holds the configs of all brokers.
  const configs = image.brokerConfigs.get(null)
  return {
    metadataOffset: image.metadataOffset,
    configs: [...DYNAMIC_SETTING_NAMES, ...TOPIC_DEFAULT_NAMES].toSorted().map((name) => {
      if (isTopicDefault(name)) {
        const entry = topicDefaultEntry(image, name)
        // A value from the brokers' own configuration counts as a default here. Otherwise an export of the cluster-wide configs would
        // include it.
        return { ...entry, isDefault: entry.source !== 'all-brokers' }
      }
      const row = NODE_SETTINGS[name]
      const value = parseBoundedInteger(row, configs?.get(name) ?? '')
      return nodeConfigEntry(
        name,
        value === null ? { value: row.fallback, source: 'default' } : { value, source: 'all-brokers' },
      )
    }),
  }
}

function describeNodeConfigs({ image, currentSettings }: NodeConfigSources): Response {
  return {
    metadataOffset: image.metadataOffset,
    configs: NODE_SETTING_NAMES.toSorted().map((name) =>
      isTopicDefault(name)
        ? topicDefaultEntry(image, name)
        : nodeConfigEntry(name, currentSettings.get(name)),
    ),
  }
}
