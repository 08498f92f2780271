// How a Raft node answers requests for votes and pre-votes, and counts the answers to its own. Learners, which follow the log without a
// vote, answer too, since a voter change that they have not yet seen may have promoted them.
//
// The leader lease lasts for one election timeout after a node last heard from its leader. It ends earlier if the connection to that leader
// closes, or if the leader itself campaigns again. During the lease, the node supports no other candidate, except in a leadership transfer.
import { addLearner } from './followers.ts'
import type { MessageOf, ReceivedMessageOf } from './messages.ts'
import type { RaftState } from './raft-state.ts'
import { becomeFollower, recordLateVote, recordVote } from './transitions.ts'

/** Responds whether this node would vote for the sender, without changing term, vote or timer. */
export function handlePreVote(raft: RaftState, message: ReceivedMessageOf<'pre-vote'>): void {
  const { from, campaignTerm } = message
  // The sender may have been removed from the voters while unreachable. Replicate to it, or it would campaign forever.
  if (raft.roleState.role === 'leader') addLearner(raft, message)
  clearStaleLeaderLease(raft, { candidate: from, term: campaignTerm })
  const granted = campaignTerm > raft.term && !inLeaderLease(raft) && isElectable(raft, message)
  raft.send({ type: 'pre-vote-response', from: raft.id, to: from, term: raft.term, campaignTerm, granted })
}

/**
 * Grants at most one vote per term. During the leader lease, higher-term requests are ignored (the candidate merely cannot reach
 * the leader), unless they are part of a leadership transfer.
 */
export function handleVote(raft: RaftState, message: MessageOf<'vote'>): void {
  const { from, term } = message
  clearStaleLeaderLease(raft, { candidate: from, term })
  if (term > raft.term) {
    if (inLeaderLease(raft) && !message.forced) return
    becomeFollower(raft, { term, leader: null })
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
function clearStaleLeaderLease(raft: RaftState, campaign: { candidate: number; term: number }): void {
  if (campaign.candidate === raft.leader && campaign.term > raft.term) raft.leader = null
}

/** Counts a vote response, unless it belongs to an earlier term or pre-vote, or comes from a non-voter. */
export function stepCandidate(
  raft: RaftState,
  message: ReceivedMessageOf<'pre-vote-response' | 'vote-response'>,
): void {
  const { role } = raft.roleState
  const isCurrent =
    message.type === 'vote-response'
      ? role === 'candidate'
      : role === 'pre-candidate' && message.campaignTerm === raft.term + 1
  if (!raft.isFromVoter(message)) return
  const vote = { voter: message.from, granted: message.granted }
  if (isCurrent) recordVote(raft, vote)
  else if (message.type === 'vote-response') recordLateVote(raft, vote)
}
