// Alters topic configs. The resulting partition changes are in the same metadata batch.
//
// A change of the effective min.insync.replicas always bumps the partition epoch, because an AlterPartition response may overtake
// the metadata. A leader that combined that response with the old minimum could commit with too few replicas, while the
// controller already keeps the removed ones in the ELR. The same applies to flush.messages and the `synced` (fsynced) flag.
//
// A partition is `synced` if every ISR member has fsynced all committed records. `overrides` are the configs that are set on the topic, and
// `configs` also have the cluster's defaults.
import { printableLine } from '../../../base/printable.ts'
import { VltavaError } from '../../../model/errors.ts'
import { KEY_INDEX } from '../../../model/keys.ts'
import { emptyRange } from '../../../model/object-storage/remote-log.ts'
import { checkExistingTopicName } from '../../../model/topic-name.ts'
import { type PartitionImage, type TopicImage, topicNamed } from '../cluster-image.ts'
import { computeElr, type ElrState, minIsrOf } from '../eligible-replicas.ts'
import type { Cause, MetadataRecord } from '../metadata-records.ts'
import { type PartitionChanged, unconditionalChangeRecord } from '../partition-change.ts'
import { expiresByOldDefault, ownConfigs, withDefaultRetention } from '../settings/default-retention.ts'
import {
  type ConfigMap,
  checkTopicConfigValue,
  flushMessagesOf,
  isTiered,
  toConfigList,
} from '../settings/topic-configs.ts'
import { configResolver, isSameConfigs, topicDefaultsOf } from '../settings/topic-defaults.ts'
import { checkTopicRules } from '../settings/topic-rules.ts'
import { deferKeyIndex } from './decide-key-check.ts'
import {
  causeOf,
  type Decision,
  type DecisionContext,
  decisionOf,
  type MetadataChangeResponse,
} from './decision.ts'

export interface ConfigChange {
  readonly name: string
  /** Null resets the config to its default. */
  readonly value: string | null
}

export interface AlterTopicConfigs {
  readonly topic: string
  readonly changes: readonly ConfigChange[]
  readonly validateOnly: boolean
}

/**
 * Returns the metadata records for the change. A request to add the key index is not applied yet: it starts a check of the topic's keys
 * (`keyCheck`). The rules are enforced on the `eventual` configs, which the topic has once that check has passed.
 */
export function decideAlterTopicConfigs(
  context: DecisionContext,
  request: AlterTopicConfigs,
): Decision<MetadataChangeResponse> {
  const topic = topicNamed(context.image, checkExistingTopicName(request.topic))
  const deferred = deferKeyIndex(context, topic, {
    requested: changedConfigs(topic.overrides, request.changes, checkTopicConfigValue),
    namesKeyIndex: request.changes.some(({ name }) => name === KEY_INDEX),
  })
  const keyCheck = deferred.records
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
  if (isSameConfigs(topic.overrides, overrides)) return decisionOf(context, keyCheck)
  const detail =
    describeChanges(ownConfigs(topic.overrides, defaults), ownConfigs(overrides, defaults), 'the default') ||
    'retention.ms to no limit'
  const configs = resolve({ name: topic.name, overrides })
  const cause = causeOf(context, 'configs-changed', `an operator changed ${detail}`)
  return decisionOf(context, [
    ...keyCheck,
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

/** `checkValue` returns the canonical value, or throws. Deletions are not checked, so any name may be deleted. */
export function changedConfigs(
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
export function describeChanges(before: ConfigMap, after: ConfigMap, unset: string): string {
  const names = [...new Set([...before.keys(), ...after.keys()])].filter(
    (name) => before.get(name) !== after.get(name),
  )
  const shown = (value: string | undefined): string => value ?? unset
  return names
    .map((name) => `${name} from ${shown(before.get(name))} to ${shown(after.get(name))}`)
    .join(', ')
}

interface TopicConfigChange {
  readonly before: TopicImage
  readonly after: TopicImage
  readonly cause: Cause
}

/** The partition changes that must be in the same batch as a change of the topic's configs. */
export function reconfigurePartitions(change: TopicConfigChange): readonly PartitionChanged[] {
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
