import type { ClusterId } from '../../../model/ids.ts'
import type { VoterImage } from '../cluster-image.ts'
import { autoFinalizeRecords } from './decide-finalize.ts'
import type { Decision, DecisionContext } from './decision.ts'

export interface InitialClusterConfig {
  readonly clusterId: ClusterId
  readonly voters: readonly Pick<VoterImage, 'nodeId' | 'directoryId'>[]
}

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
