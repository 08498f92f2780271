// The Raft leader's outgoing messages. Appends are built in `RaftNode.ready`, so entries proposed between two calls are batched.
//
// The leader's `Progress` for each follower is in one of three states. In `probe`, it looks for the last entry that both logs share, one
// append at a time. In `replicate`, it sends appends without waiting, up to a window. In `snapshot`, it sends a snapshot chunk by chunk. A
// progress is `paused` while it must wait for a response.
import type { Progress } from './progress.ts'
import type { RaftState } from './raft-state.ts'

/** Sends every follower the entries that it lacks, within its in-flight window. */
export function replicate(raft: RaftState): void {
  for (const [peer, progress] of raft.leadership.followers) {
    while (!progress.paused) {
      if (needsSnapshot(raft, progress)) {
        progress.startSnapshot(raft.log.snapshot!)
      }
      if (progress.state === 'snapshot') {
        sendSnapshotChunk(raft, peer)
        continue
      }
      const lacksEntries = progress.nextIndex <= raft.log.last.index
      const isProbing = progress.state === 'probe'
      if (!lacksEntries && !isProbing && !progress.needsCommitUpdate(raft.log.commitIndex)) break
      sendAppend(raft, { peer, bytesMax: raft.config.appendMaxBytes })
    }
  }
}

/**
 * Sends an empty append to check that the follower received everything sent so far; a rejection starts a probe. Otherwise lost
 * appends would not be resent while the log is idle or the in-flight window is full.
 */
export function sendEmptyAppend(raft: RaftState, peer: number): void {
  const progress = raft.leadership.followers.get(peer)!
  if (progress.state !== 'replicate') return
  if (needsSnapshot(raft, progress)) progress.startSnapshot(raft.log.snapshot!)
  else sendAppend(raft, { peer, bytesMax: 0 })
}

/** Starts a heartbeat round to confirm leadership, if reads are waiting and no round is in flight. */
export function beginReadIndexHeartbeats(raft: RaftState): void {
  const { reads, termStartIndex } = raft.leadership
  if (!reads.needsLeadershipCheck || raft.log.commitIndex < termStartIndex) return
  reads.beginLeadershipCheck(raft.log.commitIndex)
  sendHeartbeats(raft)
}

/** Each heartbeat's commit index is capped at the follower's match index, since its log may diverge beyond that. */
export function sendHeartbeats(raft: RaftState): void {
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

function sendAppend(raft: RaftState, options: { peer: number; bytesMax: number }): void {
  const { id: from, term, log } = raft
  const progress = raft.leadership.followers.get(options.peer)!
  const prevIndex = progress.nextIndex - 1
  const prevTerm = log.termAt(prevIndex)!
  const entries = options.bytesMax === 0 ? [] : log.entriesFrom(progress.nextIndex, options.bytesMax)
  const { commitIndex } = log
  raft.send({ type: 'append', from, to: options.peer, term, prevIndex, prevTerm, commitIndex, entries })
  progress.onAppendSent(prevIndex + entries.length, commitIndex)
}
