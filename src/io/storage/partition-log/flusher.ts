// Tracks how much of one log is durable, and fsyncs its active segment with group commit: at most one fdatasync runs at a time, and
// requests that arrive meanwhile share the next one. An fsync covers only what was written before it started (STO-31).
//
// A record reaches the disk in one of two ways. A journaled record is durable once the journal is fsynced, and is written back to its
// segment later. A record that bypasses the journal is durable once its segment is fsynced. Below the flushed offset, all records are
// durable in one of the two places. Below the recovery point, all are durable in the segments. A rise of the flushed offset is reported to
// `observer.onFlushed`, which broker/partition/local-logs.ts wires for a partition.
import { type Deferred, deferred } from '../../../base/async/promises.ts'
import type { Timer } from '../../../base/clock.ts'
import type { Offset } from '../../../model/ids.ts'
import type { LogContext } from './log-context.ts'

interface FlusherOffsets {
  /** The end of the records in the segment file. */
  readonly writtenOffset: Offset
  readonly recoveryPoint: Offset
  readonly flushedOffset: Offset
}

/** Invariant: recovery point <= written offset and flushed offset. A truncation must `pause` the flusher before it lowers them. */
export class Flusher {
  readonly #context: LogContext
  /** The pending `syncSegment()` calls, sorted by ascending offset. */
  readonly #waiters: { readonly offset: Offset; readonly done: Deferred<void> }[] = []
  #writtenOffset: Offset
  #recoveryPoint: Offset
  #flushedOffset: Offset
  /** The end of the last journal entry that is durable. Records before it may have bypassed the journal. */
  #journalSyncedOffset: Offset = 0
  /** The range that holds all records which bypassed the journal and are not fsynced; its start is Infinity without any. */
  #bypassedStartOffset: Offset = Number.POSITIVE_INFINITY
  #bypassedEndOffset: Offset = 0
  /** An fsync of the segment was requested after the last one started. */
  #isFlushRequested = false
  #isPaused = false
  #isFlushLoopRunning = false
  #flushLoopPromise: Promise<void> = Promise.resolve()
  #flushTimer: Timer | null = null

  /** The log must be fully flushed. */
  constructor(context: LogContext) {
    const { endOffset } = context.segments.active
    this.#context = context
    this.#writtenOffset = endOffset
    this.#recoveryPoint = endOffset
    this.#flushedOffset = endOffset
  }

  get flushedOffset(): Offset {
    return this.#flushedOffset
  }

  /** All records below this offset are fsynced in the segment files. */
  get recoveryPoint(): Offset {
    return this.#recoveryPoint
  }

  get hasUnsyncedBypassedRecords(): boolean {
    return this.#bypassedStartOffset < this.#bypassedEndOffset
  }

  get offsets(): FlusherOffsets {
    const { recoveryPoint, flushedOffset } = this
    return { writtenOffset: this.#writtenOffset, recoveryPoint, flushedOffset }
  }

  /** Call when records that bypass the journal are in the segment file. */
  onWritten(baseOffset: Offset, endOffset: Offset): void {
    this.#writtenOffset = endOffset
    this.#bypassedStartOffset = Math.min(this.#bypassedStartOffset, baseOffset)
    this.#bypassedEndOffset = endOffset
  }

  /** Call when journaled records are in the segment file. */
  onWrittenBack(endOffset: Offset): void {
    this.#writtenOffset = Math.max(this.#writtenOffset, endOffset)
  }

  onJournalSynced(endOffset: Offset): void {
    this.#journalSyncedOffset = endOffset
    this.#advanceFlushedOffset()
  }

  /** Requests an fsync if `flush.messages` or `flush.ms` asks for one. */
  flushIfDue(): void {
    const { segments, settings } = this.#context
    const unflushed = segments.active.endOffset - this.#flushedOffset
    if (unflushed >= settings.flushMessages) this.#requestFlush()
    else if (unflushed > 0 && settings.flushMs !== null) this.#requestFlushWithin(settings.flushMs)
  }

  /** Requests the fsyncs that flush everything appended so far. */
  #requestFlush(): void {
    const { segments, journal } = this.#context
    const hasBypassedRecords = this.hasUnsyncedBypassedRecords
    if (hasBypassedRecords) this.#requestSegmentSync()
    const coveredOffset = hasBypassedRecords ? this.#bypassedEndOffset : this.#flushedOffset
    if (segments.active.endOffset > coveredOffset) journal?.requestSync()
  }

  #requestFlushWithin(flushMs: number): void {
    this.#flushTimer ??= this.#context.clock.setTimer(flushMs, () => {
      this.#flushTimer = null
      this.#requestFlush()
    })
  }

  stopTimer(): void {
    this.#flushTimer?.cancel()
    this.#flushTimer = null
  }

  /** Resolves when everything appended so far is flushed; rejects with STORAGE_ERROR if the directory fails first. */
  async flush(): Promise<void> {
    const { segments, journal } = this.#context
    const { endOffset } = segments.active
    if (this.hasUnsyncedBypassedRecords) await this.syncSegment()
    if (this.#flushedOffset < endOffset) await journal?.sync()
  }

  /** Resolves when everything in the segment file is fsynced; rejects with STORAGE_ERROR if the directory fails first. */
  syncSegment(): Promise<void> {
    const { failure } = this.#context
    if (this.#recoveryPoint === this.#writtenOffset) return Promise.resolve()
    if (failure.hasFailed) return Promise.reject(failure.unknownOutcomeError())
    const waiter = { offset: this.#writtenOffset, done: deferred<void>() }
    this.#waiters.push(waiter)
    this.#requestSegmentSync()
    return waiter.done.promise
  }

  /** Starts no more fsyncs and waits for the running one, so that segments can be rolled or truncated. */
  async pause(): Promise<void> {
    this.#isPaused = true
    await this.#flushLoopPromise
  }

  resume(): void {
    this.#isPaused = false
    if (this.#isFlushRequested) this.#startFlushLoop()
  }

  /** Lowers the offsets before a truncation. Call while paused. */
  lowerOffsets(endOffset: Offset): void {
    this.#writtenOffset = Math.min(this.#writtenOffset, endOffset)
    this.#recoveryPoint = Math.min(this.#recoveryPoint, endOffset)
    this.#flushedOffset = Math.min(this.#flushedOffset, endOffset)
  }

  /** Undoes `lowerOffsets` if the truncation was abandoned. Call while paused. */
  restoreOffsets(before: FlusherOffsets): void {
    this.#writtenOffset = before.writtenOffset
    this.#recoveryPoint = before.recoveryPoint
    this.#flushedOffset = before.flushedOffset
  }

  /** Sets the offsets after a durable truncation. Call while paused. */
  reset(endOffset: Offset): void {
    const isProgress = endOffset > this.#flushedOffset
    this.#writtenOffset = endOffset
    this.#recoveryPoint = endOffset
    this.#flushedOffset = endOffset
    this.#journalSyncedOffset = 0
    this.#bypassedStartOffset = Number.POSITIVE_INFINITY
    this.#isFlushRequested = false
    if (isProgress) this.#context.observer.onFlushed?.(endOffset)
    this.#resolveWaiters(Number.POSITIVE_INFINITY)
  }

  /** Stops for good. What is not fsynced by now belongs to a deleted log or a failed directory, so a checkpoint must not wait for it. */
  async close(): Promise<void> {
    await this.pause()
    this.#writtenOffset = this.#recoveryPoint
    this.#resolveWaiters(Number.POSITIVE_INFINITY)
  }

  /** Rejects all pending `syncSegment()` calls. Call when the data directory has failed. */
  fail(): void {
    this.stopTimer()
    for (const { done } of this.#waiters.splice(0)) done.reject(this.#context.failure.unknownOutcomeError())
  }

  #requestSegmentSync(): void {
    this.#isFlushRequested = true
    this.#startFlushLoop()
  }

  #startFlushLoop(): void {
    if (this.#isFlushLoopRunning || !this.#shouldFlush()) return
    this.#isFlushLoopRunning = true
    this.#flushLoopPromise = this.#flushLoop()
  }

  #shouldFlush(): boolean {
    const isNeeded = this.#isFlushRequested && this.#recoveryPoint < this.#writtenOffset
    return isNeeded && !this.#isPaused && !this.#context.failure.hasFailed
  }

  async #flushLoop(): Promise<void> {
    const { failure, segments } = this.#context
    try {
      while (this.#shouldFlush()) {
        let coveredOffset = this.#recoveryPoint
        await segments.sync(() => {
          this.#isFlushRequested = false
          coveredOffset = this.#writtenOffset
        })
        if (failure.hasFailed) return
        this.#onSegmentSynced(coveredOffset)
      }
    } catch (error) {
      failure.markFailed(error)
    } finally {
      // Clear the flag synchronously after the last `#shouldFlush` check, or a flush requested in between would be lost.
      this.#isFlushLoopRunning = false
    }
  }

  #onSegmentSynced(coveredOffset: Offset): void {
    this.#recoveryPoint = coveredOffset
    this.#bypassedStartOffset =
      coveredOffset >= this.#bypassedEndOffset
        ? Number.POSITIVE_INFINITY
        : Math.max(this.#bypassedStartOffset, coveredOffset)
    this.#advanceFlushedOffset()
    this.#resolveWaiters(coveredOffset)
  }

  #advanceFlushedOffset(): void {
    // The journal's fsync counts only up to the first record that bypassed the journal and is not fsynced yet.
    const journaledOffset = Math.min(this.#journalSyncedOffset, this.#bypassedStartOffset)
    const flushedOffset = Math.max(this.#recoveryPoint, journaledOffset)
    if (flushedOffset <= this.#flushedOffset) return
    this.#flushedOffset = flushedOffset
    this.#context.observer.onFlushed?.(flushedOffset)
  }

  #resolveWaiters(syncedOffset: Offset): void {
    while (this.#waiters.length > 0 && this.#waiters[0]!.offset <= syncedOffset)
      this.#waiters.shift()!.done.resolve()
  }
}
