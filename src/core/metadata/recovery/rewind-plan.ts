// A *standby* is a node that copies every partition. A *cut* is one end offset for each partition, at which all are consistent with each
// other, and the standby's *point* is the latest cut that it has in full (ADR 111).
//
// A forced recovery on a standby takes every log back to that point. This file plans that rewind, and lists what it discards. The metadata
// does not go back, so that revoked permissions stay revoked. Only the parts of it that refer to records beyond the point are changed.
import {
  type Offset,
  type PartitionIndex,
  partitionKey,
  type TopicName,
  type TopicPartition,
} from '../../../model/ids.ts'
import { isRestoreRunning } from '../../../model/object-storage/restore-state.ts'
import type { PartitionPoint, StandbyPoint } from '../../../model/standby/standby-point.ts'
import { TRANSACTIONS_TOPIC } from '../../../model/topic-name.ts'
import type { ClusterImage, PartitionImage, TopicImage } from '../cluster-image.ts'
import type { LocalLog } from './assess-survivor.ts'

export interface LogRewind extends TopicPartition {
  /** null if the log is emptied: the partition had no record up to the point, or holds the state of transactions. */
  readonly point: PartitionPoint | null
}

/** A partition that has something beyond the point. */
export interface PartitionLoss {
  readonly topic: TopicName
  readonly partition: PartitionIndex
  /** The offsets on this disk beyond the point. They include transaction markers. */
  readonly discardedOffsets: number
  /** The end of objects that reach beyond the point, and are no longer used; null if there are none. */
  readonly unusedObjectsEnd: Offset | null
}

export interface RewindPlan {
  readonly image: ClusterImage
  /** The logs after the rewind, without the markers that will abort the open transactions. */
  readonly logs: readonly LocalLog[]
  readonly rewinds: readonly LogRewind[]
  readonly losses: readonly PartitionLoss[]
  /** Topics that were restored from a backup after the point. Emptied, they would look complete, so they are left out. */
  readonly droppedTopics: readonly TopicName[]
}

export function planRewind(image: ClusterImage, point: StandbyPoint, logs: readonly LocalLog[]): RewindPlan {
  const keyOf = ({ topicId, partition }: TopicPartition): string => partitionKey(topicId, partition)
  const points = new Map(point.partitions.map((one) => [keyOf(one), one]))
  const logsByKey = new Map(logs.map((log) => [keyOf(log), log]))
  const isDropped = ({ topicId, partitions }: TopicImage): boolean =>
    !points.has(keyOf({ topicId, partition: 0 })) && partitions.some(isRestored)
  const all = [...image.topics.values()]
  const rewinds: LogRewind[] = []
  const losses: PartitionLoss[] = []
  const rewindPartition = ({ topicId, name }: TopicImage, current: PartitionImage): PartitionImage => {
    const target = { topicId, partition: current.partition }
    // A cut leaves out `__transaction_state`, so `at` is null for its partitions, as for those that were created after the point.
    const at = points.get(keyOf(target)) ?? null
    const log = logsByKey.get(keyOf(target))
    // The *remote log* describes the partition's *objects*, its records in the object store. Its `range.manifest` is null if there are
    // none.
    const { remoteLog, ...withoutObjects } = current
    // An object records how its transactions ended, which the point does not know beyond its last stable offset. So a remote log that ends
    // after that offset is replaced by the one that the point has, if any.
    const isAhead =
      remoteLog !== undefined && (at === null || remoteLog.range.endOffset > at.lastStableOffset)
    const discardedOffsets = Math.max(0, (log?.endOffset ?? 0) - (at?.endOffset ?? log?.startOffset ?? 0))
    const unusedObjectsEnd = isAhead && remoteLog.range.manifest !== null ? remoteLog.range.endOffset : null
    if (name !== TRANSACTIONS_TOPIC && (discardedOffsets > 0 || unusedObjectsEnd !== null))
      losses.push({ topic: name, partition: current.partition, discardedOffsets, unusedObjectsEnd })
    // A log that had no record at the point can simply be emptied, whatever has happened to it since.
    const needed = at?.endOffset === 0 ? null : at
    // An unreadable log is not rewound, nor is a missing one that had records at the point. Their partitions stay offline.
    const canRewind = log === undefined ? needed === null : log.endOffset !== null
    if (canRewind) {
      rewinds.push({ ...target, point: needed })
      logsByKey.set(keyOf(target), rewoundLog(target, log, needed))
    }
    if (!isAhead) return current
    return at?.remoteLog === undefined ? withoutObjects : { ...withoutObjects, remoteLog: at.remoteLog }
  }
  const topics = all
    .filter((topic) => !isDropped(topic))
    .map((topic) => ({ ...topic, partitions: topic.partitions.map((one) => rewindPartition(topic, one)) }))
  return {
    image: {
      ...image,
      topics: new Map(topics.map((topic) => [topic.topicId, topic])),
      topicIds: new Map(topics.map(({ name, topicId }) => [name, topicId])),
      // No cut is taken during a restore, so one that is running began after the point.
      restores: new Map([...image.restores].filter(([, restore]) => !isRestoreRunning(restore))),
    },
    logs: [...logsByKey.values()],
    rewinds,
    losses,
    droppedTopics: all.filter(isDropped).map(({ name }) => name),
  }
}

/** Whether the partition was restored from a backup. */
function isRestored({ remoteLog }: PartitionImage): boolean {
  return remoteLog !== undefined && (remoteLog.source !== null || remoteLog.restoredEpoch !== undefined)
}

/** The log after the rewind. It keeps its last leader epoch, because the new history must begin above that epoch. */
function rewoundLog(
  target: TopicPartition,
  log: LocalLog | undefined,
  point: PartitionPoint | null,
): LocalLog {
  return {
    ...target,
    startOffset: point === null ? 0 : (log?.startOffset ?? 0),
    endOffset: point?.endOffset ?? 0,
    lastLeaderEpoch: log?.lastLeaderEpoch ?? -1,
    damagedRecords: point === null ? 0 : (log?.damagedRecords ?? 0),
    mayLackLastRecords: false,
  }
}
