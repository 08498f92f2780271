// How a Raft leader appends a new entry to its log: either data for the state machine, or a change of the voters.
import { assert } from '../../base/assert.ts'
import { isCaughtUp, mapVoterProgress, trackNewVoters } from './followers.ts'
import { VOTERS_ABSOLUTE_MAX, type VoterKey } from './messages.ts'
import { majority } from './quorum.ts'
import { entryBytes } from './raft-log.ts'
import type { RaftState } from './raft-state.ts'
import type { Entry, ProposeResult, VoterChange, VoterChangeRejection, VoterChangeResult } from './types.ts'

export interface Proposal {
  readonly data: Uint8Array
  /** Set if the entry changes the voters: all voters from this entry on. */
  readonly voters?: readonly VoterKey[]
}

export interface VoterProposal {
  readonly change: VoterChange
  readonly data: Uint8Array
}

export function propose(raft: RaftState, { data, voters }: Proposal): ProposeResult {
  const { roleState, log, config, term, leader } = raft
  assert(
    data.length <= config.entryMaxBytes,
    `raft: an entry has at most ${config.entryMaxBytes} bytes, got ${data.length}`,
  )
  if (roleState.role !== 'leader') return { kind: 'not-leader', leader }
  if (roleState.leaderTransfer !== null) return { kind: 'transferring', to: roleState.leaderTransfer.to }
  const entry: Entry = { index: log.last.index + 1, term, data, ...(voters === undefined ? {} : { voters }) }
  const uncommittedBytes = roleState.uncommittedBytes + entryBytes(entry)
  if (uncommittedBytes > config.uncommittedMaxBytes) return { kind: 'overloaded' }
  roleState.uncommittedBytes = uncommittedBytes
  log.append(entry)
  return { kind: 'accepted', index: entry.index, term }
}

/** Adds or removes one voter. With only one change at a time, the old and new majorities always overlap (RAFT-20, RAFT-21). */
export function changeVoters(raft: RaftState, { change, data }: VoterProposal): VoterChangeResult {
  if (raft.roleState.role !== 'leader') return { kind: 'not-leader', leader: raft.leader }
  const reason = checkVoterChange(raft, change)
  if (reason !== null) return { kind: 'refused', reason }
  const result = propose(raft, { data, voters: votersAfter(raft.voterSet.voters, change) })
  if (result.kind === 'accepted') trackNewVoters(raft)
  return result
}

function votersAfter(voters: readonly VoterKey[], { kind, voter }: VoterChange): readonly VoterKey[] {
  return kind === 'add' ? [...voters, voter] : voters.filter(({ id }) => id !== voter.id)
}

function checkVoterChange(raft: RaftState, change: VoterChange): VoterChangeRejection | null {
  const { log, leadership, voterSet } = raft
  // Until an entry of this term is committed, a previous leader's uncommitted voter change could still overwrite this log.
  if (log.commitIndex < leadership.termStartIndex) return 'term-not-committed'
  if (voterSet.index > log.commitIndex) return 'change-pending'
  const { id, directoryId } = change.voter
  const existing = voterSet.voters.find((voter) => voter.id === id)
  if (change.kind === 'add') {
    if (existing !== undefined)
      return existing.directoryId === directoryId ? 'already-voter' : 'other-directory'
    if (voterSet.voters.length >= VOTERS_ABSOLUTE_MAX) return 'too-many-voters'
    const progress = leadership.followers.get(id)
    if (progress === undefined || progress.directoryId !== directoryId || !isCaughtUp(raft, progress)) {
      return 'not-caught-up'
    }
  } else {
    if (existing?.directoryId !== directoryId) return 'unknown-voter'
    if (voterSet.voters.length === 1) return 'last-voter'
    if (!hasQuorumWithout(raft, id)) return 'quorum-at-risk'
  }
  return null
}

/** Whether a majority of the remaining voters is responsive. If not, even the removal could never be committed. */
function hasQuorumWithout(raft: RaftState, removed: number): boolean {
  const lastContactMs = mapVoterProgress(raft, {
    own: raft.nowMs,
    untracked: Number.NEGATIVE_INFINITY,
    measure: (progress) => progress.lastContactMs,
  }).filter((_, i) => raft.voters[i] !== removed)
  const sinceMs = raft.nowMs - raft.config.electionTimeoutMs
  return lastContactMs.filter((atMs) => atMs > sinceMs).length >= majority(lastContactMs.length)
}
