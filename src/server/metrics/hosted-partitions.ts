// Helpers for the metrics. They list the partitions of which a broker has a replica, each together with its metadata.
import type { BrokerNode } from '../../broker/broker-node.ts'
import type { LeaderRole } from '../../broker/partition/leader-role.ts'
import type { Partition } from '../../broker/partition/partition.ts'
import {
  nonObserverReplicas,
  type PartitionImage,
  type TopicImage,
} from '../../core/metadata/cluster-image.ts'
import { minIsrOf } from '../../core/metadata/eligible-replicas.ts'
import { addingReplicas } from '../../core/metadata/reassignment.ts'

export interface HostedPartition {
  readonly localReplica: Partition
  readonly topic: TopicImage
  readonly image: PartitionImage
}

export interface LeaderPartition extends HostedPartition {
  readonly role: LeaderRole
}

/** Omits partitions whose topic is not in the metadata. */
export function* hostedPartitions(broker: BrokerNode | null): Iterable<HostedPartition> {
  if (broker === null) return
  for (const localReplica of broker.registry.hostedPartitions) {
    const topic = broker.image.topics.get(localReplica.topicId)
    const image = topic?.partitions[localReplica.partition]
    if (topic !== undefined && image !== undefined) yield { localReplica, topic, image }
  }
}

export function* leaderPartitions(broker: BrokerNode | null): Iterable<LeaderPartition> {
  for (const partition of hostedPartitions(broker)) {
    const role = partition.localReplica.leader
    if (role !== null) yield { ...partition, role }
  }
}

export function isUnderReplicated(image: PartitionImage): boolean {
  // Replicas that a reassignment is adding are expected to be outside the ISR.
  return image.isr.length < nonObserverReplicas(image).length - addingReplicas(image).length
}

export function isrSizeMinusMinIsr({ topic, image }: HostedPartition): number {
  return image.isr.length - minIsrOf(topic, image)
}

export function partitionLabels({ topic, image }: HostedPartition): { topic: string; partition: number } {
  return { topic: topic.name, partition: image.partition }
}

export function countWhere<T>(items: Iterable<T>, counts: (item: T) => boolean): number {
  let count = 0
  for (const item of items) if (counts(item)) count++
  return count
}
