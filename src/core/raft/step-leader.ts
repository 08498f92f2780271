// How a Raft leader handles the responses of its followers and the passing of time: it advances the commit index, confirms linearizable
// reads, sends heartbeats, and steps down when it loses its majority.
import { assert } from '../../base/assert.ts'
import { untilNextTickMs } from '../../base/ticks.ts'
import { dropExpiredLearners, mapVoterProgress, senderProgress } from './followers.ts'
import type { ReceivedMessageOf } from './messages.ts'
import type { Progress } from './progress.ts'
import { majorityValue } from './quorum.ts'
import type { RaftState } from './raft-state.ts'
import { sendEmptyAppend, sendHeartbeats } from './replicate.ts'
import { abortExpiredLeaderTransfer, resignLeadership, stepDownInFavourOf } from './transfer.ts'

/** The leader steps down after this many election timeouts without responses from a majority (CheckQuorum). */
const CHECK_QUORUM_ELECTION_TIMEOUTS = 1.5

/** Handles a follower's response of the current term. */
export function stepLeader(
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
  const lastContactMs = mapVoterProgress(raft, {
    own: nowMs,
    untracked: Number.NEGATIVE_INFINITY,
    measure: (progress) => progress.lastContactMs,
  })
  const silentMs = nowMs - majorityValue(lastContactMs)
  if (silentMs >= config.electionTimeoutMs * CHECK_QUORUM_ELECTION_TIMEOUTS) {
    // The voters may have heard this node until now, as when only its port is closed. They would then wait for another election timeout.
    stepDownInFavourOf(raft, raft.peers)
    return
  }
  abortExpiredLeaderTransfer(raft)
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
