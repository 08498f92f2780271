// The synonyms of a config in DescribeConfigs: every value that is set for it under any name, in order of precedence.

import { topicSettingOf } from '../../core/metadata/settings/topic-configs.ts'
import {
  defaultNamesOf,
  defaultValuesOf,
  effectiveDefault,
  isTopicDefault,
  TOPIC_DEFAULTS,
  type TopicDefaults,
} from '../../core/metadata/settings/topic-defaults.ts'
import type { ResponseOf } from '../../formats/protocol/api.ts'
import type { describeConfigs } from '../../formats/protocol/configs.ts'

export type NativeConfig = Pick<
  ResponseOf<typeof describeConfigs>['configs'][number],
  'name' | 'value' | 'defaultValue' | 'doc' | 'source' | 'dynamic'
>
type Synonym = Pick<NativeConfig, 'name' | 'value' | 'source'>

/** The topic's override, then the defaults under their broker names. */
export function topicSynonyms(
  { name, value, source, defaultValue }: NativeConfig,
  defaults: TopicDefaults,
): readonly Synonym[] {
  const own = source === 'topic' ? [{ name, value, source }] : []
  // An indexed topic has some defaults of its own, and so has a topic with the old default retention.
  const inherited = source === 'topic' ? defaultValue : value
  if (inherited !== (effectiveDefault(defaults, name)?.value ?? String(topicSettingOf(name)?.default)))
    return [...own, { name, value: inherited, source: 'default' }]
  const [brokerName] = defaultNamesOf(name)
  const set = defaultValuesOf(defaults, name)
  const hasValue = set.length > 0 || (brokerName !== undefined && TOPIC_DEFAULTS[brokerName].hasBuiltInValue)
  return [...own, ...(hasValue ? [...set, builtInSynonym(name)] : [])]
}

/** The synonyms of a broker setting or a group config. As in Kafka, the list begins with the config's own name, or is empty. */
export function ownSynonyms(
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
  const set = defaultValuesOf(defaults, target)
  return [...set.slice(set.findIndex((one) => one.name === name)), builtInSynonym(target)]
}

/** Whether a broker setting is null, like log.retention.ms while only log.retention.hours has a value. */
export function isUnsetDefault({ name, source }: Pick<NativeConfig, 'name' | 'source'>): boolean {
  return source === 'default' && isTopicDefault(name) && !TOPIC_DEFAULTS[name].hasBuiltInValue
}

function builtInSynonym(target: string): Synonym {
  const name = defaultNamesOf(target).at(-1)!
  return { name, value: String(TOPIC_DEFAULTS[name].setting.default), source: 'default' }
}
