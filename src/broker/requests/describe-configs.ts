import { type ClusterImage, topicNamed } from '../../metadata/cluster-image.ts'
import type { CurrentSettings } from '../../metadata/settings/current-settings.ts'
import {
  allowedGroupConfigValues,
  GROUP_CONFIGS,
  groupConfigSpec,
  nodeSettingOfGroupConfig,
} from '../../metadata/settings/group-configs.ts'
import {
  DYNAMIC_SETTING_NAMES,
  describeAllowedNodeValues,
  isDynamicSetting,
  NODE_SETTING_NAMES,
  NODE_SETTINGS,
  type NodeSettingName,
  parseBoundedInteger,
} from '../../metadata/settings/node-settings.ts'
import { allowedValues, type TopicSetting } from '../../metadata/settings/topic-config-values.ts'
import { TOPIC_SETTINGS, type TopicSettingName } from '../../metadata/settings/topic-configs.ts'
import { VltavaError } from '../../model/errors.ts'
import { checkGroupId } from '../../model/group-names.ts'
import type { NodeId } from '../../model/ids.ts'
import type { RequestOf, ResponseOf } from '../../protocol/api.ts'
import type { describeConfigs } from '../../protocol/configs.ts'

type Request = RequestOf<typeof describeConfigs>
type Response = ResponseOf<typeof describeConfigs>
type ConfigEntry = Response['configs'][number]

export interface NodeConfigSources {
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
    configs: topicConfigEntries(topicNamed(image, name).configs),
  }
}

export function topicConfigEntries(configs: ReadonlyMap<string, string>): Response['configs'] {
  const names = Object.keys(TOPIC_SETTINGS) as TopicSettingName[]
  return names.toSorted().flatMap((setting) => {
    const row: TopicSetting = TOPIC_SETTINGS[setting]
    const value = configs.get(setting)
    const defaultValue = String(row.default)
    const isDefault = value === undefined
    if (isDefault && row.isHidden) return []
    return {
      name: setting,
      value: value ?? defaultValue,
      isDefault,
      defaultValue,
      allowed: allowedValues(row),
      doc: row.inert === undefined ? row.doc : `Has no effect. ${row.doc}`,
      source: isDefault ? 'default' : 'topic',
      dynamic: true,
      hasEffect: row.inert === undefined,
    }
  })
}

/** Any group can be described, because its configs may be set before it exists. */
function describeGroupConfigs({ image, currentSettings }: NodeConfigSources, groupId: string): Response {
  const stored = image.groupConfigs.get(checkGroupId(groupId))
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

function describeClusterWideConfigs(image: ClusterImage): Response {
  const configs = image.brokerConfigs.get(null)
  return {
    metadataOffset: image.metadataOffset,
    configs: DYNAMIC_SETTING_NAMES.toSorted().map((name) => {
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
    configs: NODE_SETTING_NAMES.toSorted().map((name) => nodeConfigEntry(name, currentSettings.get(name))),
  }
}
