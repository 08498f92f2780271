// Tells whether this controller has its vote in the quorum, still waits for it, or is not due to get one. The node's in-sync check uses the
// answer. Only committed metadata counts, and only once the node has caught up: the log on a disk that was away still shows the vote that
// the node had back then.
import { type ClusterImage, hasVote, isStandbyNode } from '../core/metadata/cluster-image.ts'
import { type ControllerIdentity, isRemovedByOperator } from '../core/metadata/decisions/decide-voters.ts'
import type { DirectoryId, NodeId } from '../model/ids.ts'
import { VOTERS_MAX } from '../model/limits.ts'

/**
 * How long after its start the second of three controllers waits for the third. It then counts as in sync without a vote, because
 * a deployment may start the third only after that.
 */
export const THIRD_CONTROLLER_WAIT_MS = 10_000

export interface OwnVoteFacts extends ControllerIdentity {
  readonly directoryId: DirectoryId
  readonly image: Pick<ClusterImage, 'clusterId' | 'voters' | 'voteChanges' | 'standbys'>
  readonly isCaughtUp: boolean
  readonly initialVoters: readonly NodeId[]
  /** The number of controllers in this node's `controller.quorum.voters`. */
  readonly configuredCount: number
  readonly uptimeMs: number
}

/** The state `standby` means that no vote is due now, but one may be later. It is not limited to standby nodes. */
export type OwnVote =
  | { readonly state: 'voter' | 'removed' | 'standby' }
  | { readonly state: 'pending'; readonly reason: string }

export function ownVoteOf(facts: OwnVoteFacts): OwnVote {
  const { image, nodeId } = facts
  if (!facts.isCaughtUp || image.clusterId === null)
    return { state: 'pending', reason: 'the controller has not caught up with the metadata yet' }
  if (hasVote(image, facts)) return { state: 'voter' }
  if (isStandbyNode(image, nodeId)) return { state: 'standby' }
  if (isRemovedByOperator(image, facts, facts.initialVoters)) return { state: 'removed' }
  if (!image.voters.some((voter) => voter.nodeId === nodeId)) {
    // No vote is due if the quorum is full. Nor is one due beside a single voter, because a quorum of two survives no more failures than a
    // quorum of one. The exception is a node that has just started, and expects a third controller.
    const expectsThird = facts.configuredCount > 2 && facts.uptimeMs < THIRD_CONTROLLER_WAIT_MS
    const count = image.voters.length
    if (count >= VOTERS_MAX || (count === 1 && !expectsThird)) return { state: 'standby' }
  }
  return {
    state: 'pending',
    reason: 'the controller has no vote yet; if that lasts, "vltava cluster health" names the cause',
  }
}
