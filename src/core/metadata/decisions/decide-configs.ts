// Changes the dynamic configs of a topic, a group or the brokers, and the cluster's *topic defaults*. Those are broker settings such as
// `log.retention.ms`, which apply to every topic that does not set its own value. A topic's `overrides` are the configs that are set on it,
// and its `configs` also have the defaults.
//
// A config can change partitions, as `min.insync.replicas` does. The records of those changes are in the same metadata batch (ADR 13).
//
// The *old default* is the retention of seven days that a topic has if its configs lack `retention.ms`, as up to release 0.6.0. Unless the
// cluster has a default, `withDefaultRetention` stores a placeholder for "no limit" on a topic that must not get the old default.
// The placeholder is an override of `retention.ms` that reads as -1, but that no request can store, so it is not taken for a user's choice.
//
// `TopicDefaults` has two layers: `all-brokers` has the dynamic settings and takes precedence, and `node` has the static ones, on which the
// brokers' own configurations last agreed.
import { printableLine } from '../../../base/display.ts'
import { VltavaError } from '../../../model/errors.ts'
import { checkGroupId } from '../../../model/group-names.ts'
import type { BrokerEpoch, NodeId, TopicName } from '../../../model/ids.ts'
import { KEY_INDEX } from '../../../model/keys.ts'
import { GROUPS_WITH_CONFIGS_MAX, PARTITIONS_PER_DEFAULT_CHANGE_MAX } from '../../../model/limits.ts'
import { emptyRange } from '../../../model/object-storage/remote-log.ts'
import { QUEUE_PINNED_CONFIG } from '../../../model/queues/queue-policy.ts'
import { checkExistingTopicName } from '../../../model/topic-name.ts'
import {
  type ClusterImage,
  findTopic,
  isStandbyNode,
  type PartitionImage,
  type TopicImage,
  topicNamed,
} from '../cluster-image.ts'
import { computeElr, type ElrState, minIsrOf } from '../eligible-replicas.ts'
import type { Cause, MetadataRecord } from '../metadata-records.ts'
import { type PartitionChanged, unconditionalChangeRecord } from '../partition-change.ts'
import { canonicalValue } from '../settings/config-values.ts'
import {
  checkGroupConfigValue,
  type GroupConfigBounds,
  newDeadLetterTopic,
  PINNED_OPTIONS,
} from '../settings/group-configs.ts'
import { checkedDynamicName, checkedDynamicValue } from '../settings/node-settings.ts'
import {
  type ConfigEntry,
  type ConfigMap,
  checkTopicConfigValue,
  flushMessagesOf,
  isSameConfigs,
  isTiered,
  toConfigList,
} from '../settings/topic-configs.ts'
import {
  configResolver,
  DEFAULT_TARGETS,
  defaultNamesOf,
  defaultValuesOf,
  effectiveDefault,
  expiresByOldDefault,
  hasRetentionDefault,
  isTopicDefault,
  NO_TOPIC_DEFAULTS,
  ownConfigs,
  TOPIC_DEFAULTS,
  type TopicDefaultName,
  type TopicDefaults,
  topicDefaultsOf,
  withDefaultRetention,
} from '../settings/topic-defaults.ts'
import { checkTopicRules, queueDeadLettersRefusal } from '../settings/topic-rules.ts'
import { deferKeyIndex } from './decide-key-check.ts'
import {
  causeOf,
  type Decision,
  type DecisionContext,
  decisionOf,
  invalidRequest,
  type MetadataChangeResponse,
} from './decision.ts'

export interface ConfigChange {
  readonly name: string
  /** Null resets the config to its default. */
  readonly value: string | null
}

interface AlterConfigs {
  readonly changes: readonly ConfigChange[]
  readonly validateOnly: boolean
}

/**
 * Returns the metadata records for the change. A request to add the key index is not applied yet: it starts a check of the topic's keys
 * (`deferKeyIndex`). The rules are enforced on the `eventual` configs, which the topic has once that check has passed.
 */
export function decideAlterTopicConfigs(
  context: DecisionContext,
  request: AlterConfigs & { readonly topic: string },
): Decision<MetadataChangeResponse> {
  const topic = topicNamed(context.image, checkExistingTopicName(request.topic))
  const deferred = deferKeyIndex(context, topic, {
    requested: changedConfigs(topic.overrides, request.changes, checkTopicConfigValue),
    namesKeyIndex: request.changes.some(({ name }) => name === KEY_INDEX),
  })
  const defaults = topicDefaultsOf(context.image)
  const resolve = configResolver(defaults)
  // A topic that has the old default keeps it through other changes, but no change gives it to a topic.
  const takesDefaultRetention =
    request.changes.some(({ name }) => name === 'retention.ms') ||
    (!expiresByOldDefault(topic.configs) &&
      expiresByOldDefault(resolve({ name: topic.name, overrides: deferred.overrides })))
  const toStore = (overrides: ConfigMap): ConfigMap =>
    takesDefaultRetention ? withDefaultRetention({ name: topic.name, overrides }, defaults) : overrides
  const overrides = toStore(deferred.overrides)
  const eventual = { name: topic.name, overrides: toStore(deferred.eventualOverrides) }
  checkTopicRules(context.image, {
    ...topic,
    before: topic,
    after: { ...eventual, configs: resolve(eventual) },
  })
  if (request.validateOnly) return decisionOf(context, [])
  if (isSameConfigs(topic.overrides, overrides)) return decisionOf(context, deferred.records)
  // `ownConfigs` hides the placeholder, so the description is empty if only that has changed.
  const detail =
    describeChanges(ownConfigs(topic.overrides, defaults), ownConfigs(overrides, defaults), 'the default') ||
    'retention.ms to no limit'
  const configs = resolve({ name: topic.name, overrides })
  const cause = causeOf(context, 'configs-changed', `an operator changed ${detail}`)
  return decisionOf(context, [
    ...deferred.records,
    ...(isTiered(topic.configs) && !isTiered(configs) ? dropObjects(topic) : []),
    { type: 'topic-configs-changed', topicId: topic.topicId, configs: toConfigList(overrides), cause },
    ...reconfigurePartitions({ before: topic, after: { ...topic, overrides, configs }, cause }),
  ])
}

/**
 * Empties the remote log of each partition. This is part of the batch that turns tiering off, so that turning it on again cannot leave a
 * gap after the objects (OBJ-21).
 */
function dropObjects({ topicId, partitions }: TopicImage): MetadataRecord[] {
  return partitions.flatMap(({ partition, remoteLog }): MetadataRecord[] => {
    if (remoteLog === undefined || remoteLog.range.manifest === null) return []
    const range = emptyRange(remoteLog.range.startOffset)
    const emptied = { version: remoteLog.version + 1, range, source: null }
    return [{ type: 'remote-log-changed', topicId, partition, remoteLog: emptied }]
  })
}

interface TopicConfigChange {
  readonly before: TopicImage
  readonly after: TopicImage
  readonly cause: Cause
}

/**
 * The partition changes that must be in the same batch as a change of the topic's configs.
 *
 * A change of the effective min.insync.replicas always bumps the partition epoch, because an AlterPartition response may overtake the
 * metadata. A leader that combined that response with the old minimum could commit with too few replicas, while the controller already
 * keeps the removed ones in the ELR. The same applies to flush.messages and the flag `synced`, which says that every ISR member has fsynced
 * all committed records.
 */
function reconfigurePartitions(change: TopicConfigChange): readonly PartitionChanged[] {
  return change.before.partitions.flatMap((partition) => reconfigurePartition(change, partition) ?? [])
}

function reconfigurePartition(
  { before, after, cause }: TopicConfigChange,
  partition: PartitionImage,
): PartitionChanged | null {
  const minIsr = minIsrOf(after, partition)
  const minIsrChanged = minIsr !== minIsrOf(before, partition)
  const startsAckingBeforeFsync = flushMessagesOf(before.configs) === 1 && flushMessagesOf(after.configs) > 1
  const synced = partition.synced && !startsAckingBeforeFsync
  const target = { topic: after, partition: { ...partition, synced }, cause }
  if (!minIsrChanged && !startsAckingBeforeFsync) return null
  return unconditionalChangeRecord(target, {
    ...target.partition,
    ...elrAfterConfigChange(partition, minIsr, minIsrChanged),
  })
}

/**
 * A new min.insync.replicas may let the leader commit records that ELR members lack, so the ELR is cleared. A leaderless
 * partition keeps its ELR: it commits nothing, and would otherwise have no electable replica left.
 */
function elrAfterConfigChange(partition: PartitionImage, minIsr: number, minIsrChanged: boolean): ElrState {
  const { isr, elr, lastKnownElr, leader } = partition
  if (!minIsrChanged || leader === null) return { elr, lastKnownElr }
  return computeElr(partition, { isr, minIsr, distrusted: elr })
}

/** As in Kafka, the group or queue need not exist, and its configs outlive it: only its coordinator knows whether it exists. */
export function decideAlterGroupConfigs(
  context: DecisionContext,
  { groupId, changes, validateOnly }: AlterConfigs & { readonly groupId: string },
  bounds: GroupConfigBounds,
): Decision<MetadataChangeResponse> {
  const { groupConfigs } = context.image
  const before = groupConfigs.get(checkGroupId(groupId)) ?? new Map<string, string>()
  const pinChange = changes.find(({ name }) => name === QUEUE_PINNED_CONFIG)
  const pin = pinChange === undefined ? before.get(QUEUE_PINNED_CONFIG) : pinChange.value
  const isPinned = pin?.trim().toLowerCase() === 'true'
  const after = changedConfigs(before, changes, (name, value) => {
    // While a queue is pinned, some of its configs override the options that its workers bring. Kafka's bounds do not limit those options,
    // so they do not limit these configs either.
    const replacesOption = isPinned && PINNED_OPTIONS.some(([config]) => config === name)
    return checkGroupConfigValue(name, value, replacesOption ? null : bounds)
  })
  const deadLetterTopic = newDeadLetterTopic({ resource: 'group', changes })
  if (deadLetterTopic !== null) checkDeadLetterTopic(context.image, deadLetterTopic)
  const detail = describeChanges(before, after, 'the default')
  if (detail === '') return decisionOf(context, [])
  if (before.size === 0 && groupConfigs.size >= GROUPS_WITH_CONFIGS_MAX)
    throw new VltavaError(
      'POLICY_VIOLATION',
      `At most ${GROUPS_WITH_CONFIGS_MAX} groups may have configs. Delete the configs of groups that are no longer used.`,
    )
  if (validateOnly) return decisionOf(context, [])
  const cause = causeOf(context, 'configs-changed', `an operator changed for group ${groupId}: ${detail}`)
  return decisionOf(context, [
    { type: 'group-configs-changed', groupId, configs: toConfigList(after), cause },
  ])
}

/**
 * Throws unless the topic exists and accepts dead letters. Kafka checks this only when it writes a dead letter, and then drops the letter.
 */
function checkDeadLetterTopic(image: ClusterImage, name: TopicName): void {
  const topic = findTopic(image, name)
  const consent = 'errors.deadletterqueue.group.enable'
  if (topic === undefined)
    throw new VltavaError(
      'INVALID_CONFIG',
      `The dead-letter topic ${name} does not exist. Create it with the config ${consent}=true.`,
    )
  const refusal = queueDeadLettersRefusal(topic)
  if (refusal !== null) throw new VltavaError('INVALID_CONFIG', refusal)
  if (topic.configs.get(consent) !== 'true')
    throw new VltavaError(
      'INVALID_CONFIG',
      `Topic ${name} does not accept dead letters. Allow them: vltava config alter --topic ${name} --set ${consent}=true`,
    )
}

/** The request's `name` is a node id, or the empty string for all brokers. A new topic default may need further records for the topics. */
export function decideAlterBrokerConfigs(
  context: DecisionContext,
  request: AlterConfigs & { readonly name: string },
): Decision<MetadataChangeResponse> {
  const { image } = context
  const brokerId = parseNodeId(image, request.name)
  const before = image.brokerConfigs.get(brokerId) ?? new Map<string, string>()
  const after = changedConfigs(before, request.changes, (name, value) =>
    checkedDynamicValue(checkedDynamicName(name), value),
  )
  const detail = describeChanges(before, after, 'what counts without it')
  if (detail === '') return decisionOf(context, [])
  const defaults = request.changes
    .map(({ name }) => name)
    .filter(isTopicDefault)
    .filter((name) => before.get(name) !== after.get(name))
  for (const name of defaults) if (after.has(name)) checkDefaultTakesEffect(name, { brokerId, before, after })
  const related =
    defaults.length === 0
      ? []
      : recordsForNewDefaults(context, { ...topicDefaultsOf(image), 'all-brokers': after })
  if (request.validateOnly) return decisionOf(context, [])
  const resource = brokerId === null ? 'all brokers' : `broker ${brokerId}`
  const cause = causeOf(context, 'configs-changed', `an operator changed for ${resource}: ${detail}`)
  const configs = toConfigList(after)
  return decisionOf(context, [{ type: 'broker-configs-changed', brokerId, configs, cause }, ...related])
}

/** Refuses a default for one broker, and one that a setting with precedence would leave without effect. */
function checkDefaultTakesEffect(
  name: TopicDefaultName,
  {
    brokerId,
    before,
    after,
  }: { readonly brokerId: NodeId | null; readonly before: ConfigMap; readonly after: ConfigMap },
): void {
  if (brokerId !== null)
    throw new VltavaError(
      'INVALID_CONFIG',
      `${name} cannot be set for one broker, because all replicas of a topic need the same value. Set it for all brokers: ` +
        'use --all-brokers with vltava config alter, or --entity-default with kafka-configs.',
    )
  const winner = defaultNamesOf(TOPIC_DEFAULTS[name].target).find((known) => after.has(known))!
  if (before.get(winner) === after.get(winner))
    throw new VltavaError(
      'INVALID_CONFIG',
      `${name} would have no effect, because ${winner} is set and takes precedence. Change ${winner}, or delete it.`,
    )
}

/** Parses a config resource name as the id of a broker or controller; null means cluster-wide. */
function parseNodeId(image: ClusterImage, name: string): NodeId | null {
  if (name === '') return null
  const nodeId = /^\d{1,10}$/.test(name) ? Number(name) : Number.NaN
  if (!Number.isSafeInteger(nodeId)) {
    throw invalidRequest(
      `A broker is named by its id, or with an empty name for all brokers, got ${JSON.stringify(name.slice(0, 60))}.`,
    )
  }
  if (image.brokers.has(nodeId) || image.voters.some((voter) => voter.nodeId === nodeId)) return nodeId
  const known = [...new Set([...image.brokers.keys(), ...image.voters.map((voter) => voter.nodeId)])]
  const ids = known.toSorted((a, b) => a - b).join(', ')
  throw invalidRequest(`Broker ${nodeId} is not known. Known brokers: [${ids}].`)
}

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
  // The placeholders are renewed when the cluster gains or loses its default retention, and where a topic would get the old default.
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
 * A *static* default comes from the brokers' own configurations. This adopts each one on which all brokers agree. The others keep their
 * values, so that neither a rolling restart nor one broker with a wrong file changes what topics keep. The response describes the defaults
 * that wait for an agreement.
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

/** `checkValue` returns the canonical value, or throws. Deletions are not checked, so any name may be deleted. */
function changedConfigs(
  before: ConfigMap,
  changes: readonly ConfigChange[],
  checkValue: (name: string, value: string) => string,
): ConfigMap {
  checkDistinctNames(changes.map(({ name }) => name))
  const after = new Map(before)
  for (const { name, value } of changes) {
    if (value === null) after.delete(name)
    else after.set(name, checkValue(name, value))
  }
  return after
}

function checkDistinctNames(names: readonly string[]): void {
  if (names.length === 0) throw new VltavaError('INVALID_CONFIG', 'Name at least one setting to change.')
  const duplicate = names.find((name, i) => names.indexOf(name) !== i)
  if (duplicate !== undefined)
    throw new VltavaError('INVALID_CONFIG', `${printableLine(duplicate)} is changed twice; change it once.`)
}

/** Describes the changed configs for the metadata log; empty if there are none. `unset` is shown for a missing value. */
function describeChanges(before: ConfigMap, after: ConfigMap, unset: string): string {
  const names = [...new Set([...before.keys(), ...after.keys()])].filter(
    (name) => before.get(name) !== after.get(name),
  )
  const shown = (value: string | undefined): string => value ?? unset
  return names
    .map((name) => `${name} from ${shown(before.get(name))} to ${shown(after.get(name))}`)
    .join(', ')
}
