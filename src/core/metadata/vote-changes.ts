// What the metadata remembers about the votes of controllers, beyond the list of voters (ADR 65). The active controller gives a vote by
// itself to a *learner*, a controller that follows the log without one. That is *auto-join*. It must not undo an operator's removal of a
// vote, so `voteChanges` has the latest change of each node's vote. A vote belongs to a node together with its data directory.
import type { DirectoryId, NodeId } from '../../model/ids.ts'
import { NODES_MAX } from '../../model/limits.ts'
import type { ClusterImage, VoteChange } from './cluster-image.ts'

export interface ControllerIdentity {
  readonly nodeId: NodeId
  /** Whether the directory joined under a release with auto-join, and cannot have lost a vote without a `vote-changed` record. */
  readonly isNewcomer: boolean
}

/** Keeps the latest change of the NODES_MAX nodes that changed last. */
export function withVoteChange(
  changes: ClusterImage['voteChanges'],
  { nodeId, change, formerDirectoryId }: VoteChange,
): ClusterImage['voteChanges'] {
  const others = [...changes].filter(([id]) => id !== nodeId).slice(1 - NODES_MAX)
  return new Map([...others, [nodeId, { nodeId, change, formerDirectoryId }]])
}

export function hasVote(
  { voters }: Pick<ClusterImage, 'voters'>,
  node: { readonly nodeId: NodeId; readonly directoryId: DirectoryId },
): boolean {
  return voters.some(({ nodeId, directoryId }) => nodeId === node.nodeId && directoryId === node.directoryId)
}

/**
 * Whether an operator has taken or withheld this node's vote, so that only `quorum add-voter` may give it one. Releases up to 0.3.0
 * stored no record of a removal, so without a record this is inferred. Only an operator could take the vote of an initial voter. Any other
 * directory that is no newcomer was in the cluster together with such a release, so it is a learner by the operator's choice.
 */
export function isRemovedByOperator(
  { voters, voteChanges }: Pick<ClusterImage, 'voters' | 'voteChanges'>,
  { nodeId, isNewcomer }: ControllerIdentity,
  initialVoters: readonly NodeId[],
): boolean {
  if (voters.some((voter) => voter.nodeId === nodeId)) return false
  const recorded = voteChanges.get(nodeId)
  if (recorded !== undefined) return recorded.change === 'removed'
  return initialVoters.includes(nodeId) || !isNewcomer
}

/** The only voter needs no checkpoint of the metadata that it has applied, because no other disk can contradict its own. */
export function isSoleVoter({ voters }: Pick<ClusterImage, 'voters'>, nodeId: NodeId): boolean {
  return voters.length === 1 && voters[0]!.nodeId === nodeId
}
