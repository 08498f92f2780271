import type { ResponseOf } from '../../formats/protocol/api.ts'
import {
  addVoter,
  describeQuorum,
  removeVoter,
  transferController,
} from '../../formats/protocol/cluster-admin.ts'
import { type ErrorName, toVltavaError, VltavaError } from '../../model/errors.ts'
import type { DirectoryId, MetadataOffset, NodeId } from '../../model/ids.ts'
import type { NonVoterState } from '../../model/quorum-texts.ts'
import { CONTROLLER } from '../cluster/call.ts'
import type { ClientContext } from '../cluster/client-context.ts'
import { requireNonNegativeInteger, requireObject, showValue } from '../common/options.ts'
import { startCall, type TimeoutOptions } from './admin-call.ts'

/** A controller: a voter or a learner of the quorum. */
export interface QuorumMember {
  /** The id of the node. */
  readonly nodeId: NodeId
  /** The id of the node's data directory. */
  readonly directoryId: DirectoryId
  /** The advertised address; null while only the configured one is known. */
  readonly url: string | null
  /** False for a learner, which replicates the metadata log but does not vote. */
  readonly isVoter: boolean
  /** The last metadata offset that the member is known to have stored. */
  readonly endOffset: MetadataOffset
  /** Time since the member's last response; 0 for the leader, null if a voter never responded under this directory id. */
  readonly silentMs: number | null
  /** Whether the member is caught up, which is required to become a voter. */
  readonly isCaughtUp: boolean
}

/** A controller without a vote. */
export interface NonVoter {
  /** The id of the node. */
  readonly nodeId: NodeId
  /** Why it has no vote. Only a node that is `joining` gets one without further action. */
  readonly state: NonVoterState
  /** Present on an absent voter from before a forced recovery. The cluster refuses its data directory unless it is made a standby. */
  readonly isFromBeforeRecovery?: boolean | undefined
}

/** The result of `quorum.describe`. */
export interface QuorumDescription {
  /** The active controller, confirmed by a majority. */
  readonly leaderId: NodeId
  /** The active controller's Raft term. */
  readonly term: number
  /** The last committed metadata offset. */
  readonly committedOffset: MetadataOffset
  /** Voters first, then learners, each sorted by node id. */
  readonly members: readonly QuorumMember[]
  /** The metadata version that a node must support to join the cluster. */
  readonly metadataVersion: number
  /** The nodes that do not support the metadata version of the active controller's release yet. They block `cluster.finalize`. */
  readonly heldBackBy: readonly NodeId[]
  /** The learners, and the expected controllers that are absent. */
  readonly nonVoters?: readonly NonVoter[]
  /** False from an upgrade until `cluster.finalize`. */
  readonly isFinalized?: boolean
}

/** The options of `quorum.addVoter` and `quorum.removeVoter`. */
export interface VoterOptions extends TimeoutOptions {
  /** The controller to add or remove. */
  readonly nodeId: NodeId
  /** The id of the node's data directory. Default: its current one for `addVoter`, the one it votes with for `removeVoter`. */
  readonly directoryId?: DirectoryId
}

/** The options of `quorum.transferController`. */
export interface TransferOptions extends TimeoutOptions {
  /** The voter that is to become the active controller. */
  readonly nodeId: NodeId
}

/**
 * Manages the controller quorum: `client.admin.quorum`.
 * @example
 * ```ts
 * import { createClient } from 'vltava/client'
 *
 * await using client = createClient({ bootstrap: '127.0.0.1:7101' })
 * const { leaderId, term } = await client.admin.quorum.describe()
 * console.log(`node ${leaderId} is the active controller in term ${term}`)
 * ```
 */
export class QuorumAdmin {
  readonly #context: ClientContext

  constructor(context: ClientContext) {
    this.#context = context
  }

  /**
   * Describes the quorum's members and their progress. The result reflects every change acknowledged before the call.
   * @throws VltavaError REQUEST_TIMED_OUT if there is no active controller, INVALID_ARGUMENT
   */
  async describe(options: TimeoutOptions = {}): Promise<QuorumDescription> {
    const call = startCall(this.#context, options, 'quorum.describe')
    return toQuorumDescription(await call.send(describeQuorum, {}, CONTROLLER))
  }

  /**
   * Promotes a learner to a voter, waiting for it to catch up. Controllers join by themselves unless they were removed, and
   * the call also succeeds for one that has.
   * @returns the voters after the change
   * @throws VltavaError DUPLICATE_VOTER (not `definite` if an earlier attempt of this call may have added it), VOTER_NOT_READY if
   * it does not catch up in time, INVALID_REQUEST, INVALID_ARGUMENT
   */
  async addVoter(options: VoterOptions): Promise<readonly NodeId[]> {
    return await this.#changeVoters('quorum.addVoter', options, addVoter, 'DUPLICATE_VOTER')
  }

  /**
   * Demotes a voter to a learner, which keeps replicating the metadata log while it runs. The node does not join again until
   * `addVoter`, even on an empty disk.
   * @returns the voters after the change
   * @throws VltavaError VOTER_NOT_FOUND (not `definite` if an earlier attempt of this call may have removed it), QUORUM_AT_RISK
   * if too few other voters are reachable, INVALID_REQUEST for the last voter, INVALID_ARGUMENT
   */
  async removeVoter(options: VoterOptions): Promise<readonly NodeId[]> {
    return await this.#changeVoters('quorum.removeVoter', options, removeVoter, 'VOTER_NOT_FOUND')
  }

  /**
   * Makes another voter the active controller. The current one stays if the other does not take over within an election timeout.
   * @throws VltavaError VOTER_NOT_FOUND, VOTER_NOT_READY if it is unresponsive, sidelined or lagging, ELECTION_NOT_NEEDED if it was
   * already the active controller, REQUEST_TIMED_OUT, INVALID_ARGUMENT
   */
  async transferController(options: TransferOptions): Promise<void> {
    const method = 'quorum.transferController'
    const { nodeId, ...rest } = requireObject(options, method)
    requireNonNegativeInteger(nodeId, `${method}: the node`)
    await startCall(this.#context, rest, method).run((call) =>
      call.exchange(CONTROLLER, ({ send, isRetry }) =>
        send(transferController, { nodeId }).catch((thrown: unknown) => {
          // On a retry, ELECTION_NOT_NEEDED means that an earlier attempt transferred the leadership.
          if (!(isRetry && toVltavaError(thrown).code === 'ELECTION_NOT_NEEDED')) throw thrown
        }),
      ),
    )
  }

  async #changeVoters(
    method: string,
    options: VoterOptions,
    api: typeof addVoter,
    alreadyDoneError: ErrorName,
  ): Promise<readonly NodeId[]> {
    const { nodeId, directoryId = null, ...rest } = requireObject(options, method)
    requireNonNegativeInteger(nodeId, `${method}: the node`)
    checkDirectoryId(directoryId, method)
    return await startCall(this.#context, rest, method).run(async (call) => {
      const { voters } = await call.send(api, { nodeId, directoryId }, CONTROLLER)
      return voters.map((voter) => voter.nodeId)
    }, alreadyDoneError)
  }
}

/** The wire schema allows null in three fields that every controller fills. */
export function toQuorumDescription(response: ResponseOf<typeof describeQuorum>): QuorumDescription {
  const { heldBackBy, nonVoters, isFinalized } = response
  return {
    ...response,
    heldBackBy: heldBackBy ?? [],
    nonVoters: nonVoters ?? [],
    isFinalized: isFinalized ?? true,
  }
}

function checkDirectoryId(directoryId: unknown, method: string): void {
  if (directoryId === null || (typeof directoryId === 'string' && /^[A-Za-z0-9_-]{22}$/.test(directoryId)))
    return
  throw new VltavaError(
    'INVALID_ARGUMENT',
    `${method}: the directory must be 22 characters of base64url, as meta.json and describe show it, got ${showValue(directoryId)}.`,
  )
}
