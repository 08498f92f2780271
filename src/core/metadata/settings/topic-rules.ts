// Every rule about combinations and changes of topic configs, and the operations that a key index rules out. Each returns its refusal
// instead of throwing it, so that `vltava apply` can report it before it changes anything. The controller, restores and `vltava apply` all
// ask `topicRefusals`, so a new rule about configs is one entry of RULES.
//
// A *key index* (`key.index`) lets brokers look up records by key. A *queue* is a share group, its *jobs* are records, and a *dead letter*
// is the copy of a job that has failed for good.
import { operand } from '../../../base/display.ts'
import { VltavaError } from '../../../model/errors.ts'
import { OFFSETS_TOPIC } from '../../../model/group-names.ts'
import { isKeyCheckRunning, type KeyCheck } from '../../../model/key-check.ts'
import { hasKeyIndex, KEY_INDEX, KEY_INDEX_COMPACTION_LAG_MIN_MS } from '../../../model/keys.ts'
import type { RemoteLog } from '../../../model/object-storage/remote-log.ts'
import { WAIT_FOR_QUEUES, waitsForQueues } from '../../../model/queues/queue-policy.ts'
import { isCoordinatorTopic, TIMERS_TOPIC } from '../../../model/topic-name.ts'
import { type ConfigMap, isTiered, localRetentionOf, topicConfigOf } from './topic-configs.ts'
import { COMPACTION_LAG, RETENTION_CONFIGS, withoutPlaceholder } from './topic-defaults.ts'

export interface TopicConfigs {
  readonly overrides: ConfigMap
  /** The overrides, laid over the cluster's defaults. */
  readonly configs: ConfigMap
}

/** A caller leaves out the optional facts that it does not know. The rules about them then pass. */
interface ProposedTopic {
  readonly name: string
  /** The configs before the change; null for a new topic. For a restored topic they equal `after`, since it is not new. */
  readonly before: TopicConfigs | null
  readonly after: TopicConfigs
  readonly partitions?: readonly { readonly remoteLog?: RemoteLog | undefined }[]
  readonly hasObjectStore?: boolean | undefined
}

/** Returns the refusal, with its remedy, or false. */
type TopicRule = (topic: ProposedTopic) => string | false

const RULES: readonly TopicRule[] = [
  coordinatorTopicRule,
  (topic) =>
    turnsOff(topic, hasKeyIndex) &&
    `Topic ${topic.name} has ${KEY_INDEX}=true, which is fixed once it is on. Keep that value, or create another topic and copy the records to it.`,
  (topic) =>
    addsKeyIndex(topic) &&
    (isTiered(topic.before!.configs) || hasObjects(topic, () => true)) &&
    `Topic ${topic.name} cannot get a key index while it is tiered or has records in the object store. Copy it to a new indexed topic, or download a restored one first: vltava topic download ${operand(topic.name)}`,
  (topic) =>
    addsKeyIndex(topic) &&
    RETENTION_CONFIGS.some((name) => isOwn(topic.before!, name) && !isOwn(topic.after, name)) &&
    `The cluster's default retention could delete records of topic ${topic.name} while its keys are checked. Keep its retention configs until it has the key index.`,
  (topic) =>
    addsKeyIndex(topic) &&
    (topic.name.startsWith('dlq.') ||
      topic.after.configs.get('errors.deadletterqueue.group.enable') === 'true') &&
    topic.partitions !== undefined &&
    topic.partitions.length > 1 &&
    `Topic ${topic.name} has several partitions and takes dead letters, which a queue does not partition by key. Leave ${KEY_INDEX} off.`,
  ({ name, after: { configs } }) =>
    hasKeyIndex(configs) &&
    isTiered(configs) &&
    `Topic ${name} cannot both have a key index and be tiered, because the index needs the whole log on disk. Leave remote.storage.enable off.`,
  ({ name, after: { overrides } }) =>
    hasKeyIndex(overrides) &&
    Number(overrides.get(COMPACTION_LAG)) < KEY_INDEX_COMPACTION_LAG_MIN_MS &&
    `Topic ${name} has a key index, so ${COMPACTION_LAG} must be at least ${KEY_INDEX_COMPACTION_LAG_MIN_MS}, got ${overrides.get(COMPACTION_LAG)}: a retried append must still find its original. Raise it, or leave it unset.`,
  ({ name, after }) =>
    waitsForQueues(after.configs) &&
    isCompacted(after) &&
    `Topic ${name} cannot both wait for queues and be compacted, because compaction deletes unfinished jobs. Set cleanup.policy=delete or ${WAIT_FOR_QUEUES}=false on it.`,
  ({ name, after }) =>
    isTiered(after.configs) &&
    isCoordinatorTopic(name) &&
    `${name} is an internal topic, which cannot be tiered.`,
  (topic) =>
    turnsOn(topic, isTiered) &&
    topic.hasObjectStore === false &&
    'remote.storage.enable=true needs an object store, and the cluster has none. Set remote.storage.url on every broker.',
  // Compaction would remove a tombstone from the disk while an object still has the deleted value (OBJ-18).
  ({ name, after }) =>
    isTiered(after.configs) &&
    isCompacted(after) &&
    `Topic ${name} cannot be both tiered and compacted. Set cleanup.policy=delete or remote.storage.enable=false on it.`,
  (topic) =>
    isCompacted(topic.after) &&
    !turnsOff(topic, isTiered) &&
    // Objects that a restore is already downloading do not count, because their records will be on the replicas.
    hasObjects(topic, ({ source }) => !source?.download) &&
    `Topic ${topic.name} cannot be compacted while its restored records are in the object store. Download them first: vltava topic download ${operand(topic.name)}`,
  localRetentionRule('retention.ms', 'retentionMs'),
  localRetentionRule('retention.bytes', 'retentionBytes'),
  (topic) =>
    turnsOff(topic, isTiered) &&
    topic.after.configs.get('remote.log.delete.on.disable') !== 'true' &&
    `Turning tiering off deletes the records of topic ${topic.name} that are only in the object store. Set remote.log.delete.on.disable=true to confirm that, or pause the uploads with remote.log.copy.disable=true.`,
  (topic) =>
    turnsOff(topic, isTiered) &&
    hasObjects(topic, ({ source }) => source !== null) &&
    `Topic ${topic.name} is being restored. Turn tiering off after the restore.`,
]

/** Returns the refusal of each rule that the topic breaks. */
export function topicRefusals(topic: ProposedTopic): readonly string[] {
  return RULES.map((rule) => rule(topic)).filter((refusal) => refusal !== false)
}

/** @throws VltavaError INVALID_CONFIG with the first refusal */
export function checkTopicRules(
  { objectStoreId }: { readonly objectStoreId: string | null },
  topic: ProposedTopic,
): void {
  const [refusal] = topicRefusals({ ...topic, hasObjectStore: objectStoreId !== null })
  if (refusal !== undefined) throw new VltavaError('INVALID_CONFIG', refusal)
}

/**
 * Refuses to change some configs of the internal topics. They could delete a coordinator's state, reject its batches, or remove tombstones
 * while it loads the partition.
 */
function coordinatorTopicRule({ name, before, after }: ProposedTopic): string | false {
  if (before === null || !isCoordinatorTopic(name)) return false
  const fixed = ['cleanup.policy', 'max.message.bytes', 'delete.retention.ms', KEY_INDEX]
  // A lost decision would leave a transaction committed in some partitions and aborted in others.
  if (name !== OFFSETS_TOPIC) fixed.push('unclean.leader.election.enable')
  // If timers had the broker's own time as their timestamps, they would seem to confirm a wrong clock.
  if (name === TIMERS_TOPIC) fixed.push('message.timestamp.type')
  const contents = name === OFFSETS_TOPIC ? 'groups' : name === TIMERS_TOPIC ? 'timers' : 'transactions'
  const changed = fixed.find((config) => before.overrides.get(config) !== after.overrides.get(config))
  return changed !== undefined && `${changed} of ${name} cannot be changed: ${contents} depend on it.`
}

/**
 * The rule that a tiered topic's local retention must not exceed its total retention. It applies only when the topic itself changes one of
 * the two, or turns tiering on. A new cluster default can break the rule, which is harmless and must not block other changes.
 */
function localRetentionRule(config: string, limit: 'retentionMs' | 'retentionBytes'): TopicRule {
  return (topic) => {
    const { before, after } = topic
    if (!isTiered(after.configs)) return false
    const isChanged = (name: string): boolean =>
      before?.overrides.get(name) !== after.overrides.get(name) &&
      before?.configs.get(name) !== after.configs.get(name)
    const total = topicConfigOf(after.configs)[limit]
    const local = localRetentionOf(after.configs)[limit]
    return (
      (turnsOn(topic, isTiered) || [config, `local.${config}`].some(isChanged)) &&
      (local ?? Infinity) > (total ?? Infinity) &&
      `local.${config} (${local ?? 'no limit'}) must not exceed ${config} (${total}), which limits the whole log.`
    )
  }
}

function turnsOn({ before, after }: ProposedTopic, isOn: (configs: ConfigMap) => boolean): boolean {
  return isOn(after.configs) && (before === null || !isOn(before.configs))
}

function addsKeyIndex(topic: ProposedTopic): boolean {
  return topic.before !== null && turnsOn(topic, hasKeyIndex)
}

function turnsOff({ before, after }: ProposedTopic, isOn: (configs: ConfigMap) => boolean): boolean {
  return before !== null && isOn(before.configs) && !isOn(after.configs)
}

/**
 * Whether the topic's owner has set the config. The *placeholder* does not count: it is a special value of retention.ms that the controller
 * stores among the overrides, to stand for the default of no limit.
 */
function isOwn({ overrides }: TopicConfigs, name: string): boolean {
  return withoutPlaceholder(overrides).has(name)
}

function isCompacted({ configs }: TopicConfigs): boolean {
  return topicConfigOf(configs).cleanupCompacts
}

/** Whether a partition has records in the object store that match. A remote log has a `source` while it is being restored from a backup. */
function hasObjects({ partitions = [] }: ProposedTopic, matches: (remoteLog: RemoteLog) => boolean): boolean {
  return partitions.some(({ remoteLog }) => remoteLog?.range.manifest && matches(remoteLog))
}

/**
 * More partitions would put the keys of a topic with `key.index` into the wrong ones (ADR 88). The same holds during the *key check*, in
 * which the leaders of an existing topic verify that every key is in the partition of its hash.
 */
export function addedPartitionsRefusal(
  topic: string,
  configs: ConfigMap,
  keyCheck?: KeyCheck,
): string | null {
  if (isKeyCheckRunning(keyCheck))
    return `Topic ${topic} is getting a key index, so it cannot get more partitions. To cancel that, set ${KEY_INDEX}=false.`
  if (!hasKeyIndex(configs)) return null
  return (
    `Topic ${topic} has a key index and cannot get more partitions, because keys would move away from their records. ` +
    'Create a topic with more partitions, and copy the records to it.'
  )
}

/** A queue writes the dead letters of one partition to one partition, whatever their keys (KEY-12). */
export function queueDeadLettersRefusal(topic: {
  readonly name: string
  readonly configs: ConfigMap
  readonly partitions: readonly unknown[]
  readonly keyCheck?: KeyCheck | undefined
}): string | null {
  // In the phase `enforcing` of the check for a new index, leaders already refuse a key that is in the wrong partition.
  if (!(hasKeyIndex(topic.configs) || topic.keyCheck?.phase === 'enforcing') || topic.partitions.length === 1)
    return null
  return (
    `Topic ${topic.name} has a key index and several partitions, and a queue does not partition its dead letters by key. ` +
    `Choose a dead-letter topic without ${KEY_INDEX}, or with one partition.`
  )
}
