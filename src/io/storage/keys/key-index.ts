// The key index of one log, which maps the hash of a key to the offsets of its records (ADR 88). The newest entries are in memory (the
// tail). The older ones are in sorted, immutable files (runs), each for one range of offsets.
// The index knows nothing of roles, commits or transactions. It follows the log's appends and truncations, including appends that are still
// queued. If it cannot take an append, for example for lack of memory, it stays behind, and KeyIndexes reads the rest from the log.
// A *marker* here is an erasure marker: a record that asks for the removal of all older records of its key, which then count as erased.
import { assert } from '../../../base/assert.ts'
import type { Log } from '../../../base/log.ts'
import { hasSpace, indexBatches } from '../../../core/keys/index-batches.ts'
import {
  ANY_ERASURE,
  erasureHash,
  type KeyEntry,
  type KeyHash,
  type KeyHasher,
  sliceOf,
} from '../../../core/keys/key-entry.ts'
import { KeyTail } from '../../../core/keys/key-tail.ts'
import { baseOffsetOf, batchSizeOf, isErasureMarker } from '../../../formats/record/batch-format.ts'
import { VltavaError } from '../../../model/errors.ts'
import type { Offset } from '../../../model/ids.ts'
import type { OffsetRange } from '../../../model/object-storage/offset-ranges.ts'
import { storageError } from '../files/file-system.ts'
import type { Append, AppendListener } from '../partition-log/log-writer.ts'
import type { PartitionLog } from '../partition-log/partition-log.ts'
import type { EntrySource } from './key-index-memory.ts'
import { type RunContext, type RunFile, UnreadableRunError } from './run-file.ts'

interface KeyHistoryQuery extends OffsetRange {
  readonly keys: readonly Uint8Array[]
  readonly limit: number
}

interface KeyHistoryPage {
  /** Ascending. These are candidates: a record may be aborted, removed by compaction, or have another key with the same hash. */
  readonly offsets: readonly Offset[]
  /** No other record of the keys lies between the query's start and this offset. */
  readonly endOffset: Offset
}

interface KeyIndexOptions {
  readonly log: PartitionLog
  readonly context: RunContext
  readonly events: Log
  /** Called when the log or the index has changed. KeyIndexes (key-indexes.ts) then wakes its tasks if there is work. */
  readonly onChange: () => void
  /** Called when a lookup is refused because the index is behind. Its caller will try again. */
  readonly onLookupRefused: () => void
  readonly onRunsDropped: (runs: readonly RunFile[]) => void
  readonly onDamage: () => void
}

export class KeyIndex implements AppendListener {
  readonly log: PartitionLog
  readonly context: RunContext
  /** Why the index cannot follow the log; null unless the last attempt failed. */
  problem: string | null = null
  /** About how much of the log a restart must read to get the tail back. */
  tailLogBytes = 0
  /** The log below this offset existed when the index was created, and was not truncated since. Only runs below it can be loaded. */
  unchangedBelow: Offset
  /**
   * No record from this offset on is erased: it starts at the log end, and moves to each appended marker. That is true even while the index
   * is behind.
   */
  unerasedFrom: Offset
  /** The last marker that this broker has agreed to delete as the leader, or -1. Its records are gone too, but a client may hold one. */
  deletedErasure: Offset = -1
  readonly #options: KeyIndexOptions
  #hasher: KeyHasher | null = null
  /** Oldest first and without gaps, up to the start of the tail. A change replaces the array. */
  #runs: readonly RunFile[] = []
  #tail = new KeyTail(0)
  #chargedBytes = 0
  #revision = 0
  /** Appends that the tail has missed, until they can be read from the log. */
  #queued: Append[] = []
  /** False from a load or a restart of the tail until an append finds the index current. */
  #hasKeptUp: boolean
  /** The offset of the log's last erasure marker, or -1 if it has none; null until `findLastErasure` has looked, or a marker is appended. */
  #lastErasure: Offset | null = null

  constructor(options: KeyIndexOptions) {
    this.log = options.log
    this.context = options.context
    this.unchangedBelow = options.log.logEndOffset
    this.unerasedFrom = options.log.endOffsetWithQueued
    this.#options = options
    this.#hasKeptUp = options.log.endOffsetWithQueued === 0
  }

  get isOpen(): boolean {
    return this.#hasher !== null
  }

  get hasher(): KeyHasher {
    assert(this.#hasher !== null, 'the key index is open')
    return this.#hasher
  }

  get runs(): readonly RunFile[] {
    return this.#runs
  }

  get tail(): KeyTail {
    return this.#tail
  }

  /** Rises when entries are withdrawn. Whatever was looked up or read before is void then. */
  get revision(): number {
    return this.#revision
  }

  /** The index has every record from the log start up to this offset; -1 if it is not open, or does not reach back to the log start. */
  get coveredBelow(): Offset {
    const startOffset = (this.#runs[0]?.header ?? this.#tail).startOffset
    return this.isOpen && startOffset <= this.log.logStartOffset ? this.#tail.endOffset : -1
  }

  get isCurrent(): boolean {
    return this.coveredBelow >= this.log.endOffsetWithQueued
  }

  /** The offsets of the log that the index has not reached. */
  get lag(): number {
    return Math.max(0, this.log.logEndOffset - Math.max(this.coveredBelow, this.log.logStartOffset))
  }

  /** Whether the index is behind only because records arrive too fast. Slower writers would not help a rebuild or a full disk. */
  get isOutrun(): boolean {
    return this.#hasKeptUp && !this.isCurrent && this.problem === null
  }

  /** Whether the next batch that the tail needs is available, in the log or among the queued appends. */
  get canContinue(): boolean {
    const { endOffset } = this.#tail
    return (
      endOffset < this.log.logEndOffset ||
      this.#queued.some((append) => append.baseOffset <= endOffset && endOffset < append.endOffset)
    )
  }

  get hasSpace(): boolean {
    return hasSpace({ tail: this.#tail, entriesMax: this.context.budget.entriesMaxOf(this.#tail) })
  }

  open(runs: readonly RunFile[], hasher: KeyHasher): void {
    this.#hasher = hasher
    this.#runs = runs
    this.#tail = new KeyTail(runs.at(-1)?.header.endOffset ?? this.log.logStartOffset)
  }

  /** Returns the runs, for the caller to close. */
  close(): readonly RunFile[] {
    const runs = this.#runs
    this.#hasher = null
    this.#runs = []
    this.#queued = []
    this.#restartTail(0)
    return runs
  }

  onAppend(append: Append): void {
    const { bytes } = append
    for (let at = 0; at < bytes.length; at += batchSizeOf(bytes, at))
      if (isErasureMarker(bytes, at)) {
        this.unerasedFrom = baseOffsetOf(bytes, at)
        this.#lastErasure = this.unerasedFrom
      }
    const wasCurrent = this.coveredBelow >= append.baseOffset
    this.#hasKeptUp ||= wasCurrent
    try {
      if (wasCurrent) this.add(append.bytes, 'append')
    } catch (error) {
      // KeyIndexes meets the same error when it reads the batch from the log, and reports it.
      if (!(error instanceof VltavaError)) throw error
    }
    if (!this.isCurrent) this.#queued.push(append)
    this.#options.onChange()
  }

  onReadable(endOffset: Offset): void {
    while (this.#queued.length > 0 && this.#queued[0]!.endOffset <= endOffset) this.#queued.shift()
    this.#options.onChange()
  }

  onTruncate(endOffset: Offset): void {
    this.unchangedBelow = Math.min(this.unchangedBelow, endOffset)
    this.unerasedFrom = Math.min(this.unerasedFrom, endOffset)
    // A marker that stays must not be forgotten: it may lie at `unerasedFrom`, and `findLastErasure` looks only below that offset.
    if ((this.#lastErasure ?? -1) >= endOffset) this.#lastErasure = null
    this.#queued = this.#queued.filter((append) => append.endOffset <= endOffset)
    this.#dropFrom(endOffset)
  }

  /** Adds the batches' entries to the tail, as far as the memory budget allows. */
  add(batches: Uint8Array, source: EntrySource = 'catch-up'): void {
    const tail = this.#tail
    const { hasher, context } = this
    this.tailLogBytes += batches.length
    try {
      indexBatches(batches, {
        tail,
        hasher,
        cpu: context.cpu,
        entriesMax: context.budget.entriesMaxOf(tail, source),
      })
    } finally {
      this.#charge()
    }
  }

  /** Call once the tail has every readable record. */
  addQueued(): void {
    for (const { bytes } of this.#queued) this.add(bytes)
  }

  /** Drops the runs of deleted records, and starts over if the log begins outside the index. */
  followLogStart(): void {
    const { logStartOffset } = this.log
    const startsOver = this.coveredBelow < logStartOffset
    this.#keepRuns(({ header }) => !startsOver && header.endOffset > logStartOffset)
    if (startsOver) this.#restartTail(logStartOffset)
  }

  /** Adds a run that was written from the oldest entries of the tail, and removes those entries from the tail. */
  addRun(run: RunFile): void {
    this.#runs = [...this.#runs, run]
    this.#tail.removeBelow(run.header.endOffset)
    this.tailLogBytes = 0
    this.#charge()
  }

  /** Replaces merged or rebuilt runs. If one of the old runs has left the index meanwhile, the replacements are dropped instead. */
  replaceRuns(old: readonly RunFile[], replacements: readonly RunFile[]): void {
    const isValid = old.every((run) => this.#runs.includes(run))
    if (isValid)
      this.#runs = this.#runs.flatMap((run) =>
        run === old[0] ? replacements : old.includes(run) ? [] : [run],
      )
    this.#options.onRunsDropped(isValid ? old : replacements)
  }

  /**
   * The newest entry of the hash in the range. After an unreadable run it starts again, with the runs that the index has by then. The
   * caller must check that `revision` has not changed when it uses the result.
   * @throws VltavaError KEY_INDEX_LOADING, STORAGE_ERROR
   */
  async latest(hash: KeyHash, range: OffsetRange): Promise<KeyEntry | null> {
    const { startOffset, endOffset } = range
    for (;;) {
      if (this.coveredBelow < endOffset) throw this.loadingError()
      const runs = this.#runs
      let entry = this.#tail.latest(hash, range)
      try {
        for (let i = runs.length - 1; entry === null && i >= 0; i--)
          if (mayHave(runs[i]!, hash, range)) entry = (await runs[i]!.search(hash, endOffset)).predecessor
        return entry !== null && entry.offset >= startOffset ? entry : null
      } catch (error) {
        this.onReadError(error)
      }
    }
  }

  /** The offset of the newest erasure marker of the key, or with null of any key. Otherwise like `latest`. */
  async latestErasure(key: Uint8Array | null, range: OffsetRange): Promise<Offset | null> {
    if (!this.isOpen) throw this.loadingError()
    const hash = key === null ? ANY_ERASURE : erasureHash(this.hasher.ofKey(sliceOf(key)))
    return (await this.latest(hash, range))?.offset ?? null
  }

  /** Whether the log may have an erasure marker from this offset on. It needs no lookup, and holds even while the index is behind. */
  mayHaveErasureFrom(offset: Offset): boolean {
    return offset <= (this.#lastErasure ?? this.unerasedFrom)
  }

  /**
   * Makes `mayHaveErasureFrom` exact, once the index covers the log that it has found at its start. Until then, any of those records may be
   * a marker. Throws as `latest` does.
   */
  async findLastErasure(): Promise<void> {
    const { revision, unerasedFrom: endOffset } = this
    if (this.#lastErasure !== null || this.coveredBelow < endOffset) return
    const offset = await this.latestErasure(null, { startOffset: this.log.logStartOffset, endOffset })
    if (revision === this.#revision) this.#lastErasure ??= offset ?? -1
  }

  /** Call if the log cannot have a marker yet, so that no read waits while the index is built. */
  assumeNoErasures(): void {
    this.#lastErasure ??= -1
  }

  /** The offsets of the first erasure markers in the range, ascending. Otherwise like `latest`. */
  async erasures(range: OffsetRange, limit: number): Promise<readonly Offset[]> {
    for (;;) {
      if (this.coveredBelow < range.endOffset) throw this.loadingError()
      try {
        return await this.#offsetsOf(ANY_ERASURE, range, limit)
      } catch (error) {
        this.onReadError(error)
      }
    }
  }

  /** Resolves to null if the index cannot cover the start of the range now, so that the caller must scan the log. */
  async history(query: KeyHistoryQuery): Promise<KeyHistoryPage | null> {
    const { keys, startOffset, limit } = query
    let endOffset = Math.min(query.endOffset, this.coveredBelow)
    if (endOffset <= startOffset) return null
    const { revision, hasher } = this
    let offsets: Offset[] = []
    try {
      for (const key of keys) {
        const found = await this.#offsetsOf(hasher.ofKey(sliceOf(key)), { startOffset, endOffset }, limit + 1)
        offsets = [...new Set([...offsets, ...found])].sort((a, b) => a - b)
        endOffset = offsets.splice(limit)[0] ?? endOffset
      }
    } catch (error) {
      this.onReadError(error)
      // The unreadable run is no longer in the index: a merge has replaced it, or it was dropped as damaged. So try again.
      return await this.history(query)
    }
    return revision === this.#revision && startOffset >= this.log.logStartOffset
      ? { offsets, endOffset }
      : null
  }

  /** Drops a damaged run with everything after it. Rethrows errors that are not about a run. */
  onReadError(error: unknown): void {
    if (!(error instanceof UnreadableRunError)) throw storageError(error)
    const { run, cause } = error
    if (!this.#runs.includes(run)) return
    this.#options.events.warn('key-index-damaged', {
      path: run.path,
      error: cause ?? 'a block is missing or fails its checksum',
      advice: 'It is rebuilt from the log.',
    })
    this.#options.onDamage()
    this.#dropFrom(run.header.startOffset)
  }

  loadingError(): VltavaError {
    this.#options.onLookupRefused()
    const { partition, endOffsetWithQueued, localLogStartOffset, logStartOffset } = this.log
    const cause =
      localLogStartOffset > logStartOffset
        ? 'It waits for the restore to download the records.'
        : this.problem
    const progress = `has reached offset ${Math.max(0, this.coveredBelow)} of ${endOffsetWithQueued}`
    return new VltavaError(
      'KEY_INDEX_LOADING',
      `The key index of partition ${partition} ${progress}. ${cause ?? 'Try again.'}`,
    )
  }

  async #offsetsOf(hash: KeyHash, range: OffsetRange, limit: number): Promise<Offset[]> {
    const newest = this.#tail.offsetsOf(hash, range)
    let offsets: Offset[] = []
    for (const run of this.#runs)
      if (offsets.length < limit && mayHave(run, hash, range))
        offsets = offsets.concat(await run.offsetsOf(hash, range, limit - offsets.length))
    return offsets.concat(newest.slice(0, limit - offsets.length))
  }

  /** Withdraws the entries from the offset on. A run that has any of them is dropped whole. */
  #dropFrom(offset: Offset): void {
    this.#revision++
    if (offset < this.#tail.startOffset) {
      this.#keepRuns(({ header }) => header.endOffset <= offset)
      this.#restartTail(this.#runs.at(-1)?.header.endOffset ?? Math.min(offset, this.log.logStartOffset))
    } else if (offset < this.#tail.endOffset) {
      this.#tail.truncateTo(offset)
      this.#charge()
    }
    this.#options.onChange()
  }

  #keepRuns(keeps: (run: RunFile) => boolean): void {
    const dropped = this.#runs.filter((run) => !keeps(run))
    if (dropped.length === 0) return
    this.#runs = this.#runs.filter(keeps)
    this.#options.onRunsDropped(dropped)
  }

  #restartTail(offset: Offset): void {
    this.#revision++
    this.#hasKeptUp = false
    this.#tail = new KeyTail(offset)
    this.tailLogBytes = 0
    this.#charge()
  }

  /** Reports the tail's current size to the memory budget. */
  #charge(): void {
    this.context.budget.onTailResized(this.#chargedBytes, this.#tail.sizeBytes)
    this.#chargedBytes = this.#tail.sizeBytes
  }
}

function mayHave(run: RunFile, hash: KeyHash, { startOffset, endOffset }: OffsetRange): boolean {
  return run.header.startOffset < endOffset && startOffset < run.header.endOffset && run.mayContain(hash)
}
