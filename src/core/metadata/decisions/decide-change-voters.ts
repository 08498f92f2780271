// Decides an operator's request to add or remove one voter of the controller quorum. Raft checks that this is safe when the records are
// proposed. A vote belongs to a node together with its data directory.
//
// The active controller also gives votes by itself, to new controllers and to those that return with a new disk. That is *auto-join*. A
// command may arrive before, between or after its steps, and has the same outcome each time. `voteChanges` has the latest change of each
// node's vote, and `observation` what the active controller sees of the running controllers.
import { VltavaError } from '../../../model/errors.ts'
import type { DirectoryId, MetadataOffset, NodeId } from '../../../model/ids.ts'
import { VOTERS_MAX } from '../../../model/limits.ts'
import { isStandbyNode, type VoterImage } from '../cluster-image.ts'
import type { MetadataRecord } from '../metadata-records.ts'
import { nonVotersOf, type QuorumObservation } from './decide-auto-join.ts'
import { causeOf, type Decision, type DecisionContext, decisionOf, type VoterChange } from './decision.ts'

export interface VotersChanged {
  readonly metadataOffset: MetadataOffset
  readonly voters: readonly VoterImage[]
}

export interface VoterChangeRequest {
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
    throw new VltavaError(
      'INVALID_REQUEST',
      `Node ${nodeId} is a standby, which never votes. \`vltava standby promote ${nodeId}\` makes it an ordinary node.`,
    )
  const running = observation.controllers.find((one) => one.nodeId === nodeId)
  const directoryId = request.directoryId ?? running?.directoryId
  if (directoryId === undefined) throw notFollowingError(nodeId)
  const voter = voters.find((one) => one.nodeId === nodeId)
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
      running?.directoryId === directoryId && stateOf(context, nodeId, observation) === 'joining'
    throw otherDirectoryError(voter, { directoryId, isJoining })
  }
  if (voters.length >= VOTERS_MAX) {
    throw new VltavaError(
      'INVALID_REQUEST',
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
  const voter = voters.find((one) => one.nodeId === nodeId)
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
    const wouldJoin = (stateOf(context, nodeId, observation) ?? 'removed') !== 'removed'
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
    throw new VltavaError(
      'INVALID_REQUEST',
      `Controller ${nodeId} is the only voter; without it nothing could be decided. Add another one first.`,
    )
  }
  return withVoters(context, {
    voters: voters.filter((one) => one !== voter),
    voterChange: { kind: 'remove', nodeId, directoryId: voter.directoryId },
    records,
  })
}

function stateOf(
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
