// Finds topics and describes their partitions for Kafka's responses.
import type { ClusterImage, PartitionImage, TopicImage } from '../../core/metadata/cluster-image.ts'
import type { LeaderEpoch, NodeId, PartitionIndex } from '../../model/ids.ts'
import { KAFKA_ERRORS } from './kafka-errors.ts'

/** Authorized-operations bit fields for an unrestricted client. Bit n is Kafka's ACL operation n. */
export const ALL_OPERATIONS = { topic: 0x0df8, cluster: 0x1fa0, group: 0x0d48 } as const

interface PartitionMetadata {
  readonly errorCode: number
  readonly partitionIndex: PartitionIndex
  readonly leaderId: NodeId
  readonly leaderEpoch: LeaderEpoch
  readonly replicaNodes: readonly NodeId[]
  readonly isrNodes: readonly NodeId[]
  readonly offlineReplicas: readonly NodeId[]
}

export function findTopic({ topics, topicIds }: ClusterImage, name: string): TopicImage | null {
  return topics.get(topicIds.get(name) ?? '') ?? null
}

/** @param standbyIds listed after the replicas */
export function partitionMetadata(
  { brokers }: ClusterImage,
  partition: PartitionImage,
  standbyIds: readonly NodeId[] = [],
): PartitionMetadata {
  const { leader, leaderEpoch, replicas, isr } = partition
  return {
    errorCode: leader === null ? KAFKA_ERRORS.LEADER_NOT_AVAILABLE : KAFKA_ERRORS.NONE,
    partitionIndex: partition.partition,
    leaderId: leader ?? -1,
    leaderEpoch,
    replicaNodes: standbyIds.length === 0 ? replicas : [...replicas, ...standbyIds],
    isrNodes: isr,
    offlineReplicas: replicas.filter((nodeId) => brokers.get(nodeId)?.fenced !== false),
  }
}
