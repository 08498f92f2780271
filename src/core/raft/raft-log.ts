// The in-memory Raft log, with its written, durable, committed and applied indexes. A snapshot covers a prefix of the log; the
// last few entries of that prefix may be retained.
//
// The log does no I/O. The `take` methods hand new work to a Ready, the batch that the node's driver persists and applies. An entry counts
// as written once it was handed over, and as durable once the driver reports that it is on disk.
import { assert } from '../../base/assert.ts'
import { APPEND_ENTRIES_MAX, ENTRY_OVERHEAD_BYTES } from './messages.ts'
import type { Entry, EntryId, Snapshot } from './types.ts'
import { VoterHistory, type VoterSet } from './voter-history.ts'

const BEFORE_FIRST_ENTRY: EntryId = { index: 0, term: 0 }

export function entryBytes(entry: Entry): number {
  return ENTRY_OVERHEAD_BYTES + (entry.data?.length ?? 0)
}

function snapshotEntryId(snapshot: Snapshot | null): EntryId {
  return snapshot === null ? BEFORE_FIRST_ENTRY : { index: snapshot.index, term: snapshot.term }
}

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
    for (const entry of durable) this.#push(entry)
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
    this.#push(entry)
  }

  /**
   * Appends entries from the leader; the preceding entry must match. Truncates only on a conflict, so that a delayed append
   * cannot remove later entries that were already acknowledged.
   */
  merge(entries: readonly Entry[]): void {
    const firstNew = entries.findIndex((entry) => !this.hasEntry(entry))
    if (firstNew === -1) return
    this.#truncateFrom(entries[firstNew]!.index)
    for (let i = firstNew; i < entries.length; i++) this.#push(entries[i]!)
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

  #push(entry: Entry): void {
    const last = this.last
    assert(entry.index === last.index + 1, `raft: entry ${entry.index} cannot follow entry ${last.index}`)
    assert(
      entry.term >= last.term && entry.term > 0,
      `raft: entry ${entry.index} of term ${entry.term} cannot follow term ${last.term}`,
    )
    this.#entries.push(entry)
    if (entry.voters !== undefined) this.#voterHistory.add(entry.index, entry.voters)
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
