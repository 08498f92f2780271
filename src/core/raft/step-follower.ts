// How a Raft follower handles the appends and heartbeats of the current term's leader.
import { assert } from '../../base/assert.ts'
import type { MessageOf } from './messages.ts'
import type { RaftState } from './raft-state.ts'

export function stepFollower(raft: RaftState, message: MessageOf<'append' | 'heartbeat'>): void {
  raft.heardFromLeader(message.from)
  if (message.type === 'append') onAppend(raft, message)
  else onHeartbeat(raft, message)
}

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
