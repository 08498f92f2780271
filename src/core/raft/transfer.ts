// Raft's leadership transfer: the leader sends timeout-now to a caught-up voter, which campaigns immediately. A voter normally refuses its
// vote while it hears from a leader (the leader lease), but grants it in a transfer (RAFT-16).
import { isCaughtUp, progressOfVoter } from './followers.ts'
import type { Progress } from './progress.ts'
import type { RaftState } from './raft-state.ts'
import { becomeFollower } from './transitions.ts'
import type { LeaderTransferResult } from './types.ts'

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

export function abortExpiredLeaderTransfer(raft: RaftState): void {
  const { leadership, nowMs } = raft
  if (leadership.leaderTransfer !== null && nowMs >= leadership.leaderTransfer.deadlineMs)
    leadership.leaderTransfer = null
}

/** Steps down and tells the most up-to-date voter to campaign. If none is caught up, a normal election follows. */
export function resignLeadership(raft: RaftState): void {
  stepDownInFavourOf(
    raft,
    raft.peers.filter((id) => isCaughtUpVoter(raft, id)),
  )
}

/** Steps down and tells the one of these voters to campaign that has acknowledged the most. */
export function stepDownInFavourOf(raft: RaftState, voters: readonly number[]): void {
  const [successor] = voters.toSorted((a, b) => matchIndexOf(raft, b) - matchIndexOf(raft, a))
  if (successor !== undefined && matchIndexOf(raft, successor) > 0) sendTimeoutNow(raft, successor)
  becomeFollower(raft, { term: raft.term, leader: null })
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
