// Partition reassignment (KIP-455). The target replicas are added first, and the old ones are removed only once all targets are
// in the ISR, so redundancy never drops during the move.
import type { NodeId, TopicName } from '../../model/ids.ts'
import type { ClusterImage, PartitionImage, Reassignment } from './cluster-image.ts'

export interface ReassigningPartition
  extends Reassignment,
    Pick<PartitionImage, 'partition' | 'leader' | 'isr' | 'observers'> {
  readonly topic: TopicName
}

export function addingReplicas({ reassignment }: PartitionImage): readonly NodeId[] {
  if (reassignment === null) return []
  return reassignment.target.filter((brokerId) => !reassignment.original.includes(brokerId))
}

/** Whether the replica is being added by a reassignment and has not joined the ISR yet. */
export function isBeingAdded(partition: PartitionImage, brokerId: NodeId): boolean {
  return addingReplicas(partition).includes(brokerId) && !partition.isr.includes(brokerId)
}

export function removingReplicas({ reassignment }: PartitionImage): readonly NodeId[] {
  if (reassignment === null) return []
  return reassignment.original.filter((brokerId) => !reassignment.target.includes(brokerId))
}

/**
 * Whether completing the reassignment could delete the last intact copy of a record (ADR 94). That needs a replica to be removed, and one
 * of two conditions:
 * - No replica is added. An added replica would have verified every record as it copied it.
 * - The partition has objects in the store. An added replica copies none of the records that the leader has only there.
 */
export function mayRemoveLastCopy(
  { remoteLog }: PartitionImage,
  { original, target }: Reassignment,
): boolean {
  if (original.every((brokerId) => target.includes(brokerId))) return false
  return Boolean(remoteLog?.range.manifest) || target.every((brokerId) => original.includes(brokerId))
}

/** The replica list during a reassignment. The original replicas come first, so the preferred leader does not change yet. */
export function combinedReplicas(original: readonly NodeId[], target: readonly NodeId[]): readonly NodeId[] {
  return [...original, ...target.filter((brokerId) => !original.includes(brokerId))]
}

export function* reassignmentsOf(image: ClusterImage): Iterable<ReassigningPartition> {
  for (const topic of image.topics.values()) {
    for (const { partition, leader, isr, observers, reassignment } of topic.partitions) {
      if (reassignment !== null)
        yield { topic: topic.name, partition, leader, isr, observers, ...reassignment }
    }
  }
}
