// Before a forced recovery restarts a cluster from one stopped node (ADR 68), this file finds out which other nodes still run, and whether
// the cluster was already recovered elsewhere. From that it derives the objections, for which the recovery is refused without --force.
import { type ClusterImage, isStandbyNode } from '../../core/metadata/cluster-image.ts'
import { findLaterRecovery, type RunningNode } from '../../core/metadata/recovery/compare-copies.ts'
import { SupersededMarker } from '../../io/storage/directory/directory-identity.ts'
import type { ClusterId, NodeId } from '../../model/ids.ts'
import type { NodeAddress } from '../../model/recovery.ts'
import {
  laterRecoveryObjection,
  type Objection,
  stillRunningObjection,
  unaskedObjection,
} from './objections.ts'
import type { StoppedDirectory } from './stopped-directory.ts'

/** Resolves to the nodes that respond as members of the cluster. */
export type FindRunningNodes = (
  clusterId: ClusterId,
  nodes: readonly NodeAddress[],
) => Promise<readonly RunningNode[]>

export interface OtherNodes {
  /** All other voters and registered brokers, including standbys. Sorted. */
  readonly nodeIds: readonly NodeId[]
  readonly running: readonly RunningNode[]
  /** The number of the latest recovery that this node has missed; 0 if it knows of none. */
  readonly laterGeneration: number
  readonly objections: readonly Objection[]
}

export async function surveyOtherNodes(
  { environment, directory, nodeId }: StoppedDirectory,
  image: ClusterImage,
  findRunningNodes: FindRunningNodes | undefined,
): Promise<OtherNodes> {
  const urls = new Map(image.voters.map((voter) => [voter.nodeId, voter.url]))
  for (const { brokerId, url } of image.brokers.values()) urls.set(brokerId, url)
  urls.delete(nodeId)
  const nodeIds = [...urls.keys()].sort((a, b) => a - b)
  const addresses = nodeIds.flatMap((id) => (urls.get(id) ? [{ nodeId: id, url: urls.get(id)! }] : []))
  // A node that a recovered cluster has refused keeps that refusal in a file.
  const refusal = await new SupersededMarker(environment, directory.path).read(
    directory.recovery?.recoveryId ?? null,
  )
  const running = (await findRunningNodes?.(image.clusterId!, addresses)) ?? []
  const later = findLaterRecovery(image, refusal, running)
  // A recovery on a standby objects to the ordinary nodes that still run, because a standby cannot tell whether they have a majority. A
  // recovery on a voter does not, because other survivors are expected to run without a majority.
  const oldNodes = running
    .map((node) => node.nodeId)
    .filter(
      (id) => isStandbyNode(image, nodeId) && !isStandbyNode(image, id) && !later?.servingNodes.includes(id),
    )
  const unasked = running
    .filter((node) => node.isUnasked && !oldNodes.includes(node.nodeId))
    .map((node) => node.nodeId)
  const objections = [
    ...(later === null ? [] : [laterRecoveryObjection(nodeId, later)]),
    ...(oldNodes.length === 0 ? [] : [stillRunningObjection(oldNodes)]),
    ...(unasked.length === 0 ? [] : [unaskedObjection(unasked)]),
  ]
  return { nodeIds, running, laterGeneration: later?.generation ?? 0, objections }
}
