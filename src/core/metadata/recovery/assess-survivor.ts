// A forced recovery (`vltava cluster recover`) restarts a cluster that has lost its quorum from one node, the survivor (ADR 68). This file
// works out what the recovery keeps and loses of each partition, from the survivor's metadata and logs alone.
//
// A *standby* is a node that copies every partition without being a replica. Its *point* is the latest consistent state of all partitions
// that it has in full.
import { VltavaError } from '../../../model/errors.ts'
import {
  type LeaderEpoch,
  type NodeId,
  type Offset,
  type PartitionIndex,
  partitionKey,
  type TopicId,
  type TopicName,
  type TopicPartition,
} from '../../../model/ids.ts'
import {
  type ClusterImage,
  isInIsrOrElr,
  isStandbyNode,
  type PartitionImage,
  partitionOf,
  type TopicImage,
} from '../cluster-image.ts'
import { topicConfigOf } from '../settings/topic-configs.ts'

/** A log on the disk, after journal replay and crash recovery. */
export interface LocalLog extends TopicPartition {
  /** The first offset on the disk. It and the end are null if the log is too corrupt to open. */
  readonly startOffset: Offset | null
  readonly endOffset: Offset | null
  /** -1 without records. */
  readonly lastLeaderEpoch: LeaderEpoch
  /** The offsets in known corrupt ranges. */
  readonly damagedRecords: number
  /** Whether damage, or a tail that crash recovery cut off, may have cost it acknowledged records. */
  readonly mayLackLastRecords: boolean
}

export interface Survivor {
  readonly nodeId: NodeId
  /** Includes the entries at the end of its metadata log, of which it cannot know whether they were committed. */
  readonly image: ClusterImage
  readonly logs: readonly LocalLog[]
  /** Other brokers that still have their disks, and that will join the recovered cluster. */
  readonly keptBrokers: readonly NodeId[]
  /** Whether the image and the logs are those of a standby that has gone back to its point. */
  readonly isAtPoint?: boolean | undefined
}

/**
 * - `in-sync`, `possibly-behind`: the survivor becomes the only replica. It was, or was not, in sync according to its own metadata.
 * - `at-point`: the same for a standby, whose log ends at its consistent point.
 * - `awaits-election`: a kept broker has a replica that may be longer, so the partition is offline until an operator elects.
 * - `no-replica`: the survivor has no usable log, so the partition is offline, and keeps its replicas.
 */
export type PartitionOutcome = 'in-sync' | 'possibly-behind' | 'at-point' | 'awaits-election' | 'no-replica'

export interface PartitionAssessment {
  readonly partition: PartitionIndex
  readonly outcome: PartitionOutcome
  /** Before the recovery. */
  readonly replicas: readonly NodeId[]
  /** These three describe the survivor's log; null without one. */
  readonly startOffset: Offset | null
  readonly endOffset: Offset | null
  readonly lastLeaderEpoch: LeaderEpoch | null
  readonly damagedRecords: number
  /** The end of the objects that the metadata names; null if the partition has none. */
  readonly remoteEndOffset: Offset | null
}

export interface TopicAssessment {
  readonly name: TopicName
  readonly topicId: TopicId
  /** The configs that delete records, as the survivor knows them. null is no limit. */
  readonly retentionMs: number | null
  readonly retentionBytes: number | null
  readonly isCompacted: boolean
  /** An automatic unclean election would give an offline partition to the first empty replacement, so it is turned off. */
  readonly disablesUncleanElection: boolean
  readonly partitions: readonly PartitionAssessment[]
}

/** A log that the recovered cluster will not serve. It stays on the disk, unless the metadata has the deletion of its topic. */
interface UnservedLog extends LocalLog {
  readonly topic: TopicName | null
  readonly isTopicDeleted: boolean
}

export interface Assessment {
  readonly topics: readonly TopicAssessment[]
  readonly unservedLogs: readonly UnservedLog[]
  /** Whether the logs prove that the cluster went on after the end of this metadata. If false, it still may have. */
  readonly isProvenStale: boolean
  /** The brokers that stay registered, because they are kept or have replicas of offline partitions. */
  readonly awaitedBrokers: readonly NodeId[]
  readonly unregisteredBrokers: readonly NodeId[]
}

/** @throws VltavaError INVALID_ARGUMENT if a kept broker is unknown */
export function assessSurvivor(survivor: Survivor): Assessment {
  const { nodeId, image, logs, keptBrokers } = survivor
  const others = [...image.brokers.keys()].filter((id) => id !== nodeId).sort((a, b) => a - b)
  const unknown = keptBrokers.find((id) => !others.includes(id))
  if (unknown !== undefined)
    throw new VltavaError(
      'INVALID_ARGUMENT',
      `Broker ${unknown} cannot be kept: the other brokers in the metadata of node ${nodeId} are [${others.join(', ')}].`,
    )
  // A node that is no broker would never lead the logs that it has left from an earlier role.
  const isServable = (log: LocalLog): boolean => image.brokers.has(nodeId) && partitionOf(image, log) !== null
  const byKey = new Map(logs.filter(isServable).map((log) => [partitionKey(log.topicId, log.partition), log]))
  const topics = [...image.topics.values()].map((topic) =>
    assessTopic(
      topic,
      topic.partitions.map((partition) =>
        assessPartition(survivor, partition, byKey.get(partitionKey(topic.topicId, partition.partition))),
      ),
    ),
  )
  const awaited = new Set(keptBrokers)
  for (const { partitions } of topics)
    for (const { outcome, replicas } of partitions)
      if (outcome === 'no-replica') for (const id of replicas) awaited.add(id)
  // A log is ahead of the metadata if it has a later leader epoch, or if the metadata does not know its partition at all.
  const isAhead = (log: LocalLog): boolean =>
    !image.deletedTopics.has(log.topicId) &&
    log.lastLeaderEpoch > (partitionOf(image, log)?.leaderEpoch ?? Number.NEGATIVE_INFINITY)
  return {
    topics,
    unservedLogs: logs
      .filter((log) => !isServable(log))
      .map((log) => ({
        ...log,
        topic: image.topics.get(log.topicId)?.name ?? null,
        isTopicDeleted: image.deletedTopics.has(log.topicId),
      })),
    isProvenStale: logs.some(isAhead),
    awaitedBrokers: others.filter((id) => awaited.has(id)),
    unregisteredBrokers: others.filter((id) => !awaited.has(id)),
  }
}

export function isLedBySurvivor({ outcome }: Pick<PartitionAssessment, 'outcome'>): boolean {
  return outcome !== 'awaits-election' && outcome !== 'no-replica'
}

function assessTopic(topic: TopicImage, partitions: readonly PartitionAssessment[]): TopicAssessment {
  const config = topicConfigOf(topic.configs)
  return {
    name: topic.name,
    topicId: topic.topicId,
    retentionMs: config.cleanupDeletes ? config.retentionMs : null,
    retentionBytes: config.cleanupDeletes ? config.retentionBytes : null,
    isCompacted: config.cleanupCompacts,
    disablesUncleanElection: config.uncleanLeaderElection && !partitions.every(isLedBySurvivor),
    partitions,
  }
}

function assessPartition(
  survivor: Survivor,
  partition: PartitionImage,
  log: LocalLog | undefined,
): PartitionAssessment {
  const range = partition.remoteLog?.range
  return {
    partition: partition.partition,
    outcome: log === undefined ? 'no-replica' : outcomeOf(survivor, partition, log),
    replicas: partition.replicas,
    startOffset: log?.startOffset ?? null,
    endOffset: log?.endOffset ?? null,
    lastLeaderEpoch: log?.lastLeaderEpoch ?? null,
    damagedRecords: log?.damagedRecords ?? 0,
    remoteEndOffset: range === undefined || range.manifest === null ? null : range.endOffset,
  }
}

/**
 * The survivor's log is `in-sync` only if its metadata has it in the ISR or the ELR, and nothing casts doubt on that. There is doubt if the
 * log may have lost its last records, now or in an earlier crash (`droppedTails`), or if it has a later leader epoch than the metadata,
 * which is then outdated.
 */
function outcomeOf(
  { nodeId, image, keptBrokers, isAtPoint }: Survivor,
  partition: PartitionImage,
  log: LocalLog,
): PartitionOutcome {
  const isEligible = isInIsrOrElr(partition, nodeId)
  const isEstablished =
    (partition.reassignment?.original ?? partition.replicas).includes(nodeId) || isStandbyNode(image, nodeId)
  // An empty log that a running reassignment has only just created must not become the partition's only replica.
  const isPlaceholder = log.endOffset === log.startOffset && !isEligible && !isEstablished
  if (log.endOffset === null || isPlaceholder) return 'no-replica'
  if (isAtPoint) return 'at-point'
  if (partition.replicas.some((id) => keptBrokers.includes(id))) return 'awaits-election'
  const isInDoubt =
    log.mayLackLastRecords ||
    log.lastLeaderEpoch > partition.leaderEpoch ||
    partition.droppedTails.some(({ brokerId }) => brokerId === nodeId)
  return isEligible && !isInDoubt ? 'in-sync' : 'possibly-behind'
}
