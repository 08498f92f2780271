// A controller's handlers for requests about the quorum itself: Raft messages from the other controllers, and an operator's requests to
// describe the quorum, change its voters, transfer its leadership or finalize an upgrade.
import { SchemaError } from '../base/schema.ts'
import { hasVote } from '../core/metadata/cluster-image.ts'
import { decideFinalize } from '../core/metadata/decisions/decide-cluster.ts'
import { decideAddVoter, decideRemoveVoter } from '../core/metadata/decisions/decide-voters.ts'
import { type Message, raftMessageSchema } from '../core/raft/messages.ts'
import type { LeaderTransferResult } from '../core/raft/raft.ts'
import type { RequestOf, ResponseOf } from '../formats/protocol/api.ts'
import {
  addVoter,
  describeQuorum,
  finalizeUpgrade,
  removeVoter,
  transferController,
} from '../formats/protocol/cluster-admin.ts'
import type { raftMessage } from '../formats/protocol/peer/quorum.ts'
import type { Call } from '../io/net/router.ts'
import { VltavaError } from '../model/errors.ts'
import type { NodeId } from '../model/ids.ts'
import { QUORUM_MEMBERS_MAX } from '../model/limits.ts'
import { METADATA_VERSION } from '../model/metadata-format-changes.ts'
import { peerIdentity } from './controller-context.ts'
import type { HandleWithVoter, Voter } from './voter.ts'

const LEADER_TRANSFER_POLL_MS = 5

type QuorumMemberDescription = ResponseOf<typeof describeQuorum>['members'][number]

export function addQuorumHandlers(handle: HandleWithVoter): void {
  // The read is linearizable: the response reflects everything committed before the request arrived (RAFT-31).
  handle(describeQuorum, async (voter, { body }) => {
    const { controller, driver, autoJoiner } = voter
    controller.requireActive()
    await driver.readBarrier(body.timeoutMs)
    const { term } = driver
    return {
      body: {
        leaderId: voter.context.nodeId,
        term,
        committedOffset: controller.image.metadataOffset,
        members: describeMembers(voter),
        metadataVersion: controller.metadataVersion,
        heldBackBy: controller.nodesBelowMetadataVersion(METADATA_VERSION),
        nonVoters: autoJoiner.nonVoters().slice(0, QUORUM_MEMBERS_MAX),
        isFinalized: controller.metadataVersion >= METADATA_VERSION,
      },
    }
  })
  handle(finalizeUpgrade, async ({ controller }, { body }) => ({
    body: await controller.run(decideFinalize, body.timeoutMs),
  }))
  handle(addVoter, (voter, { body }) => changeVoters(voter, 'add', body))
  handle(removeVoter, (voter, { body }) => changeVoters(voter, 'remove', body))
  handle(transferController, transferLeadership)
}

/**
 * Accepts a Raft message only if its `from` matches the authenticated peer. Whether the sender is a voter is left to Raft,
 * since this node may not have seen the change that promoted it (RAFT-26).
 */
export function receiveRaftMessage(voter: Voter, { body, connection }: Call<typeof raftMessage>): null {
  const { driver, peers, autoJoiner, lineageGuard } = voter
  const { nodeId, log } = voter.context
  const { nodeId: sender, incarnationId } = peerIdentity(connection)
  const message = decodeMessage(body.message)
  if (message.from !== sender || message.to !== nodeId) {
    const { type, from, to } = message
    log.warn('raft-message-refused', { sender, type, from, to })
    throw new VltavaError(
      'INVALID_REQUEST',
      `Node ${sender} sent a message from ${from} to ${to} to ${nodeId}.`,
    )
  }
  const { directoryId, url, isNewcomer } = body
  if (url !== null) peers.recordUrl(sender, url)
  // The guard drops the messages of a leader whose log has another history than this node's.
  if (lineageGuard.onMessage(message, incarnationId, body.summary) === 'drop') return null
  driver.step({ ...message, directoryId })
  // The auto-joiner notes when each controller was last heard from. On the active controller, it may then make the sender a voter without
  // an operator, if the sender's data directory is new to the quorum (`isNewcomer`).
  autoJoiner.onMessage({ nodeId: sender, directoryId, url, isNewcomer })
  return null
}

function decodeMessage(wire: unknown): Message {
  try {
    const message = raftMessageSchema.decode(wire, 'message')
    if (message.type === 'snapshot') return { ...message, part: new Uint8Array(message.part) }
    if (message.type !== 'append' || message.entries.length === 0) return message
    // Copy each entry's data: the Raft log retains it, and a view would pin the whole network frame in memory.
    const entries = message.entries.map((entry) =>
      entry.data === null ? entry : { ...entry, data: new Uint8Array(entry.data) },
    )
    return { ...message, entries }
  } catch (thrown) {
    if (!(thrown instanceof SchemaError)) throw thrown
    throw new VltavaError('INVALID_REQUEST', thrown.message, { cause: thrown })
  }
}

/** Lists the quorum members, voters first. A voter that responds with a different directory id is shown as never heard from. */
function describeMembers({ controller, driver, peers, context }: Voter): readonly QuorumMemberDescription[] {
  const { nodeId, directoryId, url, clock } = context
  const nowMs = clock.monotonicMs()
  const own: QuorumMemberDescription = {
    nodeId,
    directoryId,
    url: url ?? peers.urlOf(nodeId),
    isVoter: driver.isVoter,
    endOffset: driver.lastIndex,
    silentMs: 0,
    isCaughtUp: true,
  }
  const followers = driver.followers.map(
    (follower): QuorumMemberDescription => ({
      nodeId: follower.id,
      directoryId: follower.directoryId,
      url: peers.urlOf(follower.id),
      // Count a follower as a voter only once that change is committed. Until then, it would be lost with this node.
      isVoter: follower.isVoter && hasVote(controller.image, { ...follower, nodeId: follower.id }),
      endOffset: follower.matchIndex,
      silentMs: Math.max(0, Math.round(nowMs - follower.lastContactMs)),
      isCaughtUp: follower.isCaughtUp,
    }),
  )
  const known = [own, ...followers]
  const missing = controller.image.voters
    .filter((voter) => !known.some((member) => member.directoryId === voter.directoryId))
    .map(
      (voter): QuorumMemberDescription => ({
        ...voter,
        isVoter: true,
        endOffset: 0,
        silentMs: null,
        isCaughtUp: false,
      }),
    )
  return [...known, ...missing]
    .toSorted((a, b) => Number(b.isVoter) - Number(a.isVoter) || a.nodeId - b.nodeId)
    .slice(0, QUORUM_MEMBERS_MAX)
}

async function changeVoters(voter: Voter, kind: 'add' | 'remove', request: RequestOf<typeof addVoter>) {
  const { controller, autoJoiner } = voter
  const { nodeId, directoryId, timeoutMs } = request
  controller.requireActive()
  const decide = kind === 'add' ? decideAddVoter : decideRemoveVoter
  const body = await controller.runNonIdempotent(
    // `observe` lists the controllers that follow the log, and tells which of them are caught up or have long been silent.
    (context) => decide(context, request, autoJoiner.observe()),
    timeoutMs,
  )
  const voters = body.voters.map((one) => one.nodeId)
  voter.context.log.info('voters-changed', { kind, voterId: nodeId, directoryId, voters })
  return { body }
}

async function transferLeadership(
  { controller, driver, context }: Voter,
  { body }: Call<typeof transferController>,
) {
  const { clock, log, tasks } = context
  controller.requireActive()
  const { nodeId, timeoutMs } = body
  // A sidelined node, one whose disk is much worse than the others', would resign at once. The quorum takes no changes during either
  // transfer.
  if (nodeId !== context.nodeId && controller.sessions?.health.sidelined(nodeId))
    throw new VltavaError(
      'VOTER_NOT_READY',
      `Node ${nodeId} is sidelined because of its disk. Choose another voter.`,
    )
  const result = driver.transferLeadership(nodeId)
  if (result.kind === 'not-leader') throw controller.notControllerError()
  if (result.kind === 'refused') throw leaderTransferRefusedError(result, nodeId)
  log.info('controller-transfer', { to: nodeId, term: driver.term })
  const deadlineMs = clock.monotonicMs() + timeoutMs
  while (driver.leader !== nodeId) {
    if (driver.isLeader && driver.leaderTransferTarget !== nodeId) throw leaderTransferAbortedError(nodeId)
    if (clock.monotonicMs() >= deadlineMs) {
      throw new VltavaError('REQUEST_TIMED_OUT', `Node ${nodeId} did not lead within ${timeoutMs} ms.`)
    }
    // Report a timeout while stopping. SHUTTING_DOWN would mean that the request had no effect.
    if (tasks.isStopped)
      throw new VltavaError(
        'REQUEST_TIMED_OUT',
        `The controller is stopping; node ${nodeId} may still take over.`,
      )
    await tasks.sleep(LEADER_TRANSFER_POLL_MS)
  }
  return { body: { controllerId: nodeId, term: driver.term } }
}

function leaderTransferRefusedError(
  result: Extract<LeaderTransferResult, { readonly kind: 'refused' }>,
  nodeId: number,
): VltavaError {
  switch (result.reason) {
    case 'unknown-voter':
      return new VltavaError('VOTER_NOT_FOUND', `Node ${nodeId} is no voter of the controller quorum.`)
    case 'is-leader':
      return new VltavaError('ELECTION_NOT_NEEDED', `Node ${nodeId} leads the controller quorum already.`)
    case 'transferring':
      return new VltavaError('SERVER_BUSY', 'Leadership of the quorum is moving to another node; try again.')
    case 'not-caught-up':
      return new VltavaError(
        'VOTER_NOT_READY',
        `Node ${nodeId} has not answered lately, or lacks too much of the metadata log. See with "vltava quorum describe" how far it is.`,
      )
  }
}

function leaderTransferAbortedError(nodeId: NodeId): VltavaError {
  return new VltavaError(
    'REQUEST_TIMED_OUT',
    `Node ${nodeId} did not take over in time, so this controller goes on. See with "vltava quorum describe" whether it answers ` +
      'and has caught up.',
    { definite: true },
  )
}
