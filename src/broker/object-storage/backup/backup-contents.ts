// The start and the end of a backup. It starts from the prefixes of an earlier backup: for each partition, the start of the log that is
// already uploaded and can be reused. It ends by storing its contents (the metadata image and each partition's objects), and a manifest
// that summarizes them.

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
  /** The leader epoch in which the partition's last object was uploaded. */
  readonly leaderEpoch: LeaderEpoch
}

export interface EarlierUploads {
  readonly prefixes: Map<PartitionKey, StablePrefix>
  /** The prefixes include no object that was known to be damaged at this metadata offset. */
  readonly metadataOffset: MetadataOffset
}

/**
 * Loads the prefixes from this backup's checkpoint (a file with its progress so far), or else, unless it is a full backup, from the latest
 * complete backup. Their objects stay even if that backup is deleted now, because no garbage is collected while a backup is running. If the
 * files are unreadable for good, it returns no prefixes, and the backup reuses no earlier upload.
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

/**
 * Builds the contents. Their image is that of the cut, without the transaction topic and without the state of this cluster's backups,
 * restores and store ownership.
 * Each partition gets the leader epoch of its last upload, which can be later than its epoch at the cut. A restored partition starts above
 * the epoch in this image, and recognizes the backup's objects by the lower epochs in their names.
 */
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

/**
 * Summarizes the contents. The *omissions* are the offsets that a partial backup lacks, as of a partition that was unavailable at the cut.
 */
export function manifestOf(
  fields: Pick<BackupManifest, 'clusterId' | 'backupId' | 'cutAtMs' | 'contents'>,
  { image, partitions }: BackupContents,
  { unavailable }: ClusterCut,
): BackupManifest {
  const omitted = partitions.flatMap(({ topicId, partition, omitted: offsets }) =>
    offsets === undefined ? [] : [{ topicId, topic: image.topics.get(topicId)!.name, partition, ...offsets }],
  )
  // The contents leave out the transaction topic, so its omission goes first, to be among the few that the manifest names.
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
    hasErasureJournal: true,
  }
}
