import { type ClusterImage, EMPTY_IMAGE } from '../../../../src/core/metadata/cluster-image.ts'
import { decideFormCluster } from '../../../../src/core/metadata/decisions/decide-cluster.ts'
import type {
  ObservedController,
  QuorumObservation,
} from '../../../../src/core/metadata/decisions/decide-voters.ts'
import { contextOf, decided, directory, id128 } from '../cluster-fixture.ts'

export function formed(...voters: readonly number[]): ClusterImage {
  const formation = {
    clusterId: id128('cluster'),
    voters: voters.map((nodeId) => ({ nodeId, directoryId: directory(nodeId) })),
  }
  return decided(EMPTY_IMAGE, decideFormCluster(contextOf(EMPTY_IMAGE), formation))
}

/** A caught-up controller on its first disk. */
export function running(nodeId: number, change: Partial<ObservedController> = {}): ObservedController {
  const url = `ws://controller-${nodeId}:1`
  return { nodeId, directoryId: directory(nodeId), url, isCaughtUp: true, isNewcomer: true, ...change }
}

export function onNewDisk(nodeId: number, change: Partial<ObservedController> = {}): ObservedController {
  return running(nodeId, { directoryId: id128(`new-disk-${nodeId}`), ...change })
}

/** By default, the cluster was formed by the configured controllers 1 to 3, and a directory that does not follow is silent. */
export function observed(
  controllers: readonly (number | ObservedController)[],
  change: Partial<QuorumObservation> = {},
): QuorumObservation {
  return {
    initialVoters: [1, 2, 3],
    configured: [1, 2, 3],
    controllers: controllers.map((one) => (typeof one === 'number' ? running(one) : one)),
    isSilent: () => true,
    ...change,
  }
}

export function voterIds({ voters }: Pick<ClusterImage, 'voters'>): readonly number[] {
  return voters.map(({ nodeId }) => nodeId)
}
