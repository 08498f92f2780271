// The admin calls about the controller quorum.
import { toVltavaError, VltavaError } from '../../model/errors.ts'
import type { DirectoryId, MetadataOffset, NodeId } from '../../model/ids.ts'
import { addVoter, describeQuorum, removeVoter, transferController } from '../../protocol/quorum-admin.ts'
import type { ClientContext } from '../cluster/client-context.ts'
import { objectGiven, requireNatural, showValue } from '../common/options.ts'
import { resolveTimeoutMs, type TimeoutOptions } from './admin-options.ts'
import { askController, changeOnce } from './controller-requests.ts'

/** `addVoter` and `removeVoter` have the same fields. */
type VoterApi = typeof addVoter

/** A controller: a voter or an observer of the quorum. */
export interface QuorumMember {
  readonly nodeId: NodeId
  readonly directoryId: DirectoryId
  /** Its advertised address; null while only the configured one is known. */
  readonly url: string | null
  readonly isVoter: boolean
  /** The last metadata offset that is known to be on its disk. */
  readonly endOffset: MetadataOffset
  /** Milliseconds since it last answered; 0 for the leader, null for a voter that has never answered with this disk. */
  readonly silentMs: number | null
  /** Whether it follows closely, so that it can become a voter. */
  readonly isCaughtUp: boolean
}

export interface QuorumDescription {
  /** The active controller, confirmed by a majority. */
  readonly leaderId: NodeId
  /** The Raft term that it leads. */
  readonly term: number
  /** The last committed metadata offset. */
  readonly committedOffset: MetadataOffset
  /** The voters, then the others, each by node id. */
  readonly members: readonly QuorumMember[]
  /** The version of the metadata that a node must be able to read; release 0.1.0 reads version 0. */
  readonly metadataVersion: number
  /**
   * Brokers and controllers of earlier releases; new forms of metadata wait until they are upgraded. null if the broker that
   * answered or the active controller runs 0.1.0, which does not report it.
   */
  readonly heldBackBy: readonly NodeId[] | null
}

export interface VoterOptions extends TimeoutOptions {
  readonly nodeId: NodeId
  /** The disk of that node. Default: for `addVoter` its present one, for `removeVoter` the one that votes. */
  readonly directoryId?: DirectoryId
}

export interface TransferOptions extends TimeoutOptions {
  /** The voter that is to become the active controller. */
  readonly nodeId: NodeId
}

/** Calls about the controllers of a cluster. Made by the client: `client.admin.quorum`. */
export class QuorumAdmin {
  readonly #context: ClientContext

  constructor(context: ClientContext) {
    this.#context = context
  }

  /**
   * The members of the quorum and how far each one is. The answer shows every change that was acknowledged before the call.
   * @throws VltavaError REQUEST_TIMED_OUT when there is no active controller, INVALID_ARGUMENT
   */
  async describe(options: TimeoutOptions = {}): Promise<QuorumDescription> {
    const { calls } = this.#context
    const deadlineMs = calls.deadlineMs(resolveTimeoutMs(options, 'quorum.describe'))
    return await askController(calls, { api: describeQuorum, request: {}, deadlineMs })
  }

  /**
   * Makes a controller that follows the quorum a voter, and waits until it has caught up. One voter can change at a time.
   * @returns the voters after the change.
   * @throws VltavaError DUPLICATE_VOTER (not `definite` where an attempt of this call may have done it), VOTER_NOT_READY when it
   *   has not caught up in time, INVALID_REQUEST, INVALID_ARGUMENT
   */
  async addVoter(options: VoterOptions): Promise<readonly NodeId[]> {
    return await this.#changeVoters(
      { api: addVoter, call: 'quorum.addVoter', doneBefore: 'DUPLICATE_VOTER' },
      options,
    )
  }

  /**
   * Takes the vote of a controller. It follows the quorum for as long as it runs.
   * @returns the voters after the change.
   * @throws VltavaError VOTER_NOT_FOUND (not `definite` where an attempt of this call may have done it), QUORUM_AT_RISK when too
   *   few of the others answer, INVALID_REQUEST for the last voter, INVALID_ARGUMENT
   */
  async removeVoter(options: VoterOptions): Promise<readonly NodeId[]> {
    return await this.#changeVoters(
      { api: removeVoter, call: 'quorum.removeVoter', doneBefore: 'VOTER_NOT_FOUND' },
      options,
    )
  }

  /**
   * Makes another voter the active controller. The present one stays if the other does not take over within an election timeout.
   * @throws VltavaError VOTER_NOT_FOUND, VOTER_NOT_READY when it has not answered lately or lacks too much all the time,
   *   ELECTION_NOT_NEEDED when it led before the call, REQUEST_TIMED_OUT, INVALID_ARGUMENT
   */
  async transferController(options: TransferOptions): Promise<void> {
    const call = 'quorum.transferController'
    const { nodeId, ...rest } = objectGiven(options, call)
    requireNatural(nodeId, `${call}: the node`)
    const { calls } = this.#context
    const deadlineMs = calls.deadlineMs(resolveTimeoutMs(rest, call))
    let failures = 0
    const onFailure = (): void => {
      failures++
    }
    try {
      await askController(calls, { api: transferController, request: { nodeId }, deadlineMs }, onFailure)
    } catch (thrown) {
      // The voter leads by an earlier attempt of this call, which was not answered or was given up too soon.
      const isDone = failures > 1 && toVltavaError(thrown).code === 'ELECTION_NOT_NEEDED'
      if (!isDone) throw thrown
    }
  }

  async #changeVoters(
    change: {
      readonly api: VoterApi
      readonly call: string
      /** The error of a second attempt when the first one succeeded. */
      readonly doneBefore: 'DUPLICATE_VOTER' | 'VOTER_NOT_FOUND'
    },
    options: VoterOptions,
  ): Promise<readonly NodeId[]> {
    const { api, call, doneBefore } = change
    const { nodeId, directoryId = null, ...rest } = objectGiven(options, call)
    requireNatural(nodeId, `${call}: the node`)
    checkDirectoryId(directoryId, call)
    const { calls } = this.#context
    const deadlineMs = calls.deadlineMs(resolveTimeoutMs(rest, call))
    const request = { nodeId, directoryId }
    const { voters } = await changeOnce(calls, { api, request, deadlineMs, doneBefore })
    return voters.map((voter) => voter.nodeId)
  }
}

function checkDirectoryId(directoryId: unknown, call: string): void {
  if (directoryId === null || (typeof directoryId === 'string' && /^[A-Za-z0-9_-]{22}$/.test(directoryId)))
    return
  throw new VltavaError(
    'INVALID_ARGUMENT',
    `${call}: the directory must be 22 characters of base64url, as meta.json and describe show it, got ${showValue(directoryId)}.`,
  )
}
