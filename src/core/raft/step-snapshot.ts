// A Raft follower assembles the chunks of the leader's snapshot. The complete snapshot replaces the log in memory. The next Ready, the
// batch of work that the node hands to its driver, then has it persisted, and a later one has it applied (RAFT-28).
import { concatBytes } from '../../base/bytes.ts'
import type { MessageOf } from './messages.ts'
import type { IncomingSnapshot, RaftState } from './raft-state.ts'

export function stepSnapshot(raft: RaftState, message: MessageOf<'snapshot'>): void {
  raft.heardFromLeader(message.from)
  const { log } = raft
  const id = { index: message.snapshotIndex, term: message.snapshotTerm }
  if (log.hasEntry(id)) log.commitTo(id.index)
  if (id.index <= log.commitIndex) {
    // The log already contains the snapshot's entries. Keep later entries, since they may have been acknowledged.
    raft.incomingSnapshot = null
    acknowledgeSnapshot(raft, { leader: message.from, index: log.commitIndex })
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
  acknowledgeSnapshot(raft, { leader: message.from, index: id.index })
}

/** RaftState.send holds the acknowledgement back until the entries are durable. */
function acknowledgeSnapshot(raft: RaftState, { leader, index }: { leader: number; index: number }): void {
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
