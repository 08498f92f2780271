// Auto-join gives a learner, a controller that follows the Raft log without a vote, its vote without an operator (ADR 65). A vote belongs
// to a node id together with a data directory. So a node that has lost its disk takes two steps: its lost directory is removed from the
// voters, and then its new directory is added.
//
// Each step is one committed change, and follows from the metadata and from which controllers respond. So a new active controller continues
// where the previous one stopped. The image's `voteChanges` has the last change of each node's vote.
import type { DirectoryId, NodeId } from '../../../model/ids.ts'
import { VOTERS_MAX } from '../../../model/limits.ts'
import type { NonVoterState } from '../../../model/non-voter-states.ts'
import {
  type ClusterImage,
  isRegisteredBeforeRecovery,
  isStandbyNode,
  type VoteChange,
  type VoterImage,
} from '../cluster-image.ts'
import { type ControllerIdentity, hasVote, isRemovedByOperator } from '../vote-changes.ts'
import { causeOf, type Decision, type DecisionContext } from './decision.ts'

/** A controller that the active one replicates to, or the active one itself. */
export interface ObservedController extends ControllerIdentity {
  readonly directoryId: DirectoryId
  /** The URL that this directory advertised. */
  readonly url: string | null
  /** Whether it responds and has the log. */
  readonly isCaughtUp: boolean
}

/** What the active controller knows beyond the metadata. */
export interface QuorumObservation {
  readonly initialVoters: readonly NodeId[]
  /** The ids in its controller.quorum.voters. It reaches these nodes only at their configured addresses. */
  readonly configured: readonly NodeId[]
  /** At most one for each node id, in the order in which they began to follow. */
  readonly controllers: readonly ObservedController[]
  /** Whether nothing has come from this directory for so long that no process can be running on it within reach. */
  readonly isSilent: (directoryId: DirectoryId) => boolean
}

export interface NonVoter {
  readonly nodeId: NodeId
  readonly state: NonVoterState
  readonly isFromBeforeRecovery?: boolean
}

/**
 * The controllers that follow without a vote, and those that are expected but absent, except standbys. Sorted by node id.
 * An absent node is `removed` if an operator took its vote, `missing` if its lost directory was removed and the new one has not joined, and
 * otherwise `not-started`.
 */
export function nonVotersOf(image: ClusterImage, observation: QuorumObservation): readonly NonVoter[] {
  const learners = learnerStates(image, observation)
  const states = new Map(learners.map(({ learner, state }) => [learner.nodeId, state]))
  const replaced = [...image.voteChanges.values()]
    .filter(({ change }) => change === 'replaced')
    .map(({ nodeId }) => nodeId)
  for (const nodeId of [...replaced, ...observation.configured]) {
    if (states.has(nodeId) || voterWithId(image, nodeId) !== undefined) continue
    if (isStandbyNode(image, nodeId)) continue
    const isRemoved = isRemovedByOperator(image, { nodeId, isNewcomer: true }, observation.initialVoters)
    states.set(nodeId, isRemoved ? 'removed' : replaced.includes(nodeId) ? 'missing' : 'not-started')
  }
  return [...states]
    .map(([nodeId, state]) => {
      const isLeftBehind = state === 'not-started' && isFromBeforeRecovery(image, nodeId)
      return { nodeId, state, ...(isLeftBehind && { isFromBeforeRecovery: true }) }
    })
    .toSorted((a, b) => a.nodeId - b.nodeId)
}

/**
 * Whether the node was a voter before a forced recovery, and has not returned since. A recovery records every former voter as `added`. A
 * node that has returned has registered as a broker again, or has a later `vote-changed` record.
 */
function isFromBeforeRecovery(image: ClusterImage, nodeId: NodeId): boolean {
  if (image.recovery === undefined || image.voteChanges.get(nodeId)?.change !== 'added') return false
  const broker = image.brokers.get(nodeId)
  return broker === undefined || isRegisteredBeforeRecovery(image, broker)
}

/**
 * Takes the next step, if one is due and safe. The response is the change that it made. `spareVoters` is how many of the responding voters
 * could fail without a loss of the majority.
 */
export function decideAutoJoin(
  context: DecisionContext,
  observation: QuorumObservation,
): Decision<VoteChange | null> {
  const { image } = context
  const idle = { records: [], response: null }
  if (image.clusterId === null) return idle
  const learners = learnerStates(image, observation)
  const responsive = observation.controllers.filter((one) => one.isCaughtUp && hasVote(image, one)).length
  const spareVoters = responsive - (Math.floor(image.voters.length / 2) + 1)
  if (spareVoters < 0) return idle

  const ready = learners
    .filter(({ learner, state }) => state === 'joining' && learner.isCaughtUp)
    .map(({ learner }) => learner)
  const additions = ready.filter(({ nodeId }) => voterWithId(image, nodeId) === undefined)
  // Going from an odd to an even number enlarges the majority. Without a spare voter, the quorum would then depend on one more
  // node, so a second learner must be ready to follow at once.
  const isSafeToAdd = image.voters.length % 2 === 0 || spareVoters > 0 || additions.length > 1
  if (additions[0] !== undefined && isSafeToAdd) return addLearner(context, additions[0])

  for (const learner of ready) {
    const lost = voterWithId(image, learner.nodeId)
    if (lost !== undefined && observation.isSilent(lost.directoryId))
      return removeLostDirectory(context, lost, learner)
  }

  // Releases up to 0.3.0 may have left a learner without a vote on purpose, and only the learner's own directory shows that.
  // Record it as a removal, because that disk may be replaced one day.
  const unrecorded = learners.find(
    ({ learner: { nodeId }, state }) =>
      state === 'removed' && !image.voteChanges.has(nodeId) && !observation.initialVoters.includes(nodeId),
  )
  if (unrecorded === undefined) return idle
  const change: VoteChange = { nodeId: unrecorded.learner.nodeId, change: 'removed', formerDirectoryId: null }
  return { records: [{ type: 'vote-changed', ...change }], response: change }
}

/**
 * Says why each learner has no vote. Only one that is `joining` gets a vote. `removed` is an operator's choice. `other-address` means that
 * the learner has the id of a voter, but may be another node. The state `standby` is unrelated to standby nodes: it means that the quorum
 * is full, or would have exactly two voters, which tolerate no failure either.
 */
function learnerStates(
  image: ClusterImage,
  { controllers, configured, initialVoters }: QuorumObservation,
): readonly { readonly learner: ObservedController; readonly state: NonVoterState }[] {
  const learners = controllers.filter((one) => !hasVote(image, one) && !isStandbyNode(image, one.nodeId))
  const candidates = learners.filter((one) => !isRemovedByOperator(image, one, initialVoters))
  const stateOf = (learner: ObservedController): NonVoterState => {
    if (!candidates.includes(learner)) return 'removed'
    const voter = voterWithId(image, learner.nodeId)
    if (voter === undefined) {
      const wouldMakeTwo = image.voters.length === 1 && candidates.length === 1
      return wouldMakeTwo || image.voters.length >= VOTERS_MAX ? 'standby' : 'joining'
    }
    // A process elsewhere may have been given the id by mistake, and must not take the vote while its owner restarts.
    const isSameNode = configured.includes(voter.nodeId) || (voter.url !== null && voter.url === learner.url)
    return isSameNode ? 'joining' : 'other-address'
  }
  return learners.map((learner) => ({ learner, state: stateOf(learner) }))
}

function voterWithId(image: ClusterImage, nodeId: NodeId): VoterImage | undefined {
  return image.voters.find((voter) => voter.nodeId === nodeId)
}

function addLearner(
  context: DecisionContext,
  { nodeId, directoryId, url }: ObservedController,
): Decision<VoteChange> {
  const { voters, voteChanges } = context.image
  const formerDirectoryId = voteChanges.get(nodeId)?.formerDirectoryId ?? null
  const change: VoteChange = { nodeId, change: 'joined', formerDirectoryId }
  const cause = causeOf(
    context,
    'replica-caught-up',
    `controller ${nodeId} joined with directory ${directoryId}`,
  )
  return {
    records: [
      { type: 'voters-changed', voters: [...voters, { nodeId, directoryId, url }], cause },
      { type: 'vote-changed', ...change },
    ],
    response: change,
    voterChange: { kind: 'add', nodeId, directoryId },
  }
}

/** The lost directory does not respond, so the quorum has at least as many spare voters without it. */
function removeLostDirectory(
  context: DecisionContext,
  { nodeId, directoryId }: VoterImage,
  successor: ObservedController,
): Decision<VoteChange> {
  const voters = context.image.voters.filter((voter) => voter.nodeId !== nodeId)
  const change: VoteChange = { nodeId, change: 'replaced', formerDirectoryId: directoryId }
  const detail = `directory ${successor.directoryId} of controller ${nodeId} replaces ${directoryId}`
  return {
    records: [
      { type: 'voters-changed', voters, cause: causeOf(context, 'replica-caught-up', detail) },
      { type: 'vote-changed', ...change },
    ],
    response: change,
    voterChange: { kind: 'remove', nodeId, directoryId },
  }
}
