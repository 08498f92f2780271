// Changes the voters of the controller quorum, one at a time. Raft checks that a change is safe when its records are proposed. A vote
// belongs to a node id together with a data directory. A *standby* node, which only keeps a copy of the cluster's data, never gets one.
//
// *Auto-join* gives a *learner*, a controller that follows the Raft log without a vote, its vote without an operator (ADR 65). A node that
// has lost its disk takes two steps: its lost directory is removed from the voters, and then its new directory is added. Each step is one
// committed change, and follows from the metadata and from which controllers respond. So a new active controller continues where the
// previous one stopped.
//
// An operator can also add or remove a voter. That command may arrive before, between or after the steps of auto-join, and has the same
// outcome each time. Auto-join must not undo an operator's removal, so the image's `voteChanges` has the latest change of each node's vote.

import { VltavaError } from '../../../model/errors.ts'
import type { DirectoryId, MetadataOffset, NodeId } from '../../../model/ids.ts'
import { VOTERS_MAX } from '../../../model/limits.ts'
import type { NonVoterState } from '../../../model/quorum-texts.ts'
import {
  type ClusterImage,
  hasVote,
  isRegisteredBeforeRecovery,
  isStandbyNode,
  type VoteChange,
  type VoterImage,
} from '../cluster-image.ts'
import type { MetadataRecord } from '../metadata-records.ts'
import {
  causeOf,
  type Decision,
  type DecisionContext,
  decisionOf,
  invalidRequest,
  type VoterChange,
} from './decision.ts'

export interface ControllerIdentity {
  readonly nodeId: NodeId
  /** Whether the directory joined under a release with auto-join, and cannot have lost a vote without a `vote-changed` record. */
  readonly isNewcomer: boolean
}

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
 * Takes the next step, if one is due and safe, and responds with the change that it made. That is the first of these:
 * 1. A learner that has caught up gets a vote, if its node id has none.
 * 2. If its id votes with another directory that has gone silent, that directory loses its vote, so that 1 can follow.
 * 3. A removal that the metadata does not show is recorded.
 *
 * `spareVoters` is how many of the responding voters could fail without a loss of the majority.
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

export interface VotersChanged {
  readonly metadataOffset: MetadataOffset
  readonly voters: readonly VoterImage[]
}

interface VoterChangeRequest {
  readonly nodeId: NodeId
  /** null: the node's current directory when adding, the one it votes with when removing. */
  readonly directoryId: DirectoryId | null
}

export function decideAddVoter(
  context: DecisionContext,
  request: VoterChangeRequest,
  observation: QuorumObservation,
): Decision<VotersChanged> {
  const { nodeId } = request
  const { voters, voteChanges } = context.image
  if (isStandbyNode(context.image, nodeId))
    throw invalidRequest(
      `Node ${nodeId} is a standby, which never votes. \`vltava standby promote ${nodeId}\` makes it an ordinary node.`,
    )
  const running = observation.controllers.find((one) => one.nodeId === nodeId)
  const directoryId = request.directoryId ?? running?.directoryId
  if (directoryId === undefined) throw notFollowingError(nodeId)
  const voter = voterWithId(context.image, nodeId)
  const recorded = voteChanges.get(nodeId)
  if (voter?.directoryId === directoryId) {
    // To add a voter again is an error, unless auto-join has given it the vote. The command then succeeds without a change.
    if (recorded?.change !== 'joined')
      throw new VltavaError(
        'DUPLICATE_VOTER',
        `Controller ${nodeId} with directory ${directoryId} votes already.`,
      )
    // A silent voter may be about to return on another disk, which is the one that the operator means.
    if (running?.isCaughtUp !== true) throw notFollowingError(nodeId)
    return withSameVoters(context, [])
  }
  if (voter !== undefined) {
    const isJoining =
      running?.directoryId === directoryId && nonVoterStateOf(context, nodeId, observation) === 'joining'
    throw otherDirectoryError(voter, { directoryId, isJoining })
  }
  if (voters.length >= VOTERS_MAX) {
    throw invalidRequest(
      `There are ${voters.length} voters, at most ${VOTERS_MAX} are possible. Remove one first.`,
    )
  }
  return withVoters(context, {
    voters: [...voters, { nodeId, directoryId, url: running?.url ?? null }],
    voterChange: { kind: 'add', nodeId, directoryId },
    records: [{ type: 'vote-changed', nodeId, change: 'added', formerDirectoryId: null }],
  })
}

export function decideRemoveVoter(
  context: DecisionContext,
  { nodeId, directoryId }: VoterChangeRequest,
  observation: QuorumObservation,
): Decision<VotersChanged> {
  const { voters, voteChanges } = context.image
  const voter = voterWithId(context.image, nodeId)
  // Whether the operator names a lost directory that auto-join has removed from the voters already. If the node votes with a new directory
  // by now, the command succeeds without a change.
  const isReplacedDirectory =
    directoryId !== null && voteChanges.get(nodeId)?.formerDirectoryId === directoryId
  const records: MetadataRecord[] = [
    { type: 'vote-changed', nodeId, change: 'removed', formerDirectoryId: null },
  ]
  if (voter === undefined) {
    const running = observation.controllers.find((one) => one.nodeId === nodeId)
    // The node has no vote now. If auto-join would give it one, record the removal, which prevents that.
    const isMeant = directoryId === null || isReplacedDirectory || directoryId === running?.directoryId
    const wouldJoin = (nonVoterStateOf(context, nodeId, observation) ?? 'removed') !== 'removed'
    if (isMeant && wouldJoin) return withSameVoters(context, records)
    throw new VltavaError('VOTER_NOT_FOUND', `Node ${nodeId} is no voter of the controller quorum.`)
  }
  if (directoryId !== null && directoryId !== voter.directoryId) {
    if (isReplacedDirectory) return withSameVoters(context, [])
    throw new VltavaError(
      'VOTER_NOT_FOUND',
      `Controller ${nodeId} votes with directory ${voter.directoryId}; it has no vote with directory ${directoryId}.`,
    )
  }
  if (voters.length === 1) {
    throw invalidRequest(
      `Controller ${nodeId} is the only voter; without it nothing could be decided. Add another one first.`,
    )
  }
  return withVoters(context, {
    voters: voters.filter((one) => one !== voter),
    voterChange: { kind: 'remove', nodeId, directoryId: voter.directoryId },
    records,
  })
}

function nonVoterStateOf(
  context: DecisionContext,
  nodeId: NodeId,
  observation: QuorumObservation,
): string | undefined {
  return nonVotersOf(context.image, observation).find((one) => one.nodeId === nodeId)?.state
}

function withSameVoters(
  context: DecisionContext,
  records: readonly MetadataRecord[],
): Decision<VotersChanged> {
  return { records, response: { ...decisionOf(context, records).response, voters: context.image.voters } }
}

function withVoters(
  context: DecisionContext,
  change: {
    readonly voters: readonly VoterImage[]
    readonly voterChange: VoterChange
    readonly records: readonly MetadataRecord[]
  },
): Decision<VotersChanged> {
  const { voters, voterChange, records } = change
  const { kind, nodeId, directoryId } = voterChange
  const detail = `controller ${nodeId} with directory ${directoryId} ${kind === 'add' ? 'was added' : 'was removed'}`
  return {
    records: [{ type: 'voters-changed', voters, cause: causeOf(context, 'operator', detail) }, ...records],
    response: { metadataOffset: context.nextOffset, voters },
    voterChange,
  }
}

function notFollowingError(nodeId: NodeId): VltavaError {
  return new VltavaError(
    'VOTER_NOT_READY',
    `Node ${nodeId} does not follow the quorum. Start it with the role controller, and give it the addresses of the other controllers.`,
  )
}

/** Clients retry VOTER_NOT_READY, and so wait for a replacement that is in progress. */
function otherDirectoryError(
  { nodeId, directoryId: voting }: VoterImage,
  { directoryId, isJoining }: { readonly directoryId: DirectoryId; readonly isJoining: boolean },
): VltavaError {
  if (isJoining) {
    return new VltavaError(
      'VOTER_NOT_READY',
      `Controller ${nodeId} still votes with directory ${voting}. Directory ${directoryId} takes over once it has caught up ` +
        'and no process runs on the other one.',
    )
  }
  return new VltavaError(
    'DUPLICATE_VOTER',
    `Controller ${nodeId} votes with directory ${voting}. If that one is lost, remove it first: the new ` +
      `directory ${directoryId} does not remember how it voted. If it is not, give the new node another id.`,
  )
}
