// biome-ignore-all lint/style/noExcessiveLinesPerFile: the rules of Raft are one state machine, and depend on each other
// The Raft state machine: the state of one node, and the rules by which messages and time change it. `RaftNode` in raft-node.ts feeds it,
// and collects what it has to persist and send. After the state, the sections are: messages and terms, elections, following, leading, voter
// changes, leadership transfer, the leader's followers, and majorities.
//
// A *learner* is a node that follows the log without a vote. A node is identified by its id together with the id of its data directory.
// With a new disk, it has lost its log and its vote, so it does not count as the same follower or voter.
import { assert, unreachable } from '../../base/assert.ts'
import { concatBytes } from '../../base/bytes.ts'
import { untilNextTickMs } from '../../base/clock.ts'
import type { Random } from '../../base/random.ts'
import { type RaftConfig, validateConfig } from './config.ts'
import { type Leadership, Progress, ReadQueue } from './leader-state.ts'
import {
  type Entry,
  type Message,
  type MessageOf,
  type ReceivedMessage,
  type ReceivedMessageOf,
  VOTERS_ABSOLUTE_MAX,
  type VoterKey,
} from './messages.ts'
import {
  createVoterSet,
  type EntryId,
  entryBytes,
  RaftLog,
  type Snapshot,
  type VoterSet,
} from './raft-log.ts'

/** Bounds the delay of an election after a disk was stuck once. */
const SLOW_VOTE_WAIT_MAX_MS = 20_000
/** The leader steps down after this many election timeouts without responses from a majority (CheckQuorum). */
const CHECK_QUORUM_ELECTION_TIMEOUTS = 1.5
/** Learners beyond this limit are ignored and keep retrying. */
export const LEARNERS_MAX = 16
/** The leader drops a learner that has not responded for this many election timeouts. */
const LEARNER_EXPIRY_ELECTION_TIMEOUTS = 10

/** The latest term and the vote cast in it, which must survive a crash. A new node starts with 0 and null. */
export interface HardState {
  readonly term: number
  readonly votedFor: number | null
}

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

interface IncomingSnapshot {
  /** The term of the leader that sends the snapshot. Another leader may serialize the same state differently. */
  readonly leaderTerm: number
  readonly index: number
  readonly sizeBytes: number
  readonly chunks: Uint8Array[]
  receivedBytes: number
}

export interface RaftOptions {
  readonly id: number
  readonly directoryId: string
  /**
   * The initial voters of the cluster (at least one, no duplicates); later changes are in the log. A node whose id and directory
   * id are not in the voter set is a learner.
   */
  readonly voters: readonly VoterKey[]
  /** Additional nodes to send join requests to, in case all known voters are gone. */
  readonly bootstrapNodeIds?: readonly number[]
  /** The recovered hard state; term 0 and no vote for a new node. */
  readonly hardState: HardState
  /** The latest recovered snapshot, if any, already loaded by the state machine. */
  readonly snapshot?: Snapshot | null
  /** The recovered log after the snapshot, or from index 1 without a snapshot. */
  readonly entries: readonly Entry[]
  /** An index of that log that is known to be committed. */
  readonly commitIndex?: number
  readonly config: RaftConfig
  readonly random: Random
  readonly nowMs: number
  /**
   * A further condition that a candidate must meet, given the end of its log. This node applies it before it supports another candidate,
   * and to itself when it has won a pre-vote. Default: none.
   */
  readonly mayLead?: (candidate: number, last: EntryId) => boolean
}

/** The mutable state of a node, including the election timer and the rule for which messages must wait for an fsync. */
export class RaftState {
  readonly id: number
  readonly directoryId: string
  /** Nodes that a learner sends join requests to, in addition to the known voters. */
  readonly bootstrapNodeIds: readonly number[]
  readonly #initialVoters: VoterSet
  readonly config: RaftConfig
  readonly log: RaftLog
  readonly mayLead: NonNullable<RaftOptions['mayLead']>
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

  constructor(options: RaftOptions) {
    const { hardState } = options
    validateConfig(options.config)
    this.log = new RaftLog(options.entries, options.snapshot ?? null)
    assert(
      this.log.last.term <= hardState.term,
      `raft: the log ends in term ${this.log.last.term} but the stored term is ${hardState.term}: was the vote lost?`,
    )
    this.log.commitTo(options.commitIndex ?? 0)
    this.id = options.id
    this.directoryId = options.directoryId
    this.bootstrapNodeIds = options.bootstrapNodeIds ?? []
    this.#initialVoters = createVoterSet(0, options.voters)
    this.config = options.config
    this.mayLead = options.mayLead ?? (() => true)
    this.#random = options.random
    this.nowMs = options.nowMs
    this.term = hardState.term
    this.votedFor = hardState.votedFor
    this.durableHardState = hardState
    this.#writtenHardState = hardState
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
   * Picks a new random election timeout. Refusing a vote must not do that, or a lagging candidate's repeated requests could postpone
   * elections.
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

// --- Messages and terms ---
// To "step" is to apply one message to the state. After the rules for terms, a message goes to the handler for its type and for this node's
// role.

type TermCheckedMessage = Exclude<ReceivedMessage, ReceivedMessageOf<'pre-vote' | 'vote' | 'join'>>

export function stepMessage(raft: RaftState, message: ReceivedMessage): void {
  // Vote requests have their own term handling.
  if (message.type === 'pre-vote') handlePreVote(raft, message)
  else if (message.type === 'vote') handleVote(raft, message)
  else {
    if (message.term > raft.term)
      becomeFollower(raft, message.term, isLeaderMessage(message) ? message.from : null)
    if (message.type === 'join') {
      // Accept a learner's join request of any term, because it may not know the current one.
      if (raft.roleState.role === 'leader') onLearnerJoinRequest(raft, message)
    } else if (message.term < raft.term) stepStaleTerm(raft, message)
    else stepCurrentTerm(raft, message)
  }
}

function stepStaleTerm(raft: RaftState, message: TermCheckedMessage): void {
  if (isLeaderMessage(message)) {
    // The sender is a stale leader whose followers will not vote for this node while they hear from it. Responding with the newer
    // term makes it step down; otherwise this node could never rejoin.
    raft.send({ type: 'heartbeat-response', from: raft.id, to: message.from, term: raft.term, round: 0 })
  } else if (message.type === 'pre-vote-response') {
    // Voters in an older term also respond to pre-votes; campaignTerm identifies the request.
    stepCandidate(raft, message)
  }
}

function stepCurrentTerm(raft: RaftState, message: TermCheckedMessage): void {
  const { role } = raft.roleState
  switch (message.type) {
    case 'append':
    case 'heartbeat':
    case 'snapshot':
      assert(role !== 'leader', `raft: node ${message.from} leads term ${message.term}, as this one does`)
      if (role !== 'follower') becomeFollower(raft, raft.term, message.from)
      raft.heardFromLeader(message.from)
      if (message.type === 'append') onAppend(raft, message)
      else if (message.type === 'heartbeat') onHeartbeat(raft, message)
      else onSnapshotChunk(raft, message)
      break
    case 'timeout-now':
      // A leader sends timeout-now to hand its leadership over. Ignore a delayed one that reaches a candidate or leader.
      if (role === 'follower' && raft.mayCampaign) startElection(raft, { forced: true })
      break
    case 'pre-vote-response':
    case 'vote-response':
      stepCandidate(raft, message)
      break
    case 'append-response':
    case 'heartbeat-response':
    case 'snapshot-response':
      if (role === 'leader') stepLeader(raft, message)
      break
    default:
      unreachable(message)
  }
}

export function isLeaderMessage({ type }: Message): boolean {
  return type === 'append' || type === 'heartbeat' || type === 'snapshot' || type === 'timeout-now'
}

// --- Elections ---
// The roles change from follower to pre-candidate, candidate and leader, and from each back to follower. A pre-candidate asks whether the
// voters would elect it, and starts a real election only if a majority says so. Learners answer such requests too, since a voter change
// that they have not yet seen may have promoted them. A candidate that times out is a pre-candidate again, and a late vote can still make
// it the leader. The target of a leadership transfer skips the pre-vote.
//
// The *leader lease* lasts for one election timeout after a node last heard from its leader. It ends earlier if the connection to that
// leader closes, or if the leader itself campaigns again. During the lease, the node supports no other candidate, except in a leadership
// transfer.

function becomeFollower(raft: RaftState, term: number, leader: number | null): void {
  assert(term >= raft.term, `raft: the term cannot go back from ${raft.term} to ${term}`)
  if (term > raft.term) {
    raft.term = term
    raft.votedFor = null
    raft.leader = null
    raft.incomingSnapshot = null
  }
  // Only a leader has no running election timer; the other roles keep theirs (see resetElectionTimer).
  if (raft.roleState.role === 'leader') {
    raft.leader = null
    raft.resetElectionTimer()
  }
  raft.roleState = { role: 'follower' }
  if (leader !== null) raft.heardFromLeader(leader)
  else raft.scheduleFastElectionRetry()
}

/** A pre-vote changes neither term nor vote, so that a partitioned node cannot depose a healthy leader with a higher term. */
export function startPreVote(raft: RaftState): void {
  assert(raft.mayCampaign, 'raft: only a voter whose log is on its disk campaigns')
  const before = raft.roleState
  // Keep the votes of this node's last election, which has timed out, so that `recordLateVote` can still complete it.
  const electionVotes =
    before.role === 'candidate' ? before.votes : before.role === 'pre-candidate' ? before.electionVotes : null
  raft.roleState = { role: 'pre-candidate', votes: new Map(), electionVotes }
  raft.leader = null
  raft.resetElectionTimer()
  const { id: from, term, log } = raft
  const last = { lastIndex: log.last.index, lastTerm: log.last.term }
  for (const to of raft.peers) {
    raft.send({ type: 'pre-vote', from, to, term, campaignTerm: term + 1, ...last })
  }
  recordVote(raft, from, true)
}

/** A voter normally refuses its vote while it hears from a leader. `forced` is set in a leadership transfer, and lifts that rule. */
function startElection(raft: RaftState, { forced }: { readonly forced: boolean }): void {
  assert(raft.mayCampaign, 'raft: only a voter whose log is on its disk campaigns')
  raft.term += 1
  raft.leader = null
  raft.votedFor = raft.id
  raft.roleState = { role: 'candidate', votes: new Map() }
  raft.resetElectionTimer()
  const { id: from, term, log } = raft
  const last = { lastIndex: log.last.index, lastTerm: log.last.term }
  for (const to of raft.peers) raft.send({ type: 'vote', from, to, term, ...last, forced })
  // RaftNode.onPersisted counts the candidate's own vote once it is durable.
}

/** Counts a vote response, unless it belongs to an earlier term or pre-vote, or comes from a non-voter. */
function stepCandidate(
  raft: RaftState,
  message: ReceivedMessageOf<'pre-vote-response' | 'vote-response'>,
): void {
  const { role } = raft.roleState
  const isCurrent =
    message.type === 'vote-response'
      ? role === 'candidate'
      : role === 'pre-candidate' && message.campaignTerm === raft.term + 1
  if (!raft.isFromVoter(message)) return
  if (isCurrent) recordVote(raft, message.from, message.granted)
  else if (message.type === 'vote-response') recordLateVote(raft, message.from, message.granted)
}

/**
 * Counts the first response of each voter in a pre-vote or an election. A node that wins its pre-vote starts the election, unless
 * `mayLead`, a further condition that the node's owner can set, forbids it.
 */
export function recordVote(raft: RaftState, voter: number, granted: boolean): void {
  const { roleState } = raft
  assert(
    roleState.role === 'pre-candidate' || roleState.role === 'candidate',
    'raft: only a candidate counts votes',
  )
  if (!roleState.votes.has(voter)) roleState.votes.set(voter, granted)
  const outcome = voteOutcome(raft.voters, roleState.votes)
  if (outcome === 'won') {
    if (roleState.role === 'candidate') becomeLeader(raft)
    else if (raft.mayLead(raft.id, raft.log.last)) startElection(raft, { forced: false })
    return
  }
  if (outcome === 'lost') becomeFollower(raft, raft.term, null)
  // Just after the loss of a leader, a voter may refuse merely because it has not noticed that yet. The next try then comes sooner.
  else if (!granted) raft.scheduleFastElectionRetry()
}

/**
 * Counts a vote that arrives after this node's election has timed out. A vote is sent only after an fsync, which may take longer than every
 * election timeout. It still counts during the next pre-vote, because that changes neither the term nor this node's vote.
 */
function recordLateVote(raft: RaftState, voter: number, granted: boolean): void {
  const votes = raft.roleState.role === 'pre-candidate' ? raft.roleState.electionVotes : null
  if (votes === null || votes.has(voter)) return
  votes.set(voter, granted)
  if (voteOutcome(raft.voters, votes) === 'won') becomeLeader(raft)
}

function becomeLeader(raft: RaftState): void {
  const { log, config, nowMs } = raft
  const termStartIndex = log.last.index + 1
  const followers = new Map<number, Progress>()
  for (const { id, directoryId } of raft.voterSet.voters)
    if (id !== raft.id) followers.set(id, newProgress(raft, directoryId))
  log.append({ index: termStartIndex, term: raft.term, data: null })
  raft.roleState = {
    role: 'leader',
    followers,
    termStartIndex,
    heartbeatSentMs: nowMs,
    heartbeatDueMs: nowMs + config.heartbeatIntervalMs,
    uncommittedBytes: log.bytesBetween(log.commitIndex, termStartIndex),
    learnerCatchUpTarget: {
      targetIndex: termStartIndex,
      nextTargetIndex: termStartIndex,
      advanceAtMs: nowMs + config.electionTimeoutMs,
    },
    leaderTransfer: null,
    reads: new ReadQueue(),
  }
  raft.leader = raft.id
  raft.fastElectionRetryUntilMs = Number.NEGATIVE_INFINITY
}

/** Responds whether this node would vote for the sender, without changing term, vote or timer. */
function handlePreVote(raft: RaftState, message: ReceivedMessageOf<'pre-vote'>): void {
  const { from, campaignTerm } = message
  // The sender may have been removed from the voters while unreachable. Replicate to it, or it would campaign forever.
  if (raft.roleState.role === 'leader') addLearner(raft, message)
  clearStaleLeaderLease(raft, from, campaignTerm)
  const granted = campaignTerm > raft.term && !inLeaderLease(raft) && isElectable(raft, message)
  raft.send({ type: 'pre-vote-response', from: raft.id, to: from, term: raft.term, campaignTerm, granted })
}

/**
 * Grants at most one vote per term. During the leader lease, higher-term requests are ignored (the candidate merely cannot reach
 * the leader), unless they are part of a leadership transfer.
 */
function handleVote(raft: RaftState, message: MessageOf<'vote'>): void {
  const { from, term } = message
  clearStaleLeaderLease(raft, from, term)
  if (term > raft.term) {
    if (inLeaderLease(raft) && !message.forced) return
    becomeFollower(raft, term, null)
  }
  const granted =
    term === raft.term &&
    (raft.votedFor === from || (raft.votedFor === null && raft.leader === null)) &&
    isElectable(raft, message)
  if (granted) {
    raft.votedFor = from
    raft.resetElectionTimer()
  }
  raft.send({ type: 'vote-response', from: raft.id, to: from, term: raft.term, granted })
}

/**
 * Whether the candidate's log is at least as up to date as this node's, and the candidate meets the driver's further condition, `mayLead`.
 */
function isElectable(raft: RaftState, message: MessageOf<'pre-vote' | 'vote'>): boolean {
  const last = { index: message.lastIndex, term: message.lastTerm }
  return raft.log.isUpToDate(last) && raft.mayLead(message.from, last)
}

/** Whether this node is the leader, or heard from the leader within the election timeout. */
function inLeaderLease(raft: RaftState): boolean {
  if (raft.roleState.role === 'leader') return true
  return raft.leader !== null && raft.nowMs - raft.leaderHeardAtMs < raft.config.electionTimeoutMs
}

/**
 * A leader that campaigns for a later term has restarted and no longer leads. Clear its lease, or its former followers would
 * reject all candidates for a whole election timeout.
 */
function clearStaleLeaderLease(raft: RaftState, candidate: number, term: number): void {
  if (candidate === raft.leader && term > raft.term) raft.leader = null
}

// --- Following ---
// These handlers get only the messages of the current term's leader.

function onAppend(raft: RaftState, message: MessageOf<'append'>): void {
  const { log } = raft
  raft.firstLeaderCommitIndex ||= message.commitIndex
  const reply = { type: 'append-response', from: raft.id, to: message.from, term: raft.term } as const
  const prev = { index: message.prevIndex, term: message.prevTerm }
  if (prev.index < log.idBeforeFirstEntry.index) {
    // A delayed append. Entries covered by the snapshot are committed, so they match the leader's.
    raft.send({ ...reply, index: log.commitIndex, conflict: null })
    return
  }
  if (!log.hasEntry(prev)) {
    assert(
      prev.index > log.commitIndex,
      `raft: the leader contradicts entry ${prev.index}, but everything up to ${log.commitIndex} is committed`,
    )
    const { index, term } = log.findConflictByTerm(prev)
    raft.send({ ...reply, index: prev.index, conflict: { index, term } })
    return
  }
  log.merge(message.entries)
  // Commit no further than this message's last entry: later local entries may be stale ones that the leader never had.
  const lastIndex = prev.index + message.entries.length
  log.commitTo(Math.min(message.commitIndex, lastIndex))
  raft.send({ ...reply, index: lastIndex, conflict: null })
}

function onHeartbeat(raft: RaftState, message: MessageOf<'heartbeat'>): void {
  // The heartbeat's commitIndex relies on what this node has acknowledged, which holds only if the disk is still the same.
  // - A new disk has another directory id. The response reports the current id to the leader (RAFT-27).
  // - A disk that was rolled back has the same id, but may lack acknowledged entries. So the log must also end in this term, which makes it
  //   a prefix of the leader's.
  const { last } = raft.log
  if (message.toDirectoryId === raft.directoryId && last.term === raft.term)
    raft.log.commitTo(Math.min(message.commitIndex, last.index))
  const { id: from, term } = raft
  raft.send({ type: 'heartbeat-response', from, to: message.from, term, round: message.round })
}

/**
 * Assembles the chunks of the leader's snapshot. The complete snapshot replaces the log in memory. The next `Ready` then has it persisted,
 * and a later one has it applied (RAFT-28).
 */
function onSnapshotChunk(raft: RaftState, message: MessageOf<'snapshot'>): void {
  const { log } = raft
  const id = { index: message.snapshotIndex, term: message.snapshotTerm }
  if (log.hasEntry(id)) log.commitTo(id.index)
  if (id.index <= log.commitIndex) {
    // The log already contains the snapshot's entries. Keep later entries, since they may have been acknowledged.
    raft.incomingSnapshot = null
    acknowledgeSnapshot(raft, message.from, log.commitIndex)
    return
  }
  const incoming = addChunk(raft, message)
  const { id: from, term } = raft
  raft.send({
    type: 'snapshot-response',
    from,
    to: message.from,
    term,
    snapshotIndex: id.index,
    position: incoming.receivedBytes,
  })
  if (incoming.receivedBytes < incoming.sizeBytes) return
  raft.incomingSnapshot = null
  const { voters } = message
  log.restore({ ...id, data: concatBytes(incoming.chunks), ...(voters === null ? {} : { voters }) })
  acknowledgeSnapshot(raft, message.from, id.index)
}

/** RaftState.send holds the acknowledgement back until the entries are durable. */
function acknowledgeSnapshot(raft: RaftState, leader: number, index: number): void {
  const { id: from, term } = raft
  raft.send({ type: 'append-response', from, to: leader, term, index, conflict: null })
}

/** Adds the chunk if it is the next one expected. Either way, the response tells the leader where to continue. */
function addChunk(raft: RaftState, message: MessageOf<'snapshot'>): IncomingSnapshot {
  const { snapshotIndex: index, sizeBytes, position, part } = message
  let { incomingSnapshot: incoming } = raft
  const isSameSnapshot =
    incoming !== null &&
    incoming.leaderTerm === raft.term &&
    incoming.index === index &&
    incoming.sizeBytes === sizeBytes
  if (incoming === null || !isSameSnapshot) {
    incoming = { leaderTerm: raft.term, index, sizeBytes, chunks: [], receivedBytes: 0 }
    raft.incomingSnapshot = incoming
  }
  if (position === incoming.receivedBytes && part.length > 0) {
    incoming.chunks.push(part)
    incoming.receivedBytes += part.length
  }
  return incoming
}

// --- Leading ---
// Appends are built in `RaftNode.ready`, so entries proposed between two calls are batched. The followers' responses advance the commit
// index and confirm linearizable reads.
//
// Each follower has a `Progress` in one of three states. In `probe`, the leader sends one append at a time to find the last entry that
// matches. In `replicate`, the logs match, and appends are pipelined. In `snapshot`, the follower needs compacted entries, and gets a
// snapshot chunk by chunk. A `Progress` is `paused` while its probe or chunk awaits a response, or while its pipeline is full.

export interface NotLeader {
  readonly kind: 'not-leader'
  readonly leader: number | null
}

/**
 * `accepted`: appended but not committed, so a later leader may still overwrite it. `overloaded`: too many uncommitted bytes.
 * `transferring`: a leadership transfer to `to` is in progress.
 */
export type ProposeResult =
  | { readonly kind: 'accepted'; readonly index: number; readonly term: number }
  | NotLeader
  | { readonly kind: 'overloaded' }
  | { readonly kind: 'transferring'; readonly to: number }

/** Appends a new entry. `voters` is set if the entry changes the voters, and has all voters from this entry on. */
export function propose(raft: RaftState, data: Uint8Array, voters?: readonly VoterKey[]): ProposeResult {
  const { roleState, log, config, term, leader } = raft
  assert(
    data.length <= config.entryMaxBytes,
    `raft: an entry has at most ${config.entryMaxBytes} bytes, got ${data.length}`,
  )
  if (roleState.role !== 'leader') return { kind: 'not-leader', leader }
  if (roleState.leaderTransfer !== null) return { kind: 'transferring', to: roleState.leaderTransfer.to }
  const entry: Entry = { index: log.last.index + 1, term, data, ...(voters === undefined ? {} : { voters }) }
  const uncommittedBytes = roleState.uncommittedBytes + entryBytes(entry)
  if (uncommittedBytes > config.uncommittedMaxBytes) return { kind: 'overloaded' }
  roleState.uncommittedBytes = uncommittedBytes
  log.append(entry)
  return { kind: 'accepted', index: entry.index, term }
}

/** Sends every follower the entries that it lacks, within its in-flight window. */
export function replicate(raft: RaftState): void {
  for (const [peer, progress] of raft.leadership.followers) {
    while (!progress.paused) {
      if (needsSnapshot(raft, progress)) progress.startSnapshot(raft.log.snapshot!)
      if (progress.state === 'snapshot') {
        sendSnapshotChunk(raft, peer)
        continue
      }
      const lacksEntries = progress.nextIndex <= raft.log.last.index
      const isProbing = progress.state === 'probe'
      if (!lacksEntries && !isProbing && !progress.needsCommitUpdate(raft.log.commitIndex)) break
      sendAppend(raft, peer, raft.config.appendMaxBytes)
    }
  }
}

/**
 * Sends an empty append to check that the follower received everything sent so far; a rejection starts a probe. Otherwise lost
 * appends would not be resent while the log is idle or the in-flight window is full.
 */
function sendEmptyAppend(raft: RaftState, peer: number): void {
  const progress = raft.leadership.followers.get(peer)!
  if (progress.state !== 'replicate') return
  if (needsSnapshot(raft, progress)) progress.startSnapshot(raft.log.snapshot!)
  else sendAppend(raft, peer, 0)
}

/** Starts a heartbeat round to confirm leadership, if reads are waiting and no round is in flight. */
export function beginReadIndexHeartbeats(raft: RaftState): void {
  const { reads, termStartIndex } = raft.leadership
  if (!reads.needsLeadershipCheck || raft.log.commitIndex < termStartIndex) return
  reads.beginLeadershipCheck(raft.log.commitIndex)
  sendHeartbeats(raft)
}

/** Each heartbeat's commit index is capped at the follower's match index, since its log may diverge beyond that. */
function sendHeartbeats(raft: RaftState): void {
  const { id: from, term, log, leadership } = raft
  for (const [to, progress] of leadership.followers) {
    const commitIndex = Math.min(progress.matchIndex, log.commitIndex)
    const { heartbeatSequence } = leadership.reads
    const toDirectoryId = progress.directoryId
    raft.send({ type: 'heartbeat', from, to, term, commitIndex, round: heartbeatSequence, toDirectoryId })
  }
}

function needsSnapshot({ log }: RaftState, progress: Progress): boolean {
  return progress.state !== 'snapshot' && progress.nextIndex <= log.idBeforeFirstEntry.index
}

function sendSnapshotChunk(raft: RaftState, to: number): void {
  const { id: from, term, config, nowMs } = raft
  const progress = raft.leadership.followers.get(to)!
  const { snapshot, ackedBytes } = progress.snapshotTransfer
  const { index: snapshotIndex, term: snapshotTerm, data, voters = null } = snapshot
  const part = data.subarray(ackedBytes, ackedBytes + config.snapshotChunkBytes)
  const envelope = { type: 'snapshot', from, to, term } as const
  raft.send({
    ...envelope,
    snapshotIndex,
    snapshotTerm,
    sizeBytes: data.length,
    position: ackedBytes,
    part,
    voters,
  })
  progress.onChunkSent(nowMs)
}

function sendAppend(raft: RaftState, to: number, bytesMax: number): void {
  const { id: from, term, log } = raft
  const progress = raft.leadership.followers.get(to)!
  const prevIndex = progress.nextIndex - 1
  const prevTerm = log.termAt(prevIndex)!
  const entries = bytesMax === 0 ? [] : log.entriesFrom(progress.nextIndex, bytesMax)
  const { commitIndex } = log
  raft.send({ type: 'append', from, to, term, prevIndex, prevTerm, commitIndex, entries })
  progress.onAppendSent(prevIndex + entries.length, commitIndex)
}

/** Handles a follower's response of the current term. */
function stepLeader(
  raft: RaftState,
  message: ReceivedMessageOf<'append-response' | 'heartbeat-response' | 'snapshot-response'>,
): void {
  const progress = senderProgress(raft, message)
  if (progress === null) return
  progress.lastContactMs = raft.nowMs
  if (message.type === 'append-response') {
    onAppendResponse(raft, progress, message)
  } else if (message.type === 'snapshot-response') {
    progress.onChunkAcked(message.snapshotIndex, message.position)
  } else {
    progress.ackedHeartbeatSequence = Math.max(progress.ackedHeartbeatSequence, message.round)
    confirmReads(raft)
    // The follower is alive, so repeat what may have been lost. The response to an empty append shows where its log ends.
    progress.resumeProbe(raft.nowMs - raft.config.electionTimeoutMs)
    if (progress.matchIndex < raft.log.last.index) sendEmptyAppend(raft, message.from)
  }
}

function onAppendResponse(
  raft: RaftState,
  progress: Progress,
  message: ReceivedMessageOf<'append-response'>,
): void {
  const { log } = raft
  if (message.conflict !== null) {
    progress.onAppendRejected(message.index, log.findConflictByTerm(message.conflict).index)
    return
  }
  assert(
    message.index <= log.last.index,
    `raft: node ${message.from} acknowledges index ${message.index}, but the log ends at ${log.last.index}`,
  )
  if (progress.onAppendAccepted(message.index)) advanceCommit(raft)
}

/**
 * Commits the entries that are durable on a majority and on the leader itself. Only entries of the current term are committed by
 * counting replicas: an older entry can be on a majority and still be overwritten (figure 8 of the Raft paper). A leader that was
 * removed from the voters does not count itself, and steps down once its removal is committed (RAFT-25).
 */
export function advanceCommit(raft: RaftState): void {
  const { log, leadership } = raft
  const { durableIndex } = log
  const index = majorityValue(
    mapVoterProgress(raft, {
      own: durableIndex,
      untracked: 0,
      measure: ({ matchIndex }) => Math.min(durableIndex, matchIndex),
    }),
  )
  if (index <= log.commitIndex || log.termAt(index) !== raft.term) return
  leadership.uncommittedBytes -= log.bytesBetween(log.commitIndex, index)
  log.commitTo(index)
  if (!raft.isVoter && log.commitIndex >= raft.voterSet.index) resignLeadership(raft)
}

/** Confirms the reads whose heartbeat round a majority acknowledged: no other node was leader when it started (RAFT-31). */
export function confirmReads(raft: RaftState): void {
  const { reads } = raft.leadership
  if (reads.isEmpty) return
  const acknowledged = mapVoterProgress(raft, {
    own: reads.heartbeatSequence,
    untracked: 0,
    measure: (progress) => progress.ackedHeartbeatSequence,
  })
  reads.confirmLeadership(majorityValue(acknowledged))
}

/** Steps down without a quorum, so that clients try another node; otherwise sends heartbeats when due. */
export function tickLeader(raft: RaftState): void {
  const { leadership, nowMs, config } = raft
  const silentMs = nowMs - majorityValue(voterContactTimesMs(raft))
  if (silentMs >= config.electionTimeoutMs * CHECK_QUORUM_ELECTION_TIMEOUTS) {
    // The voters may have heard this node until now, as when only its port is closed. They would then wait for another election timeout.
    stepDownInFavourOf(raft, raft.peers)
    return
  }
  if (leadership.leaderTransfer !== null && nowMs >= leadership.leaderTransfer.deadlineMs)
    leadership.leaderTransfer = null
  // A learner, which has no vote, is caught up once it has the leader's last index of one to two election timeouts ago.
  const target = leadership.learnerCatchUpTarget
  if (nowMs >= target.advanceAtMs) {
    target.targetIndex = target.nextTargetIndex
    target.nextTargetIndex = raft.log.last.index
    target.advanceAtMs = nowMs + config.electionTimeoutMs
    dropExpiredLearners(raft)
  }
  if (nowMs >= leadership.heartbeatDueMs) {
    leadership.heartbeatDueMs = nowMs + heartbeatDelayMs(raft)
    leadership.heartbeatSentMs = nowMs
    // Each heartbeat starts a new leadership check for waiting reads, so that a lost heartbeat does not block later reads.
    if (raft.log.commitIndex >= leadership.termStartIndex)
      leadership.reads.beginLeadershipCheck(raft.log.commitIndex)
    sendHeartbeats(raft)
  }
}

/** Heartbeats also repair lost messages, so they slow down only while there is nothing to repair. */
function heartbeatDelayMs(raft: RaftState): number {
  const { heartbeatIntervalMs, idleHeartbeatIntervalMs } = raft.config
  if (idleHeartbeatIntervalMs <= heartbeatIntervalMs || !isIdle(raft)) return heartbeatIntervalMs
  return Math.max(heartbeatIntervalMs, untilNextTickMs(raft.nowMs, idleHeartbeatIntervalMs))
}

/** Whether nothing is in progress, and every follower has the whole log and has responded since the last heartbeat. */
function isIdle({ leadership, log }: RaftState): boolean {
  if (log.commitIndex < log.last.index || !leadership.reads.isEmpty || leadership.leaderTransfer !== null)
    return false
  for (const { matchIndex, lastContactMs } of leadership.followers.values())
    if (matchIndex < log.last.index || lastContactMs < leadership.heartbeatSentMs) return false
  return true
}

// --- Voter changes ---
// A change is an entry of the log, and takes effect when it is appended.

/** Adds or removes one voter. Replacing a lost disk takes two changes. */
export interface VoterChange {
  readonly kind: 'add' | 'remove'
  readonly voter: VoterKey
}

export type VoterChangeRejection =
  /** No entry of this leader's term is committed yet (RAFT-20). Temporary. */
  | 'term-not-committed'
  /** The previous change is not committed yet (RAFT-21). Temporary. */
  | 'change-pending'
  /** The node is already a voter with this directory id. */
  | 'already-voter'
  /** The node is a voter with another directory id, which must be removed first. */
  | 'other-directory'
  /** No voter has that node id and directory id. */
  | 'unknown-voter'
  | 'last-voter'
  | 'too-many-voters'
  /** The node has not joined as a learner, or lags too far behind (RAFT-24). */
  | 'not-caught-up'
  /** No majority of the remaining voters has responded recently. */
  | 'quorum-at-risk'

export type VoterChangeResult =
  | ProposeResult
  | { readonly kind: 'refused'; readonly reason: VoterChangeRejection }

/** Adds or removes one voter. With only one change at a time, the old and new majorities always overlap (RAFT-20, RAFT-21). */
export function changeVoters(raft: RaftState, change: VoterChange, data: Uint8Array): VoterChangeResult {
  if (raft.roleState.role !== 'leader') return { kind: 'not-leader', leader: raft.leader }
  const reason = checkVoterChange(raft, change)
  if (reason !== null) return { kind: 'refused', reason }
  const result = propose(raft, data, votersAfter(raft.voterSet.voters, change))
  if (result.kind === 'accepted') trackNewVoters(raft)
  return result
}

function votersAfter(voters: readonly VoterKey[], { kind, voter }: VoterChange): readonly VoterKey[] {
  return kind === 'add' ? [...voters, voter] : voters.filter(({ id }) => id !== voter.id)
}

function checkVoterChange(raft: RaftState, change: VoterChange): VoterChangeRejection | null {
  const { log, leadership, voterSet } = raft
  // Until an entry of this term is committed, a previous leader's uncommitted voter change could still overwrite this log.
  if (log.commitIndex < leadership.termStartIndex) return 'term-not-committed'
  if (voterSet.index > log.commitIndex) return 'change-pending'
  const { id, directoryId } = change.voter
  const existing = voterSet.voters.find((voter) => voter.id === id)
  if (change.kind === 'add') {
    if (existing !== undefined)
      return existing.directoryId === directoryId ? 'already-voter' : 'other-directory'
    if (voterSet.voters.length >= VOTERS_ABSOLUTE_MAX) return 'too-many-voters'
    const progress = leadership.followers.get(id)
    if (progress === undefined || progress.directoryId !== directoryId || !isCaughtUp(raft, progress)) {
      return 'not-caught-up'
    }
  } else {
    if (existing?.directoryId !== directoryId) return 'unknown-voter'
    if (voterSet.voters.length === 1) return 'last-voter'
    if (!hasQuorumWithout(raft, id)) return 'quorum-at-risk'
  }
  return null
}

/** Whether a majority of the remaining voters is responsive. If not, even the removal could never be committed. */
function hasQuorumWithout(raft: RaftState, removed: number): boolean {
  const lastContactMs = voterContactTimesMs(raft).filter((_, i) => raft.voters[i] !== removed)
  const sinceMs = raft.nowMs - raft.config.electionTimeoutMs
  return lastContactMs.filter((atMs) => atMs > sinceMs).length >= majority(lastContactMs.length)
}

// --- Leadership transfer ---
// The leader sends timeout-now to a caught-up voter, which campaigns immediately. The other voters grant their votes in spite of the leader
// lease (RAFT-16).

type LeaderTransferRejection =
  | 'unknown-voter'
  | 'is-leader'
  | 'transferring'
  /** The target has not responded recently, or lags too far behind. */
  | 'not-caught-up'

/** A started leadership transfer can still fail (see RaftNode.transferLeadership). */
export type LeaderTransferResult =
  | { readonly kind: 'started' }
  | NotLeader
  | { readonly kind: 'refused'; readonly reason: LeaderTransferRejection }

/** Proposals are blocked while the target catches up, so a target that lags or does not respond is refused. */
export function startLeaderTransfer(raft: RaftState, to: number): LeaderTransferResult {
  const { roleState, nowMs, config } = raft
  if (roleState.role !== 'leader') return { kind: 'not-leader', leader: raft.leader }
  if (to === raft.id) return { kind: 'refused', reason: 'is-leader' }
  if (!raft.peers.includes(to)) return { kind: 'refused', reason: 'unknown-voter' }
  if (roleState.leaderTransfer !== null) return { kind: 'refused', reason: 'transferring' }
  if (!isCaughtUpVoter(raft, to)) return { kind: 'refused', reason: 'not-caught-up' }
  roleState.leaderTransfer = { to, deadlineMs: nowMs + config.electionTimeoutMs, timeoutNowSent: false }
  return { kind: 'started' }
}

/** Sends timeout-now, once, as soon as the target has the whole log. Its *match index* is the last entry that it is known to have. */
export function advanceLeaderTransfer(raft: RaftState): void {
  const { leaderTransfer } = raft.leadership
  if (
    leaderTransfer === null ||
    leaderTransfer.timeoutNowSent ||
    matchIndexOf(raft, leaderTransfer.to) < raft.log.last.index
  )
    return
  leaderTransfer.timeoutNowSent = true
  sendTimeoutNow(raft, leaderTransfer.to)
}

/** Steps down and tells the most up-to-date voter to campaign. If none is caught up, a normal election follows. */
export function resignLeadership(raft: RaftState): void {
  stepDownInFavourOf(
    raft,
    raft.peers.filter((id) => isCaughtUpVoter(raft, id)),
  )
}

/** Steps down and tells the one of these voters to campaign that has acknowledged the most. */
function stepDownInFavourOf(raft: RaftState, voters: readonly number[]): void {
  const [successor] = voters.toSorted((a, b) => matchIndexOf(raft, b) - matchIndexOf(raft, a))
  if (successor !== undefined && matchIndexOf(raft, successor) > 0) sendTimeoutNow(raft, successor)
  becomeFollower(raft, raft.term, null)
}

function matchIndexOf(raft: RaftState, node: number): number {
  return progressOf(raft, node)?.matchIndex ?? 0
}

function isCaughtUpVoter(raft: RaftState, node: number): boolean {
  const progress = progressOf(raft, node)
  return progress !== null && isCaughtUp(raft, progress)
}

function progressOf(raft: RaftState, node: number): Progress | null {
  const voter = raft.voterSet.voters.find(({ id }) => id === node)
  return voter === undefined ? null : progressOfVoter(raft, voter)
}

function sendTimeoutNow(raft: RaftState, to: number): void {
  raft.send({ type: 'timeout-now', from: raft.id, to, term: raft.term })
}

// --- The leader's followers ---
// They are the other voters, and the learners that sent a join request. Learners are tracked only in the leader's memory, so a learner
// without a leader sends join requests again.

/** Starts replicating to added voters. A removed voter stays a follower, so that it learns of its removal (RAFT-25). */
function trackNewVoters(raft: RaftState): void {
  const { followers } = raft.leadership
  for (const { id, directoryId } of raft.voterSet.voters) {
    if (id === raft.id || followers.get(id)?.directoryId === directoryId) continue
    followers.set(id, newProgress(raft, directoryId))
  }
}

/** Returns the sender's replication progress, reset if its directory id changed; null if the sender is not a follower. */
function senderProgress(raft: RaftState, { from, directoryId }: ReceivedMessage): Progress | null {
  const { followers } = raft.leadership
  const progress = followers.get(from)
  if (progress === undefined) return null
  if (progress.directoryId === directoryId) return progress
  const other = newProgress(raft, directoryId)
  followers.set(from, other)
  return other
}

/** Forgets what the follower has acknowledged, and probes it again from the leader's log end. */
export function resetProgress(raft: RaftState, id: number): void {
  const { followers } = raft.leadership
  const directoryId = followers.get(id)?.directoryId
  if (directoryId !== undefined) followers.set(id, newProgress(raft, directoryId))
}

function onLearnerJoinRequest(raft: RaftState, message: ReceivedMessage): void {
  const live = raft.leadership.followers.get(message.from)
  if (live !== undefined && live.directoryId !== message.directoryId) {
    // If the follower still responds under its known directory id, the sender is another node with the same id and is ignored.
    if (raft.nowMs - live.lastContactMs < raft.config.electionTimeoutMs) return
  }
  const known = senderProgress(raft, message)
  if (known !== null) {
    known.lastContactMs = raft.nowMs
    return
  }
  addLearner(raft, message)
}

function addLearner(raft: RaftState, { from, directoryId }: ReceivedMessage): void {
  const { followers } = raft.leadership
  if (followers.has(from)) return
  const learners = followers.size - raft.peers.length
  if (learners >= LEARNERS_MAX) return
  followers.set(from, newProgress(raft, directoryId))
}

/** Sends a join request to every node that might be the leader. Used by a learner that knows no leader. */
export function sendJoinRequests(raft: RaftState): void {
  const { id: from, term } = raft
  for (const to of new Set([...raft.voters, ...raft.bootstrapNodeIds])) {
    if (to !== from) raft.send({ type: 'join', from, to, term })
  }
}

function dropExpiredLearners(raft: RaftState): void {
  const silentSinceMs = raft.nowMs - raft.config.electionTimeoutMs * LEARNER_EXPIRY_ELECTION_TIMEOUTS
  const { voters, leadership } = raft
  for (const [id, { lastContactMs }] of leadership.followers) {
    if (lastContactMs < silentSinceMs && !voters.includes(id)) leadership.followers.delete(id)
  }
}

/** The voter's replication progress; null if the node with that id has a different directory id. */
function progressOfVoter(raft: RaftState, voter: VoterKey): Progress | null {
  const progress = raft.leadership.followers.get(voter.id)
  return progress !== undefined && progress.directoryId === voter.directoryId ? progress : null
}

/** Returns a number per voter: `own` for this node, `measure(progress)` if the leader tracks the voter, else `untracked`. */
function mapVoterProgress(
  raft: RaftState,
  values: {
    readonly own: number
    readonly untracked: number
    readonly measure: (progress: Progress) => number
  },
): readonly number[] {
  return raft.voterSet.voters.map((voter) => {
    if (voter.id === raft.id && voter.directoryId === raft.directoryId) return values.own
    const progress = progressOfVoter(raft, voter)
    return progress === null ? values.untracked : values.measure(progress)
  })
}

/** When the leader last heard from each voter. */
function voterContactTimesMs(raft: RaftState): readonly number[] {
  return mapVoterProgress(raft, {
    own: raft.nowMs,
    untracked: Number.NEGATIVE_INFINITY,
    measure: (progress) => progress.lastContactMs,
  })
}

/**
 * Whether the node is close enough to the log end that it would not delay commits as a voter. It must be responding, and have the log up to
 * `targetIndex`, which is where the leader's log ended one to two election timeouts ago.
 */
function isCaughtUp(raft: RaftState, progress: Progress): boolean {
  const { nowMs, config, leadership } = raft
  return (
    progress.state === 'replicate' &&
    nowMs - progress.lastContactMs < config.electionTimeoutMs &&
    progress.matchIndex >= leadership.learnerCatchUpTarget.targetIndex
  )
}

/** The leader's view of a follower, for status reports. */
export interface FollowerStatus {
  readonly id: number
  readonly directoryId: string
  readonly isVoter: boolean
  /** The follower's durable log is known to match the leader's up to this index. */
  readonly matchIndex: number
  /** Monotonic time of the follower's last response. */
  readonly lastContactMs: number
  /** Whether the node is caught up enough to be promoted to voter. */
  readonly isCaughtUp: boolean
}

export function followerStatuses(raft: RaftState): readonly FollowerStatus[] {
  return [...raft.leadership.followers].map(([id, progress]) => {
    const { directoryId, matchIndex, lastContactMs } = progress
    const isVoter = raft.voterSet.voters.some((voter) => voter.id === id && voter.directoryId === directoryId)
    return { id, directoryId, isVoter, matchIndex, lastContactMs, isCaughtUp: isCaughtUp(raft, progress) }
  })
}

/** The leader assumes that a new follower has its whole log, until that follower rejects an append. */
function newProgress({ log, config, nowMs }: RaftState, directoryId: string): Progress {
  const { inflightAppendsMax } = config
  return new Progress({ directoryId, nextIndex: log.last.index + 1, inflightAppendsMax, nowMs })
}

// --- Majorities ---
// Voter lists must not contain duplicates.

export function majority(voterCount: number): number {
  assert(voterCount > 0, 'a quorum needs at least one voter')
  return Math.floor(voterCount / 2) + 1
}

/** The highest value reached by a majority, e.g. the commit index given each voter's durable index. */
export function majorityValue(values: readonly number[]): number {
  const descending = values.toSorted((a, b) => b - a)
  return descending[majority(values.length) - 1]!
}

/** @param votes true: granted, false: rejected, absent: no response yet. Votes of non-voters are ignored. */
export function voteOutcome(
  voters: readonly number[],
  votes: ReadonlyMap<number, boolean>,
): 'won' | 'lost' | 'pending' {
  let granted = 0
  let rejected = 0
  for (const voter of voters) {
    const vote = votes.get(voter)
    if (vote === true) granted++
    else if (vote === false) rejected++
  }
  const needed = majority(voters.length)
  if (granted >= needed) return 'won'
  return voters.length - rejected < needed ? 'lost' : 'pending'
}
