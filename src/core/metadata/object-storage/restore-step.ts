// A restore adds the contents of a backup to the metadata in steps, each with one kind of content: broker configs, ACLs, users, quotas,
// group configs or topics. This file builds the records of one step. Users, quotas and configs that this cluster already has are kept.
//
// A large topic takes several steps, each with one *part* of its partitions. A part has the topic's own configs (`overrides`), and the
// defaults that applied to it in the original cluster (`inherited`).
//
// A restored topic is either *downloaded* to the disks of its replicas, or *left in place*: brokers then read its records from the object
// store. `downloadWhatFits` decides which topics fit on the disks.
import { unreachable } from '../../../base/assert.ts'
import { groupBy } from '../../../base/collections.ts'
import { aclKey } from '../../../model/acls.ts'
import { VltavaError } from '../../../model/errors.ts'
import type { Shares } from '../../../model/even-shares.ts'
import { type NodeId, partitionKey, type TopicId } from '../../../model/ids.ts'
import type {
  DiskBudget,
  RestoredTopicPart,
  RestoreState,
  RestoreStep,
} from '../../../model/object-storage/restore-state.ts'
import { quotaKey } from '../../../model/quotas.ts'
import { isCoordinatorTopic } from '../../../model/topic-name.ts'
import { type ClusterImage, mayTakeReplicas } from '../cluster-image.ts'
import { recordsForNewDefaults } from '../decisions/decide-configs.ts'
import {
  checkedReplicationFactor,
  type PlacementContext,
  partitionCreatedRecord,
} from '../decisions/decide-topics.ts'
import { causeOf } from '../decisions/decision.ts'
import type { MetadataRecord } from '../metadata-records.ts'
import { checkReplicaCounts, sharesOf } from '../placement/broker-capacity.ts'
import { placeNewPartitions } from '../placement/place-new-partitions.ts'
import {
  type ConfigMap,
  effectiveMinInsyncReplicas,
  isTiered,
  type TopicConfig,
  toConfigList,
  toConfigMap,
  topicConfigOf,
  valueIfMissing,
} from '../settings/topic-configs.ts'
import {
  configResolver,
  inheritedConfigs,
  RETENTION_CONFIGS,
  topicDefaultsOf,
} from '../settings/topic-defaults.ts'
import { checkTopicRules } from '../settings/topic-rules.ts'

/** Every partition record repeats this text, so it is kept short. */
const CAUSE_DETAIL = 'restored from a backup'

interface StepContext extends PlacementContext {
  /** The replicas and leaders of each broker, including those that this step has placed so far. */
  readonly shares: Shares
}

export function restoreStepRecords(
  context: PlacementContext,
  restore: RestoreState,
  step: RestoreStep,
): MetadataRecord[] {
  const { image } = context
  const cause = causeOf(context, 'configs-changed', CAUSE_DETAIL)
  switch (step.type) {
    case 'broker-configs': {
      const defaults = topicDefaultsOf(image)
      const merged = new Map([...toConfigMap(step.configs), ...defaults['all-brokers']])
      return [
        { type: 'broker-configs-changed', brokerId: null, configs: toConfigList(merged), cause },
        ...recordsForNewDefaults(context, { ...defaults, 'all-brokers': merged }),
      ]
    }
    case 'acls':
      return step.acls
        .filter((acl) => !image.acls.has(aclKey(acl)))
        .map((acl) => ({ type: 'acl-added', acl }))
    case 'users':
      return step.users
        .filter(({ name }) => !image.users.has(name))
        .map((user) => ({ type: 'user-changed', ...user }))
    case 'quotas':
      return step.quotas
        .filter(({ entity }) => !image.quotas.has(quotaKey(entity)))
        .map((quota) => ({ type: 'quota-changed', ...quota }))
    case 'groups':
      return step.groups
        .filter(({ groupId }) => !image.groupConfigs.has(groupId))
        .map((group) => ({ type: 'group-configs-changed', ...group, cause }))
    case 'topics': {
      // As at their creation, the coordinators' topics are exempt from the memory-based limit.
      const replicasMax = step.topics.every(({ name }) => isCoordinatorTopic(name))
        ? undefined
        : context.replicasMax
      const names = step.topics.map(({ name }) => name)
      const shares = sharesOf(image, names)
      const placing = { ...context, replicasMax, shares }
      const records = step.topics.flatMap((part) => topicRecords(placing, restore, part))
      const placed = records.flatMap((record) =>
        record.type === 'partition-created' ? [record.replicas] : [],
      )
      checkReplicaCounts({ replicas: shares.replicas, replicasMax }, placed)
      return records
    }
    default:
      return unreachable(step)
  }
}

/**
 * Throws if the cluster has a topic with this name or id, or has deleted one with this id. Brokers delete whatever they find under the id
 * of a deleted topic, so it cannot be used again.
 */
export function checkTopicIsNew(
  image: ClusterImage,
  { topicId, name }: Pick<RestoredTopicPart, 'topicId' | 'name'>,
): void {
  if (image.topicIds.has(name) || image.topics.has(topicId) || image.deletedTopics.has(topicId))
    throw new VltavaError(
      'RESTORE_REFUSED',
      `This cluster has had the backup's topic ${name} before. Restore into a new cluster, or restore single topics with --topic.`,
    )
}

/**
 * Whether the replicas must download the topic, instead of reading it from the object store. The operator can ask for that. Compaction, the
 * key index and the coordinators need the whole log on disk in any case.
 */
export function mustDownload({ download }: Pick<RestoreState, 'download'>, part: RestoredTopicPart): boolean {
  const { cleanupCompacts, hasKeyIndex } = topicConfigOf(originalConfigs(part))
  return download || isCoordinatorTopic(part.name) || cleanupCompacts || hasKeyIndex
}

export function wasTiered(part: RestoredTopicPart): boolean {
  return isTiered(originalConfigs(part))
}

export function originalConfigs({ inherited, overrides }: RestoredTopicPart): ConfigMap {
  return toConfigMap([...inherited, ...overrides])
}

/**
 * The records for one part of a topic: the topic's creation with the first part, and the creation and the remote log of each partition. A
 * remote log's `source` names the backup's objects. It is null if the partition has none, which `range.manifest === null` shows.
 */
function topicRecords(
  context: StepContext,
  restore: RestoreState,
  part: RestoredTopicPart,
): MetadataRecord[] {
  const { image } = context
  const { topicId, name, firstPartition } = part
  const records: MetadataRecord[] = []
  const existing = image.topics.get(topicId)
  const overrides = existing?.overrides ?? restoredOverrides(image, part)
  const restored = { overrides, configs: configResolver(topicDefaultsOf(image))({ name, overrides }) }
  if (firstPartition === 0) {
    checkTopicIsNew(image, part)
    const { requestedReplicationFactor } = part
    checkTopicRules(image, { name, before: restored, after: restored })
    records.push({
      type: 'topic-created',
      topicId,
      name,
      configs: toConfigList(overrides),
      requestedReplicationFactor,
    })
  } else if (existing?.partitions.length !== firstPartition) {
    // An operator has deleted or extended the topic since the last step.
    return []
  }
  const config = topicConfigOf(restored.configs)
  const created = {
    topicId,
    cause: causeOf(context, 'topic-created', CAUSE_DETAIL),
    synced: config.flushMessages === 1,
  }
  const download = mustDownload(restore, part) || config.cleanupCompacts
  const { placed, replicationFactor } = place(context, part, config)
  for (const [i, { leaderEpoch, directory, range }] of part.partitions.entries()) {
    const partition = firstPartition + i
    const source =
      range.manifest === null ? null : { restoreId: restore.restoreId, directory, leaderEpoch, download }
    records.push(
      partitionCreatedRecord({ ...created, partition }, { image, replicas: placed[i]!, replicationFactor }),
      {
        type: 'partition-restored',
        topicId,
        partition,
        leaderEpoch,
        remoteLog: {
          version: 1,
          range,
          source,
          // The partition starts in this leader epoch, so batches of earlier epochs come from the backup.
          restoredEpoch: leaderEpoch,
          // `kept` records that the operator has chosen to leave these records in the object store, and to have them read from there.
          ...(restore.history === 'in-place' && source?.download === false && { inPlace: 'kept' }),
        },
      },
    )
  }
  return records
}

/**
 * The configs to set on the restored topic. An inherited value becomes an override where this cluster has another default. Otherwise a
 * missing `log.retention.ms` in the new brokers' files would delete the history that was just restored.
 */
function restoredOverrides(
  image: ClusterImage,
  { name, overrides, inherited }: RestoredTopicPart,
): ConfigMap {
  // `before` has the values that the topic inherited in the original cluster, and `now` those that it would have here.
  const builtIn = RETENTION_CONFIGS.map((config) => [config, valueIfMissing(config)] as const)
  const before = new Map([...builtIn, ...inheritedConfigs(toConfigMap(inherited), toConfigMap(overrides))])
  const now = new Map([
    ...builtIn,
    ...configResolver(topicDefaultsOf(image))({ name, overrides: toConfigMap(overrides) }),
  ])
  return new Map([
    ...[...before].filter(([config, value]) => now.get(config) !== value),
    ...toConfigMap(overrides),
  ])
}

/**
 * Chooses the brokers for the part's partitions. With too few brokers, it drops observers first, and then lowers the replication factor.
 */
function place(
  context: StepContext,
  part: RestoredTopicPart,
  config: TopicConfig,
): { readonly placed: readonly (readonly NodeId[])[]; readonly replicationFactor: number } {
  const { image, shares } = context
  const brokerCount = Math.max(1, [...image.brokers.values()].filter(mayTakeReplicas).length)
  const replicasCount = Math.min(brokerCount, part.replicationFactor + part.observerCount)
  const synchronousCount = Math.min(brokerCount, part.replicationFactor)
  const replicationFactor = checkedReplicationFactor(context, {
    replicationFactor: synchronousCount,
    observersCount: replicasCount - synchronousCount,
  })
  const placed = placeNewPartitions(
    context,
    {
      topic: part.name,
      totalPartitionsCount: part.partitions.length,
      replicasCount,
      replicationFactor,
      minIsr: effectiveMinInsyncReplicas(config, replicationFactor),
      existing: null,
    },
    shares,
  )
  return { placed, replicationFactor }
}

/**
 * The share of a disk's space above its reserve that downloads may fill. The rest is left to indexes and new records, because a disk at its
 * reserve refuses all producers.
 */
const SPARE_SPACE_SHARE = 0.8

interface Download {
  readonly topicId: TopicId
  readonly replicas: readonly NodeId[]
  readonly sizeBytes: number
}

export function downloadableBytes(spareBytes: number): number {
  return Math.floor(spareBytes * SPARE_SPACE_SHARE)
}

/**
 * Turns on the download of the candidates that fit, smallest first. A topic fits with all partitions of the step, or not at all. Unfinished
 * downloads count in full, since the metadata does not have their progress. Unknown free space is no limit.
 * @param records the records of one step. So far only the topics that must be downloaded are *marked*, with `source.download`.
 * @returns the records with the chosen topics marked too, and the candidates that did not fit
 */
export function downloadWhatFits(
  image: ClusterImage,
  records: readonly MetadataRecord[],
  {
    candidates,
    disks,
  }: { readonly candidates: ReadonlySet<TopicId>; readonly disks: DiskBudget | undefined },
): { readonly records: MetadataRecord[]; readonly leftInPlace: readonly TopicId[] } {
  const freeBytes = new Map(
    disks?.brokers.map(({ brokerId, spareBytes }) => [
      brokerId,
      downloadableBytes(spareBytes) - disks.reservedBytes,
    ]),
  )
  const take = (needs: ReadonlyMap<NodeId, number>): void => {
    for (const [brokerId, bytes] of needs)
      freeBytes.set(brokerId, (freeBytes.get(brokerId) ?? Number.POSITIVE_INFINITY) - bytes)
  }
  const added = downloadsOf(records)
  take(bytesByBroker([...unfinishedDownloads(image), ...added.filter(({ isMarked }) => isMarked)]))
  const undecided = added.filter(({ isMarked, topicId }) => !isMarked && candidates.has(topicId))
  const topics = Array.from(
    groupBy(undecided, ({ topicId }) => topicId),
    ([topicId, partitions]) => ({
      topicId,
      needs: bytesByBroker(partitions),
      sizeBytes: partitions.reduce((sum, { sizeBytes }) => sum + sizeBytes, 0),
    }),
  )
  const chosen = new Set<TopicId>()
  for (const { topicId, needs } of topics.toSorted((a, b) => a.sizeBytes - b.sizeBytes)) {
    if ([...needs].some(([brokerId, bytes]) => bytes > (freeBytes.get(brokerId) ?? bytes))) continue
    take(needs)
    chosen.add(topicId)
  }
  return {
    records: records.map((record) =>
      record.type === 'partition-restored' && record.remoteLog.source !== null && chosen.has(record.topicId)
        ? {
            ...record,
            remoteLog: { ...record.remoteLog, source: { ...record.remoteLog.source, download: true } },
          }
        : record,
    ),
    leftInPlace: topics.map(({ topicId }) => topicId).filter((topicId) => !chosen.has(topicId)),
  }
}

function downloadsOf(records: readonly MetadataRecord[]): (Download & { readonly isMarked: boolean })[] {
  const placed = new Map(
    records.flatMap((record) =>
      record.type === 'partition-created'
        ? [[partitionKey(record.topicId, record.partition), record.replicas] as const]
        : [],
    ),
  )
  return records.flatMap((record) => {
    if (record.type !== 'partition-restored' || record.remoteLog.source === null) return []
    const { topicId, partition, remoteLog } = record
    const replicas = placed.get(partitionKey(topicId, partition))!
    return [
      { topicId, replicas, sizeBytes: remoteLog.range.sizeBytes, isMarked: record.remoteLog.source.download },
    ]
  })
}

/** The partitions that a running restore downloads, and those that were left in place and are being downloaded now. */
function* unfinishedDownloads({ topics }: ClusterImage): Iterable<Download> {
  for (const { topicId, partitions, configs } of topics.values())
    for (const { replicas, remoteLog } of partitions)
      if (
        remoteLog?.source?.download === true ||
        (remoteLog?.inPlace === 'downloading' && !isTiered(configs))
      )
        yield { topicId, replicas, sizeBytes: remoteLog.range.sizeBytes }
}

function bytesByBroker(downloads: readonly Download[]): Map<NodeId, number> {
  const bytes = new Map<NodeId, number>()
  for (const { replicas, sizeBytes } of downloads)
    for (const brokerId of replicas) bytes.set(brokerId, (bytes.get(brokerId) ?? 0) + sizeBytes)
  return bytes
}
