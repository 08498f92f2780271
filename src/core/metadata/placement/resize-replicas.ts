// Chooses the replicas of an existing partition for another replication factor. Its observers stay as they are.

import type { NodeId } from '../../../model/ids.ts'
import { leastCrowded, type Topology } from '../../../model/replica-spread.ts'
import { type ClusterImage, nonObserverReplicas, type PartitionImage } from '../cluster-image.ts'

export interface Resize {
  readonly image: ClusterImage
  readonly topology: Topology
  readonly partition: PartitionImage
  readonly replicationFactor: number
  /** The brokers from which to choose. There must be enough. */
  readonly candidates: readonly NodeId[]
  /** Negative if broker `a` should have the replica rather than `b`, where both spread the partition equally well. */
  readonly compare: (a: NodeId, b: NodeId) => number
}

/** Appends the new replicas, so that the preferred leader stays. */
export function withMoreReplicas(resize: Resize): readonly NodeId[] {
  const { partition } = resize
  const synchronous = nonObserverReplicas(partition)
  return [...partition.replicas, ...extend(synchronous, resize).slice(synchronous.length)]
}

/** Keeps the leader, so that no election is needed, unless its broker is cordoned or is no candidate. */
export function withFewerReplicas(resize: Resize): readonly NodeId[] {
  const { image, partition, candidates } = resize
  const leader = candidates.filter((id) => id === partition.leader && !image.brokers.get(id)!.cordoned)
  const kept = extend(leader, resize)
  return partition.replicas.filter((id) => kept.includes(id) || partition.observers.includes(id))
}

/** Prefers brokers that are not cordoned, then the best spread, then goes by `compare`. */
function extend(
  first: readonly NodeId[],
  { image, topology, replicationFactor, candidates, compare }: Resize,
): readonly NodeId[] {
  const chosen = [...first]
  while (chosen.length < replicationFactor) {
    const rest = candidates.filter((id) => !chosen.includes(id))
    const open = rest.filter((id) => !image.brokers.get(id)!.cordoned)
    const choice = { candidates: open.length > 0 ? open : rest, others: chosen }
    chosen.push(leastCrowded(topology, choice, (a, b) => compare(a, b) || a - b)!)
  }
  return chosen
}
