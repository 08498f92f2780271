// The first decision of a new cluster's controller: it records the cluster's id and its initial voters. It changes nothing if the cluster
// is already formed.
import type { ClusterId } from '../../../model/ids.ts'
import type { VoterImage } from '../cluster-image.ts'
import { autoFinalizeRecords } from './decide-finalize.ts'
import type { Decision, DecisionContext } from './decision.ts'

export interface InitialClusterConfig {
  readonly clusterId: ClusterId
  readonly voters: readonly Pick<VoterImage, 'nodeId' | 'directoryId'>[]
}

/**
 * @param autoFinalize the setting `auto.finalize`. Unless it is `never`, the cluster starts at this release's metadata version, provided
 * that every voter can read it.
 */
export function decideFormCluster(
  context: DecisionContext,
  formation: InitialClusterConfig,
  autoFinalize = 'never',
): Decision<null> {
  if (context.image.clusterId !== null) return { records: [], response: null }
  const { clusterId } = formation
  const voters = formation.voters.map(({ nodeId, directoryId }) => ({ nodeId, directoryId, url: null }))
  return {
    records: [{ type: 'cluster-formed', clusterId, voters }, ...autoFinalizeRecords(context, autoFinalize)],
    response: null,
  }
}
