// This room puts one log together from the lower rooms, and loads, reads and truncates it.
// The log of one partition (Kafka: UnifiedLog): all appends, reads and deletions come through here. This class only wires its
// parts and routes between them:
//
//   appends       LogWriter, Flusher, HotTail, LogProducers
//   reads         LogReader: from the hot tail or the segments
//   deletions     LogTrim at the start of the log, LogTruncation at its end
//   upkeep        LogCompaction, RetainedSegments, LogHealth, LogRepair

import { assert } from '../../base/assert.ts'
import type { Clock } from '../../base/clock.ts'
import type { Cpu } from '../../base/cpu.ts'
import type { Log } from '../../base/log.ts'
import type { EpochView } from '../../log/epoch-history.ts'
import type { ProducerBudget } from '../../log/producer-budget.ts'
import type { PlacedBatch } from '../../log/producer-table.ts'
import type { LeaderEpoch, Offset, PartitionIndex, TopicId } from '../../model/ids.ts'
import type { Append, Appended, LeaderAppended } from '../append/append-queue.ts'
import { checkContinues, stampBatches } from '../append/batch-checks.ts'
import { Flusher } from '../append/flusher.ts'
import type { LeaderEpochsFile } from '../append/leader-epochs-file.ts'
import type { LogProducers } from '../append/log-producers.ts'
import type { LogObserver, LogSettings } from '../append/log-settings.ts'
import { LogWriter } from '../append/log-writer.ts'
import type { TimestampAndOffset, TimestampSearch } from '../append/timestamp-lookup.ts'
import type { DelayedRemovals } from '../files/delayed-removals.ts'
import { ALL_ROOM, type RecordRoom } from '../files/disk-room.ts'
import { type StorageFailure, storageError } from '../files/storage-failure.ts'
import { HotTail, type ReadRange, type TailBudget } from '../segment/hot-tail.ts'
import type { LocalLog } from '../segment/local-log.ts'
import { RELATIVE_OFFSET_MAX } from '../segment/offset-index.ts'
import type { PooledFileSystem } from '../segment/pooled-files.ts'
import type { SegmentCache } from '../segment/segment-cache.ts'
import type { DroppedTail } from '../segment/segment-recovery.ts'
import type { CompactionState } from '../upkeep/compaction-state.ts'
import { LogCompaction } from '../upkeep/log-compaction.ts'
import { type FoundDamage, LogHealth } from '../upkeep/log-health.ts'
import { LogRepair } from '../upkeep/log-repair.ts'
import { type LogStartCheckpoint, LogTrim } from '../upkeep/log-trim.ts'
import { RetainedSegments } from '../upkeep/retained-segments.ts'
import { LogReader, logClosedError } from './log-reader.ts'
import { LogTruncation } from './log-truncation.ts'

/** The parts that all logs of a data directory share. */
export interface LogEnvironment {
  /** Its syncs trip `failure`. */
  readonly fileSystem: PooledFileSystem
  readonly cpu: Cpu
  readonly clock: Clock
  readonly log: Log
  readonly failure: StorageFailure
  readonly cache: SegmentCache
  readonly budget: TailBudget
  readonly producerBudget: ProducerBudget
  readonly removals: DelayedRemovals
}

/** The facts about one log that the data directory keeps. */
export interface PartitionLogOptions {
  readonly topicId: TopicId
  readonly partition: PartitionIndex
  readonly settings: LogSettings
  /** Called before a truncation: durably lowers the stored recovery point to the offset. */
  readonly lowerRecoveryPoint: (offset: Offset) => Promise<void>
  readonly logStart: LogStartCheckpoint
  readonly observer?: LogObserver
  /** Default: the log may fill the disk. */
  readonly room?: RecordRoom
}

/** The state that the loader found in the directory of the log. */
interface LoadedLog {
  readonly segments: LocalLog
  readonly epochs: LeaderEpochsFile
  readonly producers: LogProducers
  readonly marks: CompactionState
  readonly startOffset: Offset
  readonly damage: FoundDamage
  readonly droppedTail: DroppedTail | null
}

export class PartitionLog {
  readonly topicId: TopicId
  readonly partition: PartitionIndex
  /** The tail that recovery cut off when the log was opened; null when the log was whole. */
  readonly droppedTail: DroppedTail | null
  readonly producers: LogProducers
  readonly compaction: LogCompaction
  readonly retained: RetainedSegments
  readonly health: LogHealth
  readonly repair: LogRepair
  readonly #segments: LocalLog
  readonly #epochs: LeaderEpochsFile
  readonly #failure: StorageFailure
  readonly #observer: LogObserver
  readonly #flusher: Flusher
  readonly #writer: LogWriter
  readonly #reader: LogReader
  readonly #trim: LogTrim
  readonly #truncation: LogTruncation
  readonly #unsubscribe: () => void
  #isClosed = false

  /** Only `openLog` calls it. The literals below keep a log small: spreads would give each object a hidden class. */
  constructor(environment: LogEnvironment, options: PartitionLogOptions, loaded: LoadedLog) {
    const { failure, clock, budget } = environment
    const { topicId, partition, settings, lowerRecoveryPoint, observer = {}, room = ALL_ROOM } = options
    const { segments, epochs, producers, marks, startOffset, droppedTail } = loaded
    const derived = producers.manager
    const tail = new HotTail(budget)
    const flusher = new Flusher({ segments, failure, clock, observer })
    const writer = new LogWriter({
      segments,
      epochs,
      derived,
      tail,
      flusher,
      failure,
      settings,
      clock,
      room,
      observer,
      onQueueFailed: () => producers.state.dropQueued(),
    })
    const checkpoint = options.logStart
    const trim = new LogTrim({ segments, epochs, derived, writer, checkpoint, startOffset })
    const health = new LogHealth({ segments, epochs, trim, observer, found: loaded.damage })
    this.topicId = topicId
    this.partition = partition
    this.droppedTail = droppedTail
    this.producers = producers
    this.compaction = new LogCompaction({
      segments,
      epochs,
      derived: producers,
      marks,
      tail,
      writer,
      health,
      failure,
    })
    this.retained = new RetainedSegments(segments, clock)
    this.health = health
    this.repair = new LogRepair({ segments, derived, marks, writer, health })
    this.#segments = segments
    this.#epochs = epochs
    this.#failure = failure
    this.#observer = observer
    this.#flusher = flusher
    this.#writer = writer
    this.#reader = new LogReader({ topicId, partition, segments, tail, writer, trim, health })
    this.#trim = trim
    this.#truncation = new LogTruncation({
      segments,
      epochs,
      derived,
      marks,
      tail,
      writer,
      flusher,
      trim,
      health,
      failure,
      lowerRecoveryPoint,
    })
    this.#unsubscribe = failure.onTrip(() => {
      writer.fail()
      flusher.fail()
    })
  }

  /** The first offset that is kept; durable. */
  get logStartOffset(): Offset {
    return this.#trim.startOffset
  }

  /** The first offset that can be read. While a deletion is made durable, it lies beyond the log start offset. */
  get readableFrom(): Offset {
    return this.#trim.readableFrom
  }

  /** The first offset in the local segments, never below `logStartOffset`. */
  get localLogStartOffset(): Offset {
    return Math.max(this.logStartOffset, this.#segments.first.baseOffset)
  }

  get segmentCount(): number {
    return this.#segments.all.length
  }

  get settings(): LogSettings {
    return this.#writer.settings
  }

  /** Exclusive: the end of what is written and can be read. It may not be flushed yet. */
  get logEndOffset(): Offset {
    return this.#writer.endOffset
  }

  /** Exclusive: an fsync that began after their write covers all records below. */
  get flushedOffset(): Offset {
    return this.#flusher.flushedOffset
  }

  /** A live view of the leader epochs. */
  get epochs(): EpochView {
    return this.#epochs.view
  }

  /** Lets the next append wait for those that have already arrived at this process. */
  gatherAppends(): void {
    this.#writer.gather()
  }

  /**
   * Appends as the leader. The batches get their offsets and leader epoch now, in the order of the calls, and are written soon.
   * A batch that its idempotent producer has sent before is not appended again.
   * @param batches whole validated batches of 1 byte or more. The log takes the buffer over: it stamps, writes and serves it, so
   *   it must not change from now on.
   * @param leaderEpoch the latest epoch, or a later one, which then begins with these batches.
   * @param isPipelined as for `ProducerState.check`.
   * @throws VltavaError SERVER_BUSY when too much waits for the disk, DISK_FULL when the disk is too full, STORAGE_ERROR when the
   *   directory has failed, and the errors of `ProducerState.check`. Nothing has changed then.
   */
  appendAsLeader(batches: Uint8Array, leaderEpoch: LeaderEpoch, isPipelined = false): LeaderAppended {
    const original = this.producers.state.check(batches, isPipelined)
    if (original !== null) return this.#duplicateOf(original)
    this.#checkAppend(batches)
    const { assignedEndOffset, assignedEpoch } = this.#writer
    assert(
      leaderEpoch >= assignedEpoch && leaderEpoch >= 0,
      `leader epoch ${leaderEpoch} after ${assignedEpoch}`,
    )
    const endOffset = stampBatches(batches, { baseOffset: assignedEndOffset, leaderEpoch })
    const newEpochs =
      leaderEpoch > assignedEpoch ? [{ epoch: leaderEpoch, startOffset: assignedEndOffset }] : []
    this.producers.queued(batches)
    const { baseOffset, written } = this.#append({
      bytes: batches,
      baseOffset: assignedEndOffset,
      endOffset,
      newEpochs,
    })
    return { baseOffset, endOffset, leaderEpoch, isDuplicate: false, written }
  }

  /**
   * Appends as a follower. The batches keep their offsets and leader epochs and must continue the log. Batches more than 2^31
   * offsets after the first one are left out; the follower fetches them again.
   * @param batches whole validated batches; the log takes the buffer over as in `appendAsLeader`.
   * @throws VltavaError as `appendAsLeader`; CORRUPT_MESSAGE when the batches do not continue the log. Nothing has changed then.
   */
  appendAsFollower(batches: Uint8Array): Appended {
    this.#checkAppend(batches)
    const { assignedEndOffset, assignedEpoch } = this.#writer
    return this.#append(checkContinues(batches, { offset: assignedEndOffset, leaderEpoch: assignedEpoch }))
  }

  /**
   * Notes that a leader epoch begins at the log end. A new leader calls it before it serves anything. The first append makes the
   * epoch durable, before its records.
   * @throws VltavaError STORAGE_ERROR when the directory has failed.
   */
  async beginEpoch(leaderEpoch: LeaderEpoch): Promise<void> {
    this.#failure.check()
    await this.#writer.run(async () => {
      this.#epochs.begin({ epoch: leaderEpoch, startOffset: this.logEndOffset })
      this.#writer.epochsChanged()
    })
  }

  /**
   * Reads whole batches: the first contains `offset`, none reaches beyond `endOffset`. The caller must not change the views.
   * @param range `endOffset` at most the log end offset.
   * @returns the batches at once when they are in memory, else a promise. It rejects with CORRUPT_MESSAGE where the files are
   *   damaged, STORAGE_ERROR where they cannot be read, and NOT_LEADER_OR_FOLLOWER when the log was closed. Empty when no batch
   *   fits the range.
   * @throws VltavaError OFFSET_OUT_OF_RANGE below the log start or above the log end.
   */
  read(range: ReadRange): Uint8Array[] | Promise<Uint8Array[]> {
    this.#reader.checkOffset(range.offset)
    assert(range.endOffset <= this.logEndOffset, 'a read must not reach beyond the log end')
    if (range.offset >= range.endOffset) return []
    return this.#reader.read(range)
  }

  /**
   * The first record with this timestamp or a later one.
   * @param search `endOffset` at most the log end offset; records at or beyond it do not count.
   * @returns null when no record is that late.
   * @throws VltavaError CORRUPT_MESSAGE, STORAGE_ERROR
   */
  offsetForTimestamp(search: TimestampSearch): Promise<TimestampAndOffset | null> {
    return this.#reader.offsetForTimestamp(search)
  }

  /**
   * Resolves when all earlier appends are flushed, also with `flush.messages` above 1.
   * @throws VltavaError STORAGE_ERROR
   */
  async flush(): Promise<void> {
    await this.#writer.run(async () => {})
    await this.#flusher.flush()
  }

  /**
   * Drops every batch with an offset at or beyond this one, and the leader epochs that begin there. A batch that spans the offset
   * goes as a whole; everything goes when the log was compacted beyond the offset. Durable when it resolves. No append may come
   * meanwhile.
   * @param offset the log start offset or more; beyond the log end only epochs go.
   */
  truncateTo(offset: Offset): Promise<void> {
    assert(offset >= this.logStartOffset, `a truncation to ${offset}, below the log start`)
    return this.#truncation.truncateTo(offset)
  }

  /**
   * Drops everything; the log ends at the offset. Durable when it resolves. No append may come meanwhile.
   * @param options `keepsStart`: the log start stays, inside the batch that will come at the offset. By default the log starts at
   *   the offset too.
   */
  truncateFullyAndStartAt(offset: Offset, { keepsStart = false } = {}): Promise<void> {
    return this.#truncation.truncateFully(offset, { keepsStart })
  }

  /**
   * Deletes the records below an offset and moves the log start there, at most to the log end. Durable when it resolves. Whole
   * segments go even when the disk is full.
   * @param offset at most the high watermark, which the caller knows.
   */
  trimTo(offset: Offset): Promise<void> {
    return this.#exclusively(() => this.#moveStart(offset))
  }

  /** As `trimTo`, but deletes whole segments only, so the log may start before the offset. */
  trimSegmentsTo(offset: Offset): Promise<void> {
    return this.#exclusively(() => this.#moveStart(this.#segments.floor(offset)?.baseOffset ?? 0))
  }

  /** Rolls the active segment when it is older than `segment.ms`. */
  rollIfOld(): Promise<void> {
    return this.#exclusively(() => this.#writer.rollIfOld())
  }

  /** Takes effect at once, except for `indexIntervalBytes`, which counts from the next start. */
  updateSettings(settings: LogSettings): void {
    this.#writer.settings = settings
  }

  /** Brings the index files up to date, so that recovery after an unclean stop has less to scan. */
  writeIndexes(): Promise<void> {
    return this.#writer.run(async () => {
      // A checkpoint may ask while the log closes; no segment is open for writing then.
      if (!this.#isClosed) await this.#segments.writeIndexes()
    })
  }

  /**
   * Writes and flushes what was appended, then closes the files. Later calls do nothing.
   * @param options `flush` false skips the flush, for a log that is deleted or whose directory has failed.
   * @throws VltavaError STORAGE_ERROR when not everything could be flushed; the files are closed nevertheless.
   */
  async close(options: { readonly flush: boolean } = { flush: true }): Promise<void> {
    if (this.#isClosed) return
    this.#isClosed = true
    await this.#writer.run(async () => {
      this.#flusher.stopTimer()
      try {
        if (options.flush) {
          await this.#flusher.flush()
          await this.#segments.writeIndexes()
        }
      } finally {
        await this.#flusher.hold()
        this.#unsubscribe()
        await this.producers.close({ save: options.flush })
        await this.health.close()
        await this.#segments.close()
      }
    })
  }

  #duplicateOf({ baseOffset, count, leaderEpoch }: PlacedBatch): LeaderAppended {
    const endOffset = baseOffset + count
    return {
      baseOffset,
      endOffset,
      leaderEpoch,
      isDuplicate: true,
      written: this.#writer.whenWritten(endOffset),
    }
  }

  #checkAppend(batches: Uint8Array): void {
    assert(batches.length > 0, 'an append has at least one batch')
    assert(!this.#truncation.isRunning, 'an append during a truncation')
    if (this.#isClosed) throw logClosedError(this)
    this.#writer.reserve(batches.length)
  }

  #append(append: Append): Appended {
    const { baseOffset, endOffset } = append
    // One segment could not index more.
    assert(endOffset - baseOffset <= RELATIVE_OFFSET_MAX, 'an append spans too many offsets')
    return { baseOffset, endOffset, written: this.#writer.append(append) }
  }

  async #moveStart(offset: Offset): Promise<void> {
    const before = this.#trim.startOffset
    try {
      await this.#trim.trimTo(offset)
    } finally {
      const { startOffset } = this.#trim
      if (startOffset > before) {
        this.health.startMoved(startOffset)
        this.#observer.onStartMoved?.(startOffset)
      }
    }
  }

  /** Changes the segments while nothing is written. Does nothing once the log is closed. */
  async #exclusively(change: () => Promise<void>): Promise<void> {
    await this.#writer.run(async () => {
      if (this.#isClosed) return
      this.#failure.check()
      try {
        await change()
      } catch (error) {
        throw storageError(error)
      }
    })
  }
}
