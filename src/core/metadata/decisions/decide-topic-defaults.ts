// Changes the cluster-wide defaults of topic configs. A *static* default comes from the brokers' own configurations, and takes effect once
// they all agree. A new default can change partitions, as `min.insync.replicas` does. The records of those changes are in the same metadata
// batch (ADR 13).
import { VltavaError } from '../../../model/errors.ts'
import type { BrokerEpoch, NodeId } from '../../../model/ids.ts'
import { PARTITIONS_PER_DEFAULT_CHANGE_MAX } from '../../../model/limits.ts'
import { isStandbyNode, type TopicImage } from '../cluster-image.ts'
import type { MetadataRecord } from '../metadata-records.ts'
import {
  expiresByOldDefault,
  hasRetentionDefault,
  ownConfigs,
  withDefaultRetention,
} from '../settings/default-retention.ts'
import { canonicalValue } from '../settings/topic-config-values.ts'
import { type ConfigEntry, type ConfigMap, toConfigList } from '../settings/topic-configs.ts'
import {
  DEFAULT_TARGETS,
  defaultNamesOf,
  isTopicDefault,
  TOPIC_DEFAULTS,
} from '../settings/topic-default-settings.ts'
import {
  configResolver,
  defaultValuesOf,
  effectiveDefault,
  isSameConfigs,
  NO_TOPIC_DEFAULTS,
  type TopicDefaults,
  topicDefaultsOf,
} from '../settings/topic-defaults.ts'
import { checkTopicRules } from '../settings/topic-rules.ts'
import { describeChanges, reconfigurePartitions } from './decide-alter-configs.ts'
import { causeOf, type Decision, type DecisionContext } from './decision.ts'

/**
 * The records that must accompany a change of the defaults.
 * @throws VltavaError INVALID_CONFIG if one batch cannot hold them, or if they would make a topic break a rule
 */
export function recordsForNewDefaults(
  context: DecisionContext,
  defaults: TopicDefaults,
): readonly MetadataRecord[] {
  const resolve = configResolver(defaults)
  // Every partition record repeats the cause, so it is kept short.
  const cause = causeOf(context, 'configs-changed', 'a topic default changed')
  const oldDefaults = topicDefaultsOf(context.image)
  const isRetentionToggled = hasRetentionDefault(defaults) !== hasRetentionDefault(oldDefaults)
  const overridesOf = (topic: TopicImage): ConfigMap =>
    isRetentionToggled || (!expiresByOldDefault(topic.configs) && expiresByOldDefault(resolve(topic)))
      ? withDefaultRetention(
          { name: topic.name, overrides: ownConfigs(topic.overrides, oldDefaults) },
          defaults,
        )
      : topic.overrides
  const changes: MetadataRecord[] = []
  for (const before of context.image.topics.values()) {
    const { topicId, name } = before
    const overrides = overridesOf(before)
    const configs = resolve({ name, overrides })
    const isRewritten = !isSameConfigs(overrides, before.overrides)
    if (!isRewritten && isSameConfigs(configs, before.configs)) continue
    // The rules get the old overrides, because the topic's owner changes nothing.
    const after = { ...before, configs }
    checkTopicRules(context.image, { ...before, before, after })
    if (isRewritten)
      changes.push({ type: 'topic-configs-changed', topicId, configs: toConfigList(overrides), cause })
    changes.push(...reconfigurePartitions({ before, after, cause }))
    if (changes.length > PARTITIONS_PER_DEFAULT_CHANGE_MAX)
      throw new VltavaError(
        'INVALID_CONFIG',
        `The new default changes the state of more than ${PARTITIONS_PER_DEFAULT_CHANGE_MAX} partitions or topics at once. ` +
          'Set the new value on the largest topics first, then change the default, then delete those overrides.',
      )
  }
  return changes
}

/** The defaults in the configuration of one run of a broker, which its heartbeats carry. */
export interface StaticDefaultsReport {
  readonly brokerEpoch: BrokerEpoch
  readonly configs: readonly ConfigEntry[]
}

/**
 * Adopts each static default on which all brokers agree. The others keep their values, so that neither a rolling restart nor one
 * broker with a wrong file changes what topics keep. The response describes the defaults that wait for an agreement.
 */
export function decideStaticTopicDefaults(
  context: DecisionContext,
  reports: ReadonlyMap<NodeId, StaticDefaultsReport>,
): Decision<readonly string[]> {
  const { image } = context
  const before = image.staticTopicDefaults
  const brokers = reportedDefaults(context, reports)
  const after = new Map<string, string>()
  const disagreements: string[] = []
  // A target is one topic config. Several broker settings can give its default, such as log.retention.ms and log.retention.hours, so the
  // brokers agree if their settings yield the same value. The first broker's settings are then stored, and otherwise the old ones.
  for (const target of DEFAULT_TARGETS) {
    const valueIn = (node: ConfigMap): string =>
      effectiveDefault({ ...NO_TOPIC_DEFAULTS, node }, target)?.value ?? 'not set'
    const values = brokers.map(({ configs }) => (configs === null ? 'unknown' : valueIn(configs)))
    const agreed = values.every((value) => value === values[0]) ? brokers[0]?.configs : null
    for (const { name, value } of defaultValuesOf({ ...NO_TOPIC_DEFAULTS, node: agreed ?? before }, target))
      after.set(name, value)
    if (!agreed && values.some((value) => value !== 'unknown' && value !== valueIn(before))) {
      const each = brokers.map(({ brokerId }, i) => `${values[i]} on broker ${brokerId}`)
      disagreements.push(`${defaultNamesOf(target)[0]} is ${each.join(', ')}`)
    }
  }
  if (isSameConfigs(before, after)) return { records: [], response: disagreements }
  const detail = `the configurations of all brokers changed ${describeChanges(before, after, 'not set')}`
  const cause = causeOf(context, 'configs-changed', detail)
  const records: MetadataRecord[] = [
    { type: 'static-topic-defaults-changed', configs: toConfigList(after), cause },
    ...recordsForNewDefaults(context, { ...topicDefaultsOf(image), node: after }),
  ]
  return { records, response: disagreements }
}

/** The brokers that must agree, by id. `configs` is null for one whose current run has not reported to this controller. */
function reportedDefaults(
  { image }: DecisionContext,
  reports: ReadonlyMap<NodeId, StaticDefaultsReport>,
): readonly { readonly brokerId: NodeId; readonly configs: ConfigMap | null }[] {
  return [...image.brokers.values()]
    .toSorted((a, b) => a.brokerId - b.brokerId)
    .flatMap(({ brokerId, brokerEpoch, unfencedEpoch }) => {
      const report = reports.get(brokerId)
      const configs = report?.brokerEpoch === brokerEpoch ? knownDefaults(report.configs) : null
      // A broker that has never served is not waited for, so that a new cluster has its defaults before its first topic. Nor is a standby.
      // But once a standby has reported, it must agree, since only its defaults would apply after a recovery on it.
      const isAwaited = unfencedEpoch !== -1 && !isStandbyNode(image, brokerId)
      return configs === null && !isAwaited ? [] : [{ brokerId, configs }]
    })
}

/** Leaves out the names and values that only a newer release accepts. */
function knownDefaults(configs: readonly ConfigEntry[]): ConfigMap {
  return new Map(
    configs
      .filter(
        ({ name, value }) =>
          isTopicDefault(name) && canonicalValue(TOPIC_DEFAULTS[name].setting, value) === value,
      )
      .map(({ name, value }) => [name, value]),
  )
}
