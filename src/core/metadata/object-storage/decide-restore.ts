// Records the progress of a restore from a backup in the metadata. While the restore is `creating`, numbered steps add the backup's
// configs, users and topics. Each restored partition with records gets a `source`, which points into the backup. While the restore is
// `copying`, those records are downloaded to the replicas or copied to the cluster's own objects, and each finished partition drops its
// source.
//
// Two brokers may run the same restore, and either may repeat a request. So a change that does not apply does nothing.
//
// A partition's remote log has a `range`, the offsets that are in objects, whose `manifest` is null if there are no objects. A restore's
// `topic` is null if it restores the whole cluster. `end` or `cancel` makes it `complete` or `incomplete`.
import { unreachable } from '../../../base/assert.ts'
import { VltavaError } from '../../../model/errors.ts'
import { type NodeId, partitionKey } from '../../../model/ids.ts'
import {
  emptyRange,
  type RemoteLog,
  type RemoteRange,
  type RemoteSource,
} from '../../../model/object-storage/remote-log.ts'
import {
  checkNameNotBeingRestored,
  isRestoreRunning,
  PRODUCER_ID_BASE_MAX,
  RESTORES_MAX,
  type RestoreChange,
  type RestoreState,
  withWarnings,
} from '../../../model/object-storage/restore-state.ts'
import { checkTopicName, isCoordinatorTopic } from '../../../model/topic-name.ts'
import {
  type ClusterImage,
  mayTakeReplicas,
  nonObserverReplicas,
  type PartitionImage,
  type TopicImage,
} from '../cluster-image.ts'
import type { AccessContext } from '../decisions/decide-access.ts'
import type { PlacementContext } from '../decisions/decide-topics.ts'
import { type Decision, decisionOf, type MetadataChangeResponse } from '../decisions/decision.ts'
import type { MetadataRecord } from '../metadata-records.ts'
import { downloadWhatFits, restoreStepRecords, wasTiered } from './restore-step.ts'

type ChangeOf<Type> = Extract<RestoreChange, { readonly type: Type }>

/** A partition whose restored records are still in a backup. */
export interface RestoringPartition {
  readonly topic: TopicImage
  readonly partition: PartitionImage
  readonly remoteLog: RemoteLog
  readonly source: RemoteSource
}

/** @param restoreId default: all restores */
export function restoringPartitions(image: ClusterImage, restoreId?: string): RestoringPartition[] {
  const found: RestoringPartition[] = []
  for (const topic of image.topics.values())
    for (const partition of topic.partitions) {
      const { remoteLog } = partition
      if (remoteLog?.source && (restoreId === undefined || remoteLog.source.restoreId === restoreId))
        found.push({ topic, partition, remoteLog, source: remoteLog.source })
    }
  return found
}

export function decideRestoreChange(
  context: PlacementContext & AccessContext,
  { restoreId, change }: { readonly restoreId: string; readonly change: RestoreChange },
): Decision<MetadataChangeResponse> {
  const restore = context.image.restores.get(restoreId)
  if (change.type === 'begin') return decisionOf(context, restore === undefined ? begin(context, change) : [])
  if (restore === undefined)
    throw new VltavaError(
      'RESOURCE_NOT_FOUND',
      `There is no restore ${restoreId}. \`vltava restore --status\` lists them.`,
    )
  if (!isRestoreRunning(restore)) return decisionOf(context, [])
  switch (change.type) {
    case 'step':
      return decisionOf(context, applyStep(context, restore, change))
    case 'finish':
      return decisionOf(context, finishPartitions(context.image, restore, change))
    case 'end':
      return decisionOf(context, needsBackup(context.image, restore) ? [] : [endRecord(restore)])
    case 'cancel':
      return decisionOf(context, cancel(context.image, restore))
    default:
      return unreachable(change)
  }
}

/** Whether the restore still reads from its backup. Once this is false, it stays false. */
export function needsBackup(image: ClusterImage, { restoreId, status }: RestoreState): boolean {
  return status === 'creating' || restoringPartitions(image, restoreId).length > 0
}

/**
 * The replicas that may lack downloaded records: those outside the ISR of a partition that was restored (it has a `restoredEpoch`) and has
 * no objects, as after a download. A partition stops using the backup once its in-sync replicas have the records, so that a broker that is
 * down holds up neither retention nor backups. The restore is complete only when the others have caught up.
 */
export function awaitedReplicas(
  image: ClusterImage,
  { topic: restored }: RestoreState,
): (Pick<RestoringPartition, 'topic' | 'partition'> & { readonly brokerId: NodeId })[] {
  return [...image.topics.values()]
    .filter(({ topicId }) => restored === null || topicId === restored.topicId)
    .flatMap((topic) =>
      topic.partitions
        .filter(
          ({ remoteLog }) => remoteLog?.restoredEpoch !== undefined && remoteLog.range.manifest === null,
        )
        .flatMap((partition) =>
          nonObserverReplicas(partition)
            .filter((brokerId) => !partition.isr.includes(brokerId))
            .map((brokerId) => ({ topic, partition, brokerId })),
        ),
    )
}

/**
 * Throws if the topic exists. For the whole cluster (`topic` is null), throws if any topic exists or a restore is running. A restore never
 * replaces anything (OBJ-26).
 */
export function checkRestoreTarget(image: ClusterImage, topic: { readonly name: string } | null): void {
  if (topic !== null) {
    checkNameNotBeingRestored(image.restores, checkTopicName(topic.name))
    if (!image.topicIds.has(topic.name)) return
    throw new VltavaError(
      'TOPIC_ALREADY_EXISTS',
      `A topic ${JSON.stringify(topic.name)} exists already. Restore under another name, with --as.`,
    )
  }
  const running = [...image.restores.values()].find(isRestoreRunning)
  if (running !== undefined)
    throw new VltavaError(
      'RESTORE_REFUSED',
      `Restore ${running.restoreId} of backup ${running.backupId} is running. \`vltava restore --status\` shows it.`,
    )
  if (image.topics.size > 0)
    throw new VltavaError(
      'RESTORE_REFUSED',
      `A whole cluster can be restored only into one without topics, and this one has ${nameList([...image.topicIds.keys()])}. ` +
        'Start a new cluster and keep its clients away until it is restored, or restore single topics with --topic.',
    )
}

/** The first three names, and the number of the others. It is for messages, whose length is limited. */
export function nameList(names: readonly string[]): string {
  const shown = names.toSorted().slice(0, 3).join(', ')
  return names.length > 3 ? `${shown} and ${names.length - 3} more` : shown
}

/** Records a new restore, with warnings about what cannot be restored in full. Throws while brokers that it needs may be starting. */
function begin(
  { image, nextOffset, expectedBrokers, authorizer }: PlacementContext & AccessContext,
  { restore, replicaCount, lastProducerIdBlock, hasAcls }: ChangeOf<'begin'>,
): MetadataRecord[] {
  checkRestoreTarget(image, restore.topic)
  const warnings: string[] = []
  if (hasAcls && !authorizer.isOn)
    warnings.push(
      "The backup's ACLs protect nothing until the nodes run with login=required and authorizer=on.",
    )
  const brokerCount = [...image.brokers.values()].filter(mayTakeReplicas).length
  if (brokerCount < replicaCount) {
    const shortage = `Partitions had up to ${replicaCount} replicas, and this cluster has brokers for ${brokerCount}.`
    if (expectedBrokers !== undefined && expectedBrokers.ids.length > 0)
      throw new VltavaError(
        'BROKER_FENCED',
        `${shortage} Nodes ${expectedBrokers.ids.join(', ')} may still be starting.`,
      )
    warnings.push(`${shortage} After adding brokers, add replicas with \`vltava partition reassign\`.`)
  }
  const records: MetadataRecord[] = [
    ...evictOldestRestore(image),
    { type: 'restore-changed', restore: withWarnings(restore, warnings) },
  ]
  if (restore.topic !== null) return records
  // Start new producer ids above those of the original cluster, whose producers may come back with their ids (OBJ-24).
  const base = Math.max(lastProducerIdBlock, image.producerIdBase + nextOffset)
  return [...records, { type: 'producer-id-base-raised', base: Math.min(base, PRODUCER_ID_BASE_MAX) }]
}

function evictOldestRestore({ restores }: ClusterImage): MetadataRecord[] {
  if (restores.size < RESTORES_MAX) return []
  const oldest = [...restores.values()].find((restore) => !isRestoreRunning(restore))
  if (oldest !== undefined) return [{ type: 'restore-removed', restoreId: oldest.restoreId }]
  throw new VltavaError(
    'RESTORE_REFUSED',
    `At most ${RESTORES_MAX} restores can run at once. Wait until one has ended.`,
  )
}

/**
 * Adds the metadata of the next step, and ignores a step that is repeated or out of order. With `download-if-fits`, topics that were not
 * tiered are downloaded if the brokers' disks have space. Otherwise their records are left in place, in the object store.
 */
function applyStep(
  context: PlacementContext,
  restore: RestoreState,
  { index, isLast, step, disks, progress: restored }: ChangeOf<'step'>,
): MetadataRecord[] {
  if (restore.status !== 'creating' || index !== restore.stepCount) return []
  const parts = step.type === 'topics' && restore.history === 'download-if-fits' ? step.topics : []
  const { records, leftInPlace } = downloadWhatFits(
    context.image,
    restoreStepRecords(context, restore, step),
    {
      candidates: new Set(parts.filter((part) => !wasTiered(part)).map(({ topicId }) => topicId)),
      disks,
    },
  )
  const warnings = [...(restored?.warnings ?? [])]
  if (leftInPlace.length > 0) {
    const left = new Set(leftInPlace)
    const names = parts.filter(({ topicId }) => left.has(topicId)).map(({ name }) => name)
    warnings.push(
      `These topics do not fit on the brokers' disks, so their records stay only in the object store: ${nameList(names)}. ` +
        'Add disk space, and then run `vltava topic download` for each.',
    )
  }
  // A partition without objects in the backup has no source, and is finished at once.
  const empty = records.filter(
    (record) => record.type === 'partition-restored' && record.remoteLog.source === null,
  )
  const progress = {
    status: isLast ? 'copying' : 'creating',
    stepCount: index + 1,
    finishedPartitionCount: restore.finishedPartitionCount + empty.length,
    ...(restored && { groups: restored.groups }),
  } as const
  return [
    ...records,
    { type: 'restore-changed', restore: withWarnings({ ...restore, ...progress }, warnings) },
  ]
}

/**
 * Drops the source of each partition that no longer needs the backup. After a copy within the store, the remote log's version needs no
 * check, because later versions name no further objects of the source. A download counts only if the current leader reports it: a successor
 * from an unclean election would need the backup again.
 */
function finishPartitions(
  image: ClusterImage,
  restore: RestoreState,
  { partitions }: ChangeOf<'finish'>,
): MetadataRecord[] {
  const epochs = new Map(
    partitions.map(({ topicId, partition, leaderEpoch }) => [partitionKey(topicId, partition), leaderEpoch]),
  )
  const records = restoringPartitions(image, restore.restoreId)
    .filter(
      ({ topic, partition }) =>
        epochs.get(partitionKey(topic.topicId, partition.partition)) === partition.leaderEpoch,
    )
    .map((finished) => {
      const { range } = finished.remoteLog
      // After a download the replicas have the records, so no objects remain. After a copy the range stays, now in the cluster's own
      // objects.
      return withoutSource(finished, finished.source.download ? emptyRange(range.startOffset) : range)
    })
  if (records.length === 0) return []
  const finishedPartitionCount = restore.finishedPartitionCount + records.length
  return [...records, { type: 'restore-changed', restore: { ...restore, finishedPartitionCount } }]
}

/**
 * Ends the restore, but refuses while an ordinary topic still needs the backup. Such a topic may have new records by now, so deleting it is
 * left to the operator. Internal topics cannot be deleted, so their unfinished partitions give up the backup's records instead.
 */
function cancel(image: ClusterImage, restore: RestoreState): MetadataRecord[] {
  const unfinished = restoringPartitions(image, restore.restoreId)
  const names = new Set(unfinished.map(({ topic }) => topic.name).filter((name) => !isCoordinatorTopic(name)))
  if (names.size > 0)
    throw new VltavaError(
      'RESTORE_REFUSED',
      `These topics still need backup ${restore.backupId}: ${nameList([...names])}. Delete them first, or let the restore finish.`,
    )
  return [
    ...unfinished.map((internal) => withoutSource(internal, emptyRange(internal.remoteLog.range.endOffset))),
    endRecord(restore, { lacksReplicas: awaitedReplicas(image, restore).length > 0 }),
  ]
}

/** Ends the restore. It is `complete` if all steps ran and all partitions finished, unless `lacksReplicas` is set. */
function endRecord(restore: RestoreState, { lacksReplicas = false } = {}): MetadataRecord {
  const isWhole =
    !lacksReplicas &&
    restore.status === 'copying' &&
    restore.finishedPartitionCount === restore.partitionCount
  return { type: 'restore-changed', restore: { ...restore, status: isWhole ? 'complete' : 'incomplete' } }
}

function withoutSource(
  { topic, partition, remoteLog }: RestoringPartition,
  range: RemoteRange,
): MetadataRecord {
  return {
    type: 'remote-log-changed',
    topicId: topic.topicId,
    partition: partition.partition,
    remoteLog: { ...remoteLog, version: remoteLog.version + 1, range, source: null },
  }
}
