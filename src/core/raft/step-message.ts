// The entry point of the Raft core for a message from another node. To "step" is to apply one message to the node's state. This file
// applies Raft's rules for terms, and then passes the message to the handler for its type and for this node's role.
import { assert, unreachable } from '../../base/assert.ts'
import { onLearnerJoinRequest } from './followers.ts'
import type { Message, ReceivedMessage, ReceivedMessageOf } from './messages.ts'
import type { RaftState } from './raft-state.ts'
import { stepFollower } from './step-follower.ts'
import { stepLeader } from './step-leader.ts'
import { stepSnapshot } from './step-snapshot.ts'
import { becomeFollower, startElection } from './transitions.ts'
import { handlePreVote, handleVote, stepCandidate } from './vote.ts'

type TermCheckedMessage = Exclude<ReceivedMessage, ReceivedMessageOf<'pre-vote' | 'vote' | 'join'>>

export function stepMessage(raft: RaftState, message: ReceivedMessage): void {
  // Vote requests have their own term handling.
  if (message.type === 'pre-vote') handlePreVote(raft, message)
  else if (message.type === 'vote') handleVote(raft, message)
  else stepWithTerm(raft, message)
}

function stepWithTerm(
  raft: RaftState,
  message: Exclude<ReceivedMessage, ReceivedMessageOf<'pre-vote' | 'vote'>>,
): void {
  if (message.term > raft.term) {
    becomeFollower(raft, { term: message.term, leader: isLeaderMessage(message) ? message.from : null })
  }
  if (message.type === 'join') {
    // Accept a learner's join request of any term, because it may not know the current one.
    if (raft.roleState.role === 'leader') onLearnerJoinRequest(raft, message)
  } else if (message.term < raft.term) {
    stepStaleTerm(raft, message)
  } else {
    stepCurrentTerm(raft, message)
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
      if (role !== 'follower') becomeFollower(raft, { term: raft.term, leader: message.from })
      if (message.type === 'snapshot') stepSnapshot(raft, message)
      else stepFollower(raft, message)
      break
    case 'timeout-now':
      // A leader sends timeout-now to hand its leadership over. Ignore a delayed one that reaches a candidate or leader.
      if (role === 'follower' && raft.mayCampaign) startElection(raft, true)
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
