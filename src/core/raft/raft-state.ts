// The mutable state of a Raft node, including the election timer and the rule for which messages must wait for an fsync. The hard state is
// the current term and the vote cast in it, which must survive a crash. A learner is a node that follows the log without a vote.
import { assert } from '../../base/assert.ts'
import type { Random } from '../../base/random.ts'
import type { RaftConfig } from './config.ts'
import type { Message, ReceivedMessageOf, VoterKey } from './messages.ts'
import type { Progress } from './progress.ts'
import type { RaftLog } from './raft-log.ts'
import type { ReadQueue } from './read-queue.ts'
import type { EntryId, HardState } from './types.ts'
import { createVoterSet, type VoterSet } from './voter-history.ts'

export interface Leadership {
  readonly role: 'leader'
  /** The other voters and the learners, by node id. */
  readonly followers: Map<number, Progress>
  /** The index of this term's no-op entry. Once it is committed, so are all earlier entries. */
  readonly termStartIndex: number
  /** When the last periodic heartbeats were sent. */
  heartbeatSentMs: number
  heartbeatDueMs: number
  uncommittedBytes: number
  readonly learnerCatchUpTarget: LearnerCatchUpTarget
  /** The leadership transfer in progress; proposals are rejected meanwhile. */
  leaderTransfer: LeaderTransfer | null
  readonly reads: ReadQueue
}

/** A learner is caught up once its log reaches `targetIndex`, the leader's last index as of one to two election timeouts ago. */
interface LearnerCatchUpTarget {
  targetIndex: number
  nextTargetIndex: number
  /** When `nextTargetIndex` replaces `targetIndex`. */
  advanceAtMs: number
}

interface LeaderTransfer {
  readonly to: number
  readonly deadlineMs: number
  timeoutNowSent: boolean
}

/** Bounds the delay of an election after a disk was stuck once. */
const SLOW_VOTE_WAIT_MAX_MS = 20_000

export type RoleState =
  | { readonly role: 'follower' }
  | {
      readonly role: 'pre-candidate'
      readonly votes: Map<number, boolean>
      /**
       * The votes of this node's election in the current term, if that timed out undecided. A late vote can still win that election,
       * because a pre-vote changes neither the term nor this node's vote.
       */
      readonly electionVotes: Map<number, boolean> | null
    }
  | { readonly role: 'candidate'; readonly votes: Map<number, boolean> }
  | Leadership

export interface IncomingSnapshot {
  /** The term of the leader that sends the snapshot. Another leader may serialize the same state differently. */
  readonly leaderTerm: number
  readonly index: number
  readonly sizeBytes: number
  readonly chunks: Uint8Array[]
  receivedBytes: number
}

export interface RaftStateOptions {
  readonly id: number
  readonly directoryId: string
  /**
   * The initial voters of the cluster (at least one, no duplicates); later changes are in the log. A node whose id and directory
   * id are not in the voter set is a learner.
   */
  readonly voters: readonly VoterKey[]
  readonly bootstrapNodeIds: readonly number[]
  /** The recovered hard state; term 0 and no vote for a new node. */
  readonly hardState: HardState
  readonly log: RaftLog
  readonly config: RaftConfig
  readonly random: Random
  readonly nowMs: number
  /**
   * A further condition that a candidate must meet, given the end of its log. This node applies it before it supports another candidate,
   * and to itself when it has won a pre-vote. Default: none.
   */
  readonly mayLead?: (candidate: number, last: EntryId) => boolean
}

export class RaftState {
  readonly id: number
  readonly directoryId: string
  /** Nodes that a learner sends join requests to, in addition to the known voters. */
  readonly bootstrapNodeIds: readonly number[]
  readonly #initialVoters: VoterSet
  readonly config: RaftConfig
  readonly log: RaftLog
  readonly mayLead: NonNullable<RaftStateOptions['mayLead']>
  readonly #random: Random

  /** The latest monotonic time passed to the Raft node; never decreases. */
  nowMs: number
  term: number
  votedFor: number | null
  roleState: RoleState = { role: 'follower' }
  /** The known leader of this term; null if unknown or probably dead. */
  leader: number | null = null
  leaderHeardAtMs = 0
  /**
   * The leader's commit index in the first append since this node started; 0 before that. The node counts as caught up only once it has
   * applied that much.
   */
  firstLeaderCommitIndex = 0
  electionDueMs: number
  /** Until this time a failed campaign is retried quickly, because a connection event suggested that there is no leader. */
  fastElectionRetryUntilMs = Number.NEGATIVE_INFINITY
  incomingSnapshot: IncomingSnapshot | null = null
  durableHardState: HardState
  /** The hard state last handed to storage; possibly not durable yet. */
  #writtenHardState: HardState
  #messages: Message[] = []
  #messagesAfterPersist: Message[] = []
  #hardStateTakenAtMs = 0

  constructor(options: RaftStateOptions) {
    this.id = options.id
    this.directoryId = options.directoryId
    this.bootstrapNodeIds = options.bootstrapNodeIds
    this.#initialVoters = createVoterSet(0, options.voters)
    this.config = options.config
    this.log = options.log
    this.mayLead = options.mayLead ?? (() => true)
    this.#random = options.random
    this.nowMs = options.nowMs
    this.term = options.hardState.term
    this.votedFor = options.hardState.votedFor
    this.durableHardState = options.hardState
    this.#writtenHardState = options.hardState
    this.electionDueMs = 0
    this.resetElectionTimer()
  }

  /** The latest voter set in the log, committed or not (RAFT-22). */
  get voterSet(): VoterSet {
    return this.log.voterSet ?? this.#initialVoters
  }

  get voters(): readonly number[] {
    return this.voterSet.ids
  }

  get isVoter(): boolean {
    return includesVoter(this.voterSet, this)
  }

  /**
   * Whether an uncommitted entry removes this node from the voters. It still campaigns, without counting its own vote, since it
   * may be the only node with entries that the others need (RAFT-25).
   */
  get isBeingRemoved(): boolean {
    if (this.isVoter || this.voterSet.index <= this.log.commitIndex) return false
    return includesVoter(this.log.previousVoterSet ?? this.#initialVoters, this)
  }

  /** Whether both the node id and the directory id of the sender belong to a voter (RAFT-23). */
  isFromVoter(message: ReceivedMessageOf<'vote-response' | 'pre-vote-response'>): boolean {
    return includesVoter(this.voterSet, { id: message.from, directoryId: message.directoryId })
  }

  /**
   * A node must not campaign while installing a snapshot, since its log is then ahead of its disk (RAFT-18). It may campaign with
   * an uncommitted voter change, since possibly only the nodes that have the change can commit it.
   */
  get mayCampaign(): boolean {
    return (this.isVoter || this.isBeingRemoved) && !this.log.isInstallingSnapshot
  }

  get peers(): readonly number[] {
    return this.voters.filter((voter) => voter !== this.id)
  }

  get leadership(): Leadership {
    assert(this.roleState.role === 'leader', 'raft: only a leader has followers')
    return this.roleState
  }

  get hardStateIsDurable(): boolean {
    return this.durableHardState.term === this.term && this.durableHardState.votedFor === this.votedFor
  }

  /**
   * Picks a new random election timeout. Called only on a message from the leader, a granted vote, a campaign or stepping down,
   * so that a lagging candidate's repeated requests cannot postpone elections.
   */
  resetElectionTimer(): void {
    const { electionTimeoutMs } = this.config
    this.electionDueMs = this.nowMs + electionTimeoutMs + this.#random.below(electionTimeoutMs)
  }

  /**
   * Call when this node's vote has become durable. If that write took long, those of the other voters probably do too. So the next campaign
   * is delayed, because one that began before their votes arrive would start another term without a winner.
   */
  waitForSlowVotes(): void {
    const writeMs = this.nowMs - this.#hardStateTakenAtMs
    if (writeMs < this.config.electionTimeoutMs / 2) return
    this.resetElectionTimer()
    // A voter may have to finish another write first.
    this.electionDueMs += Math.min(2 * writeMs, SLOW_VOTE_WAIT_MAX_MS)
  }

  /**
   * Shortens the election timer just after a connection event suggested that there is no leader. A campaign can then fail merely
   * because other voters notice the loss milliseconds later or campaign simultaneously, so it is worth retrying soon.
   */
  scheduleFastElectionRetry(): void {
    if (this.nowMs >= this.fastElectionRetryUntilMs) return
    const { fastRetryMinMs, fastRetryMaxMs } = this.config
    const delayMs = fastRetryMinMs + this.#random.below(fastRetryMaxMs - fastRetryMinMs + 1)
    this.electionDueMs = Math.min(this.electionDueMs, this.nowMs + delayMs)
  }

  heardFromLeader(leader: number): void {
    assert(
      this.leader === null || this.leader === leader,
      `raft: nodes ${this.leader} and ${leader} both lead term ${this.term}`,
    )
    this.leader = leader
    this.leaderHeardAtMs = this.nowMs
    this.fastElectionRetryUntilMs = Number.NEGATIVE_INFINITY
    this.resetElectionTimer()
  }

  /**
   * Queues a message. It is held until the next fsync if it acknowledges non-durable entries, or if the hard state is not
   * durable: after a crash the node could otherwise vote twice, or win the same term twice.
   */
  send(message: Message): void {
    const acknowledgedIndex =
      message.type === 'append-response' && message.conflict === null ? message.index : 0
    if (this.hardStateIsDurable && acknowledgedIndex <= this.log.durableIndex) this.#messages.push(message)
    else this.#messagesAfterPersist.push(message)
  }

  takeMessages(): { messages: readonly Message[]; messagesAfterPersist: readonly Message[] } {
    const taken = { messages: this.#messages, messagesAfterPersist: this.#messagesAfterPersist }
    this.#messages = []
    this.#messagesAfterPersist = []
    return taken
  }

  /** The hard state, if it changed since the last call; else null. */
  takeHardState(): HardState | null {
    const { term, votedFor } = this
    if (this.#writtenHardState.term === term && this.#writtenHardState.votedFor === votedFor) return null
    this.#writtenHardState = { term, votedFor }
    this.#hardStateTakenAtMs = this.nowMs
    return this.#writtenHardState
  }
}

function includesVoter({ voters }: VoterSet, node: VoterKey): boolean {
  return voters.some(({ id, directoryId }) => id === node.id && directoryId === node.directoryId)
}
