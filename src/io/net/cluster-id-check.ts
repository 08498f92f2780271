import { VltavaError } from '../../model/errors.ts'
import type { ClusterId } from '../../model/ids.ts'

interface ClusterIdClaim {
  /** Names the client or node in the mismatch error, which both ends of the connection see. */
  readonly claimantName: string
  /** null if the cluster id is not known yet. */
  readonly clusterId: ClusterId | null
}

export function checkClusterId(one: ClusterIdClaim, other: ClusterIdClaim): void {
  if (one.clusterId === null || other.clusterId === null || one.clusterId === other.clusterId) return
  const detail =
    `${one.claimantName} belongs to cluster ${one.clusterId}, ${other.claimantName} to cluster ${other.clusterId}. Check the addresses; ` +
    'if both are right, one of the two has the data directory of another cluster.'
  throw new VltavaError('INCONSISTENT_CLUSTER_ID', detail)
}
