// The face of the Raft core toward its driver, which owns the disk and the network (etcd: RawNode). A `RaftNode` is synchronous and does no
// I/O. Its inputs are messages, time, connection events and completed writes, to which it applies the rules of raft.ts.
//
// The node hands out its work in batches, each a `Ready`. The driver writes them to the disk, sends their messages, applies their committed
// entries, and reports what has become durable. The *hard state* is the current term and the vote cast in it. A *learner* is a node that
// follows the log without a vote.
import { assert } from '../../base/assert.ts'
import type { Entry, Message, ReceivedMessage } from './messages.ts'
import {
  advanceCommit,
  advanceLeaderTransfer,
  beginReadIndexHeartbeats,
  changeVoters,
  confirmReads,
  type FollowerStatus,
  followerStatuses,
  type HardState,
  type LeaderTransferResult,
  type NotLeader,
  type ProposeResult,
  propose,
  type RaftOptions,
  RaftState,
  type RoleState,
  recordVote,
  replicate,
  resetProgress,
  resignLeadership,
  sendJoinRequests,
  startLeaderTransfer,
  startPreVote,
  stepMessage,
  tickLeader,
  type VoterChange,
  type VoterChangeResult,
} from './raft.ts'
import type { Snapshot, VoterSet } from './raft-log.ts'

/** Identifies the state that a Ready persists. The driver passes it to RaftNode.onPersisted once that state is durable. */
export interface PersistToken extends HardState {
  readonly lastIndex: number
  readonly lastTerm: number
}

/** A batch of work for the driver. Several Readys may be in flight, but they must become durable in order. */
export interface Ready {
  /**
   * Set if the term or vote changed. Persist it before or together with `entries`: a node refuses to start if its log has a
   * higher term than its hard state, which is indistinguishable from a lost vote.
   */
  readonly hardState: HardState | null
  /**
   * A snapshot from the leader, which replaces the whole stored log. Persist it before `entries`. A crash must leave either the
   * old log or the snapshot, never a log with a gap.
   */
  readonly snapshot: Snapshot | null
  /** Entries to persist. If the first index is already stored, truncate the stored log from there first. */
  readonly entries: readonly Entry[]
  /** Messages to send immediately, so that the leader replicates in parallel with its own write. */
  readonly messages: readonly Message[]
  /** Messages to send once this Ready and all earlier ones are durable. */
  readonly messagesAfterPersist: readonly Message[]
  /** A durable snapshot that replaces the whole state before `committed` is applied. */
  readonly restored: Snapshot | null
  /** Committed, locally durable entries to apply in order. Each is returned once per process lifetime. */
  readonly committed: readonly Entry[]
  /** Ids from readIndex() that can be served after applying `committed`. Reads pending when leadership ends are dropped. */
  readonly reads: readonly number[]
  /** Pass to RaftNode.onPersisted once the data is durable; null if there is nothing to persist. */
  readonly persistToken: PersistToken | null
}

/** `accepted`: `Ready.reads` will contain the id, unless leadership is lost. `overloaded`: too many pending reads. */
export type ReadIndexResult =
  | { readonly kind: 'accepted'; readonly read: number }
  | NotLeader
  | { readonly kind: 'overloaded' }

/**
 * After each call that takes `nowMs`, call ready() until it returns null and process each Ready. `nowMs` is monotonic time;
 * values lower than an earlier one are ignored.
 */
export class RaftNode {
  readonly #raft: RaftState
  #lastReadId = 0

  /** Throws for an invalid config or inconsistent recovered state, such as a log with a higher term than the hard state. */
  constructor(options: RaftOptions) {
    this.#raft = new RaftState(options)
    // A sole voter campaigns immediately, and a learner sends its join requests immediately.
    if (this.#raft.voters.length === 1 || !this.#raft.isVoter) this.#raft.electionDueMs = options.nowMs
  }

  get role(): RoleState['role'] {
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
  get followers(): readonly FollowerStatus[] {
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
    return propose(this.#advanceTimeTo(nowMs), data)
  }

  /**
   * Proposes adding or removing a voter. The change takes effect immediately and is complete once its entry is committed (see
   * propose). A leader that removes itself stays leader until then.
   */
  changeVoters(change: VoterChange, data: Uint8Array, nowMs: number): VoterChangeResult {
    return changeVoters(this.#advanceTimeTo(nowMs), change, data)
  }

  /** Transfers leadership once the voter has caught up, or aborts after an election timeout. Proposals are rejected meanwhile. */
  transferLeadership(to: number, nowMs: number): LeaderTransferResult {
    return startLeaderTransfer(this.#advanceTimeTo(nowMs), to)
  }

  /** Requests a linearizable read. Serve it once `Ready.reads` contains the returned id. */
  readIndex(nowMs: number): ReadIndexResult {
    const raft = this.#advanceTimeTo(nowMs)
    if (raft.roleState.role !== 'leader') return { kind: 'not-leader', leader: raft.leader }
    const { reads } = raft.roleState
    if (reads.isFull) return { kind: 'overloaded' }
    this.#lastReadId += 1
    reads.add(this.#lastReadId)
    return { kind: 'accepted', read: this.#lastReadId }
  }

  /** A follower that lost its leader campaigns immediately, if it may; a leader probes the disconnected follower again. */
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
    const raft = this.#advanceTimeTo(nowMs)
    if (this.role === 'leader') resetProgress(raft, peer)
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

  /**
   * Call when an election may have become possible. It shortens the election timer of a voter that knows no leader, also during a pre-vote.
   * A candidate keeps its timer.
   */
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
    const raft = this.#advanceTimeTo(nowMs)
    if (this.role === 'leader') resignLeadership(raft)
  }

  /** Returns the new work since the last call; null if there is none. */
  ready(): Ready | null {
    const raft = this.#raft
    if (this.role === 'leader') {
      replicate(raft)
      advanceLeaderTransfer(raft)
      beginReadIndexHeartbeats(raft)
      confirmReads(raft)
    }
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
      recordVote(raft, raft.id, true)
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

  /** Identifies the state that a write makes durable, including the end of the whole log, not only of the new entries. */
  #persistToken(): PersistToken {
    const { term, votedFor, log } = this.#raft
    return { term, votedFor, lastIndex: log.last.index, lastTerm: log.last.term }
  }
}
