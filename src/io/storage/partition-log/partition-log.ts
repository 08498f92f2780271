// The log of one partition (Kafka: UnifiedLog): all appends, reads and deletions go through here. This class only wires up and
// delegates to its components:
//
//   - segments: LocalLog
//   - appends: LogWriter, JournalAppender, Flusher, TailCache
//   - derived state: LogDerivedStateManager, LogProducers, LogTransactions
//   - reads: LogReader
//   - deletions: LogStartTrimmer at the start of the log, LogTruncation at its end
//   - maintenance: LogCompaction, SegmentRetentionStats, LogCorruptionTracker, LogRepair
//
// The *derived state* is what every replica computes from its batches: the idempotent producers and the transactions. "The objects" are the
// part of a tiered log that is in the object store.

import { AssertionError, assert } from '../../../base/assert.ts'
import type { Clock } from '../../../base/clock.ts'
import type { EpochEntry, ReadonlyEpochHistory } from '../../../core/log/epoch-history.ts'
import type { ProducerBudget } from '../../../core/log/producer-state.ts'
import type { BatchMetadata } from '../../../core/log/producer-table.ts'
import { logAppendTimeOf } from '../../../formats/record/batch-format.ts'
import {
  type LeaderEpoch,
  type Offset,
  type PartitionIndex,
  partitionKey,
  type TopicId,
  type TopicPartition,
} from '../../../model/ids.ts'
import type { RemoteRange } from '../../../model/object-storage/remote-log.ts'
import type { TransactionVersion } from '../../../model/transactions/transaction.ts'
import type { Append, AppendMode, AppendResult, LeaderAppendResult } from '../append/append-queue.ts'
import type { ArrivalsFile } from '../append/arrivals-file.ts'
import { assignOffsetsAndEpoch, checkContiguous } from '../append/batch-checks.ts'
import { Flusher } from '../append/flusher.ts'
import type { LeaderEpochsFile } from '../append/leader-epochs-file.ts'
import type { LogProducers } from '../append/log-producers.ts'
import type { LogObserver, LogSettings } from '../append/log-settings.ts'
import { type AppendListener, type LogComponents, LogWriter } from '../append/log-writer.ts'
import type { SegmentTimes } from '../append/segment-times.ts'
import type { TimestampAndOffset, TimestampSearch } from '../append/timestamp-lookup.ts'
import { type DiskSpaceLimit, NO_SPACE_LIMIT, type ReserveUser } from '../files/disk-space-monitor.ts'
import { type StorageFailure, storageError } from '../files/storage-failure.ts'
import type { Journal } from '../journal/journal.ts'
import type { LocalLog, LocalLogContext } from '../segment/local-log.ts'
import type { LogSegments } from '../segment/log-segment.ts'
import { RELATIVE_OFFSET_MAX } from '../segment/offset-index.ts'
import type { ReadBuffers } from '../segment/read-buffers.ts'
import type { RecoveryTruncation } from '../segment/segment-recovery.ts'
import { type ReadRange, TailCache, type TailCacheBudget } from '../segment/tail-cache.ts'
import type { CompactionState } from '../upkeep/compaction-state.ts'
import { HistoryPrepender, type HistorySegment } from '../upkeep/history-prepender.ts'
import { LogCompaction } from '../upkeep/log-compaction.ts'
import { LogCorruptionTracker, type PersistedCorruptionState } from '../upkeep/log-corruption-tracker.ts'
import { LogRepair } from '../upkeep/log-repair.ts'
import { type LogStartCheckpoint, LogStartTrimmer } from '../upkeep/log-start-trimmer.ts'
import { LogTransactions } from '../upkeep/log-transactions.ts'
import { SegmentRetentionStats } from '../upkeep/segment-retention-stats.ts'
import { LogReader, logClosedError } from './log-reader.ts'
import { type LocalStart, LogTruncation } from './log-truncation.ts'

/** Shared by all logs of a data directory. A failed fsync on its `fileSystem` marks the whole directory as failed. */
export interface LogEnvironment
  extends Omit<LocalLogContext, 'directory' | 'indexIntervalBytes' | 'writeBuffers'> {
  readonly clock: Clock
  readonly tailCacheBudget: TailCacheBudget
  readonly readBuffers: ReadBuffers
  readonly producerBudget: ProducerBudget
}

export interface PartitionLogOptions extends TopicPartition {
  readonly settings: LogSettings
  /** Called before a truncation: durably lowers the stored recovery point to the offset. */
  readonly lowerRecoveryPoint: (offset: Offset) => Promise<void>
  readonly logStart: LogStartCheckpoint
  readonly observer?: LogObserver
  readonly diskSpace?: DiskSpaceLimit
  /** Without one, all appends go straight to the segments. */
  readonly journal?: Journal
  /** The committed objects of a tiered partition. Recovery keeps their leader epochs. */
  readonly remoteRange?: RemoteRange | null
}

interface LeaderAppendOptions {
  /** Whether the producer sent these batches while earlier ones were still unacknowledged. See `ProducerState.check`. */
  readonly isPipelined?: boolean
  /** Selects the rules for a marker's epoch and for the first sequence of a transaction. Default 1. */
  readonly transactionVersion?: TransactionVersion | undefined
  readonly mode?: AppendMode
  /** The leader's wall time. Retention counts from it if the timestamps are far from it. */
  readonly arrivalMs?: number
}

interface LoadedLog {
  readonly localLog: LocalLog
  readonly epochs: LeaderEpochsFile
  readonly arrivals: ArrivalsFile
  readonly segmentTimes: SegmentTimes
  readonly producers: LogProducers
  readonly compactionState: CompactionState
  readonly startOffset: Offset
  readonly corruption: PersistedCorruptionState
  readonly recoveryTruncation: RecoveryTruncation | null
}

/** Scanning less than this after a crash is cheaper than eight file calls for each of many logs at every journal checkpoint. */
const INDEX_WRITE_MIN_BYTES = 128 * 1024

export class PartitionLog {
  readonly topicId: TopicId
  readonly partition: PartitionIndex
  readonly recoveryTruncation: RecoveryTruncation | null
  readonly producers: LogProducers
  readonly transactions: LogTransactions
  readonly compaction: LogCompaction
  readonly retentionStats: SegmentRetentionStats
  readonly arrivals: ArrivalsFile
  /** Tracks the corrupt ranges of this log, and whether its last records may be lost. */
  readonly health: LogCorruptionTracker
  readonly repair: LogRepair
  /** For the key index, which keeps its files beside the segments and reads single records from them. */
  readonly files: {
    readonly segments: LogSegments & Pick<LocalLog, 'context'>
    readonly diskSpace: DiskSpaceLimit
    readonly readBuffers: ReadBuffers
  }
  readonly #localLog: LocalLog
  readonly #epochs: LeaderEpochsFile
  readonly #segmentTimes: SegmentTimes
  readonly #failure: StorageFailure
  readonly #observer: LogObserver
  readonly #flusher: Flusher
  readonly #writer: LogWriter
  readonly #reader: LogReader
  readonly #logStartTrimmer: LogStartTrimmer
  readonly #truncation: LogTruncation
  readonly #prepender: HistoryPrepender
  readonly #removeFailureListener: () => void
  /** The recovery point at the last `writeIndexes`. */
  #indexedRecoveryPoint: Offset = -1
  #isClosed = false

  /** Internal; use `openLog`. The option objects avoid spreads, which would give each object its own V8 hidden class. */
  constructor(environment: LogEnvironment, options: PartitionLogOptions, loaded: LoadedLog) {
    const { failure, clock, tailCacheBudget } = environment
    const { topicId, partition, observer = {}, journal = null } = options
    const { localLog, epochs, producers, compactionState, startOffset, recoveryTruncation } = loaded
    const { localLog: segments, corruption: corruptionAtStartup, segmentTimes } = loaded
    const derived = producers.snapshotManager
    const tailCache = new TailCache(tailCacheBudget)
    const flusher = new Flusher({ localLog, journal, failure, clock, observer })
    const writerComponents = { localLog, epochs, derived, tailCache, flusher, failure }
    const writer = createWriter(environment, options, writerComponents, loaded)
    const { logStart: checkpoint, remoteRange = null } = options
    const trimmerOptions = { localLog, epochs, derived, writer, checkpoint, startOffset, remoteRange }
    const trimmer = new LogStartTrimmer(trimmerOptions)
    const corruptionTracker = new LogCorruptionTracker({
      segments,
      epochs,
      trimmer,
      observer,
      corruptionAtStartup,
    })
    this.transactions = new LogTransactions(this, { localLog, writer, observer, clock })
    producers.transactionUpkeep = this.transactions
    const components = {
      transactions: this.transactions,
      topicId,
      partition,
      localLog,
      segments,
      segmentTimes,
      epochs,
      producers,
      derived,
      compactionState,
      tailCache,
      readBuffers: environment.readBuffers,
      writer,
      flusher,
      trimmer,
      corruptionTracker,
      failure,
      lowerRecoveryPoint: options.lowerRecoveryPoint,
      diskSpace: options.diskSpace ?? NO_SPACE_LIMIT,
      isClosed: (): boolean => this.#isClosed,
    }
    this.topicId = topicId
    this.partition = partition
    this.recoveryTruncation = recoveryTruncation
    this.producers = producers
    this.compaction = new LogCompaction(components)
    this.retentionStats = new SegmentRetentionStats(localLog, clock)
    this.arrivals = loaded.arrivals
    this.#segmentTimes = segmentTimes
    this.health = corruptionTracker
    this.repair = new LogRepair(components)
    this.files = components
    this.#localLog = localLog
    this.#epochs = epochs
    this.#failure = failure
    this.#observer = observer
    this.#flusher = flusher
    this.#writer = writer
    this.#reader = new LogReader(components)
    this.#logStartTrimmer = trimmer
    this.#truncation = new LogTruncation(components)
    this.#prepender = new HistoryPrepender(components)
    this.#removeFailureListener = failure.onFailure(() => {
      writer.fail()
      flusher.fail()
    })
  }

  /** The first retained offset, on disk or in `remoteRange`; always durable. */
  get logStartOffset(): Offset {
    return this.#logStartTrimmer.wholeLogStartOffset
  }

  /** The first offset that `read` accepts. It is above `localLogStartOffset` while a deletion is not yet durable. */
  get firstReadableOffset(): Offset {
    return this.#logStartTrimmer.firstReadableOffset
  }

  /** The first offset in the local segments, never below `logStartOffset`; always durable. */
  get localLogStartOffset(): Offset {
    return this.#logStartTrimmer.startOffset
  }

  /** The part of the log in the object store: the offsets below the local log, and often some local ones too. This class never reads it. */
  get remoteRange(): RemoteRange | null {
    return this.#logStartTrimmer.remoteRange
  }

  /** Whether records are missing between the objects and the local log, such as after segment files were removed by hand. */
  get hasGap(): boolean {
    return this.#logStartTrimmer.isInGap(this.localLogStartOffset - 1)
  }

  /** Call with each committed change of the objects. */
  setRemoteRange(range: RemoteRange | null): void {
    this.#logStartTrimmer.remoteRange = range
  }

  get segmentCount(): number {
    return this.#localLog.all.length
  }

  get isDiskFull(): boolean {
    return this.#writer.isDiskFull
  }

  get settings(): LogSettings {
    return this.#writer.settings
  }

  /** The end of the readable records, which may not be flushed yet. */
  get logEndOffset(): Offset {
    return this.#writer.endOffset
  }

  /** The offset of the next append. */
  get endOffsetWithQueued(): Offset {
    return this.#writer.endOffsetWithQueued
  }

  /** All records below this offset are fsynced, in their segment or in the journal. */
  get flushedOffset(): Offset {
    return this.#flusher.flushedOffset
  }

  /** All records below this offset are fsynced in their segment. */
  get recoveryPoint(): Offset {
    return this.#flusher.recoveryPoint
  }

  /** The end of the active segment that is not in its file yet; null if there is none. For tools that read the files. */
  get bufferedTail(): {
    readonly path: string
    readonly position: number
    readonly bytes: Uint8Array
  } | null {
    if (!this.#localLog.hasBufferedBytes) return null
    const { path, sizeBytes } = this.#localLog.activeSegmentView
    const { bytes } = this.#localLog.writeBuffer
    return { path, position: sizeBytes - bytes.length, bytes }
  }

  get epochs(): ReadonlyEpochHistory {
    return this.#epochs.view
  }

  /**
   * Lets appends go on while the disk counts as full. They may use the share of the reserved space that this kind of write (`user`) has.
   */
  grantDiskReserve(user: ReserveUser, forMs = Number.POSITIVE_INFINITY): void {
    this.#writer.grantDiskReserve(user, forMs)
  }

  setAppendListener(listener: AppendListener | null): void {
    this.#writer.listener = listener
  }

  /** Rejects if a queued append fails, after which other records get its offsets. */
  whenWritten(endOffset: Offset): Promise<void> {
    return this.#writer.whenWritten(endOffset)
  }

  /** Delays the next write until pending socket reads are handled, so that their appends share it. */
  coalesceAppends(): void {
    this.#writer.coalesceAppends()
  }

  /**
   * Assigns offsets and the leader epoch synchronously, in call order, and queues the batches for writing. A duplicate from an
   * idempotent producer is not appended again.
   * @param batches one or more whole validated batches. The log takes ownership of the buffer: do not modify it afterwards.
   * @param leaderEpoch the latest epoch, or a newer one, which then starts with these batches.
   * @throws VltavaError, with nothing changed: SERVER_BUSY if the append queue is full, DISK_FULL, STORAGE_ERROR if the directory
   * has failed, and the errors of `ProducerState.check`.
   */
  appendAsLeader(
    batches: Uint8Array,
    leaderEpoch: LeaderEpoch,
    { isPipelined = false, mode = 'ack-on-write', transactionVersion, arrivalMs }: LeaderAppendOptions = {},
  ): LeaderAppendResult {
    const original = this.producers.state.check(batches, isPipelined, transactionVersion)
    if (original !== null) return this.#duplicateResult(original)
    this.#checkAppend(batches)
    const { endOffsetWithQueued, latestEpochWithQueued } = this.#writer
    if (!(leaderEpoch >= latestEpochWithQueued && leaderEpoch >= 0))
      throw new AssertionError(`leader epoch ${leaderEpoch} after ${latestEpochWithQueued}`)
    if (arrivalMs !== undefined) this.arrivals.beforeLeaderAppend(this, batches, arrivalMs)
    const endOffset = assignOffsetsAndEpoch(batches, { baseOffset: endOffsetWithQueued, leaderEpoch })
    const newEpochs =
      leaderEpoch > latestEpochWithQueued ? [{ epoch: leaderEpoch, startOffset: endOffsetWithQueued }] : []
    const baseOffset = endOffsetWithQueued
    const written = this.#append({ bytes: batches, baseOffset, endOffset, newEpochs }, mode)
    // An append that the journal took at once is in the segment and in the producer state already.
    if (this.#localLog.active.endOffset < endOffset) this.producers.onAppendQueued(batches)
    const logAppendTimeMs = logAppendTimeOf(batches, 0)
    return { baseOffset, endOffset, leaderEpoch, logAppendTimeMs, isDuplicate: false, written }
  }

  /**
   * Appends batches that keep their offsets and leader epochs; they must continue the log. Batches more than 2^31 offsets after
   * the first one are left out, and the follower fetches them again.
   * @param batches whole validated batches; the log takes ownership of the buffer.
   * @throws VltavaError, with nothing changed: as `appendAsLeader`; CORRUPT_MESSAGE if the batches do not continue the log.
   */
  appendAsFollower(batches: Uint8Array): AppendResult {
    this.#checkAppend(batches)
    const { endOffsetWithQueued, latestEpochWithQueued } = this.#writer
    const append = checkContiguous(batches, {
      offset: endOffsetWithQueued,
      leaderEpoch: latestEpochWithQueued,
    })
    return {
      baseOffset: append.baseOffset,
      endOffset: append.endOffset,
      written: this.#append(append, 'ack-on-flush'),
    }
  }

  /**
   * Starts a leader epoch at the log end offset. A new leader calls this before it serves anything. The epoch becomes durable
   * with the first append, before its records.
   * @throws VltavaError STORAGE_ERROR if the directory has failed.
   */
  async beginEpoch(leaderEpoch: LeaderEpoch): Promise<void> {
    this.#failure.throwIfFailed()
    await this.#writer.runBetweenWrites(async () => {
      this.#epochs.begin({ epoch: leaderEpoch, startOffset: this.logEndOffset })
      this.#writer.onEpochsChanged()
    })
  }

  /**
   * Reads whole batches: the first contains `offset`, none extends beyond `endOffset`. The caller must not modify the result.
   * @param range `endOffset` must not exceed the log end offset.
   * @returns the batches (none if no batch fits), synchronously if they are cached. A promise rejects with CORRUPT_MESSAGE,
   * STORAGE_ERROR on an I/O error, or NOT_LEADER_OR_FOLLOWER if the log was closed.
   * @throws VltavaError OFFSET_OUT_OF_RANGE
   */
  read(range: ReadRange): Uint8Array[] | Promise<Uint8Array[]> {
    this.#reader.checkOffset(range.offset)
    assert(range.endOffset <= this.logEndOffset, 'a read must not reach beyond the log end')
    if (range.offset >= range.endOffset) return []
    return this.#reader.read(range)
  }

  /**
   * Finds the first record at or after a timestamp.
   * @param search `endOffset` must not exceed the log end offset; records at or beyond it are ignored.
   * @returns null if there is none.
   * @throws VltavaError CORRUPT_MESSAGE, STORAGE_ERROR
   */
  offsetForTimestamp(search: TimestampSearch): Promise<TimestampAndOffset | null> {
    return this.#reader.offsetForTimestamp(search)
  }

  /** Resolves when all earlier appends are fsynced, regardless of `flush.messages`. */
  async flush(): Promise<void> {
    await this.#writer.runBetweenWrites(async () => {})
    await this.#flusher.flush()
  }

  /** Like `flush`, but journaled records must be fsynced in their segment too. */
  async syncSegments(): Promise<void> {
    await this.#writer.runBetweenWrites(async () => {})
    await this.#writer.journalAppender.syncSegment()
  }

  /**
   * Durably removes the batches and leader epochs at or beyond `offset`, including a batch that spans it. Empties the log if it
   * was compacted beyond `offset`. No append is allowed meanwhile.
   * @param offset at least the local log start offset; beyond the log end offset only epochs are removed.
   */
  truncateTo(offset: Offset): Promise<void> {
    assert(offset >= this.localLogStartOffset, `a truncation to ${offset}, below the log start`)
    const truncated = this.#truncation.truncateTo(offset)
    return this.transactions.isUsed ? truncated.then(() => this.transactions.maintain()) : truncated
  }

  /**
   * Durably empties the log, which then starts and ends at `offset`. No append is allowed meanwhile.
   * @param options `keepsStart`: keep the current log start offset, which lies inside the batch to be fetched at `offset`.
   */
  truncateFullyAndStartAt(offset: Offset, { keepsStart = false } = {}): Promise<void> {
    return this.#truncation.truncateFully(offset, { keepsStart })
  }

  /**
   * Durably empties the local log, which then continues the objects below `start.offset`. No append is allowed meanwhile. After a
   * failure or a crash, the log may be empty at offset 0.
   */
  startAfterObjects(start: LocalStart): Promise<void> {
    return this.#truncation.startAfterObjects(start)
  }

  /** Durably puts records of `remoteRange` in front of the local log. The leader epochs must cover them. */
  prependHistory(segment: HistorySegment): Promise<void> {
    return this.#prepender.prepend(segment)
  }

  /** Durably adds the missing leader epochs of the objects that end at `endOffset`. */
  prependEpochs(entries: readonly EpochEntry[], endOffset: Offset): Promise<void> {
    return this.#runBetweenWrites(async () => {
      await this.#epochs.prepend(entries, endOffset, this.logEndOffset)
      this.#writer.onEpochsChanged()
    })
  }

  /**
   * Durably advances the local log start offset, at most to the log end offset. Whole segments are deleted even on a full disk.
   * Records in `remoteRange` stay in the log.
   * @param offset the caller must keep it at or below the high watermark.
   */
  deleteRecordsBefore(offset: Offset): Promise<void> {
    return this.#runBetweenWrites(() => this.#advanceLogStart(offset))
  }

  /** Like `deleteRecordsBefore`, but deletes whole segments only, so the log may start below `offset`. */
  deleteSegmentsBefore(offset: Offset): Promise<void> {
    return this.#runBetweenWrites(() => this.#advanceLogStart(this.#localLog.floor(offset)?.baseOffset ?? 0))
  }

  /** Deletes the whole segments below `offset`, whose records stay in `remoteRange`. A full disk may allow only some of them. */
  deleteUploadedBefore(offset: Offset): Promise<void> {
    return this.#runBetweenWrites(() => this.#advanceLogStart(offset, { isUploaded: true }))
  }

  rollIfOld(): Promise<void> {
    return this.#runBetweenWrites(() => this.#writer.rollIfOld())
  }

  /** Stores the arrival marks that no append has stored. */
  async saveArrivals(): Promise<void> {
    if (!this.arrivals.isSaved) await this.#runBetweenWrites(() => this.arrivals.save())
  }

  /** Rolls the active segment if it has the offset, so that compaction can reach it. */
  sealOffset(offset: Offset): Promise<void> {
    return this.#runBetweenWrites(async () => {
      if (this.#localLog.active.baseOffset <= offset) await this.#writer.roll()
    })
  }

  /** Takes effect immediately, except for `indexIntervalBytes`, which applies when the log is next opened. */
  updateSettings(settings: LogSettings): void {
    this.#writer.settings = settings
  }

  /** Updates the index files, so that recovery has less to scan. It uses only their entries below the recovery point. */
  async writeIndexes(): Promise<void> {
    const { recoveryPoint } = this
    const hasNewBytes = this.#localLog.bytesSinceIndexWrite >= INDEX_WRITE_MIN_BYTES
    if (
      recoveryPoint === this.#indexedRecoveryPoint ||
      (this.#writer.journalAppender.isJournalStarted && !hasNewBytes)
    )
      return
    await this.#writer.runBesideJournaledAppends(async () => {
      // A checkpoint may call this while the log is closing, when no segment is open for writing.
      if (!this.#isClosed) await this.#localLog.writeIndexes()
    })
    this.#indexedRecoveryPoint = recoveryPoint
  }

  /**
   * Writes and flushes all appends, then closes the files. Idempotent.
   * @param options `flush`: false for a log that is being deleted or whose directory has failed.
   * @throws VltavaError STORAGE_ERROR if not everything could be flushed; the files are still closed.
   */
  async close(options: { readonly flush: boolean } = { flush: true }): Promise<void> {
    if (this.#isClosed) return
    this.#isClosed = true
    this.#reader.close()
    await this.#writer.runBetweenWrites(async () => {
      this.#flusher.stopTimer()
      try {
        if (options.flush) {
          await this.#flushBeforeClose()
          await this.#localLog.writeIndexes()
          // A full disk must not fail the stop. The leader sends or makes these marks again.
          await this.arrivals.save().catch(() => {})
          await this.#segmentTimes.saveIfBehind()
        }
      } finally {
        await this.#localLog.discardWriteBuffer()
        await this.#flusher.close()
        // Void this log's journal entries, which the next log with this name must not get. Such a fence can fail only by failing the
        // directory.
        await this.#writer.journalAppender.fence().catch(() => {})
        this.#removeFailureListener()
        await this.transactions.close()
        await this.producers.close({ save: options.flush })
        await this.health.close()
        await this.#localLog.close()
      }
    })
  }

  async #flushBeforeClose(): Promise<void> {
    try {
      await this.#writer.journalAppender.syncSegment()
    } catch (error) {
      // Acknowledged records may now be only in the journal. Failing the directory keeps them there until the next start.
      this.#failure.markFailed(error)
      throw storageError(error)
    }
  }

  #duplicateResult({ baseOffset, count, leaderEpoch, logAppendTimeMs }: BatchMetadata): LeaderAppendResult {
    const endOffset = baseOffset + count
    return {
      baseOffset,
      endOffset,
      leaderEpoch,
      logAppendTimeMs,
      isDuplicate: true,
      written: this.#writer.whenWritten(endOffset),
    }
  }

  #checkAppend(batches: Uint8Array): void {
    assert(batches.length > 0, 'an append has at least one batch')
    assert(!this.#truncation.isRunning, 'an append during a truncation')
    if (this.#isClosed) throw logClosedError(this)
    this.#writer.reserveAppendSpace(batches)
  }

  #append(append: Append, mode: AppendMode): Promise<void> {
    const { baseOffset, endOffset } = append
    // An append goes into one segment, whose index has 31-bit relative offsets.
    assert(endOffset - baseOffset <= RELATIVE_OFFSET_MAX, 'an append spans too many offsets')
    return this.#writer.append(append, mode)
  }

  async #advanceLogStart(offset: Offset, { isUploaded = false } = {}): Promise<void> {
    const before = this.#logStartTrimmer.startOffset
    try {
      if (isUploaded) await this.#logStartTrimmer.trimUploaded(offset)
      else await this.#logStartTrimmer.trimTo(offset)
    } finally {
      const { startOffset } = this.#logStartTrimmer
      if (startOffset > before) {
        this.transactions.onLogStartAdvanced(startOffset)
        this.health.onLogStartAdvanced(startOffset)
        this.transactions.maintainInBackground()
        this.#observer.onLogStartAdvanced?.(this.logStartOffset)
      }
    }
  }

  /** Changes the segments while no write is in flight. Does nothing once the log is closed. */
  async #runBetweenWrites(change: () => Promise<void>): Promise<void> {
    await this.#writer.runBetweenWrites(async () => {
      if (this.#isClosed) return
      this.#failure.throwIfFailed()
      try {
        await change()
      } catch (error) {
        throw storageError(error)
      }
    })
  }
}

function createWriter(
  { clock, cpu }: LogEnvironment,
  options: PartitionLogOptions,
  components: LogComponents,
  { producers, arrivals, segmentTimes }: LoadedLog,
): LogWriter {
  const { localLog, epochs, derived, tailCache, flusher, failure } = components
  return new LogWriter({
    arrivals,
    segmentTimes,
    localLog,
    epochs,
    derived,
    tailCache,
    flusher,
    failure,
    clock,
    journal: options.journal ?? null,
    encodedKey: cpu.encodeUtf8(partitionKey(options.topicId, options.partition)),
    settings: options.settings,
    diskSpace: options.diskSpace ?? NO_SPACE_LIMIT,
    observer: options.observer ?? {},
    transactionsFlag: producers.transactionsFlag,
    onQueuedAppendsRejected: () => producers.state.discardQueuedAppends(),
  })
}
