// What a backup starts from, and what it stores about the cluster in the end.

import { EMPTY_IMAGE } from '../../../core/metadata/cluster-image.ts'
import { type BackupContents, CHECKPOINT_FILE } from '../../../io/object-storage/backups/backup-format.ts'
import { isDamage } from '../../../io/object-storage/log/range-check.ts'
import { VltavaError } from '../../../model/errors.ts'
import { type LeaderEpoch, type MetadataOffset, type PartitionKey, partitionKey } from '../../../model/ids.ts'
import { ALL_OFFSETS, summarizeAffected } from '../../../model/object-storage/backup-damage.ts'
import type { BackupPartition, StablePrefix } from '../../../model/object-storage/backup-partition.ts'
import type { BackupManifest, BackupState } from '../../../model/object-storage/backup-state.ts'
import { isInternalTopicName, TRANSACTIONS_TOPIC } from '../../../model/topic-name.ts'
import type { ClusterCut } from '../../cut/cluster-cut.ts'
import { type BackupContext, readyCatalog } from './backup-context.ts'
import { requestStoreCheck } from './damage-handling.ts'

export interface UploadedPartition extends BackupPartition {
  /** That of the last upload. */
  readonly leaderEpoch: LeaderEpoch
}

export interface EarlierUploads {
  readonly prefixes: Map<PartitionKey, StablePrefix>
  /** They have no object whose damage was known at this offset. */
  readonly metadataOffset: MetadataOffset
}

/**
 * The uploads of the backup's checkpoint, or else of the latest complete backup. They stay even if that one is deleted now,
 * because nothing is collected while a backup is running.
 */
export async function loadPrefixes(
  context: BackupContext,
  { backupId, isFull, progress }: BackupState,
): Promise<EarlierUploads> {
  const catalog = await readyCatalog(context)
  const { clusterId, backups } = context.image()
  const previous = [...backups.values()].findLast(({ status }) => status === 'complete')?.manifest
  const metadataOffset = previous?.metadataOffset ?? 0
  try {
    if (progress.checkpoint !== null) {
      const resumed = await catalog.read(
        { clusterId: clusterId!, backupId },
        progress.checkpoint,
        CHECKPOINT_FILE,
      )
      if (resumed !== null) return { prefixes: new Map(resumed), metadataOffset }
    }
    const partitions = isFull || !previous ? [] : (await catalog.readContents(previous)).partitions
    const prefixes = new Map(
      partitions.flatMap(({ topicId, partition, prefix }) =>
        prefix === null ? [] : [[partitionKey(topicId, partition), prefix]],
      ),
    )
    return { prefixes, metadataOffset }
  } catch (error) {
    if (!(error instanceof VltavaError) || error.retriable) throw error
    context.environment.log.warn('backup-not-incremental', { backupId, reason: error.message })
    if (isDamage(error)) await requestStoreCheck(context)
    return { prefixes: new Map(), metadataOffset }
  }
}

/** A restore starts above the leader epochs of this image, so they must cover the names of objects that later leaders wrote. */
export function contentsOf({ image }: ClusterCut, uploaded: readonly UploadedPartition[]): BackupContents {
  const byKey = new Map(uploaded.map((each) => [partitionKey(each.topicId, each.partition), each]))
  const topics = [...image.topics.values()]
    .filter(({ name }) => name !== TRANSACTIONS_TOPIC)
    .map((topic) => ({
      ...topic,
      partitions: topic.partitions.map((each) => ({
        ...each,
        ...(each.remoteLog?.damage && { remoteLog: { ...each.remoteLog, damage: undefined } }),
        leaderEpoch: byKey.get(partitionKey(topic.topicId, each.partition))!.leaderEpoch,
      })),
    }))
  const { backups, removedBackups, storeCheck, restores, deletedTopics } = EMPTY_IMAGE
  return {
    image: {
      ...image,
      storeOwnership: undefined,
      backups,
      removedBackups,
      storeCheck,
      restores,
      deletedTopics,
      topics: new Map(topics.map((topic) => [topic.topicId, topic])),
      topicIds: new Map(topics.map(({ name, topicId }) => [name, topicId])),
    },
    partitions: topics.flatMap(({ topicId, partitions }) =>
      partitions.map(({ partition }) => byKey.get(partitionKey(topicId, partition))!),
    ),
  }
}

export function manifestOf(
  fields: Pick<BackupManifest, 'clusterId' | 'backupId' | 'cutAtMs' | 'contents'>,
  { image, partitions }: BackupContents,
  { unavailable }: ClusterCut,
): BackupManifest {
  const omitted = partitions.flatMap(({ topicId, partition, omitted: offsets }) =>
    offsets === undefined ? [] : [{ topicId, topic: image.topics.get(topicId)!.name, partition, ...offsets }],
  )
  // The contents have no place for it, so it must be among the few that the manifest names.
  const coordinator = unavailable.find(({ topic }) => topic.name === TRANSACTIONS_TOPIC)
  if (coordinator !== undefined)
    omitted.unshift({
      topicId: coordinator.topicId,
      topic: TRANSACTIONS_TOPIC,
      partition: coordinator.partition,
      ...ALL_OFFSETS,
    })
  return {
    ...fields,
    metadataOffset: image.metadataOffset,
    topicCount: [...image.topicIds.keys()].filter((name) => !isInternalTopicName(name)).length,
    partitionCount: partitions.length,
    sizeBytes: partitions.reduce((sum, { range }) => sum + range.sizeBytes, 0),
    ...(omitted.length > 0 && { omissions: summarizeAffected(omitted) }),
  }
}
