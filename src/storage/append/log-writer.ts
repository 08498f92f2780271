// Writes the appends of one log to its active segment: one writev at a time for everything queued, while an fsync of earlier
// writes may still be running. A batch becomes readable only after its write has returned.
import { AssertionError, assert } from '../../base/assert.ts'
import type { Clock } from '../../base/clock.ts'
import { isError } from '../../base/type-checks.ts'
import { VltavaError } from '../../model/errors.ts'
import type { LeaderEpoch, Offset } from '../../model/ids.ts'
import type { DiskSpaceLimit } from '../files/disk-space-monitor.ts'
import { fileErrorCodeOf, isOutOfSpace } from '../files/file-system.ts'
import type { StorageFailure } from '../files/storage-failure.ts'
import type { LocalLog } from '../segment/local-log.ts'
import type { TailCache } from '../segment/tail-cache.ts'
import { type Append, AppendQueue, type CoalescedAppends } from './append-queue.ts'
import type { Flusher } from './flusher.ts'
import type { LeaderEpochsFile } from './leader-epochs-file.ts'
import type { LogDerivedStateManager } from './log-derived-state.ts'
import type { LogObserver, LogSettings } from './log-settings.ts'
import { SegmentRoller } from './segment-roller.ts'

/** The parts of one log that its writer shares with truncation and maintenance. */
export interface LogComponents {
  readonly localLog: LocalLog
  readonly epochs: LeaderEpochsFile
  readonly derived: LogDerivedStateManager
  readonly tailCache: TailCache
  readonly flusher: Flusher
  readonly failure: StorageFailure
}

interface LogWriterOptions extends LogComponents {
  readonly settings: LogSettings
  readonly clock: Clock
  readonly diskSpace: DiskSpaceLimit
  readonly observer: LogObserver
  readonly onQueuedAppendsRejected: () => void
}

export class LogWriter {
  readonly #options: LogWriterOptions
  readonly #queue = new AppendQueue()
  readonly #roller: SegmentRoller
  #settings: LogSettings
  #endOffsetWithQueued: Offset
  #latestEpochWithQueued: LeaderEpoch
  #endOffset: Offset
  #lastWritePromise: Promise<void> | null = null
  #isDraining = false

  constructor(options: LogWriterOptions) {
    this.#options = options
    this.#settings = options.settings
    this.#roller = new SegmentRoller(options)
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
  reserveAppendSpace(bytes: number): void {
    this.#options.failure.throwIfFailed()
    this.#requireQueueCapacity(bytes)
    this.#options.diskSpace.reserve(bytes)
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

  /** Queues an append at `endOffsetWithQueued`, and resolves once it is written. If it fails, so do all appends behind it. */
  append(append: Append): Promise<void> {
    this.#endOffsetWithQueued = append.endOffset
    this.#latestEpochWithQueued = append.newEpochs.at(-1)?.epoch ?? this.#latestEpochWithQueued
    const written = this.#queue.push(append, this.#settings.segmentBytes)
    this.#lastWritePromise = written
    this.#startDraining()
    return written
  }

  /** Resolves when the queued records below `endOffset` are written; rejects if their write fails. */
  async whenWritten(endOffset: Offset): Promise<void> {
    if (endOffset > this.#endOffset) await this.#lastWritePromise
  }

  /** Queues a task that runs while no write is in flight, after all earlier appends are written or rejected. */
  runBetweenWrites<T>(work: () => Promise<T>): Promise<T> {
    return new Promise((resolve, reject) => {
      this.#queue.pushTask(() => work().then(resolve, reject))
      this.#startDraining()
    })
  }

  /** Makes an idle writer wait until pending socket reads are handled, so that their appends share one write. */
  coalesceAppends(): void {
    if (this.#isDraining) return
    this.#queue.pushTask(() => new Promise((resolve) => this.#options.clock.afterPendingIo(resolve)))
    this.#startDraining()
  }

  /** Sets the log end offset after a truncation. No append may be queued. */
  resetEndOffset(endOffset: Offset): void {
    assert(this.#endOffsetWithQueued === this.#endOffset, 'a log is cut while appends wait')
    this.#endOffset = endOffset
    this.#endOffsetWithQueued = endOffset
  }

  /** Rolls the active segment unless it is empty. Call inside `runBetweenWrites`. */
  async roll(): Promise<void> {
    if (this.#options.localLog.activeSegmentView.sizeBytes > 0) await this.#roller.roll(this.#endOffset)
  }

  /** Rolls the active segment if it is older than `segment.ms`. Call inside `runBetweenWrites`. */
  async rollIfOld(): Promise<void> {
    await this.#roller.loadActiveSegmentAge()
    if (this.#roller.isOlderThan(this.#settings.segmentMs)) await this.roll()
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
    const { failure, epochs, diskSpace, localLog } = this.#options
    try {
      failure.throwIfFailed()
      for (const { newEpochs } of group.appends) if (newEpochs.length > 0) await epochs.assign(newEpochs)
      if (!epochs.isSaved) await epochs.save()
      if (this.#roller.mustRollBefore(group, this.#settings)) await this.#roller.roll(group.baseOffset)
      await localLog.write(group.appends.map((append) => append.bytes))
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

  /** Makes the written appends readable, and requests an fsync if one is due. */
  #completeAppends(group: CoalescedAppends): void {
    const { localLog, derived, tailCache, flusher, observer } = this.#options
    if (localLog.activeSegmentView.sizeBytes === 0) this.#roller.onFirstAppend()
    for (const append of group.appends) {
      localLog.makeBatchesReadable(append.bytes, append.endOffset)
      derived.apply(append.bytes, append.endOffset)
      tailCache.add(append)
    }
    this.#queue.markDone(group)
    this.#endOffset = group.endOffset
    flusher.onWritten(group.endOffset)
    this.#flushIfDue()
    observer.onWritten?.(group.endOffset)
    group.written.resolve()
  }

  #flushIfDue(): void {
    const { flusher } = this.#options
    const { flushMessages, flushMs } = this.#settings
    const unflushed = this.#endOffset - flusher.flushedOffset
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
    const { epochs, onQueuedAppendsRejected } = this.#options
    onQueuedAppendsRejected()
    this.#endOffsetWithQueued = this.#endOffset
    // Drop the leader epochs of the failed appends: another leader's records may get these offsets.
    epochs.discardBeyond(this.#endOffset)
    this.#latestEpochWithQueued = epochs.view.latestEpoch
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
