// Writes the appends of one log, and rolls its segments. An append takes one of two ways:
//
// - A small append goes to the journal, which makes it durable, and to the segment's write buffer in memory; synchronously if nothing is
//   queued. It is never rolled back. The buffer is *written back* to the segment file later.
// - Others are queued, and written in groups. A group that the journal accepts by then still goes there. Any other *bypasses* the journal:
//   it is one writev to the active segment, while an fsync of earlier writes may still be running. A failed write is rolled back.
//
// A batch becomes readable after its write has returned. The exception is a journaled batch of a leader that will wait for its flush:
// followers can fetch it at once, so their fsyncs overlap the leader's.
//
// After a crash, the journal's entries are replayed into the segment files. So before those files are truncated or closed, the log adds a
// *fence* to the journal, which voids its earlier entries.
//
// An *arrival mark* stores when records reached the leader, for retention. The *transactions flag* is a file that says that the log has
// transactional batches. Like a new leader epoch, each is made durable before the records that need it (write-ahead-state.ts).
//
// The *journal* is one write-ahead file that all logs of a data directory share, so that one fsync serves them all. A *checkpoint* frees
// space in it, by writing back and fsyncing the segments of the logs that have entries there.
//
// Every stored append also goes to `producers`, the state of idempotent and transactional producers, and to `tailCache`, which keeps the
// latest batches in memory for readers. `receiveBuffers.onWritten` lets the network reuse the buffer in which the batches arrived.
// `agingTimeMs` is monotonic time, plus any time that a test has skipped.

import { AssertionError, assert } from '../../../base/assert.ts'
import { type Deferred, deferred } from '../../../base/async/promises.ts'
import { concatBytes } from '../../../base/bytes.ts'
import { agingTimeMs } from '../../../base/clock.ts'
import { isError } from '../../../base/type-checks.ts'
import type { EpochEntry } from '../../../core/log/epoch-history.ts'
import { segmentRollBytes, segmentRollMs } from '../../../core/log/retention.ts'
import {
  baseOffsetOf,
  batchSizeOf,
  HEADER_BYTES,
  isControl,
  leaderEpochOf,
  nextOffsetOf,
} from '../../../formats/record/batch-format.ts'
import { MARKER_BYTES } from '../../../formats/record/special-batches.ts'
import { VltavaError } from '../../../model/errors.ts'
import { type LeaderEpoch, type Offset, partitionKey } from '../../../model/ids.ts'
import { BATCH_ABSOLUTE_MAX_BYTES } from '../../../model/limits.ts'
import { fileErrorCodeOf, isOutOfSpace, readRange } from '../files/file-system.ts'
import { type JournaledLog, JournalProgress } from '../journal/journal.ts'
import { parseBatchHeader } from '../segment/batch-scan.ts'
import { RELATIVE_OFFSET_MAX } from '../segment/segment-indexes.ts'
import { Flusher } from './flusher.ts'
import type { LogContext } from './log-context.ts'

/** Record batches with their final offsets and leader epochs. */
export interface Append {
  readonly bytes: Uint8Array
  readonly baseOffset: Offset
  readonly endOffset: Offset
  /** The leader epochs that start in these batches. */
  readonly newEpochs: readonly EpochEntry[]
}

/**
 * What the caller of an append waits for, on a topic that flushes each record:
 * - `ack-on-write`: only the write, as for `acks=1`.
 * - `ack-on-flush`: the flush, as for `acks=all` and on followers.
 * - `replicate-first`: the flush too, but the leader's followers may fetch the batches before they are written.
 */
export type AppendMode = 'ack-on-write' | 'ack-on-flush' | 'replicate-first'

/** Is notified of every change at the end of a log, including queued appends. Called synchronously; must not throw. */
export interface AppendListener {
  /** The append's bytes stay valid until `onReadable` reports an offset at or after their end. */
  onAppend(append: Append): void
  onReadable(endOffset: Offset): void
  /** A truncation or a failed write has set the end of the log to this offset. */
  onTruncate(endOffset: Offset): void
}

/** A busy log writes its buffer back at this size, without waiting for a checkpoint. */
const WRITE_BACK_BYTES = 256 * 1024

export class LogWriter implements JournaledLog {
  readonly flusher: Flusher
  listener: AppendListener | null = null
  /** Makes the next append wait until pending socket reads are handled, so that their appends share its write. */
  coalescesNextAppend = false
  readonly #context: LogContext
  readonly #queue = new AppendQueue()
  readonly #journalProgress: JournalProgress
  #endOffsetWithQueued: Offset
  #latestEpochWithQueued: LeaderEpoch
  /** The end of the readable records. The active segment may be ahead by journaled ones whose write is in flight. */
  #endOffset: Offset
  #lastWritePromise: Promise<void> | null = null
  #isDraining = false
  /** Whether the running task lets appends go to the journal. */
  #isTaskConcurrent = false
  /** The journal write of the last append; null once it has completed. */
  #pendingJournalWrite: Promise<void> | null = null
  #pendingJournalEndOffset: Offset = 0
  /**
   * How far before the segment's end its last nonzero byte lies; 0 unless the last append bypassed the journal. The next journal entry
   * carries this distance. If replay finds a zero at that place, the bypassing write was lost.
   */
  #witnessDistance = 0
  #isWritingBack = false
  /**
   * The `agingTimeMs` of the first append to the active segment; null while unknown. `segment.ms` counts from here, so neither
   * wall clock jumps nor producer timestamps can cause a roll.
   */
  #firstAppendAtMs: number | null = null

  constructor(context: LogContext) {
    const { cpu, topicId, partition, segments, epochs } = context
    this.flusher = new Flusher(context)
    this.#context = context
    this.#journalProgress = new JournalProgress(cpu.encodeUtf8(partitionKey(topicId, partition)), this)
    this.#endOffset = segments.active.endOffset
    this.#endOffsetWithQueued = this.#endOffset
    this.#latestEpochWithQueued = epochs.view.latestEpoch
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

  /** The size of the appends that wait for the segment file, or are being written to it. */
  get queuedBytes(): number {
    return this.#queue.queuedBytes
  }

  /**
   * Appends at `endOffsetWithQueued`, and resolves once that is written. If it fails, so do all appends behind it. The append must queue if
   * earlier work is queued, or if a leader epoch, an arrival mark, the transactions flag or a new segment must be written first.
   * @param mode what the caller waits for. With `replicate-first`, a journaled batch may be readable before it is written.
   */
  append(append: Append, mode: AppendMode): Promise<void> {
    const { epochs, arrivals, producers, settings, clock } = this.#context
    const { bytes, baseOffset, endOffset, newEpochs } = append
    // An append goes into one segment, whose index has 31-bit relative offsets.
    assert(endOffset - baseOffset <= RELATIVE_OFFSET_MAX, 'an append spans too many offsets')
    const isAckedOnWrite = mode === 'ack-on-write' || settings.flushMessages > 1
    const coalesces = this.coalescesNextAppend
    this.coalescesNextAppend = false
    this.#endOffsetWithQueued = endOffset
    if (newEpochs.length > 0) this.#latestEpochWithQueued = newEpochs.at(-1)!.epoch
    this.listener?.onAppend(append)
    const mayOvertakeTask = this.#isTaskConcurrent && this.#queue.isEmpty
    const mustQueue =
      (this.#isDraining && !mayOvertakeTask) ||
      newEpochs.length > 0 ||
      !epochs.isSaved ||
      !arrivals.isSaved ||
      producers.transactionsFlag.mustSetBefore(bytes) ||
      this.#mustRollBefore(bytes.length, endOffset)
    if (!mustQueue && this.#journalAccepts(bytes.length, isAckedOnWrite)) {
      const journaled = this.#appendToJournal(append)
      this.#lastWritePromise = journaled
      if (mode === 'replicate-first' && !isAckedOnWrite) this.#makeReadable(endOffset)
      return journaled
    }
    // Only a write to the segment needs this delay: the journal waits for pending socket reads by itself.
    if (coalesces && !this.#isDraining)
      this.#queue.pushTask(() => new Promise((resolve) => clock.afterPendingIo(resolve)))
    const written = this.#queue.push(append, settings.segmentBytes, isAckedOnWrite)
    this.#lastWritePromise = written
    this.#startDraining()
    return written
  }

  /** @param isAckedOnWrite says that a producer waits for the write, but for no fsync. */
  #journalAccepts(sizeBytes: number, isAckedOnWrite: boolean): boolean {
    const { journal, segments } = this.#context
    return journal?.accepts(sizeBytes, segments.writeBuffer.growthFor(sizeBytes), isAckedOnWrite) ?? false
  }

  /** Call only if `#journalAccepts` has just returned true. The batches are then part of the segment; resolves when they are written. */
  #appendToJournal(append: Append): Promise<void> {
    const { journal, segments, producers, tailCache, receiveBuffers, clock } = this.#context
    const { bytes, endOffset } = append
    const { baseOffset: segmentBaseOffset, sizeBytes: position } = segments.activeSegmentView
    if (position === 0) this.#firstAppendAtMs = agingTimeMs(clock)
    const witnessDistance = this.flusher.hasUnsyncedBypassedRecords ? this.#witnessDistance : 0
    const batches = { segmentBaseOffset, position, witnessDistance, bytes }
    this.#witnessDistance = 0
    const written = journal!.append(this.#journalProgress, batches, endOffset)
    this.#pendingJournalWrite = written
    this.#pendingJournalEndOffset = endOffset
    segments.appendToWriteBuffer(bytes, endOffset)
    if (segments.writeBuffer.length >= WRITE_BACK_BYTES && !this.#isWritingBack) this.#startWriteBack()
    producers.apply(bytes, endOffset)
    tailCache.add(append)
    // The journal has copied the batches, but the listener may use them until they are readable.
    if (receiveBuffers.isPooled(bytes))
      written.then(
        () => receiveBuffers.onWritten(bytes),
        () => {},
      )
    this.flusher.flushIfDue()
    return written
  }

  onJournalWritten(endOffset: Offset): void {
    if (endOffset === this.#pendingJournalEndOffset) this.#pendingJournalWrite = null
    this.#makeReadable(endOffset)
  }

  #startDraining(): void {
    if (this.#isDraining) return
    this.#isDraining = true
    this.#drain().catch((error: unknown) => this.#context.failure.markFailed(error))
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

  /**
   * Writes one group to the journal or the segment. First it makes durable what the batches depend on, such as new leader epochs (KIP-101).
   */
  async #writeCoalescedAppends(group: CoalescedAppends): Promise<void> {
    const { failure, epochs, arrivals, diskSpace, segments, producers } = this.#context
    const { transactionsFlag } = producers
    const { appends, sizeBytes, baseOffset, endOffset } = group
    try {
      failure.throwIfFailed()
      if (appends.some(({ bytes }) => transactionsFlag.mustSetBefore(bytes))) await transactionsFlag.set()
      for (const { newEpochs } of appends) if (newEpochs.length > 0) await epochs.assign(newEpochs)
      if (!epochs.isSaved) await epochs.save()
      // A transaction's marker needs no arrival mark, and must not fail because a full disk has no room for one.
      if (!arrivals.isSaved && !appends.every(({ bytes }) => hasOnlyMarkers(bytes))) await arrivals.save()
      if (this.#mustRollBefore(sizeBytes, endOffset)) await this.#roll(baseOffset)
      if (!failure.hasFailed && this.#journalAccepts(sizeBytes, group.isAckedOnWrite)) {
        const bytes = concatBytes(appends.map((append) => append.bytes))
        this.#queue.markDone(group)
        const { resolve, reject } = group.written
        this.#appendToJournal({ bytes, baseOffset, endOffset, newEpochs: [] }).then(resolve, reject)
        return
      }
      await segments.write(
        appends.map((append) => append.bytes),
        this.#onWrittenBack,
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

  /** Makes the appends that were written to the segment readable, and requests an fsync if one is due. */
  #completeAppends(group: CoalescedAppends): void {
    const { journal, segments, producers, tailCache, receiveBuffers, clock } = this.#context
    if (segments.activeSegmentView.sizeBytes === 0) this.#firstAppendAtMs = agingTimeMs(clock)
    for (const append of group.appends) {
      segments.makeBatchesReadable(append.bytes, append.endOffset)
      producers.apply(append.bytes, append.endOffset)
      tailCache.add(append)
    }
    this.#queue.markDone(group)
    journal?.onBypassed(group.sizeBytes)
    this.#witnessDistance = distanceToLastNonzeroByte(group.appends.at(-1)!.bytes)
    this.flusher.onWritten(group.baseOffset, group.endOffset)
    this.flusher.flushIfDue()
    this.#makeReadable(group.endOffset)
    group.written.resolve()
    for (const { bytes } of group.appends) receiveBuffers.onWritten(bytes)
  }

  #makeReadable(endOffset: Offset): void {
    if (endOffset <= this.#endOffset) return
    this.#endOffset = endOffset
    // The listener is only the key index. The observer leads on, through broker/partition/local-logs.ts, to `Partition.logEndMoved`.
    this.listener?.onReadable(endOffset)
    this.#context.observer.onLogEndAdvanced?.(endOffset)
  }

  #rejectAppends(group: CoalescedAppends, cause: unknown): void {
    const { failure } = this.#context
    const error = failure.hasFailed ? failure.unknownOutcomeError() : writeFailedError(cause)
    this.#queue.markDone(group)
    this.#rejectQueued(error)
    group.written.reject(error)
  }

  /** The offsets of a failed write are reused, so every append queued after it must fail too. */
  #rejectQueued(error: VltavaError): void {
    const groups = this.#queue.takeAllAppends()
    const { epochs, segments, producers } = this.#context
    producers.state.discardQueuedAppends()
    // Journaled appends stay, even if they are not readable yet.
    const isJournalAhead = this.#pendingJournalWrite !== null
    this.#endOffsetWithQueued = isJournalAhead ? segments.active.endOffset : this.#endOffset
    // Drop the leader epochs of the failed appends: another leader's records may get these offsets.
    epochs.discardBeyond(this.#endOffsetWithQueued)
    this.#latestEpochWithQueued = epochs.view.latestEpoch
    this.listener?.onTruncate(this.#endOffsetWithQueued)
    for (const group of groups) {
      this.#queue.markDone(group)
      group.written.reject(error)
    }
  }

  /** Call when the data directory has failed. */
  fail(): void {
    this.#rejectQueued(this.#context.failure.unknownOutcomeError())
    this.flusher.fail()
  }

  #startWriteBack(): void {
    this.#isWritingBack = true
    const onSettled = (): void => {
      this.#isWritingBack = false
    }
    // After a transient error the bytes stay in the buffer, and the next append or checkpoint tries again.
    this.writeBack().then(onSettled, onSettled)
  }

  async writeBack(): Promise<void> {
    if (!this.#context.segments.hasBufferedBytes) return
    for (let isRetry = false; ; isRetry = true) {
      try {
        return await this.#context.segments.writeBack(this.#onWrittenBack)
      } catch (error) {
        const hasFreedSpace = await this.#context.journal!.onWriteBackFailed(error)
        if (isRetry || !hasFreedSpace) throw error
      }
    }
  }

  readonly #onWrittenBack = (endOffset: Offset): void => {
    this.#makeReadable(endOffset)
    this.flusher.onWrittenBack(endOffset)
  }

  async syncSegment(): Promise<void> {
    await this.writeBack()
    await this.flusher.syncSegment()
  }

  /**
   * Makes the segment files independent of the journal, and voids the log's entries. Call inside `runBetweenWrites`, before the
   * files are truncated or closed. If it fails, the entries stay valid.
   */
  async syncAndFence(): Promise<void> {
    // `lastSequence` is -1 if the journal has no entry of this log that a replay would apply.
    if (this.#journalProgress.lastSequence >= 0) await this.syncSegment()
    await this.fence()
  }

  /** Voids the log's entries, although their records may be nowhere else. Only for a log that is being deleted. */
  async fence(): Promise<void> {
    await this.#context.journal?.fence(this.#journalProgress)
  }

  /** Rolls the active segment unless it is empty. Call inside `runBetweenWrites`. */
  async roll(): Promise<void> {
    if (this.#context.segments.activeSegmentView.sizeBytes > 0) await this.#roll(this.#endOffset)
  }

  /**
   * Rolls the active segment if it is older than `segmentRollMs`, or overdue for compaction. Appends check only the former, so that a
   * tiny `max.compaction.lag.ms` does not create a segment per batch. Call inside `runBetweenWrites`.
   */
  async rollIfOld(): Promise<void> {
    await this.#loadActiveSegmentAge()
    const { cleanupCompacts, maxCompactionLagMs } = this.#context.settings
    const rollMs = segmentRollMs(this.#context.settings)
    const maxAgeMs = cleanupCompacts ? Math.min(rollMs, maxCompactionLagMs ?? rollMs) : rollMs
    if (this.#isOlderThan(maxAgeMs)) await this.roll()
  }

  #mustRollBefore(addedBytes: number, endOffset: Offset): boolean {
    const { segments, diskSpace, settings } = this.#context
    const { sizeBytes, baseOffset } = segments.activeSegmentView
    if (sizeBytes === 0) return false
    return (
      sizeBytes + addedBytes > segmentRollBytes(settings, diskSpace.space?.totalBytes) ||
      this.#isOlderThan(segmentRollMs(settings)) ||
      segments.isIndexFull ||
      endOffset - baseOffset > RELATIVE_OFFSET_MAX
    )
  }

  /** Whether the first record of the active segment is known to be this old. */
  #isOlderThan(ms: number): boolean {
    return this.#firstAppendAtMs !== null && agingTimeMs(this.#context.clock) - this.#firstAppendAtMs >= ms
  }

  /** After a restart, estimates the age once from the first batch's timestamp. A timestamp in the future counts as age 0. */
  async #loadActiveSegmentAge(): Promise<void> {
    const { segments, clock } = this.#context
    const { handle, sizeBytes } = segments.activeSegmentView
    if (this.#firstAppendAtMs !== null || sizeBytes < HEADER_BYTES) return
    const header = await readRange(handle, { position: 0, endPosition: HEADER_BYTES })
    const batch = parseBatchHeader(header, 0, 0)
    const timestampMs = typeof batch === 'string' ? -1 : batch.maxTimestampMs
    const ageMs = timestampMs < 0 ? 0 : Math.max(0, clock.wallMs() - timestampMs)
    this.#firstAppendAtMs = agingTimeMs(clock) - ageMs
  }

  /** Journaled records reach the segment later than the journal, so they are written and fsynced first. Must not overlap with a write. */
  async #roll(baseOffset: Offset): Promise<void> {
    const { segments, producers, segmentTimes } = this.#context
    await this.syncSegment()
    await this.flusher.pause()
    try {
      await segments.roll(baseOffset)
      producers.onRoll()
    } finally {
      this.flusher.resume()
    }
    await segmentTimes.saveIfBehind()
  }

  /** Resolves when the records below `endOffset` are written; rejects if their write fails. */
  async whenWritten(endOffset: Offset): Promise<void> {
    await (endOffset > this.#endOffset ? this.#lastWritePromise : this.#pendingJournalWrite)
  }

  /** Queues a task that runs while no append is in flight, after all earlier ones are written or rejected. */
  runBetweenWrites<T>(work: () => Promise<T>): Promise<T> {
    return new Promise((resolve, reject) => {
      this.#queue.pushTask(async () => {
        const pendingWrite = this.#pendingJournalWrite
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

  /** Sets the log end offset after a truncation. No append may be queued. */
  resetEndOffset(endOffset: Offset): void {
    assert(this.#endOffsetWithQueued === this.#endOffset, 'a log is cut while appends wait')
    this.#endOffset = endOffset
    this.#endOffsetWithQueued = endOffset
    this.listener?.onTruncate(endOffset)
  }

  /** Call after the leader epochs have changed other than through an append. */
  onEpochsChanged(): void {
    const { latestEpoch } = this.#context.epochs.view
    const isIdle = this.#endOffsetWithQueued === this.#endOffset
    this.#latestEpochWithQueued = isIdle ? latestEpoch : Math.max(this.#latestEpochWithQueued, latestEpoch)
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

function distanceToLastNonzeroByte(batches: Uint8Array): number {
  let last = batches.length - 1
  // The loop ends at the magic byte at the latest.
  while (batches[last] === 0) last--
  return batches.length - last
}

interface CoalescedAppends {
  readonly kind: 'write'
  readonly appends: Append[]
  readonly baseOffset: Offset
  endOffset: Offset
  sizeBytes: number
  /** Whether a producer of these appends waits only for their write. */
  isAckedOnWrite: boolean
  readonly written: Deferred<void>
}

/** A task that must not overlap with a write. It runs after everything queued before it, and never rejects. */
interface QueuedTask {
  readonly kind: 'task'
  readonly run: () => Promise<void>
}

/** The size limit of appends coalesced into one write, unless a single one is larger. 8 MiB take a few milliseconds. */
const COALESCED_WRITE_MAX_BYTES = 8 * 1024 * 1024

/**
 * The appends that wait to be written. Those that arrive during a write are coalesced into a single writev; they succeed or fail together
 * and share one promise.
 */
class AppendQueue {
  readonly #items: (CoalescedAppends | QueuedTask)[] = []
  #queuedBytes = 0

  get queuedBytes(): number {
    return this.#queuedBytes
  }

  get isEmpty(): boolean {
    return this.#items.length === 0
  }

  /** Queues an append, coalescing it with the previous ones if they fit into one segment. Resolves when they are written. */
  push(append: Append, segmentBytes: number, isAckedOnWrite: boolean): Promise<void> {
    this.#queuedBytes += append.bytes.length
    const last = this.#items.at(-1)
    if (last?.kind === 'write' && canCoalesce(last, append, segmentBytes)) {
      last.appends.push(append)
      last.sizeBytes += append.bytes.length
      last.endOffset = append.endOffset
      last.isAckedOnWrite ||= isAckedOnWrite
      return last.written.promise
    }
    const written = deferred<void>()
    // A producer with acks=0 does not await the promise; its rejection must not count as unhandled.
    written.promise.catch(() => {})
    this.#items.push({
      kind: 'write',
      appends: [append],
      baseOffset: append.baseOffset,
      endOffset: append.endOffset,
      sizeBytes: append.bytes.length,
      isAckedOnWrite,
      written,
    })
    return written.promise
  }

  pushTask(run: () => Promise<void>): void {
    this.#items.push({ kind: 'task', run })
  }

  /** Dequeues the next coalesced write or task. A write's bytes count as queued until `markDone` is called. */
  take(): CoalescedAppends | QueuedTask | undefined {
    return this.#items.shift()
  }

  markDone(group: CoalescedAppends): void {
    this.#queuedBytes -= group.sizeBytes
  }

  takeAllAppends(): CoalescedAppends[] {
    const groups: CoalescedAppends[] = []
    const items = this.#items.splice(0)
    for (const item of items) {
      if (item.kind === 'write') groups.push(item)
      else this.#items.push(item)
    }
    return groups
  }
}

/** Appends coalesced into one write go into one segment, so they must fit its index's 31-bit relative offsets. */
function canCoalesce(group: CoalescedAppends, append: Append, segmentBytes: number): boolean {
  return (
    group.sizeBytes + append.bytes.length <= Math.min(COALESCED_WRITE_MAX_BYTES, segmentBytes) &&
    append.endOffset - group.baseOffset <= RELATIVE_OFFSET_MAX
  )
}

/** Whether the bytes consist only of transaction markers. The bytes need not be whole batches. */
export function hasOnlyMarkers(bytes: Uint8Array): boolean {
  if (bytes.length % MARKER_BYTES !== 0) return false
  for (let at = 0; at < bytes.length; at += MARKER_BYTES)
    if (!isControl(bytes, at) || batchSizeOf(bytes, at) !== MARKER_BYTES) return false
  return true
}

/**
 * Checks that validated batches from the leader are contiguous with the end of the follower's log.
 * @returns the append, without batches more than 2^31 offsets after the first, which one segment could not index.
 * @throws VltavaError CORRUPT_MESSAGE on an offset gap, a decreasing leader epoch, or an incomplete batch.
 */
export function checkContiguous(
  bytes: Uint8Array,
  end: { readonly offset: Offset; readonly leaderEpoch: LeaderEpoch },
): Append {
  let { offset, leaderEpoch } = end
  let firstOffset: Offset | undefined
  let newEpochs: EpochEntry[] | undefined
  let at = 0
  while (at < bytes.length) {
    const leftBytes = bytes.length - at
    const sizeBytes = leftBytes < HEADER_BYTES ? 0 : batchSizeOf(bytes, at)
    if (sizeBytes < HEADER_BYTES || sizeBytes > Math.min(leftBytes, BATCH_ABSOLUTE_MAX_BYTES)) {
      throw notContiguousError(`${leftBytes} bytes at offset ${offset} are no whole batch`)
    }
    const baseOffset = baseOffsetOf(bytes, at)
    if (baseOffset !== offset) {
      throw notContiguousError(
        `the next batch has the base offset ${baseOffset}, but the log ends at ${offset}`,
      )
    }
    firstOffset ??= baseOffset
    if (at > 0 && nextOffsetOf(bytes, at) - firstOffset > RELATIVE_OFFSET_MAX) break
    const epoch = leaderEpochOf(bytes, at)
    if (epoch < leaderEpoch || epoch < 0) {
      throw notContiguousError(
        `the batch at offset ${offset} has the leader epoch ${epoch} after ${leaderEpoch}`,
      )
    }
    if (epoch > leaderEpoch) {
      newEpochs ??= []
      newEpochs.push({ epoch, startOffset: baseOffset })
      leaderEpoch = epoch
    }
    offset = nextOffsetOf(bytes, at)
    if (offset <= baseOffset || !Number.isSafeInteger(offset)) {
      throw notContiguousError(`the batch at offset ${baseOffset} ends before it begins`)
    }
    at += sizeBytes
  }
  return {
    bytes: at === bytes.length ? bytes : bytes.subarray(0, at),
    baseOffset: firstOffset ?? offset,
    endOffset: offset,
    newEpochs: newEpochs ?? NO_EPOCHS,
  }
}

const NO_EPOCHS: readonly EpochEntry[] = Object.freeze([])

function notContiguousError(problem: string): VltavaError {
  return new VltavaError('CORRUPT_MESSAGE', `The batches do not continue the log: ${problem}.`)
}
