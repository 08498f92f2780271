// One Raft node as a synchronous state machine without I/O. Inputs are messages, time, connection events and completed writes. Outputs are
// Ready values: batches of state to persist, messages to send and entries to apply. The Raft driver, which owns the disk and the network,
// executes them.
//
// The hard state is the current term and the vote cast in it. A learner is a node that follows the log without a vote.
import { assert } from '../../base/assert.ts'
import { validateConfig } from './config.ts'
import { followerStatuses, resetProgress, sendJoinRequests } from './followers.ts'
import type { ReceivedMessage } from './messages.ts'
import { changeVoters, propose, type VoterProposal } from './propose.ts'
import { RaftLog } from './raft-log.ts'
import { RaftState, type RaftStateOptions } from './raft-state.ts'
import { beginReadIndexHeartbeats, replicate } from './replicate.ts'
import { advanceCommit, confirmReads, tickLeader } from './step-leader.ts'
import { stepMessage } from './step-message.ts'
import { advanceLeaderTransfer, resignLeadership, startLeaderTransfer } from './transfer.ts'
import { recordVote, startPreVote } from './transitions.ts'
import type * as types from './types.ts'
import type { Entry, PersistToken, ProposeResult, Ready, Role, Snapshot } from './types.ts'
import type { VoterSet } from './voter-history.ts'

export interface RaftNodeOptions extends Omit<RaftStateOptions, 'bootstrapNodeIds' | 'log'> {
  /** Additional nodes to send join requests to, in case all known voters are gone. */
  readonly bootstrapNodeIds?: readonly number[]
  /** The latest recovered snapshot, if any, already loaded by the state machine. */
  readonly snapshot?: Snapshot | null
  /** The recovered log after the snapshot, or from index 1 without a snapshot. */
  readonly entries: readonly Entry[]
  /** An index of that log that is known to be committed. */
  readonly commitIndex?: number
}

/**
 * After each call that takes `nowMs`, call ready() until it returns null and process each Ready. `nowMs` is monotonic time;
 * values lower than an earlier one are ignored.
 */
export class RaftNode {
  readonly #raft: RaftState
  #lastReadId = 0

  /** Throws for an invalid config or inconsistent recovered state, such as a log with a higher term than the hard state. */
  constructor(options: RaftNodeOptions) {
    const { hardState } = options
    validateConfig(options.config)
    const log = new RaftLog(options.entries, options.snapshot ?? null)
    assert(
      log.last.term <= hardState.term,
      `raft: the log ends in term ${log.last.term} but the stored term is ${hardState.term}: was the vote lost?`,
    )
    log.commitTo(options.commitIndex ?? 0)
    this.#raft = new RaftState({ ...options, bootstrapNodeIds: options.bootstrapNodeIds ?? [], log })
    // A sole voter campaigns immediately, and a learner sends its join requests immediately.
    if (this.#raft.voters.length === 1 || !this.#raft.isVoter) this.#raft.electionDueMs = options.nowMs
  }

  get role(): Role {
    return this.#raft.roleState.role
  }

  /** The current term; may not be durable yet. */
  get term(): number {
    return this.#raft.term
  }

  /** The id of the current term's leader, if known. That node may be down. */
  get leader(): number | null {
    return this.#raft.leader
  }

  /** The last index known to be committed. Never decreases. */
  get commitIndex(): number {
    return this.#raft.log.commitIndex
  }

  /** The index of the last entry, durable or not; 0 if the log is empty. */
  get lastIndex(): number {
    return this.#raft.log.last.index
  }

  /** The index of the first retained entry; lastIndex + 1 if there is none. */
  get firstIndex(): number {
    return this.#raft.log.idBeforeFirstEntry.index + 1
  }

  /** The last log index that the snapshot covers; 0 without a snapshot. */
  get snapshotIndex(): number {
    return this.#raft.log.snapshot?.index ?? 0
  }

  /** Whether this node is the leader and has applied an entry of its own term, and thus every earlier committed entry. */
  get leaderReady(): boolean {
    const { roleState, log } = this.#raft
    return roleState.role === 'leader' && log.appliedIndex >= roleState.termStartIndex
  }

  /**
   * Whether this node has a leader, has applied an entry of the current term, and has applied all that was committed when the first append
   * after its start arrived.
   */
  get isCaughtUp(): boolean {
    const { leader, log, term, firstLeaderCommitIndex } = this.#raft
    return (
      leader !== null && log.appliedIndex >= firstLeaderCommitIndex && log.termAt(log.appliedIndex) === term
    )
  }

  get voterSet(): VoterSet {
    return this.#raft.voterSet
  }

  get isVoter(): boolean {
    return this.#raft.isVoter
  }

  get leaderTransferTarget(): number | null {
    const { roleState } = this.#raft
    return roleState.role === 'leader' ? (roleState.leaderTransfer?.to ?? null) : null
  }

  /** The replication status of each follower; empty on a non-leader. */
  get followers(): readonly types.FollowerStatus[] {
    return this.role === 'leader' ? followerStatuses(this.#raft) : []
  }

  entriesAfter(index: number): readonly Entry[] {
    return this.#raft.log.entriesAfter(index)
  }

  /**
   * Handles a decoded message from an authenticated sender. Tolerates delayed, duplicated and reordered messages, and ignores
   * those addressed to other nodes.
   * @throws AssertionError if the sender contradicts committed entries, or a term has two leaders. Continuing would destroy data,
   * so the node must not be used afterwards.
   */
  step(message: ReceivedMessage, nowMs: number): void {
    const raft = this.#advanceTimeTo(nowMs)
    if (message.to !== raft.id || message.from === raft.id) return
    stepMessage(raft, message)
  }

  /** When `tick` is next due; any call may change it. Infinity while a non-leader's hard state is being persisted. */
  get nextTickDueMs(): number {
    const { roleState, electionDueMs, hardStateIsDurable } = this.#raft
    if (roleState.role === 'leader') return roleState.heartbeatDueMs
    return hardStateIsDurable ? electionDueMs : Number.POSITIVE_INFINITY
  }

  /**
   * Runs the timers: starts elections, sends heartbeats, steps down without a quorum. Early calls are harmless. After an event
   * loop stall, handle queued messages first.
   */
  tick(nowMs: number): void {
    const raft = this.#advanceTimeTo(nowMs)
    if (this.role === 'leader') {
      tickLeader(raft)
    } else if (raft.nowMs >= raft.electionDueMs && raft.hardStateIsDurable) {
      // Vote requests are sent only after the hard state is fsynced, so campaigns must not time out before that.
      if (!raft.isVoter) sendJoinRequests(raft)
      if (raft.mayCampaign) {
        startPreVote(raft)
      } else {
        raft.leader = null
        raft.resetElectionTimer()
      }
    }
  }

  /**
   * Appends an entry if this node is the leader. It is committed once `Ready.committed` contains its index with the same term; a
   * different term means that it was lost.
   * @param data at most config.entryMaxBytes (asserted); must not be modified afterwards
   */
  propose(data: Uint8Array, nowMs: number): ProposeResult {
    return propose(this.#advanceTimeTo(nowMs), { data })
  }

  /**
   * Proposes adding or removing a voter. The change takes effect immediately and is complete once its entry is committed (see
   * propose). A leader that removes itself stays leader until then.
   */
  changeVoters(proposal: VoterProposal, nowMs: number): types.VoterChangeResult {
    return changeVoters(this.#advanceTimeTo(nowMs), proposal)
  }

  /** Transfers leadership once the voter has caught up, or aborts after an election timeout. Proposals are rejected meanwhile. */
  transferLeadership(to: number, nowMs: number): types.LeaderTransferResult {
    return startLeaderTransfer(this.#advanceTimeTo(nowMs), to)
  }

  /** Requests a linearizable read. Serve it once `Ready.reads` contains the returned id. */
  readIndex(nowMs: number): types.ReadIndexResult {
    const raft = this.#advanceTimeTo(nowMs)
    if (raft.roleState.role !== 'leader') return { kind: 'not-leader', leader: raft.leader }
    const { reads } = raft.roleState
    if (reads.isFull) return { kind: 'overloaded' }
    this.#lastReadId += 1
    reads.add(this.#lastReadId)
    return { kind: 'accepted', read: this.#lastReadId }
  }

  /** A follower that lost its leader campaigns immediately; a leader probes the disconnected follower again. */
  onPeerDisconnected(peer: number, nowMs: number): void {
    const raft = this.#advanceTimeTo(nowMs)
    if (raft.roleState.role === 'leader') {
      raft.roleState.followers.get(peer)?.onPeerDisconnected()
    } else if (raft.leader === peer) {
      raft.leader = null
      // Retry elections quickly for one election timeout. Voters refuse candidates for that long after they last heard from the leader.
      // Afterwards the normal timer is enough.
      raft.fastElectionRetryUntilMs = raft.nowMs + raft.config.electionTimeoutMs
      if (raft.mayCampaign) startPreVote(raft)
      else raft.scheduleFastElectionRetry()
    }
  }

  /** A restarted peer may have come back on an old copy of its disk, so a leader forgets what that peer has acknowledged. */
  onPeerRestarted(peer: number, nowMs: number): void {
    this.#advanceTimeTo(nowMs)
    this.#ifLeader((raft) => resetProgress(raft, peer))
  }

  /**
   * Without a known leader, a new connection may mean that a majority just became reachable, so start a pre-vote early. Voters
   * reject it if a leader is alive.
   */
  onPeerConnected(peer: number, nowMs: number): void {
    const raft = this.#advanceTimeTo(nowMs)
    if (raft.leader !== null) return
    // The peer may be the leader, so a learner sends its join requests now.
    if (!raft.isVoter) raft.electionDueMs = raft.nowMs
    if (raft.peers.includes(peer)) this.campaignSoon(nowMs)
  }

  /** Call when an election may have become possible. Does nothing while there is a leader or an election. */
  campaignSoon(nowMs: number): void {
    const raft = this.#advanceTimeTo(nowMs)
    const { role } = raft.roleState
    if (raft.leader !== null || !raft.isVoter) return
    if (role !== 'follower' && role !== 'pre-candidate') return
    raft.fastElectionRetryUntilMs = raft.nowMs + raft.config.electionTimeoutMs
    raft.scheduleFastElectionRetry()
  }

  /**
   * Steps down as leader (on shutdown or a stalled disk) and tells the most up-to-date voter to campaign. This node then waits a
   * full election timeout before campaigning. No-op in other roles.
   */
  resign(nowMs: number): void {
    this.#advanceTimeTo(nowMs)
    this.#ifLeader(resignLeadership)
  }

  /** Returns the new work since the last call; null if there is none. */
  ready(): Ready | null {
    const raft = this.#raft
    this.#ifLeader((leading) => {
      replicate(leading)
      advanceLeaderTransfer(leading)
      beginReadIndexHeartbeats(leading)
      confirmReads(leading)
    })
    const hardState = raft.takeHardState()
    const snapshot = raft.log.takeUnwrittenSnapshot()
    const entries = raft.log.takeUnwrittenEntries()
    const { messages, messagesAfterPersist } = raft.takeMessages()
    const restored = raft.log.takeSnapshotToApply()
    const committed = raft.log.takeCommitted()
    const { roleState } = raft
    const reads = roleState.role === 'leader' ? roleState.reads.takeServableReads(raft.log.appliedIndex) : []
    const mustPersist = hardState !== null || snapshot !== null || entries.length > 0
    const hasWork =
      messages.length + messagesAfterPersist.length + committed.length + reads.length > 0 || restored !== null
    if (!mustPersist && !hasWork) return null
    const persistToken = mustPersist ? this.#persistToken() : null
    return {
      hardState,
      snapshot,
      entries,
      messages,
      messagesAfterPersist,
      restored,
      committed,
      reads,
      persistToken,
    }
  }

  /**
   * Reports that a Ready and all earlier ones are durable. Reports from earlier terms are ignored: their entries may have been
   * overwritten and then appended again by a write that is still in flight (the ABA problem).
   */
  onPersisted(token: PersistToken, nowMs: number): void {
    const raft = this.#advanceTimeTo(nowMs)
    assert(token.term <= raft.term, `raft: term ${token.term} cannot be durable before it began`)
    if (token.term < raft.term) return
    const wasVoting = raft.votedFor !== null && !raft.hardStateIsDurable
    raft.durableHardState = { term: token.term, votedFor: token.votedFor }
    raft.log.persistedTo({ index: token.lastIndex, term: token.lastTerm })
    if (this.role === 'leader') {
      advanceCommit(raft)
    } else if (this.role === 'candidate') {
      // Restart the election timer: the vote requests waited for this write and are sent only now.
      raft.resetElectionTimer()
      recordVote(raft, { voter: raft.id, granted: true })
    }
    // If storing this node's vote was slow, the other voters' disks may be slow too. So the next campaign is delayed until their votes can
    // have arrived.
    if (wasVoting && raft.leader === null) raft.waitForSlowVotes()
  }

  /**
   * Records a durable local snapshot of applied entries and compacts the log, retaining config.trailingEntries.
   * @returns the index up to which the stored log may be deleted
   */
  compact(snapshot: Snapshot): number {
    const { log, config } = this.#raft
    log.compact(snapshot, config.trailingEntries)
    return log.idBeforeFirstEntry.index
  }

  #advanceTimeTo(nowMs: number): RaftState {
    this.#raft.nowMs = Math.max(this.#raft.nowMs, nowMs)
    return this.#raft
  }

  #ifLeader(act: (raft: RaftState) => void): void {
    if (this.role === 'leader') act(this.#raft)
  }

  /** Identifies the state that a write makes durable, including the end of the whole log, not only of the new entries. */
  #persistToken(): PersistToken {
    const { term, votedFor, log } = this.#raft
    return { term, votedFor, lastIndex: log.last.index, lastTerm: log.last.term }
  }
}
