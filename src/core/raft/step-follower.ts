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
  // Ignore a commitIndex meant for a previous disk of this node. The response reports the current directory id (RAFT-27).
  // A rolled-back disk has the same id, but not what it acknowledged. Only a log that ends in this term is a prefix of the leader's.
  const { last } = raft.log
  if (message.toDirectoryId === raft.directoryId && last.term === raft.term)
    raft.log.commitTo(Math.min(message.commitIndex, last.index))
  const { id: from, term } = raft
  raft.send({ type: 'heartbeat-response', from, to: message.from, term, round: message.round })
}
