import { VltavaError } from '../model/errors.ts'
import type { ClusterId } from '../model/ids.ts'

export interface ClusterIdClaim {
  /** What the cluster id mismatch error calls this party; both ends of the connection see that message. */
  readonly name: string
  /** null if the cluster id is not known yet. */
  readonly clusterId: ClusterId | null
}

/** @throws VltavaError INCONSISTENT_CLUSTER_ID if both cluster ids are known and differ */
export function checkClusterId(one: ClusterIdClaim, other: ClusterIdClaim): void {
  if (one.clusterId === null || other.clusterId === null || one.clusterId === other.clusterId) return
  const detail =
    `${one.name} belongs to cluster ${one.clusterId}, ${other.name} to cluster ${other.clusterId}. Check the addresses; ` +
    'if both are right, one of the two has the data directory of another cluster.'
  throw new VltavaError('INCONSISTENT_CLUSTER_ID', detail)
}
