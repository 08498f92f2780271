// The changes of a Raft node's role: follower -> pre-candidate -> candidate -> leader, and from each back to follower. A pre-candidate asks
// whether the voters would elect it, and starts a real election only if a majority says so.
import { assert } from '../../base/assert.ts'
import { initialFollowers } from './followers.ts'
import { voteOutcome } from './quorum.ts'
import type { RaftState } from './raft-state.ts'
import { ReadQueue } from './read-queue.ts'

export function becomeFollower(raft: RaftState, next: { term: number; leader: number | null }): void {
  assert(next.term >= raft.term, `raft: the term cannot go back from ${raft.term} to ${next.term}`)
  if (next.term > raft.term) {
    raft.term = next.term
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
  if (next.leader !== null) raft.heardFromLeader(next.leader)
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
  recordVote(raft, { voter: from, granted: true })
}

/** A voter normally refuses its vote while it hears from a leader. `forced` is set in a leadership transfer, and lifts that rule. */
export function startElection(raft: RaftState, forced: boolean): void {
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

/**
 * Counts the first response of each voter in a pre-vote or an election. A node that wins its pre-vote starts the election, unless
 * `mayLead`, a further condition that the node's owner can set, forbids it.
 */
export function recordVote(raft: RaftState, vote: { voter: number; granted: boolean }): void {
  const { roleState } = raft
  assert(
    roleState.role === 'pre-candidate' || roleState.role === 'candidate',
    'raft: only a candidate counts votes',
  )
  if (!roleState.votes.has(vote.voter)) roleState.votes.set(vote.voter, vote.granted)
  const outcome = voteOutcome(raft.voters, roleState.votes)
  if (outcome === 'won') {
    if (roleState.role === 'candidate') becomeLeader(raft)
    else if (raft.mayLead(raft.id, raft.log.last)) startElection(raft, false)
    return
  }
  if (outcome === 'lost') becomeFollower(raft, { term: raft.term, leader: null })
  // Just after the loss of a leader, a voter may refuse merely because it has not noticed that yet. The next try then comes sooner.
  else if (!vote.granted) raft.scheduleFastElectionRetry()
}

/**
 * Counts a vote that arrives after this node's election has timed out. A vote is sent only after an fsync, which may take longer than every
 * election timeout. It still counts during the next pre-vote, because that changes neither the term nor this node's vote.
 */
export function recordLateVote(raft: RaftState, vote: { voter: number; granted: boolean }): void {
  const votes = raft.roleState.role === 'pre-candidate' ? raft.roleState.electionVotes : null
  if (votes === null || votes.has(vote.voter)) return
  votes.set(vote.voter, vote.granted)
  if (voteOutcome(raft.voters, votes) === 'won') becomeLeader(raft)
}

function becomeLeader(raft: RaftState): void {
  const { log, config, nowMs } = raft
  const termStartIndex = log.last.index + 1
  const followers = initialFollowers(raft, termStartIndex)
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
