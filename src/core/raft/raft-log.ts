// The in-memory Raft log, with its written, durable, committed and applied indexes. A snapshot covers a prefix of the log; the
// last few entries of that prefix may be retained.
//
// The log does no I/O. The `take` methods hand new work to a Ready, the batch that the node's driver persists and applies. An entry counts
// as written once it was handed over, and as durable once the driver reports that it is on disk.
import { assert } from '../../base/assert.ts'
import { APPEND_ENTRIES_MAX, ENTRY_OVERHEAD_BYTES, type Entry, type VoterKey } from './messages.ts'

/** Two logs that contain the same index and term are identical up to that entry (Log Matching). */
export interface EntryId {
  readonly index: number
  readonly term: number
}

/** The state machine's state up to and including `index`. `data` is opaque to Raft and must not be modified. */
export interface Snapshot extends EntryId {
  readonly data: Uint8Array
  /** The voter set as of `index`; absent if the initial voters never changed. */
  readonly voters?: readonly VoterKey[]
}

const BEFORE_FIRST_ENTRY: EntryId = { index: 0, term: 0 }

export class RaftLog {
  #idBeforeFirstEntry: EntryId
  /** Entry i is at position i - 1 - idBeforeFirstEntry.index. */
  readonly #entries: Entry[] = []
  readonly #voterHistory = new VoterHistory()
  /** The latest snapshot, which covers at least all compacted entries; null if there is none. */
  #snapshot: Snapshot | null
  /** A snapshot received from the leader, until a Ready hands it to storage (unwritten) and the state machine (unapplied). */
  #unwrittenSnapshot: Snapshot | null = null
  #unappliedSnapshot: Snapshot | null = null
  // Invariants, with base = idBeforeFirstEntry.index: 0 <= base <= applied <= commit <= last, and
  // applied <= durable <= written <= last. While a leader's snapshot is being stored:
  // applied <= durable < base = snapshot.index <= written, commit.
  #writtenIndex: number
  #durableIndex: number
  #commitIndex: number
  #appliedIndex: number

  /** `durable`: the entries recovered from disk that follow `snapshot`. The state machine has already loaded the snapshot. */
  constructor(durable: readonly Entry[], snapshot: Snapshot | null = null) {
    this.#snapshot = snapshot
    this.#idBeforeFirstEntry = snapshotEntryId(snapshot)
    this.#commitIndex = this.#idBeforeFirstEntry.index
    this.#appliedIndex = this.#idBeforeFirstEntry.index
    if (snapshot?.voters !== undefined) this.#voterHistory.add(snapshot.index, snapshot.voters)
    for (const entry of durable) this.append(entry)
    this.#writtenIndex = this.last.index
    this.#durableIndex = this.last.index
  }

  /** The last entry, even if compacted; index 0 and term 0 if the log is empty. */
  get last(): EntryId {
    return this.#entries.at(-1) ?? this.#idBeforeFirstEntry
  }

  get idBeforeFirstEntry(): EntryId {
    return this.#idBeforeFirstEntry
  }

  /** The latest snapshot. It is durable unless `isInstallingSnapshot`. */
  get snapshot(): Snapshot | null {
    return this.#snapshot
  }

  /** Whether a snapshot from the leader is still being persisted. Meanwhile this log starts beyond the end of the log on disk. */
  get isInstallingSnapshot(): boolean {
    return this.#durableIndex < this.#idBeforeFirstEntry.index
  }

  /** Entries up to this index survive a crash. */
  get durableIndex(): number {
    return this.#durableIndex
  }

  get commitIndex(): number {
    return this.#commitIndex
  }

  /** Entries up to this index have been returned in `Ready.committed`. */
  get appliedIndex(): number {
    return this.#appliedIndex
  }

  /** The latest voter set in the log, committed or not; null if the voters never changed. */
  get voterSet(): VoterSet | null {
    return this.#voterHistory.latest
  }

  /** The voter set before the latest change; null for the initial voters. Reliable only while that change is uncommitted. */
  get previousVoterSet(): VoterSet | null {
    return this.#voterHistory.previous
  }

  /** The term of an entry; 0 for index 0, null if the entry is compacted or beyond the log end. */
  termAt(index: number): number | null {
    if (index === this.#idBeforeFirstEntry.index) return this.#idBeforeFirstEntry.term
    return this.#entryAt(index)?.term ?? null
  }

  hasEntry(id: EntryId): boolean {
    return this.termAt(id.index) === id.term
  }

  /** Whether a log that ends in `last` is at least as up to date as this one: by term first, then by length. */
  isUpToDate(last: EntryId): boolean {
    const own = this.last
    return last.term > own.term || (last.term === own.term && last.index >= own.index)
  }

  /**
   * Finds the last entry up to bound.index with a term of at most bound.term. After a rejected append, leader and follower use it
   * to skip entries that cannot match, at least one whole term per round trip.
   */
  findConflictByTerm(bound: EntryId): EntryId {
    const base = this.#idBeforeFirstEntry
    // The requested index is already compacted, so the follower will need a snapshot.
    if (bound.index < base.index) return bound
    if (base.term > bound.term) return { index: base.index - 1, term: bound.term }
    let low = 0
    let high = Math.min(bound.index - base.index, this.#entries.length)
    while (low < high) {
      const middle = Math.ceil((low + high) / 2)
      if (this.#entries[middle - 1]!.term <= bound.term) low = middle
      else high = middle - 1
    }
    return low === 0 ? base : this.#entries[low - 1]!
  }

  /** Returns entries from `index` (which must not be compacted), up to `bytesMax` but at least one if any exists. */
  entriesFrom(index: number, bytesMax: number): readonly Entry[] {
    const start = this.#arrayIndex(index)
    let end = start
    let bytes = 0
    const endMax = Math.min(this.#entries.length, end + APPEND_ENTRIES_MAX)
    while (end < endMax) {
      bytes += entryBytes(this.#entries[end]!)
      if (bytes > bytesMax && end > start) break
      end++
    }
    return this.#entries.slice(start, end)
  }

  /** Empty if the entry after `index` is compacted. */
  entriesAfter(index: number): readonly Entry[] {
    return index < this.#idBeforeFirstEntry.index ? [] : this.#entries.slice(this.#arrayIndex(index + 1))
  }

  /** Total size of the entries in (afterIndex, lastIndex], none of which may be compacted. */
  bytesBetween(afterIndex: number, lastIndex: number): number {
    let bytes = 0
    for (let i = afterIndex + 1; i <= lastIndex; i++) bytes += entryBytes(this.#entryAt(i)!)
    return bytes
  }

  append(entry: Entry): void {
    const last = this.last
    assert(entry.index === last.index + 1, `raft: entry ${entry.index} cannot follow entry ${last.index}`)
    assert(
      entry.term >= last.term && entry.term > 0,
      `raft: entry ${entry.index} of term ${entry.term} cannot follow term ${last.term}`,
    )
    this.#entries.push(entry)
    if (entry.voters !== undefined) this.#voterHistory.add(entry.index, entry.voters)
  }

  /**
   * Appends entries from the leader; the preceding entry must match. Truncates only on a conflict, so that a delayed append
   * cannot remove later entries that were already acknowledged.
   */
  merge(entries: readonly Entry[]): void {
    const firstNew = entries.findIndex((entry) => !this.hasEntry(entry))
    if (firstNew === -1) return
    this.#truncateFrom(entries[firstNew]!.index)
    for (let i = firstNew; i < entries.length; i++) this.append(entries[i]!)
  }

  commitTo(index: number): void {
    if (index <= this.#commitIndex) return
    const lastIndex = this.last.index
    assert(
      index <= lastIndex,
      `raft: index ${index} is committed but the log ends at ${lastIndex}: was the log truncated, damaged or lost?`,
    )
    this.#commitIndex = index
  }

  /** Returns the entries not yet handed to storage. */
  takeUnwrittenEntries(): readonly Entry[] {
    const entries = this.#entries.slice(this.#arrayIndex(this.#writtenIndex + 1))
    this.#writtenIndex = this.last.index
    return entries
  }

  /** Returns the leader's snapshot if it was not yet handed to storage. It must be stored before the unwritten entries. */
  takeUnwrittenSnapshot(): Snapshot | null {
    const snapshot = this.#unwrittenSnapshot
    this.#unwrittenSnapshot = null
    return snapshot
  }

  takeSnapshotToApply(): Snapshot | null {
    const snapshot = this.#unappliedSnapshot
    if (snapshot === null || this.isInstallingSnapshot) return null
    this.#unappliedSnapshot = null
    this.#appliedIndex = snapshot.index
    return snapshot
  }

  /**
   * Replaces the whole log with the leader's snapshot. This is safe because the log lacks the snapshot's last entry, so it has no
   * committed entries beyond the snapshot.
   */
  restore(snapshot: Snapshot): void {
    assert(
      snapshot.index > this.#commitIndex,
      `raft: a snapshot up to ${snapshot.index}, but everything up to ${this.#commitIndex} is committed`,
    )
    this.#durableIndex = Math.min(this.#durableIndex, this.#commitIndex)
    this.#entries.length = 0
    this.#idBeforeFirstEntry = snapshotEntryId(snapshot)
    this.#voterHistory.clear()
    if (snapshot.voters !== undefined) this.#voterHistory.add(snapshot.index, snapshot.voters)
    this.#snapshot = snapshot
    this.#unwrittenSnapshot = snapshot
    this.#unappliedSnapshot = snapshot
    this.#writtenIndex = snapshot.index
    this.#commitIndex = snapshot.index
  }

  /** Records a durable local snapshot and drops the entries it covers, except `trailingEntries`. False if a newer one exists. */
  compact(snapshot: Snapshot, trailingEntries: number): boolean {
    if (snapshot.index <= snapshotEntryId(this.#snapshot).index) return false
    assert(
      snapshot.index <= this.#appliedIndex && this.hasEntry(snapshot),
      `raft: a snapshot up to ${snapshot.index}/${snapshot.term}, but only ${this.#appliedIndex} is applied`,
    )
    const voters = this.#voterHistory.at(snapshot.index)?.voters
    this.#snapshot = voters === undefined ? snapshot : { ...snapshot, voters }
    const index = snapshot.index - trailingEntries
    if (index > this.#idBeforeFirstEntry.index) {
      const term = this.termAt(index)!
      this.#entries.splice(0, index - this.#idBeforeFirstEntry.index)
      this.#idBeforeFirstEntry = { index, term }
      this.#voterHistory.forgetBefore(index)
    }
    return true
  }

  /** Marks entries up to `id` as durable. Ignored if that entry was overwritten since; the new write is reported separately. */
  persistedTo(id: EntryId): void {
    if (id.index <= this.#durableIndex || !this.hasEntry(id)) return
    assert(id.index <= this.#writtenIndex, `raft: index ${id.index} cannot be durable before it is written`)
    this.#durableIndex = id.index
  }

  /** Returns the committed entries that are also locally durable, so that a crash never leaves the state ahead of the log. */
  takeCommitted(): readonly Entry[] {
    const end = Math.min(this.#commitIndex, this.#durableIndex)
    if (end <= this.#appliedIndex || this.#unappliedSnapshot !== null) return []
    const entries = this.#entries.slice(this.#arrayIndex(this.#appliedIndex + 1), this.#arrayIndex(end + 1))
    this.#appliedIndex = end
    return entries
  }

  #arrayIndex(index: number): number {
    assert(
      index > this.#idBeforeFirstEntry.index,
      `raft: entry ${index} is not kept, the log begins at ${this.#idBeforeFirstEntry.index + 1}`,
    )
    return index - 1 - this.#idBeforeFirstEntry.index
  }

  #entryAt(index: number): Entry | undefined {
    return index > this.#idBeforeFirstEntry.index ? this.#entries[this.#arrayIndex(index)] : undefined
  }

  #truncateFrom(index: number): void {
    assert(
      index > this.#commitIndex,
      `raft: the leader contradicts entry ${index}, but everything up to ${this.#commitIndex} is committed`,
    )
    this.#entries.length = Math.min(this.#entries.length, this.#arrayIndex(index))
    this.#voterHistory.truncateFrom(index)
    this.#writtenIndex = Math.min(this.#writtenIndex, index - 1)
    this.#durableIndex = Math.min(this.#durableIndex, index - 1)
  }
}

export function entryBytes(entry: Entry): number {
  return ENTRY_OVERHEAD_BYTES + (entry.data?.length ?? 0)
}

function snapshotEntryId(snapshot: Snapshot | null): EntryId {
  return snapshot === null ? BEFORE_FIRST_ENTRY : { index: snapshot.index, term: snapshot.term }
}

export interface VoterSet {
  /** The index of the entry that made the change; 0 for the initial voters. */
  readonly index: number
  readonly voters: readonly VoterKey[]
  readonly ids: readonly number[]
}

export function createVoterSet(index: number, voters: readonly VoterKey[]): VoterSet {
  const ids = voters.map(({ id }) => id)
  assert(ids.length > 0, 'raft: there must be at least one voter')
  assert(new Set(ids).size === ids.length, `raft: voters must differ, got ${ids.join(', ')}`)
  return { index, voters, ids }
}

/**
 * The history of the voter set. A change takes effect as soon as it is appended and is reverted if its entry is truncated (RAFT-22), so the
 * history retains every uncommitted change and the voter set before them.
 */
export class VoterHistory {
  #voterSets: VoterSet[] = []

  /** The latest voter set; null if the initial voters never changed. */
  get latest(): VoterSet | null {
    return this.#voterSets.at(-1) ?? null
  }

  /** The voter set before `latest`; null if that was the initial set or has been compacted. */
  get previous(): VoterSet | null {
    return this.#voterSets.at(-2) ?? null
  }

  /** The voter set as of `index`, which must not be compacted; null for the initial voters. */
  at(index: number): VoterSet | null {
    return this.#voterSets.findLast((set) => set.index <= index) ?? null
  }

  add(index: number, voters: readonly VoterKey[]): void {
    assert(index > (this.latest?.index ?? 0), `raft: a change of the voters at ${index} does not follow`)
    this.#voterSets.push(createVoterSet(index, voters))
  }

  truncateFrom(index: number): void {
    this.#voterSets = this.#voterSets.filter((set) => set.index < index)
  }

  /** Drops the voter sets that were superseded at or before `index`. */
  forgetBefore(index: number): void {
    const first = this.at(index)
    if (first !== null) this.#voterSets = this.#voterSets.filter((set) => set.index >= first.index)
  }

  clear(): void {
    this.#voterSets = []
  }
}
