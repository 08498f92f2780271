// The transactions of one log, for readers, the leader and compaction: the last stable offset, the open transactions, and the index of
// aborted ones. TransactionState has them in memory; this file adds the I/O, such as the files of that index.
// Sometimes the state cannot know the transactions from some offset on, as after a corrupt batch. A rebuild is then pending: this class
// scans the log from that offset, or from the start of the oldest transaction that was open there. Until the scan is done, the last stable
// offset cannot pass the start of the scan (ADR 57).
import { AssertionError } from '../../../base/assert.ts'
import type {
  AbortedIndex,
  AbortedIndexFile,
  AbortedTransaction,
} from '../../../core/log/aborted-transactions.ts'
import {
  type OpenTransaction,
  type PendingRebuild,
  TransactionScan,
  type TransactionState,
} from '../../../core/log/transaction-state.ts'
import { baseOffsetOf, isTransactional } from '../../../formats/record/batch-format.ts'
import { VltavaError } from '../../../model/errors.ts'
import type { Offset } from '../../../model/ids.ts'
import { removeIfPresent, storageError } from '../files/file-system.ts'
import type { SegmentContext } from '../segment/segment.ts'
import { offsetAfter, type ReadRange } from '../segment/tail-cache.ts'
import type { LogProducers, TransactionUpkeep } from '../state/log-producers.ts'
import {
  abortedIndexFile,
  baseOffsetOfAbortedIndexFile,
  checksumOfAborts,
  encodeAborts,
  readAbortedIndexFile,
} from '../state/producer-snapshot.ts'
import type { LogContext } from './log-context.ts'
import type { LogCorruptionTracker } from './log-corruption.ts'
import type { LogWriter } from './log-writer.ts'

/** `PartitionLog.read`. */
type ReadLog = (range: ReadRange) => Uint8Array[] | Promise<Uint8Array[]>

const SCAN_READ_BYTES = 1024 * 1024
/** A rebuild catches up with the appends this many times before it makes them wait for the rest. */
const CATCH_UP_PASSES = 3
const NO_ABORTS: readonly AbortedTransaction[] = Object.freeze([])

export class LogTransactions implements TransactionUpkeep {
  readonly #context: LogContext
  readonly #writer: LogWriter
  readonly #health: LogCorruptionTracker
  readonly #read: ReadLog
  /** Created on first use; most logs never have an index file. */
  #indexFiles: AbortedIndexFiles | null = null
  /** Index entries below this offset were removed with their records, which a read in flight may still hold. */
  #indexStartOffset: Offset = 0
  #abortedRevision = 0
  #runningRebuild: Promise<void> | null = null
  #isClosed = false

  constructor(context: LogContext, writer: LogWriter, health: LogCorruptionTracker, read: ReadLog) {
    this.#context = context
    this.#writer = writer
    this.#health = health
    this.#read = read
  }

  /** False if the log has no transactional batch. */
  get isUsed(): boolean {
    return this.#state !== null
  }

  /** No marker is beyond this offset; -1 if the log has none. */
  get lastMarkerOffset(): Offset {
    return this.#state?.lastMarkerOffset ?? -1
  }

  /** Rises when the index may have lost entries for records that compaction removed. Batches read before must be read again. */
  get abortedRevision(): number {
    return this.#abortedRevision
  }

  /** Every transaction that starts below the result has its marker below the high watermark. Never above the high watermark. */
  lastStableOffset(highWatermark: Offset): Offset {
    const state = this.#state
    if (state === null) return highWatermark
    return Math.min(
      highWatermark,
      Math.max(state.lastStableOffset(highWatermark), this.#context.segments.firstReadableOffset),
    )
  }

  /**
   * The limit for retention and DeleteRecords. It is the last stable offset, unless that waits for the repair of a corrupt range. Then it
   * is the end of the corrupt segment, because deleting that segment is the only way on if no replica can repair it. Each remaining record
   * still has its own marker.
   */
  deletableBelow(highWatermark: Offset): Offset {
    const stableOffset = this.lastStableOffset(highWatermark)
    const corrupt = this.#state?.pendingRebuild ? this.#health.corruptRanges.at(-1) : undefined
    if (corrupt === undefined || corrupt.endOffset <= stableOffset) return stableOffset
    return Math.min(
      highWatermark,
      this.#context.segments.floor(corrupt.endOffset - 1)?.endOffset ?? stableOffset,
    )
  }

  /**
   * The producer's open transaction, including queued appends. Finds none while a rebuild is pending, so that no transaction is mistaken
   * for a hanging one.
   */
  openTransactionOf(producerId: number): OpenTransaction | undefined {
    const state = this.#state
    return state?.pendingRebuild === null ? state.openOf(producerId) : undefined
  }

  get oldestOpenTransaction(): OpenTransaction | undefined {
    return this.#state?.open.values().next().value
  }

  /** Oldest first, without queued appends. A first offset may be below the log start offset. */
  openTransactions(): readonly OpenTransaction[] {
    return [...(this.#state?.open.values() ?? [])]
  }

  /**
   * The aborted transactions that overlap a range, in the order of their markers. Compaction may have removed their batches.
   * Synchronous unless it has to read a file.
   * @param endOffset exclusive. The result is final only up to the last stable offset.
   * @throws VltavaError OFFSET_OUT_OF_RANGE if the range was deleted, OFFSET_NOT_AVAILABLE while its transactions are being
   * rebuilt, and the errors of `PartitionLog.read` if an index file is lost and cannot be rebuilt.
   */
  abortedIn(
    fromOffset: Offset,
    endOffset: Offset,
  ): readonly AbortedTransaction[] | Promise<readonly AbortedTransaction[]> {
    const state = this.#state
    if (state === null || fromOffset >= endOffset) return NO_ABORTS
    if (fromOffset < this.#indexStartOffset) throw deletedError(fromOffset)
    if (state.pendingRebuild !== null && endOffset > state.pendingRebuild.fromOffset) throw rebuildingError()
    const recent = state.aborted.recentIn(fromOffset, endOffset)
    const files = state.aborted.filesIn(fromOffset, endOffset)
    if (files.length === 0) return recent
    return this.#readIndexFiles(files, fromOffset, endOffset).then((older) => older.concat(recent))
  }

  /** Lets the index drop the entries whose marker is below `offset`. No replica may still have their records. */
  forgetAbortedBelow(offset: Offset): void {
    if ((this.#state?.aborted.removeBelow(offset) ?? 0) === 0) return
    this.#abortedRevision++
    this.#context.producers.markSnapshotStale()
    this.#indexFiles?.startUpdate()
  }

  /** Call after the replay at startup, with the names of the log's files. */
  async onLoaded(names: readonly string[]): Promise<void> {
    if (this.isUsed) await this.#context.producers.transactionsFlag.set()
    for (const name of names) {
      const baseOffset = baseOffsetOfAbortedIndexFile(name)
      if (baseOffset !== null) this.#files.onFoundAtStartup(baseOffset)
    }
    this.onLogStartAdvanced(this.#context.segments.firstReadableOffset)
    await this.maintain()
  }

  onLogStartAdvanced(startOffset: Offset): void {
    const removedBelow = this.#state?.onLogStartAdvanced(startOffset) ?? 0
    this.#indexStartOffset = Math.max(this.#indexStartOffset, removedBelow)
  }

  /** The records that were put in front of the log have no transactions, so the index is complete for them. */
  onLogExtended(startOffset: Offset): void {
    this.#indexStartOffset = Math.min(this.#indexStartOffset, startOffset)
    const aborted = this.#state?.aborted
    if (aborted === undefined || aborted.startOffset <= startOffset) return
    // With the later start in its snapshot, the next startup would scan the whole log.
    aborted.startOffset = startOffset
    this.#context.producers.markSnapshotStale()
  }

  onCleared(): void {
    this.#indexStartOffset = 0
  }

  onIndexFileDue(): void {
    this.#files.startUpdate()
  }

  /** Await this between the reads of a long scan, which could otherwise fill the memory faster than files are written. */
  async writeDueIndexFiles(): Promise<void> {
    if (this.#state?.aborted.isFileDue) await this.#files.update()
  }

  /**
   * Call before a repair writes into a compacted part of the log. The other replica may still have aborted records that were
   * already gone here when the index was built.
   * @throws VltavaError STORAGE_ERROR if the need for a rebuild cannot be made durable.
   */
  async beforeRepairOfCompacted(batches: readonly Uint8Array[]): Promise<void> {
    const first = batches.find((batch) => isTransactional(batch, 0))
    if (first === undefined) return
    const { producers } = this.#context
    producers.state.useTransactions().invalidateFrom(baseOffsetOf(first, 0))
    // The flag is a file, which tells the next startup that the log may have transactional batches.
    await producers.transactionsFlag.set()
    if (!(await producers.saveNow()))
      throw new VltavaError(
        'STORAGE_ERROR',
        'The producer state could not be saved, so the repair has to wait.',
      )
  }

  /**
   * Runs a pending rebuild and updates the index files. After a failure the next call retries. Never call it inside `runBetweenWrites`,
   * because the rebuild itself waits for that queue.
   */
  async maintain(): Promise<void> {
    while (this.#runningRebuild !== null) await this.#runningRebuild
    const state = this.#state
    if (state?.pendingRebuild) {
      this.#runningRebuild = this.#rebuild(state, state.pendingRebuild).finally(() => {
        this.#runningRebuild = null
      })
      await this.#runningRebuild
    }
    await this.#indexFiles?.update()
  }

  /** For callers that serve all logs in turn, and so must not wait for a long rebuild. */
  maintainInBackground(): void {
    if (this.#runningRebuild !== null || (!this.#state?.pendingRebuild && this.#indexFiles === null)) return
    this.maintain().catch((error: unknown) => this.#context.failure.markFailed(error))
  }

  async close(): Promise<void> {
    this.#isClosed = true
    await this.#indexFiles?.close()
  }

  get #state(): TransactionState | null {
    return this.#context.producers.state.transactions
  }

  get #files(): AbortedIndexFiles {
    this.#indexFiles ??= new AbortedIndexFiles(this.#context, (file) => this.#scanIndexFile(file))
    return this.#indexFiles
  }

  async #readIndexFiles(
    files: readonly AbortedIndexFile[],
    fromOffset: Offset,
    endOffset: Offset,
  ): Promise<AbortedTransaction[]> {
    const startBefore = this.#context.segments.firstReadableOffset
    const found: AbortedTransaction[] = []
    try {
      for (const file of files) {
        for (const entry of await this.#files.read(file))
          if (entry.lastOffset >= fromOffset && entry.firstOffset < endOffset) found.push(entry)
      }
    } catch (error) {
      throw storageError(error)
    }
    if (this.#context.segments.firstReadableOffset > Math.max(startBefore, fromOffset))
      throw deletedError(fromOffset)
    return found
  }

  /** Finds the entries of a lost index file again, in the batches of its range. */
  async #scanIndexFile(file: AbortedIndexFile): Promise<AbortedTransaction[]> {
    const { segments } = this.#context
    const { generation } = segments
    const entries: AbortedTransaction[] = []
    const scan = new TransactionScan(({ producerId, firstOffset, lastOffset }, isAborted) => {
      if (isAborted && lastOffset >= file.baseOffset && lastOffset < file.endOffset)
        entries.push({ producerId, firstOffset, lastOffset })
    })
    const range = {
      offset: Math.max(file.firstOffset, this.#context.segments.firstReadableOffset),
      endOffset: file.endOffset,
    }
    // Retention alone does not end the scan, which could otherwise never finish in a long log with few aborts.
    // `generation` rises whenever segments are truncated, deleted, prepended or compacted. `compactedBelow` is 0 if the log was never
    // compacted.
    const isCurrent = (): boolean =>
      segments.generation === generation ||
      (this.#context.compactionState.compactedBelow === 0 &&
        this.#state?.aborted.files.includes(file) === true)
    await this.#scan(scan, range, isCurrent)
    this.#abortedRevision++
    return entries
  }

  /**
   * Scans up to the log end while appends go on, and the rest between two writes. It does not start while a corrupt range lies ahead. After
   * a failure, the rebuild stays pending.
   */
  async #rebuild(state: TransactionState, pending: PendingRebuild): Promise<void> {
    const { segments, producers, observer, log } = this.#context
    const { generation, firstReadableOffset } = segments
    const fromOffset = Math.max(pending.fromOffset, firstReadableOffset)
    if (this.#isClosed || this.#health.corruptRanges.some(({ endOffset }) => endOffset > fromOffset)) return
    const isCurrent = (): boolean => state.pendingRebuild === pending && segments.generation === generation
    const scan = state.beginRebuild(pending)
    let offset = fromOffset
    const catchUp = async (): Promise<void> => {
      offset = await this.#scan(scan, { offset, endOffset: this.#writer.endOffset }, isCurrent)
    }
    try {
      for (let pass = 0; pass < CATCH_UP_PASSES; pass++) await catchUp()
      await this.#writer.runBetweenWrites(async () => {
        await catchUp()
        if (!isCurrent()) throw rebuildingError()
        this.#abortedRevision++
        producers.finishTransactionRebuild(scan)
      })
    } catch (error) {
      if (error instanceof AssertionError) throw error
      if (!this.#isClosed) log.warn('transactions-not-rebuilt', { fromOffset, error })
      return
    }
    log.info('transactions-rebuilt', { fromOffset, endOffset: offset })
    // The same callback announces a rebuild, because the last stable offset may now advance.
    observer.onCorruptionChanged?.()
  }

  /**
   * @param isCurrent false once batches were removed or replaced: the scan might then join two transactions of a producer.
   * @returns the offset after the last batch, which may be beyond the range.
   */
  async #scan(
    scan: TransactionScan,
    range: Pick<ReadRange, 'offset' | 'endOffset'>,
    isCurrent: () => boolean,
  ): Promise<Offset> {
    const { segments, clock } = this.#context
    let { offset } = range
    while (offset < range.endOffset) {
      if (offset < segments.firstReadableOffset || offset >= this.#writer.endOffset) throw rebuildingError()
      const parts = await this.#read({
        offset,
        endOffset: this.#writer.endOffset,
        maxBytes: SCAN_READ_BYTES,
        atLeastOneBatch: true,
      })
      if (parts.length === 0 || this.#isClosed || !isCurrent()) throw rebuildingError()
      for (const bytes of parts) scan.applyAll(bytes, clock.wallMs())
      offset = offsetAfter(parts)
      await this.writeDueIndexFiles()
    }
    return offset
  }
}

function deletedError(offset: Offset): VltavaError {
  return new VltavaError('OFFSET_OUT_OF_RANGE', `Offset ${offset} was deleted during the read.`)
}

function rebuildingError(): VltavaError {
  return new VltavaError(
    'OFFSET_NOT_AVAILABLE',
    'This replica has yet to rebuild its transactions from the log; try again.',
  )
}

type Entries = readonly AbortedTransaction[]

/**
 * Writes, reads and removes the `.txnindex` files of one log. They hold the older entries of its index of aborted transactions; the newest
 * entries are in memory. The snapshot of the log's producers lists the files with their checksums, so a missing, corrupt or stale file is
 * noticed when it is read, and is then rebuilt from the batches (TX-17). That is why no crash can leave the files and the snapshot in a
 * harmful order.
 */
class AbortedIndexFiles {
  readonly #context: SegmentContext
  readonly #producers: LogProducers
  /** Finds the entries of a file in the log. */
  readonly #scan: (file: AbortedIndexFile) => Promise<Entries>
  /** The base offsets of the files that may exist. */
  readonly #onDisk = new Set<Offset>()
  /** Concurrent reads of a file share one read or rebuild. */
  readonly #reads = new Map<AbortedIndexFile, Promise<Entries>>()
  /** The last rebuilt file until it is written, so that a full disk does not cost a scan for each fetch. */
  #rebuilt: { readonly file: AbortedIndexFile; readonly entries: Entries } | null = null
  /** Serializes writes and removals. Never rejects. */
  #updates: Promise<void> = Promise.resolve()
  #isUpdateQueued = false
  #hasUpdateFailed = false
  #isClosed = false

  constructor({ segments, producers }: LogContext, scan: (file: AbortedIndexFile) => Promise<Entries>) {
    this.#context = segments.context
    this.#producers = producers
    this.#scan = scan
  }

  get #index(): AbortedIndex | undefined {
    return this.#producers.state.transactions?.aborted
  }

  onFoundAtStartup(baseOffset: Offset): void {
    this.#onDisk.add(baseOffset)
  }

  read(file: AbortedIndexFile): Promise<Entries> {
    if (this.#rebuilt?.file === file) return Promise.resolve(this.#rebuilt.entries)
    let read = this.#reads.get(file)
    if (read === undefined) {
      read = this.#readOrRebuild(file).finally(() => this.#reads.delete(file))
      this.#reads.set(file, read)
    }
    return read
  }

  /**
   * Starts an `update` in the background. After a failure this does nothing until `update` has succeeded, so that appends do not all retry.
   */
  startUpdate(): void {
    if (!this.#hasUpdateFailed) this.#queueUpdate()
  }

  /** Writes the files that are due, and removes those that the index no longer lists. A failure is only logged. */
  update(): Promise<void> {
    this.#queueUpdate()
    return this.#updates
  }

  close(): Promise<void> {
    this.#isClosed = true
    return this.#updates
  }

  #queueUpdate(): void {
    if (this.#isUpdateQueued) return
    this.#isUpdateQueued = true
    this.#updates = this.#updates.then(async () => {
      const { failure, log, directory } = this.#context
      this.#isUpdateQueued = false
      if (this.#isClosed || failure.hasFailed) return
      try {
        await this.#removeUnlisted()
        await this.#writeRebuilt()
        await this.#writeDue()
        this.#hasUpdateFailed = false
      } catch (error) {
        this.#hasUpdateFailed = true
        log.warn('index-not-written', { path: directory, error })
      }
    })
  }

  async #readOrRebuild(file: AbortedIndexFile): Promise<Entries> {
    const stored = await readAbortedIndexFile(this.#context, file)
    if (stored !== null) return stored
    const entries = await this.#scan(file)
    if (this.#index?.files.includes(file)) {
      this.#context.log.warn('index-rebuilt', { path: abortedIndexFile(this.#context, file.baseOffset).path })
      this.#rebuilt = { file, entries }
      await this.update()
    }
    return entries
  }

  async #removeUnlisted(): Promise<void> {
    const listed = new Set(this.#index?.files.map(({ baseOffset }) => baseOffset))
    for (const baseOffset of this.#onDisk) {
      if (listed.has(baseOffset)) continue
      const { path } = abortedIndexFile(this.#context, baseOffset)
      await removeIfPresent(this.#context.fileSystem, path)
      await removeIfPresent(this.#context.fileSystem, `${path}.tmp`)
      this.#onDisk.delete(baseOffset)
    }
  }

  async #writeRebuilt(): Promise<void> {
    const rebuilt = this.#rebuilt
    const index = this.#index
    if (rebuilt !== null && index?.files.includes(rebuilt.file)) {
      index.onFileRebuilt(rebuilt.file, await this.#write(rebuilt.file.baseOffset, rebuilt.entries))
      this.#producers.markSnapshotStale()
    }
    if (this.#rebuilt === rebuilt) this.#rebuilt = null
  }

  async #writeDue(): Promise<void> {
    for (let index = this.#index; index?.isFileDue && !this.#isClosed; index = this.#index) {
      const entries = index.entriesForNextFile()
      index.onFileWritten(entries, await this.#write(entries[0]!.lastOffset, entries))
    }
  }

  /** @returns the checksum of the entries. */
  async #write(baseOffset: Offset, entries: Entries): Promise<number> {
    this.#onDisk.add(baseOffset)
    await abortedIndexFile(this.#context, baseOffset).write(encodeAborts(entries))
    return checksumOfAborts(entries, this.#context.cpu)
  }
}
