// How the metadata stores that a topic has the default retention, which is no limit unless the cluster has a default of its own.
//
// Up to release 0.6.0, a topic without retention.ms kept its records for seven days. Those topics keep that retention, and a node of 0.6.0
// must agree with every other node on what a topic keeps. So a missing retention.ms means seven days for ever, and the controller stores a
// *placeholder* for "no limit" on each topic that should not have them. All releases read the placeholder as -1.
//
// The placeholder is not the choice of the topic's owner. Descriptions therefore show it as a default, and it gives way to a default that
// an operator sets for the cluster.
import { isCoordinatorTopic } from '../../../model/topic-name.ts'
import { type ConfigMap, topicConfigOf } from './topic-configs.ts'
import { effectiveDefault, type TopicDefaults } from './topic-defaults.ts'

const RETENTION = 'retention.ms'
/** A valid spelling of -1 that no request can store, because the values of requests are made canonical. */
const PLACEHOLDER = '-01'

interface TopicOverrides {
  readonly name: string
  readonly overrides: ConfigMap
}

export function hasRetentionDefault(defaults: TopicDefaults): boolean {
  return effectiveDefault(defaults, RETENTION) !== null
}

/** The overrides to store, so that the topic has the default retention unless it sets its own. */
export function withDefaultRetention(
  { name, overrides }: TopicOverrides,
  defaults: TopicDefaults,
): ConfigMap {
  return overrides.has(RETENTION) || hasRetentionDefault(defaults) || isCoordinatorTopic(name)
    ? overrides
    : new Map(overrides).set(RETENTION, PLACEHOLDER)
}

export function withoutPlaceholder(overrides: ConfigMap): ConfigMap {
  return overrides.get(RETENTION) === PLACEHOLDER
    ? new Map([...overrides].filter(([name]) => name !== RETENTION))
    : overrides
}

/**
 * The stored overrides as users see them. A placeholder can meet a default of the cluster, after a restore or if a controller of 0.6.0 has
 * set that default. It still applies then, and so counts as the topic's own value.
 */
export function ownConfigs(overrides: ConfigMap, defaults: TopicDefaults): ConfigMap {
  return overrides.get(RETENTION) === PLACEHOLDER && hasRetentionDefault(defaults)
    ? new Map(overrides).set(RETENTION, '-1')
    : withoutPlaceholder(overrides)
}

/** Whether a topic with these resolved configs deletes records after seven days, although nobody has set that limit. */
export function expiresByOldDefault(configs: ConfigMap): boolean {
  return !configs.has(RETENTION) && topicConfigOf(configs).cleanupDeletes
}
