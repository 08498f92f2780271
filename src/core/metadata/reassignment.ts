// Partition reassignment (KIP-455). The target replicas are added first, and the old ones are removed only once all targets are
// in the ISR, so redundancy never drops during the move.
import type { NodeId } from '../../model/ids.ts'
import {
  type ClusterImage,
  isBrokerActive,
  nonObserverReplicas,
  type PartitionImage,
  type Reassignment,
} from './cluster-image.ts'

export const NO_LEADER_OBSTACLE = 'has no leader; start its brokers, or see "vltava cluster health"'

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

/** What heartbeats say about the disks of the brokers. */
export interface DiskTroubles {
  readonly isDiskFull: (brokerId: NodeId) => boolean
  /** Whether the broker leaves its work to others, because its disk is much worse than theirs. */
  readonly isSidelined: (brokerId: NodeId) => boolean
}

/** Why the partition's reassignment cannot go on for now, with the remedy; null if it can. The text follows the partition's name. */
export function whyMoveWaits(
  image: ClusterImage,
  { leader, reassignment, observers, isr }: PartitionImage,
  { isDiskFull, isSidelined }: DiskTroubles,
): string | null {
  if (leader === null) return NO_LEADER_OBSTACLE
  const synchronous = nonObserverReplicas({ replicas: reassignment!.target, observers })
  const down = synchronous.filter((brokerId) => !isBrokerActive(image.brokers.get(brokerId)))
  if (down.length > 0) return `waits for brokers that are down: ${down.join(', ')}; start or drain them`
  const behind = synchronous.filter((brokerId) => !isr.includes(brokerId))
  const sidelined = behind.find(isSidelined)
  if (sidelined !== undefined)
    return `waits for broker ${sidelined}, which is sidelined because of its disk; repair the disk, or cancel the move`
  const full = behind.find(isDiskFull)
  return full === undefined
    ? null
    : `waits for disk space on broker ${full}, whose disk is full; free some space, or cancel the move`
}
