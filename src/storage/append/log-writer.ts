// This room has the way of an append: queue, write (here), roll and fsync.
// Writes the appends of one log to its active segment: one writev at a time for everything that waits, while an fsync of earlier
// writes may still run. Reads see a batch only after its write has returned.

import { AssertionError, assert } from '../../base/assert.ts'
import type { Clock } from '../../base/clock.ts'
import { isError } from '../../base/type-checks.ts'
import { VltavaError } from '../../model/errors.ts'
import type { LeaderEpoch, Offset } from '../../model/ids.ts'
import type { RecordRoom } from '../files/disk-room.ts'
import { fileErrorCodeOf, isOutOfSpace } from '../files/file-system.ts'
import type { StorageFailure } from '../files/storage-failure.ts'
import type { HotTail } from '../segment/hot-tail.ts'
import type { LocalLog } from '../segment/local-log.ts'
import { type Append, AppendQueue, type Round } from './append-queue.ts'
import type { DerivedStateManager } from './derived-state.ts'
import type { Flusher } from './flusher.ts'
import type { LeaderEpochsFile } from './leader-epochs-file.ts'
import type { LogObserver, LogSettings } from './log-settings.ts'
import { SegmentRoller } from './segment-roller.ts'

interface LogWriterOptions {
  readonly segments: LocalLog
  readonly epochs: LeaderEpochsFile
  readonly derived: DerivedStateManager
  readonly tail: HotTail
  readonly flusher: Flusher
  readonly failure: StorageFailure
  readonly settings: LogSettings
  readonly clock: Clock
  readonly room: RecordRoom
  readonly observer: LogObserver
  /** Called when all queued appends have been rejected. */
  readonly onQueueFailed: () => void
}

export class LogWriter {
  readonly #options: LogWriterOptions
  readonly #queue = new AppendQueue()
  readonly #roller: SegmentRoller
  #settings: LogSettings
  /** The log end offset once all queued appends are written; equal to `#endOffset` while none waits. */
  #assignedEndOffset: Offset
  #assignedEpoch: LeaderEpoch
  /** The log end offset. */
  #endOffset: Offset
  /** The write of the newest append. */
  #lastWritten: Promise<void> | null = null
  #isDraining = false

  constructor(options: LogWriterOptions) {
    this.#options = options
    this.#settings = options.settings
    this.#roller = new SegmentRoller(options)
    this.#endOffset = options.segments.active.endOffset
    this.#assignedEndOffset = this.#endOffset
    this.#assignedEpoch = options.epochs.view.latestEpoch
  }

  /** Exclusive: the end of what is written. */
  get endOffset(): Offset {
    return this.#endOffset
  }

  /** The base offset of the next append. */
  get assignedEndOffset(): Offset {
    return this.#assignedEndOffset
  }

  /** The latest leader epoch, queued appends included. */
  get assignedEpoch(): LeaderEpoch {
    return this.#assignedEpoch
  }

  get settings(): LogSettings {
    return this.#settings
  }

  set settings(settings: LogSettings) {
    // A running timer counts the old flush.ms.
    if (settings.flushMs !== this.#settings.flushMs) this.#options.flusher.stopTimer()
    this.#settings = settings
    this.#flushIfDue()
  }

  /**
   * Reserves disk space for an append.
   * @throws VltavaError SERVER_BUSY when too many bytes wait, DISK_FULL when the disk is too full, STORAGE_ERROR when the
   *   directory has failed.
   */
  reserve(bytes: number): void {
    this.#options.failure.check()
    this.#checkQueue(bytes)
    this.#options.room.reserve(bytes)
  }

  #checkQueue(bytes: number): void {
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
   * Queues an append that begins at `assignedEndOffset`.
   * @returns the promise of its write. It rejects with STORAGE_ERROR, and so do the promises of all appends queued after it.
   */
  append(append: Append): Promise<void> {
    this.#assignedEndOffset = append.endOffset
    this.#assignedEpoch = append.newEpochs.at(-1)?.epoch ?? this.#assignedEpoch
    const written = this.#queue.push(append, this.#settings.segmentBytes)
    this.#lastWritten = written
    this.#start()
    return written
  }

  /** Resolves when the appended records below the offset are written, and rejects if they never will be. */
  async whenWritten(endOffset: Offset): Promise<void> {
    if (endOffset > this.#endOffset) await this.#lastWritten
  }

  /** Runs work that must not overlap with a write, once all earlier appends are written or refused. */
  run<T>(work: () => Promise<T>): Promise<T> {
    return new Promise((resolve, reject) => {
      this.#queue.pushTask(() => work().then(resolve, reject))
      this.#start()
    })
  }

  /** Makes an idle writer wait until the sockets are read, so that the appends in them share one write. */
  gather(): void {
    if (this.#isDraining) return
    this.#queue.pushTask(() => new Promise((resolve) => this.#options.clock.afterPendingIo(resolve)))
    this.#start()
  }

  /** Moves the log end after a truncation. To be called while no append waits. */
  rebase(endOffset: Offset): void {
    assert(this.#assignedEndOffset === this.#endOffset, 'a log is cut while appends wait')
    this.#endOffset = endOffset
    this.#assignedEndOffset = endOffset
  }

  /** Rolls the active segment unless it is empty. To be called inside `run`. */
  async roll(): Promise<void> {
    if (this.#options.segments.activeView.sizeBytes > 0) await this.#roller.roll(this.#endOffset)
  }

  /** Rolls the active segment when it is older than `segment.ms`. To be called inside `run`. */
  async rollIfOld(): Promise<void> {
    await this.#roller.learnAge()
    if (this.#roller.isOlderThan(this.#settings.segmentMs)) await this.roll()
  }

  /** To be called after the leader epochs changed in another way than by an append. */
  epochsChanged(): void {
    const { latestEpoch } = this.#options.epochs.view
    const isIdle = this.#assignedEndOffset === this.#endOffset
    this.#assignedEpoch = isIdle ? latestEpoch : Math.max(this.#assignedEpoch, latestEpoch)
  }

  /** Refuses the queued appends; to be called when the directory has failed. */
  fail(): void {
    this.#refuseQueued(this.#options.failure.indefiniteError())
  }

  #start(): void {
    if (this.#isDraining) return
    this.#isDraining = true
    this.#drain().catch((error: unknown) => this.#options.failure.trip(error))
  }

  async #drain(): Promise<void> {
    try {
      for (let next = this.#queue.take(); next !== undefined; next = this.#queue.take()) {
        if (next.kind === 'task') await next.run()
        else await this.#writeRound(next)
      }
    } finally {
      // In the same turn as the last look into the queue, or an append in between would wait for ever.
      this.#isDraining = false
    }
  }

  /** The leader epochs of a round are durable before its batches are written (KIP-101). */
  async #writeRound(round: Round): Promise<void> {
    const { failure, epochs, room, segments } = this.#options
    try {
      failure.check()
      for (const { newEpochs } of round.appends) if (newEpochs.length > 0) await epochs.assign(newEpochs)
      if (!epochs.isSaved) await epochs.save()
      if (this.#roller.mustRollBefore(round, this.#settings)) await this.#roller.roll(round.baseOffset)
      await segments.write(round.appends.map((append) => append.bytes))
    } catch (error) {
      room.writeFailed(error)
      // A bug, not a failed disk: nothing may go on with this state.
      if (error instanceof AssertionError) failure.trip(error)
      this.#refuse(round, error)
      return
    }
    // While the write ran, an fsync of earlier writes may have failed.
    if (failure.isTripped) this.#refuse(round, null)
    else this.#complete(round)
  }

  /** Makes a written round readable and requests its fsync. */
  #complete(round: Round): void {
    const { segments, derived, tail, flusher, observer } = this.#options
    if (segments.activeView.sizeBytes === 0) this.#roller.began()
    for (const append of round.appends) {
      segments.publish(append.bytes, append.endOffset)
      derived.apply(append.bytes, append.endOffset)
      tail.add(append)
    }
    this.#queue.done(round)
    this.#endOffset = round.endOffset
    flusher.written(round.endOffset)
    this.#flushIfDue()
    observer.onWritten?.(round.endOffset)
    round.written.resolve()
  }

  /** Applies `flush.messages` and `flush.ms`. */
  #flushIfDue(): void {
    const { flusher } = this.#options
    const { flushMessages, flushMs } = this.#settings
    const unflushed = this.#endOffset - flusher.flushedOffset
    if (unflushed >= flushMessages) flusher.request()
    else if (unflushed > 0 && flushMs !== null) flusher.requestWithin(flushMs)
  }

  #refuse(round: Round, cause: unknown): void {
    const { failure } = this.#options
    const error = failure.isTripped ? failure.indefiniteError() : notWritten(cause)
    this.#queue.done(round)
    this.#refuseQueued(error)
    round.written.reject(error)
  }

  /** Other records get the offsets of a failed round, so every append queued after it fails too. */
  #refuseQueued(error: VltavaError): void {
    const rounds = this.#queue.takeRounds()
    const { epochs, onQueueFailed } = this.#options
    onQueueFailed()
    this.#assignedEndOffset = this.#endOffset
    // An epoch is noted before its first record, which may never come: records of another leader may continue the log here.
    epochs.forgetBeyond(this.#endOffset)
    this.#assignedEpoch = epochs.view.latestEpoch
    for (const round of rounds) {
      this.#queue.done(round)
      round.written.reject(error)
    }
  }
}

/** Clients see the message, so it names the problem but no paths. */
function notWritten(cause: unknown): VltavaError {
  const reason = fileErrorCodeOf(cause) ?? (isError(cause) ? cause.name : String(cause))
  const message = `The records could not be written, nothing was appended: ${reason}`
  return new VltavaError(isOutOfSpace(cause) ? 'DISK_FULL' : 'STORAGE_ERROR', message, {
    cause,
    definite: true,
  })
}
