// Writes the appends of one log, in one of two ways:
//
// - A small append goes to the journal and the segment's write buffer, synchronously if nothing is queued. It is never rolled back.
// - Others are queued for the active segment: one writev at a time for everything queued, while an fsync of earlier writes may
//   still be running. A failed write is rolled back.
//
// A batch becomes readable after its write has returned. The exception is a journaled batch of a leader that will wait for its
// flush: followers can fetch it at once, so their fsyncs overlap the leader's.
import { AssertionError, assert } from '../../../base/assert.ts'
import { concatBytes } from '../../../base/bytes.ts'
import type { Clock } from '../../../base/clock.ts'
import { isError } from '../../../base/type-checks.ts'
import { segmentRollMs } from '../../../core/log/retention.ts'
import { VltavaError } from '../../../model/errors.ts'
import type { LeaderEpoch, Offset } from '../../../model/ids.ts'
import type { DiskSpaceLimit, ReserveUser } from '../files/disk-space-monitor.ts'
import { fileErrorCodeOf, isOutOfSpace } from '../files/file-system.ts'
import type { StorageFailure } from '../files/storage-failure.ts'
import type { Journal } from '../journal/journal.ts'
import type { LocalLog } from '../segment/local-log.ts'
import type { TailCache } from '../segment/tail-cache.ts'
import { type Append, type AppendMode, AppendQueue, type CoalescedAppends } from './append-queue.ts'
import type { ArrivalsFile } from './arrivals-file.ts'
import { hasOnlyMarkers } from './batch-checks.ts'
import type { Flusher } from './flusher.ts'
import { JournalAppender } from './journal-appender.ts'
import type { LeaderEpochsFile } from './leader-epochs-file.ts'
import type { LogDerivedStateManager } from './log-derived-state.ts'
import type { LogObserver, LogSettings } from './log-settings.ts'
import { SegmentRoller } from './segment-roller.ts'
import type { SegmentTimes } from './segment-times.ts'
import type { TransactionsFlag } from './transactions-flag.ts'

/** The parts of one log that its writer shares with truncation and maintenance. */
export interface LogComponents {
  readonly localLog: LocalLog
  readonly epochs: LeaderEpochsFile
  /** The state that each replica computes from its batches, such as that of idempotent producers. */
  readonly derived: LogDerivedStateManager
  /** Keeps the latest batches in memory for readers. */
  readonly tailCache: TailCache
  readonly flusher: Flusher
  readonly failure: StorageFailure
}

interface LogWriterOptions extends LogComponents {
  readonly arrivals: ArrivalsFile
  readonly segmentTimes: SegmentTimes
  readonly journal: Journal | null
  /** The partition key in UTF-8. */
  readonly encodedKey: Uint8Array
  readonly settings: LogSettings
  readonly clock: Clock
  readonly diskSpace: DiskSpaceLimit
  readonly observer: LogObserver
  /** A file that must be durable before the log's first transactional batch is written. */
  readonly transactionsFlag: TransactionsFlag
  readonly onQueuedAppendsRejected: () => void
}

/** Is told of every change at the end of a log, including queued appends. Called synchronously; must not throw. */
export interface AppendListener {
  /** The append's bytes stay valid until `onReadable` reports an offset at or after their end. */
  onAppend(append: Append): void
  onReadable(endOffset: Offset): void
  /** A truncation or a failed write has set the end of the log to this offset. */
  onTruncate(endOffset: Offset): void
}

export class LogWriter {
  readonly journalAppender: JournalAppender
  listener: AppendListener | null = null
  readonly #options: LogWriterOptions
  readonly #queue = new AppendQueue()
  readonly #roller: SegmentRoller
  #settings: LogSettings
  #endOffsetWithQueued: Offset
  #reserveGrant: { readonly user: ReserveUser; readonly untilMs: number } | null = null
  #latestEpochWithQueued: LeaderEpoch
  /** The end of the readable records. The active segment may be ahead by journaled ones whose write is in flight. */
  #endOffset: Offset
  #lastWritePromise: Promise<void> | null = null
  #isDraining = false
  /** Whether the running task lets appends go to the journal. */
  #isTaskConcurrent = false
  #coalescesNextAppend = false

  constructor(options: LogWriterOptions) {
    this.#options = options
    this.#settings = options.settings
    const { journal, encodedKey, localLog, flusher, derived, clock } = options
    const onWritten = (endOffset: Offset): void => this.#makeReadable(endOffset)
    const journalAppender = new JournalAppender({ journal, encodedKey, localLog, flusher, onWritten })
    this.journalAppender = journalAppender
    this.#roller = new SegmentRoller({
      localLog,
      flusher,
      journalAppender,
      derived,
      clock,
      diskSpace: options.diskSpace,
      segmentTimes: options.segmentTimes,
    })
    this.#endOffset = options.localLog.active.endOffset
    this.#endOffsetWithQueued = this.#endOffset
    this.#latestEpochWithQueued = options.epochs.view.latestEpoch
  }

  get endOffset(): Offset {
    return this.#endOffset
  }

  /** The log end offset once all queued appends are written. */
  get endOffsetWithQueued(): Offset {
    return this.#endOffsetWithQueued
  }

  get latestEpochWithQueued(): LeaderEpoch {
    return this.#latestEpochWithQueued
  }

  get isDiskFull(): boolean {
    return this.#options.diskSpace.rejectionReason !== null
  }

  get settings(): LogSettings {
    return this.#settings
  }

  set settings(settings: LogSettings) {
    // Cancel the flush timer, which was set for the old flush.ms.
    if (settings.flushMs !== this.#settings.flushMs) this.#options.flusher.stopTimer()
    this.#settings = settings
    this.#flushIfDue()
  }

  /** Throws SERVER_BUSY if the append queue is full, DISK_FULL, or STORAGE_ERROR if the directory has failed. */
  reserveAppendSpace(batches: Uint8Array): void {
    this.#options.failure.throwIfFailed()
    this.#requireQueueCapacity(batches.length)
    // Markers may use the reserved disk space: they are tiny, and read_committed consumers wait for them.
    if (hasOnlyMarkers(batches)) return
    if (this.#reserveGrant !== null && this.#reserveGrant.untilMs <= this.#options.clock.monotonicMs())
      this.#reserveGrant = null
    this.#options.diskSpace.reserveAppend(batches.length, this.#reserveGrant?.user)
  }

  /** For this long, the log's appends may use the disk space that is kept in reserve for `user`. */
  grantDiskReserve(user: ReserveUser, forMs: number): void {
    this.#reserveGrant = { user, untilMs: this.#options.clock.monotonicMs() + forMs }
  }

  #requireQueueCapacity(bytes: number): void {
    const queuedBytes = this.#queue.queuedBytes
    const { appendQueueBytes } = this.#settings
    if (queuedBytes === 0 || queuedBytes + bytes <= appendQueueBytes) return
    throw new VltavaError(
      'SERVER_BUSY',
      `${queuedBytes} bytes of this partition wait for the disk and ${bytes} more exceed the ${appendQueueBytes} ` +
        'that may; try again.',
    )
  }

  /**
   * Appends at `endOffsetWithQueued`, and resolves once that is written. If it fails, so do all appends behind it. The append must queue if
   * earlier work is queued, or if a leader epoch, an arrival mark, the transactions flag or a new segment must be written first.
   * @param mode what the caller waits for. With `replicate-first`, a journaled batch may be readable before it is written.
   */
  append(append: Append, mode: AppendMode): Promise<void> {
    const { bytes, endOffset, newEpochs } = append
    const isAckedOnWrite = mode === 'ack-on-write' || this.#settings.flushMessages > 1
    const coalesces = this.#coalescesNextAppend
    this.#coalescesNextAppend = false
    this.#endOffsetWithQueued = endOffset
    if (newEpochs.length > 0) this.#latestEpochWithQueued = newEpochs.at(-1)!.epoch
    this.listener?.onAppend(append)
    const mustQueue =
      (this.#isDraining && !(this.#isTaskConcurrent && this.#queue.isEmpty)) ||
      newEpochs.length > 0 ||
      !this.#options.epochs.isSaved ||
      !this.#options.arrivals.isSaved ||
      this.#options.transactionsFlag.mustSetBefore(bytes) ||
      this.#roller.mustRollBefore(bytes.length, endOffset, this.#settings)
    if (!mustQueue && this.journalAppender.accepts(bytes.length, isAckedOnWrite)) {
      const journaled = this.#appendToJournal(append)
      this.#lastWritePromise = journaled
      if (mode === 'replicate-first' && !isAckedOnWrite) this.#makeReadable(endOffset)
      return journaled
    }
    // Only a write to the segment needs this delay: the journal waits for pending socket reads by itself.
    if (coalesces && !this.#isDraining)
      this.#queue.pushTask(() => new Promise((resolve) => this.#options.clock.afterPendingIo(resolve)))
    const written = this.#queue.push(append, this.#settings.segmentBytes, isAckedOnWrite)
    this.#lastWritePromise = written
    this.#startDraining()
    return written
  }

  /** Resolves when the records below `endOffset` are written; rejects if their write fails. */
  async whenWritten(endOffset: Offset): Promise<void> {
    await (endOffset > this.#endOffset ? this.#lastWritePromise : this.journalAppender.pendingWrite)
  }

  /** Queues a task that runs while no append is in flight, after all earlier ones are written or rejected. */
  runBetweenWrites<T>(work: () => Promise<T>): Promise<T> {
    return new Promise((resolve, reject) => {
      this.#queue.pushTask(async () => {
        const { pendingWrite } = this.journalAppender
        // A failed journal write has failed the directory, which the task checks for itself.
        if (pendingWrite !== null) await pendingWrite.catch(() => {})
        await work().then(resolve, reject)
      })
      this.#startDraining()
    })
  }

  /** Like `runBetweenWrites`, but appends that go to the journal need not wait for the task. */
  runBesideJournaledAppends(work: () => Promise<void>): Promise<void> {
    return this.runBetweenWrites(async () => {
      this.#isTaskConcurrent = true
      try {
        await work()
      } finally {
        this.#isTaskConcurrent = false
      }
    })
  }

  /** Makes the next append wait until pending socket reads are handled, so that their appends share its write. */
  coalesceAppends(): void {
    this.#coalescesNextAppend = true
  }

  /** Sets the log end offset after a truncation. No append may be queued. */
  resetEndOffset(endOffset: Offset): void {
    assert(this.#endOffsetWithQueued === this.#endOffset, 'a log is cut while appends wait')
    this.#endOffset = endOffset
    this.#endOffsetWithQueued = endOffset
    this.listener?.onTruncate(endOffset)
  }

  /** Rolls the active segment unless it is empty. Call inside `runBetweenWrites`. */
  async roll(): Promise<void> {
    if (this.#options.localLog.activeSegmentView.sizeBytes > 0) await this.#roller.roll(this.#endOffset)
  }

  /**
   * Rolls the active segment if it is older than `segmentRollMs`, or overdue for compaction. Appends check only the former, so that a
   * tiny `max.compaction.lag.ms` does not create a segment per batch. Call inside `runBetweenWrites`.
   */
  async rollIfOld(): Promise<void> {
    await this.#roller.loadActiveSegmentAge()
    const { cleanupCompacts, maxCompactionLagMs } = this.#settings
    const rollMs = segmentRollMs(this.#settings)
    const maxAgeMs = cleanupCompacts ? Math.min(rollMs, maxCompactionLagMs ?? rollMs) : rollMs
    if (this.#roller.isOlderThan(maxAgeMs)) await this.roll()
  }

  /** Call after the leader epochs have changed other than through an append. */
  onEpochsChanged(): void {
    const { latestEpoch } = this.#options.epochs.view
    const isIdle = this.#endOffsetWithQueued === this.#endOffset
    this.#latestEpochWithQueued = isIdle ? latestEpoch : Math.max(this.#latestEpochWithQueued, latestEpoch)
  }

  /** Call when the data directory has failed. */
  fail(): void {
    this.#rejectQueued(this.#options.failure.unknownOutcomeError())
  }

  #startDraining(): void {
    if (this.#isDraining) return
    this.#isDraining = true
    this.#drain().catch((error: unknown) => this.#options.failure.markFailed(error))
  }

  async #drain(): Promise<void> {
    try {
      for (let next = this.#queue.take(); next !== undefined; next = this.#queue.take()) {
        if (next.kind === 'task') await next.run()
        else await this.#writeCoalescedAppends(next)
      }
    } finally {
      // Clear the flag synchronously after finding the queue empty, or an append in between would never be written.
      this.#isDraining = false
    }
  }

  /** New leader epochs are made durable before their batches are written (KIP-101). */
  async #writeCoalescedAppends(group: CoalescedAppends): Promise<void> {
    const { failure, epochs, arrivals, diskSpace, localLog, transactionsFlag } = this.#options
    const { appends, sizeBytes, baseOffset, endOffset } = group
    try {
      failure.throwIfFailed()
      if (appends.some(({ bytes }) => transactionsFlag.mustSetBefore(bytes))) await transactionsFlag.set()
      for (const { newEpochs } of appends) if (newEpochs.length > 0) await epochs.assign(newEpochs)
      if (!epochs.isSaved) await epochs.save()
      // A transaction's marker needs no arrival mark, and must not fail because a full disk has no room for one.
      if (!arrivals.isSaved && !appends.every(({ bytes }) => hasOnlyMarkers(bytes))) await arrivals.save()
      if (this.#roller.mustRollBefore(sizeBytes, endOffset, this.#settings))
        await this.#roller.roll(baseOffset)
      if (!failure.hasFailed && this.journalAppender.accepts(sizeBytes, group.isAckedOnWrite)) {
        const bytes = concatBytes(appends.map((append) => append.bytes))
        this.#queue.markDone(group)
        const { resolve, reject } = group.written
        this.#appendToJournal({ bytes, baseOffset, endOffset, newEpochs: [] }).then(resolve, reject)
        return
      }
      await localLog.write(
        appends.map((append) => append.bytes),
        this.journalAppender.onWrittenBack,
      )
    } catch (error) {
      diskSpace.writeFailed(error)
      // An assertion means a bug, not a disk error, so stop all writes to the directory.
      if (error instanceof AssertionError) failure.markFailed(error)
      this.#rejectAppends(group, error)
      return
    }
    // An fsync of earlier writes may have failed during this write.
    if (failure.hasFailed) this.#rejectAppends(group, null)
    else this.#completeAppends(group)
  }

  #appendToJournal(append: Append): Promise<void> {
    const { localLog, derived, tailCache } = this.#options
    if (localLog.activeSegmentView.sizeBytes === 0) this.#roller.onFirstAppend()
    const written = this.journalAppender.append(append)
    derived.apply(append.bytes, append.endOffset)
    tailCache.add(append)
    // The journal has copied the batches, but the listener may use them until they are readable.
    const { receiveBuffers } = tailCache
    if (receiveBuffers.isPooled(append.bytes))
      written.then(
        () => receiveBuffers.onWritten(append.bytes),
        () => {},
      )
    this.#flushIfDue()
    return written
  }

  /** Makes the appends that were written to the segment readable, and requests an fsync if one is due. */
  #completeAppends(group: CoalescedAppends): void {
    const { localLog, derived, tailCache, flusher } = this.#options
    if (localLog.activeSegmentView.sizeBytes === 0) this.#roller.onFirstAppend()
    for (const append of group.appends) {
      localLog.makeBatchesReadable(append.bytes, append.endOffset)
      derived.apply(append.bytes, append.endOffset)
      tailCache.add(append)
    }
    this.#queue.markDone(group)
    this.journalAppender.onBypassed(group)
    flusher.onWritten(group.baseOffset, group.endOffset)
    this.#flushIfDue()
    this.#makeReadable(group.endOffset)
    group.written.resolve()
    for (const { bytes } of group.appends) tailCache.receiveBuffers.onWritten(bytes)
  }

  #makeReadable(endOffset: Offset): void {
    if (endOffset <= this.#endOffset) return
    this.#endOffset = endOffset
    this.listener?.onReadable(endOffset)
    this.#options.observer.onWritten?.(endOffset)
  }

  #flushIfDue(): void {
    const { flusher, localLog } = this.#options
    const { flushMessages, flushMs } = this.#settings
    const unflushed = localLog.active.endOffset - flusher.flushedOffset
    if (unflushed >= flushMessages) flusher.requestFlush()
    else if (unflushed > 0 && flushMs !== null) flusher.requestFlushWithin(flushMs)
  }

  #rejectAppends(group: CoalescedAppends, cause: unknown): void {
    const { failure } = this.#options
    const error = failure.hasFailed ? failure.unknownOutcomeError() : writeFailedError(cause)
    this.#queue.markDone(group)
    this.#rejectQueued(error)
    group.written.reject(error)
  }

  /** The offsets of a failed write are reused, so every append queued after it must fail too. */
  #rejectQueued(error: VltavaError): void {
    const groups = this.#queue.takeAllAppends()
    const { epochs, localLog, onQueuedAppendsRejected } = this.#options
    onQueuedAppendsRejected()
    // Journaled appends stay, even if they are not readable yet.
    const isJournalAhead = this.journalAppender.pendingWrite !== null
    this.#endOffsetWithQueued = isJournalAhead ? localLog.active.endOffset : this.#endOffset
    // Drop the leader epochs of the failed appends: another leader's records may get these offsets.
    epochs.discardBeyond(this.#endOffsetWithQueued)
    this.#latestEpochWithQueued = epochs.view.latestEpoch
    this.listener?.onTruncate(this.#endOffsetWithQueued)
    for (const group of groups) {
      this.#queue.markDone(group)
      group.written.reject(error)
    }
  }
}

/** Clients see this message, so it must not contain file paths. */
function writeFailedError(cause: unknown): VltavaError {
  const reason = fileErrorCodeOf(cause) ?? (isError(cause) ? cause.name : String(cause))
  const message = `The records could not be written, nothing was appended: ${reason}`
  return new VltavaError(isOutOfSpace(cause) ? 'DISK_FULL' : 'STORAGE_ERROR', message, {
    cause,
    definite: true,
  })
}
