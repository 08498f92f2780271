// The log of one partition (Kafka: UnifiedLog): all appends, reads and deletions go through here. Its parts share one LogContext. "The
// objects" are the part of a tiered log that is in the object store.
//
// The way of an append:
//
//   1. `appendAsLeader` checks the producer's sequence and assigns offsets; `appendAsFollower` checks that the batches continue the log.
//      Both refuse the append if the directory has failed, or the queue or the disk is full.
//   2. `LogWriter.append` (log-writer.ts) first makes a new leader epoch or segment durable, if the batches need one. Then it sends
//      a. a small append to `Journal.append` (journal.ts), which writes and fsyncs the appends of all logs together, or
//      b. a large one, or one that the journal refuses, to `LocalLog.write` (local-log.ts), which writes it to the active segment.
//      Either way it passes the batches to the segment's indexes, the producers and the tail cache, and makes them readable.
//   3. Flusher (flusher.ts) fsyncs the segment or learns of the journal's fsync, and reports the flushed offset to the LogObserver.
//
// The way of a read: `read` takes the latest batches from the tail cache (tail-cache.ts), and older ones from LogReader (log-reader.ts).
//
// For a partition, broker/partition/local-logs.ts provides the LogObserver.

import { AssertionError, assert } from '../../../base/assert.ts'
import type { EpochEntry, ReadonlyEpochHistory } from '../../../core/log/epoch-history.ts'
import type { BatchMetadata } from '../../../core/log/producer-table.ts'
import {
  batchSizeOf,
  HEADER_BYTES,
  lastOffsetDeltaOf,
  logAppendTimeOf,
  writeBaseOffsetAndEpoch,
} from '../../../formats/record/batch-format.ts'
import { VltavaError } from '../../../model/errors.ts'
import type { LeaderEpoch, Offset, PartitionIndex, TopicId } from '../../../model/ids.ts'
import { BATCH_ABSOLUTE_MAX_BYTES } from '../../../model/limits.ts'
import type { RemoteRange } from '../../../model/object-storage/remote-log.ts'
import type { TransactionVersion } from '../../../model/transactions.ts'
import type { ReserveUser } from '../files/disk-health.ts'
import { storageError } from '../files/file-system.ts'
import type { LocalLog } from '../segment/local-log.ts'
import type { RecoveryTruncation } from '../segment/segment-recovery.ts'
import type { ReadRange } from '../segment/tail-cache.ts'
import type { LogProducers } from '../state/log-producers.ts'
import type { ArrivalsFile } from '../state/write-ahead-state.ts'
import { LogCompaction } from './log-compaction.ts'
import type { LogContext, LogSettings } from './log-context.ts'
import { LogCorruptionTracker, type PersistedCorruptionState } from './log-corruption.ts'
import { LogReader, logClosedError } from './log-reader.ts'
import { LogRepair } from './log-repair.ts'
import { type HistorySegment, LogStartMover } from './log-start.ts'
import { LogTransactions } from './log-transactions.ts'
import { type LocalStart, LogTruncation } from './log-truncation.ts'
import {
  type AppendListener,
  type AppendMode,
  checkContiguous,
  hasOnlyMarkers,
  LogWriter,
} from './log-writer.ts'
import { SegmentRetentionStats } from './retention-stats.ts'
import type { TimestampAndOffset, TimestampSearch } from './timestamp-lookup.ts'

interface LeaderAppendOptions {
  /** Whether the producer sent these batches while earlier ones were still unacknowledged. See `ProducerState.check`. */
  readonly isPipelined?: boolean
  /** Selects the rules for a marker's epoch and for the first sequence of a transaction. Default 1. */
  readonly transactionVersion?: TransactionVersion | undefined
  /**
   * What the caller will wait for: only the write (`ack-on-write`, the default, as for acks=1), or the fsync (`ack-on-flush`).
   * `replicate-first` waits for the fsync too, but lets followers fetch the batches before they are written.
   */
  readonly mode?: AppendMode
  /** The leader's wall time. Retention counts from it if the timestamps are far from it. */
  readonly arrivalMs?: number
}

export interface AppendResult {
  readonly baseOffset: Offset
  readonly endOffset: Offset
  /**
   * Resolves when the batches are written, but perhaps not yet fsynced. Rejects with STORAGE_ERROR; if the error has `definite`
   * set, the batches are not in the log and their offsets are reused.
   */
  readonly written: Promise<void>
}

/** For a duplicate batch, the offsets, epoch and time are those of the original. */
export interface LeaderAppendResult extends AppendResult {
  readonly leaderEpoch: LeaderEpoch
  /** Only for batches with LogAppendTime. */
  readonly logAppendTimeMs?: number | undefined
  readonly isDuplicate: boolean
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
  /** Code outside this directory only reads it. The key index, for one, reads single records from the segments. */
  readonly context: LogContext
  readonly #segments: LocalLog
  readonly #writer: LogWriter
  readonly #reader: LogReader
  readonly #startMover: LogStartMover
  readonly #truncation: LogTruncation
  readonly #removeFailureListener: () => void
  #reserveGrant: { readonly user: ReserveUser; readonly untilMs: number } | null = null
  /** The recovery point at the last `writeIndexes`. */
  #indexedRecoveryPoint: Offset = -1

  /** Internal; use `openLog`. */
  constructor(
    context: LogContext,
    corruption: PersistedCorruptionState,
    recoveryTruncation: RecoveryTruncation | null,
  ) {
    const writer = new LogWriter(context)
    const health = new LogCorruptionTracker(context, corruption)
    const transactions = new LogTransactions(context, writer, health, (range) => this.read(range))
    context.producers.transactionUpkeep = transactions
    this.topicId = context.topicId
    this.partition = context.partition
    this.recoveryTruncation = recoveryTruncation
    this.producers = context.producers
    this.transactions = transactions
    this.compaction = new LogCompaction(context, writer, health, transactions)
    this.retentionStats = new SegmentRetentionStats(context.segments, context.clock)
    this.arrivals = context.arrivals
    this.health = health
    this.repair = new LogRepair(context, writer, health, transactions)
    this.context = context
    this.#segments = context.segments
    this.#writer = writer
    this.#reader = new LogReader(context, writer, health)
    this.#startMover = new LogStartMover(context, writer)
    this.#truncation = new LogTruncation(context, writer, health)
    this.#removeFailureListener = context.failure.onFailure(() => writer.fail())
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
    const written = this.#writer.append({ bytes: batches, baseOffset, endOffset, newEpochs }, mode)
    // An append that the journal took at once is in the segment and in the producer state already.
    if (this.#segments.active.endOffset < endOffset) this.producers.onAppendQueued(batches)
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
      written: this.#writer.append(append, 'ack-on-flush'),
    }
  }

  /** Throws SERVER_BUSY if the append queue is full, DISK_FULL, or STORAGE_ERROR if the directory has failed. */
  #checkAppend(batches: Uint8Array): void {
    assert(batches.length > 0, 'an append has at least one batch')
    assert(!this.#truncation.isRunning, 'an append during a truncation')
    const { isClosed, failure, settings, diskSpace, clock } = this.context
    if (isClosed) throw logClosedError(this)
    failure.throwIfFailed()
    const { queuedBytes } = this.#writer
    const { appendQueueBytes } = settings
    if (queuedBytes > 0 && queuedBytes + batches.length > appendQueueBytes)
      throw new VltavaError(
        'SERVER_BUSY',
        `${queuedBytes} bytes of this partition wait for the disk and ${batches.length} more exceed the ${appendQueueBytes} ` +
          'that may; try again.',
      )
    // Transaction markers may use the reserved disk space: they are tiny, and read_committed consumers wait for them.
    if (hasOnlyMarkers(batches)) return
    if (this.#reserveGrant !== null && this.#reserveGrant.untilMs <= clock.monotonicMs())
      this.#reserveGrant = null
    diskSpace.reserveAppend(batches.length, this.#reserveGrant?.user)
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

  /**
   * Reads whole batches: the first contains `offset`, none extends beyond `endOffset`. The caller must not modify the result.
   * @param range `endOffset` must not exceed the log end offset.
   * @returns the batches (none if no batch fits), synchronously if they are cached. A promise rejects with CORRUPT_MESSAGE,
   * STORAGE_ERROR on an I/O error, or NOT_LEADER_OR_FOLLOWER if the log was closed.
   * @throws VltavaError OFFSET_OUT_OF_RANGE
   */
  read(range: ReadRange): Uint8Array[] | Promise<Uint8Array[]> {
    this.#segments.checkOffset(range.offset, this.logEndOffset)
    assert(range.endOffset <= this.logEndOffset, 'a read must not reach beyond the log end')
    if (range.offset >= range.endOffset) return []
    return this.context.tailCache.read(range) ?? this.#reader.read(range)
  }

  /** The first retained offset, on disk or in `remoteRange`; always durable. */
  get logStartOffset(): Offset {
    return this.#segments.wholeLogStartOffset
  }

  /** The first offset that `read` accepts. It is above `localLogStartOffset` while a deletion is not yet durable. */
  get firstReadableOffset(): Offset {
    return this.#segments.firstReadableOffset
  }

  /** The first offset in the local segments, never below `logStartOffset`; always durable. */
  get localLogStartOffset(): Offset {
    return this.#segments.startOffset
  }

  /** The part of the log in the object store: the offsets below the local log, and often some local ones too. This class never reads it. */
  get remoteRange(): RemoteRange | null {
    return this.#segments.remoteRange
  }

  /** Whether records are missing between the objects and the local log, such as after segment files were removed by hand. */
  get hasGap(): boolean {
    return this.#segments.isInGap(this.localLogStartOffset - 1)
  }

  /** Call with each committed change of the objects. */
  setRemoteRange(range: RemoteRange | null): void {
    this.#segments.remoteRange = range
  }

  get segmentCount(): number {
    return this.#segments.all.length
  }

  get isDiskFull(): boolean {
    return this.context.diskSpace.rejectionReason !== null
  }

  get settings(): LogSettings {
    return this.context.settings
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
    return this.#writer.flusher.flushedOffset
  }

  /** All records below this offset are fsynced in their segment. */
  get recoveryPoint(): Offset {
    return this.#writer.flusher.recoveryPoint
  }

  /** The end of the active segment that is not in its file yet; null if there is none. For tools that read the files. */
  get bufferedTail(): {
    readonly path: string
    readonly position: number
    readonly bytes: Uint8Array
  } | null {
    if (!this.#segments.hasBufferedBytes) return null
    const { path, sizeBytes } = this.#segments.activeSegmentView
    const { bytes } = this.#segments.writeBuffer
    return { path, position: sizeBytes - bytes.length, bytes }
  }

  get epochs(): ReadonlyEpochHistory {
    return this.context.epochs.view
  }

  /**
   * Lets appends go on while the disk counts as full. They may use the share of the reserved space that this kind of write (`user`) has.
   */
  grantDiskReserve(user: ReserveUser, forMs = Number.POSITIVE_INFINITY): void {
    this.#reserveGrant = { user, untilMs: this.context.clock.monotonicMs() + forMs }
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
    this.#writer.coalescesNextAppend = true
  }

  /**
   * Starts a leader epoch at the log end offset. A new leader calls this before it serves anything. The epoch becomes durable
   * with the first append, before its records.
   * @throws VltavaError STORAGE_ERROR if the directory has failed.
   */
  async beginEpoch(leaderEpoch: LeaderEpoch): Promise<void> {
    this.context.failure.throwIfFailed()
    await this.#writer.runBetweenWrites(async () => {
      this.context.epochs.begin({ epoch: leaderEpoch, startOffset: this.logEndOffset })
      this.#writer.onEpochsChanged()
    })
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
    await this.#writer.flusher.flush()
  }

  /** Like `flush`, but journaled records must be fsynced in their segment too. */
  async syncSegments(): Promise<void> {
    await this.#writer.runBetweenWrites(async () => {})
    await this.#writer.syncSegment()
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
    return this.#truncation.truncateFully(offset, keepsStart)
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
    return this.#startMover.prepend(segment, () => {
      this.transactions.onLogExtended(this.localLogStartOffset)
      segment.onPrepended()
    })
  }

  /** Durably adds the missing leader epochs of the objects that end at `endOffset`. */
  prependEpochs(entries: readonly EpochEntry[], endOffset: Offset): Promise<void> {
    return this.#runBetweenWrites(async () => {
      await this.context.epochs.prepend(entries, endOffset, this.logEndOffset)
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
    return this.#runBetweenWrites(() => this.#advanceLogStart(this.#segments.floor(offset)?.baseOffset ?? 0))
  }

  /** Deletes the whole segments below `offset`, whose records stay in `remoteRange`. A full disk may allow only some of them. */
  deleteUploadedBefore(offset: Offset): Promise<void> {
    return this.#runBetweenWrites(() => this.#advanceLogStart(offset, { isUploaded: true }))
  }

  rollIfOld(): Promise<void> {
    return this.#runBetweenWrites(() => this.#writer.rollIfOld())
  }

  /** Stores the arrival marks that no append has stored. They tell retention when records reached the leader. */
  async saveArrivals(): Promise<void> {
    if (!this.arrivals.isSaved) await this.#runBetweenWrites(() => this.arrivals.save())
  }

  /** Rolls the active segment if it has the offset, so that compaction can reach it. */
  sealOffset(offset: Offset): Promise<void> {
    return this.#runBetweenWrites(async () => {
      if (this.#segments.active.baseOffset <= offset) await this.#writer.roll()
    })
  }

  /** Takes effect immediately, except for `indexIntervalBytes`, which applies when the log is next opened. */
  updateSettings(settings: LogSettings): void {
    // Cancel the flush timer, which was set for the old flush.ms.
    if (settings.flushMs !== this.settings.flushMs) this.#writer.flusher.stopTimer()
    this.context.settings = settings
    this.#writer.flusher.flushIfDue()
  }

  /** Updates the index files, so that recovery has less to scan. It uses only their entries below the recovery point. */
  async writeIndexes(): Promise<void> {
    const { recoveryPoint } = this
    const hasNewBytes = this.#segments.bytesSinceIndexWrite >= INDEX_WRITE_MIN_BYTES
    if (recoveryPoint === this.#indexedRecoveryPoint || (this.context.journal?.isStarted && !hasNewBytes))
      return
    await this.#writer.runBesideJournaledAppends(async () => {
      // A checkpoint may call this while the log is closing, when no segment is open for writing.
      if (!this.context.isClosed) await this.#segments.writeIndexes()
    })
    this.#indexedRecoveryPoint = recoveryPoint
  }

  /**
   * Writes and flushes all appends, then closes the files. Idempotent.
   * @param options `flush`: false for a log that is being deleted or whose directory has failed.
   * @throws VltavaError STORAGE_ERROR if not everything could be flushed; the files are still closed.
   */
  async close(options: { readonly flush: boolean } = { flush: true }): Promise<void> {
    if (this.context.isClosed) return
    this.context.isClosed = true
    this.#reader.close()
    await this.#writer.runBetweenWrites(async () => {
      this.#writer.flusher.stopTimer()
      try {
        if (options.flush) {
          await this.#flushBeforeClose()
          await this.#segments.writeIndexes()
          // A full disk must not fail the stop. The leader sends or makes these marks again.
          await this.arrivals.save().catch(() => {})
          await this.context.segmentTimes.saveIfBehind()
        }
      } finally {
        await this.#segments.discardWriteBuffer()
        await this.#writer.flusher.close()
        // A fence voids this log's journal entries, which the next log with this name must not get. It can fail only by failing the
        // directory.
        await this.#writer.fence().catch(() => {})
        this.#removeFailureListener()
        await this.transactions.close()
        await this.producers.close({ save: options.flush })
        await this.health.close()
        await this.#segments.close()
      }
    })
  }

  async #flushBeforeClose(): Promise<void> {
    try {
      await this.#writer.syncSegment()
    } catch (error) {
      // Acknowledged records may now be only in the journal. Failing the directory keeps them there until the next start.
      this.context.failure.markFailed(error)
      throw storageError(error)
    }
  }

  async #advanceLogStart(offset: Offset, { isUploaded = false } = {}): Promise<void> {
    const before = this.#segments.startOffset
    try {
      if (isUploaded) await this.#startMover.trimUploaded(offset)
      else await this.#startMover.trimTo(offset)
    } finally {
      const { startOffset } = this.#segments
      if (startOffset > before) {
        this.transactions.onLogStartAdvanced(startOffset)
        this.health.onLogStartAdvanced(startOffset)
        this.transactions.maintainInBackground()
        this.context.observer.onLogStartAdvanced?.(this.logStartOffset)
      }
    }
  }

  /** Changes the segments while no write is in flight. Does nothing once the log is closed. */
  async #runBetweenWrites(change: () => Promise<void>): Promise<void> {
    await this.#writer.runBetweenWrites(async () => {
      if (this.context.isClosed) return
      this.context.failure.throwIfFailed()
      try {
        await change()
      } catch (error) {
        throw storageError(error)
      }
    })
  }
}

/** Writes offsets and leader epoch into whole validated batches, in place. Returns the offset after the last record. */
function assignOffsetsAndEpoch(
  bytes: Uint8Array,
  start: { readonly baseOffset: Offset; readonly leaderEpoch: LeaderEpoch },
): Offset {
  const { leaderEpoch } = start
  let baseOffset = start.baseOffset
  let at = 0
  while (at < bytes.length) {
    writeBaseOffsetAndEpoch(bytes, at, { baseOffset, leaderEpoch })
    baseOffset += lastOffsetDeltaOf(bytes, at) + 1
    const sizeBytes = batchSizeOf(bytes, at)
    assert(
      sizeBytes >= HEADER_BYTES && sizeBytes <= BATCH_ABSOLUTE_MAX_BYTES,
      'a validated batch has a valid size',
    )
    at += sizeBytes
  }
  assert(at === bytes.length, 'an append holds whole batches only')
  assert(Number.isSafeInteger(baseOffset), 'the log has come to its last offset')
  return baseOffset
}
