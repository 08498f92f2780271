// The leader's replication targets: the other voters, and the learners that sent a join request. A learner follows the log without a vote.
// Learners are tracked only in the leader's memory, so a learner without a leader sends join requests again.
//
// A node is identified by its id together with the id of its data directory. With a new disk, it has lost its log and its vote, so it does
// not count as the same follower or voter.

import type { Message, ReceivedMessage, VoterKey } from './messages.ts'
import { Progress } from './progress.ts'
import type { RaftState } from './raft-state.ts'
import type { FollowerStatus } from './types.ts'

/** Learners beyond this limit are ignored and keep retrying. */
export const LEARNERS_MAX = 16
/** The leader drops a learner that has not responded for this many election timeouts. */
const LEARNER_EXPIRY_ELECTION_TIMEOUTS = 10

/** A new leader assumes that the other voters have its whole log, until they reject an append. */
export function initialFollowers(raft: RaftState, startIndex: number): Map<number, Progress> {
  const followers = new Map<number, Progress>()
  for (const { id, directoryId } of raft.voterSet.voters) {
    if (id !== raft.id) followers.set(id, newProgress(raft, { directoryId, nextIndex: startIndex }))
  }
  return followers
}

/** Starts replicating to added voters. A removed voter stays a follower, so that it learns of its removal (RAFT-25). */
export function trackNewVoters(raft: RaftState): void {
  const { followers } = raft.leadership
  for (const { id, directoryId } of raft.voterSet.voters) {
    if (id === raft.id || followers.get(id)?.directoryId === directoryId) continue
    followers.set(id, newProgress(raft, { directoryId, nextIndex: raft.log.last.index + 1 }))
  }
}

/** Returns the sender's replication progress, reset if its directory id changed; null if the sender is not a follower. */
export function senderProgress(raft: RaftState, { from, directoryId }: ReceivedMessage): Progress | null {
  const { followers } = raft.leadership
  const progress = followers.get(from)
  if (progress === undefined) return null
  if (progress.directoryId === directoryId) return progress
  const other = newProgress(raft, { directoryId, nextIndex: raft.log.last.index + 1 })
  followers.set(from, other)
  return other
}

/** Probes the follower from the start, as if it had never acknowledged an entry. */
export function resetProgress(raft: RaftState, id: number): void {
  const { followers } = raft.leadership
  const directoryId = followers.get(id)?.directoryId
  if (directoryId !== undefined)
    followers.set(id, newProgress(raft, { directoryId, nextIndex: raft.log.last.index + 1 }))
}

export function onLearnerJoinRequest(raft: RaftState, message: ReceivedMessage): void {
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

export function addLearner(raft: RaftState, { from, directoryId }: ReceivedMessage): void {
  const { followers } = raft.leadership
  if (followers.has(from)) return
  const learners = followers.size - raft.peers.length
  if (learners >= LEARNERS_MAX) return
  followers.set(from, newProgress(raft, { directoryId, nextIndex: raft.log.last.index + 1 }))
}

/** Sends a join request to every node that might be the leader. Used by a learner that knows no leader. */
export function sendJoinRequests(raft: RaftState): void {
  const { id: from, term } = raft
  for (const to of new Set([...raft.voters, ...raft.bootstrapNodeIds])) {
    if (to !== from) raft.send({ type: 'join', from, to, term } satisfies Message)
  }
}

export function dropExpiredLearners(raft: RaftState): void {
  const silentSinceMs = raft.nowMs - raft.config.electionTimeoutMs * LEARNER_EXPIRY_ELECTION_TIMEOUTS
  const { voters, leadership } = raft
  for (const [id, { lastContactMs }] of leadership.followers) {
    if (lastContactMs < silentSinceMs && !voters.includes(id)) leadership.followers.delete(id)
  }
}

/** The voter's replication progress; null if the node with that id has a different directory id. */
export function progressOfVoter(raft: RaftState, voter: VoterKey): Progress | null {
  const progress = raft.leadership.followers.get(voter.id)
  return progress !== undefined && progress.directoryId === voter.directoryId ? progress : null
}

/** Returns a number per voter: `own` for this node, `measure(progress)` if the leader tracks the voter, else `untracked`. */
export function mapVoterProgress(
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

/**
 * Whether the node is close enough to the log end that it would not delay commits as a voter. It must be responding, and have the log up to
 * `targetIndex`, which is where the leader's log ended one to two election timeouts ago.
 */
export function isCaughtUp(raft: RaftState, progress: Progress): boolean {
  const { nowMs, config, leadership } = raft
  return (
    progress.state === 'replicate' &&
    nowMs - progress.lastContactMs < config.electionTimeoutMs &&
    progress.matchIndex >= leadership.learnerCatchUpTarget.targetIndex
  )
}

export function followerStatuses(raft: RaftState): readonly FollowerStatus[] {
  return [...raft.leadership.followers].map(([id, progress]) => {
    const { directoryId, matchIndex, lastContactMs } = progress
    const isVoter = raft.voterSet.voters.some((voter) => voter.id === id && voter.directoryId === directoryId)
    return { id, directoryId, isVoter, matchIndex, lastContactMs, isCaughtUp: isCaughtUp(raft, progress) }
  })
}

function newProgress(
  raft: RaftState,
  { directoryId, nextIndex }: { readonly directoryId: string; readonly nextIndex: number },
): Progress {
  const { nowMs, config } = raft
  return new Progress({ directoryId, nextIndex, inflightAppendsMax: config.inflightAppendsMax, nowMs })
}
