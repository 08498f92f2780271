// A controller's handlers for requests about the quorum itself: Raft messages from the other controllers, and an operator's requests to
// describe the quorum, change its voters, transfer its leadership or finalize an upgrade.
import { InterruptibleSleep } from '../base/async/interruptible-sleep.ts'
import type { Clock } from '../base/clock.ts'
import type { Log } from '../base/log.ts'
import { SchemaError } from '../base/schema.ts'
import { hasVote } from '../core/metadata/cluster-image.ts'
import { decideFinalize } from '../core/metadata/decisions/decide-cluster.ts'
import {
  decideAddVoter,
  decideRemoveVoter,
  type VotersChanged,
} from '../core/metadata/decisions/decide-voters.ts'
import { type Message, raftMessageSchema } from '../core/raft/messages.ts'
import type { RequestOf, ResponseOf } from '../formats/protocol/api.ts'
import type { raftMessage } from '../formats/protocol/quorum.ts'
import type {
  addVoter,
  describeQuorum,
  finalizeUpgrade,
  removeVoter,
  transferController,
} from '../formats/protocol/quorum-admin.ts'
import type { Call } from '../io/net/router.ts'
import { VltavaError } from '../model/errors.ts'
import type { DirectoryId, NodeId } from '../model/ids.ts'
import { QUORUM_MEMBERS_MAX } from '../model/limits.ts'
import { METADATA_VERSION } from '../model/metadata-format-changes.ts'
import type { AutoJoiner } from './auto-joiner.ts'
import { peerIdentity } from './broker-flows.ts'
import type { Controller } from './controller.ts'
import type { Reply } from './controller-environment.ts'
import type { LineageGuard } from './lineage-guard.ts'
import type { RaftDriver } from './raft-driver.ts'
import { leaderTransferRefusedError } from './raft-errors.ts'
import type { RaftPeers } from './raft-peers.ts'

const LEADER_TRANSFER_POLL_MS = 5

export interface QuorumHandlersOptions {
  readonly nodeId: NodeId
  readonly directoryId: DirectoryId
  readonly url: string | null
  readonly controller: Controller
  readonly driver: RaftDriver
  readonly peers: RaftPeers
  /**
   * Gives learners, the controllers without a vote, their votes without an operator. It tracks when each controller was last heard from.
   */
  readonly autoJoiner: AutoJoiner
  /** Compares the log summaries in Raft messages, and drops the messages of a controller whose metadata has a different history. */
  readonly lineageGuard: LineageGuard
  readonly clock: Clock
  readonly log: Log
}

type QuorumMemberDescription = ResponseOf<typeof describeQuorum>['members'][number]

export class QuorumHandlers {
  readonly #options: QuorumHandlersOptions
  readonly #leaderTransferPollSleeper: InterruptibleSleep

  constructor(options: QuorumHandlersOptions) {
    this.#options = options
    this.#leaderTransferPollSleeper = new InterruptibleSleep(options.clock)
  }

  stop(): void {
    this.#leaderTransferPollSleeper.stop()
  }

  /** Describes the quorum. The read is linearizable: the response reflects everything committed before the request arrived (RAFT-31). */
  async describe({ body }: Call<typeof describeQuorum>): Reply<typeof describeQuorum> {
    const { controller, driver, autoJoiner, nodeId } = this.#options
    this.#requireActiveController()
    await driver.readBarrier(body.timeoutMs)
    const { term } = driver
    return {
      body: {
        leaderId: nodeId,
        term,
        committedOffset: controller.image.metadataOffset,
        members: this.#describeQuorumMembers(),
        metadataVersion: controller.metadataVersion,
        heldBackBy: controller.nodesBelowMetadataVersion(METADATA_VERSION),
        nonVoters: autoJoiner.nonVoters().slice(0, QUORUM_MEMBERS_MAX),
        isFinalized: controller.metadataVersion >= METADATA_VERSION,
      },
    }
  }

  async finalizeUpgrade({ body }: Call<typeof finalizeUpgrade>): Reply<typeof finalizeUpgrade> {
    return { body: await this.#options.controller.run(decideFinalize, body.timeoutMs) }
  }

  addVoter({ body }: Call<typeof addVoter>): Reply<typeof addVoter> {
    return this.#changeVoters('add', body)
  }

  removeVoter({ body }: Call<typeof removeVoter>): Reply<typeof removeVoter> {
    return this.#changeVoters('remove', body)
  }

  async transferLeadership({ body }: Call<typeof transferController>): Reply<typeof transferController> {
    const { controller, driver, clock, log } = this.#options
    this.#requireActiveController()
    const { nodeId, timeoutMs } = body
    // It would resign at once, and the quorum takes no changes during either transfer.
    if (nodeId !== this.#options.nodeId && controller.sessions?.health.sidelined(nodeId))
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
      if (this.#leaderTransferPollSleeper.isStopped)
        throw new VltavaError(
          'REQUEST_TIMED_OUT',
          `The controller is stopping; node ${nodeId} may still take over.`,
        )
      await this.#leaderTransferPollSleeper.sleep(LEADER_TRANSFER_POLL_MS)
    }
    return { body: { controllerId: nodeId, term: driver.term } }
  }

  /**
   * Accepts a Raft message only if its `from` matches the authenticated peer. Whether the sender is a voter is left to Raft,
   * since this node may not have seen the change that promoted it (RAFT-26).
   */
  raftMessage({ body, connection }: Call<typeof raftMessage>): null {
    const { nodeId, driver, peers, autoJoiner, lineageGuard, log } = this.#options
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
    if (!lineageGuard.admits(message, incarnationId, body.summary)) return null
    driver.step({ ...message, directoryId })
    autoJoiner.onMessage({ nodeId: sender, directoryId, url, isNewcomer })
    return null
  }

  async #changeVoters(
    kind: 'add' | 'remove',
    request: RequestOf<typeof addVoter>,
  ): Promise<{ readonly body: VotersChanged }> {
    const { controller, autoJoiner, log } = this.#options
    const { nodeId, directoryId, timeoutMs } = request
    this.#requireActiveController()
    const decide = kind === 'add' ? decideAddVoter : decideRemoveVoter
    const body = await controller.runNonIdempotent(
      (context) => decide(context, request, autoJoiner.observe()),
      timeoutMs,
    )
    const voters = body.voters.map((voter) => voter.nodeId)
    log.info('voters-changed', { kind, voterId: nodeId, directoryId, voters })
    return { body }
  }

  /** Lists the quorum members, voters first. A voter that responds with a different directory id is shown as never heard from. */
  #describeQuorumMembers(): readonly QuorumMemberDescription[] {
    const { controller, driver, peers, nodeId, directoryId, url, clock } = this.#options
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

  #requireActiveController(): void {
    const { controller } = this.#options
    if (controller.activeTerm === null) throw controller.notControllerError()
  }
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

function leaderTransferAbortedError(nodeId: NodeId): VltavaError {
  return new VltavaError(
    'REQUEST_TIMED_OUT',
    `Node ${nodeId} did not take over in time, so this controller goes on. See with "vltava quorum describe" whether it answers ` +
      'and has caught up.',
    { definite: true },
  )
}
