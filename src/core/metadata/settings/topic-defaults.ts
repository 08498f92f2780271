// Resolves the cluster-wide topic defaults. They come from the metadata alone, never from a node's own configuration, so that all
// nodes agree on the configs of a topic (ADR 53).
//
// A topic default is a broker setting such as `log.retention.hours`. Its *target* is the topic config that it stands in for, here
// `retention.ms`. A topic's *overrides* are the configs that are set on the topic itself.

import type { NodeId } from '../../../model/ids.ts'
import { hasKeyIndex } from '../../../model/keys.ts'
import { isCoordinatorTopic } from '../../../model/topic-name.ts'
import { inheritedConfigs } from './indexed-defaults.ts'
import type { ConfigMap } from './topic-configs.ts'
import {
  DEFAULT_TARGETS,
  defaultNamesOf,
  TOPIC_DEFAULTS,
  type TopicDefaultName,
} from './topic-default-settings.ts'

/** The defaults that are set, by their broker names. */
export interface TopicDefaults {
  /** The dynamic settings of all brokers. They take precedence. */
  readonly 'all-brokers': ConfigMap
  /** The values on which the configurations of all brokers last agreed. */
  readonly node: ConfigMap
}

export interface DefaultValue {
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
  return takesDefaults(topicName) ? defaults : NO_TOPIC_DEFAULTS
}

function takesDefaults(topicName: string): boolean {
  return !isCoordinatorTopic(topicName)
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

export type ResolveConfigs = (topic: { readonly name: string; readonly overrides: ConfigMap }) => ConfigMap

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
    if (inherited.size === 0 || !takesDefaults(name)) return overrides
    return overrides.size === 0 ? inherited : new Map([...inherited, ...overrides])
  }
}

export function isSameConfigs(a: ConfigMap, b: ConfigMap): boolean {
  return a === b || (a.size === b.size && [...a].every(([name, value]) => b.get(name) === value))
}
