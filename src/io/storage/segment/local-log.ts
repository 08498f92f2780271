// Owns the segments of one log, in offset order and without gaps (Kafka: LocalLog). It creates, rolls, truncates, deletes and replaces
// them, and knows nothing of producers, leader epochs or checkpoints. Callers serialize changes through the LogWriter's queue; only
// `writeBack` may be called at any time.
//
// To *activate* a segment is to open or create its file for writing. `discardContent` empties a file that an earlier attempt left behind.
// The *journal* is the write-ahead file that the small appends of all logs share.
//
// A *swap* puts a new segment file in place, in two steps. `commitSwap` durably renames it from `.cleaned` to `.swap`, after which a
// startup would complete the swap. `finishSwap` renames the old files to `.deleted`, and the new one to its final name.
import { assert } from '../../../base/assert.ts'
import { deferred } from '../../../base/async/promises.ts'
import { countWhile } from '../../../base/collections.ts'
import { wholeLogStart } from '../../../core/log/remote-part.ts'
import { VltavaError } from '../../../model/errors.ts'
import type { Offset } from '../../../model/ids.ts'
import type { RemoteRange } from '../../../model/object-storage/remote-log.ts'
import { isTransientError, removeIfPresent, writeFully } from '../files/file-system.ts'
import type { OpenSegment, SegmentView, WriteBuffer } from './open-segment.ts'
import { type LogSegment, Segment, type SegmentContext } from './segment.ts'
import { commitSwap, finishSwap, removeIndexFiles, renameToDeleted } from './segment-files.ts'
import type { OffsetPosition } from './segment-indexes.ts'
import { type RecoveredSegment, type RecoveryOptions, recoverSegment } from './segment-recovery.ts'

/**
 * The write buffer has the journaled bytes of the active segment that are not in its file yet. This callback gets their end offset once
 * they are. It is called in the same step that empties the buffer, so that a journal checkpoint which finds the buffer empty also finds
 * these bytes unsynced.
 */
type OnWrittenBack = (endOffset: Offset) => void

interface DeletedSegment {
  readonly segment: Segment
  readonly deletedPath: string
}

export class LocalLog {
  readonly context: SegmentContext
  /** The start of the local log, which may lie inside the first segment; always durable. */
  startOffset: Offset = 0
  /** The part of a tiered log that is in the object store. It precedes the segments, and often overlaps them. */
  remoteRange: RemoteRange | null = null
  readonly #segments: Segment[]
  #generation = 0
  #isTruncating = false
  /** The write to the active segment's file that is in flight; never rejects. */
  #writeInFlight: Promise<void> | null = null

  /** Opens no file: call `open`, then `recover`. */
  constructor(context: SegmentContext, baseOffsets: readonly Offset[]) {
    assert(baseOffsets.length > 0, 'a log has at least one segment')
    this.context = context
    this.#segments = baseOffsets.map(
      (baseOffset, i) => new Segment(context, baseOffset, baseOffsets[i + 1] ?? baseOffset),
    )
  }

  /** The log start offset, counting the records in the object store. */
  get wholeLogStartOffset(): Offset {
    return wholeLogStart(this.remoteRange, this.startOffset)
  }

  /** The first local offset that is not deleted. It is above `startOffset` while a deletion of segments is not durable yet. */
  get firstReadableOffset(): Offset {
    return Math.max(this.startOffset, this.first.baseOffset)
  }

  /** Whether the offset is after `remoteRange`, but before the local log. */
  isInGap(offset: Offset): boolean {
    return this.remoteRange !== null && offset >= this.remoteRange.endOffset && offset < this.startOffset
  }

  /** @throws VltavaError unless a read may start at the offset, in a log that ends at `endOffset`. */
  checkOffset(offset: Offset, endOffset: Offset): void {
    const { firstReadableOffset } = this
    if (offset >= firstReadableOffset && offset <= endOffset) return
    if (this.isInGap(offset)) throw this.gapError()
    const holds = `holds ${firstReadableOffset} to ${endOffset} (exclusive)`
    throw new VltavaError('OFFSET_OUT_OF_RANGE', `Offset ${offset} is outside of the log, which ${holds}.`)
  }

  /** The error for an offset in the gap. OFFSET_OUT_OF_RANGE would make consumers skip records that nobody has deleted. */
  gapError(): VltavaError {
    const { remoteRange, startOffset } = this
    return new VltavaError(
      'CORRUPT_MESSAGE',
      `Offsets ${remoteRange!.endOffset} to ${startOffset - 1} are neither in the object store nor on this broker's disk. ` +
        `Start a replica that has them, or seek to offset ${startOffset}.`,
    )
  }

  /**
   * Increases when segments are truncated, deleted, prepended, or replaced by a compaction. A read that overlaps such a change may have
   * seen inconsistent files, so it must retry or discard its result. `reloadRepaired` does not raise it, but waits for the reads in flight.
   */
  get generation(): number {
    return this.#generation
  }

  /** True while a truncation has lowered the log end offset but not yet truncated the files. */
  get isTruncating(): boolean {
    return this.#isTruncating
  }

  get all(): readonly LogSegment[] {
    return this.#segments
  }

  get first(): LogSegment {
    return this.#segments[0]!
  }

  get active(): LogSegment {
    return this.#active
  }

  get activeSegmentView(): SegmentView {
    return this.#active.writableSegment
  }

  get writeBuffer(): WriteBuffer {
    return this.#active.writableSegment.writeBuffer
  }

  /** False while the active segment is being replaced, and after `close`. */
  get hasBufferedBytes(): boolean {
    return this.#active.isActive && this.writeBuffer.length > 0
  }

  get bytesSinceIndexWrite(): number {
    return this.#active.isActive ? this.#active.writableSegment.bytesSinceIndexWrite : 0
  }

  /** Whether the active segment must be rolled because its indexes use too much memory. */
  get isIndexFull(): boolean {
    return this.context.cache.indexBudget.mustRoll(this.#active.writableSegment)
  }

  get #active(): Segment {
    return this.#segments.at(-1)!
  }

  /** The last segment whose base offset is at or below `offset`. */
  floor(offset: Offset): LogSegment | undefined {
    return this.#segments[this.floorIndex(offset)]
  }

  /** The position of that segment in `all`; -1 if there is none. */
  floorIndex(offset: Offset): number {
    return countWhile(this.#segments.length, (i) => this.#segments[i]!.baseOffset <= offset) - 1
  }

  next(segment: LogSegment): LogSegment | undefined {
    return this.#segments[this.floorIndex(segment.baseOffset) + 1]
  }

  open({ syncsDirectory = true } = {}): Promise<unknown> {
    return this.#active.activate({ discardContent: false, syncsDirectory })
  }

  async recover(options: Omit<RecoveryOptions, 'open'>): Promise<RecoveredSegment> {
    const recovered = await recoverSegment({ ...options, open: this.#active.writableSegment })
    this.#active.endOffset = recovered.endOffset
    return recovered
  }

  /** Recovery only: replaces all segments by an empty one. The old files are deleted in the background. */
  async restartAt(offset: Offset): Promise<void> {
    const old = this.#segments.flatMap(({ files }) => Object.values(files) as string[])
    const next = this.#emptySegment(offset)
    // Create the new segment first: a log without any segment would count as lost.
    await next.activate({ discardContent: true })
    await this.#active.close()
    this.#segments.splice(0, this.#segments.length, next)
    this.removeFilesLater(old, 0)
  }

  /**
   * Recovery only: rolls an active segment whose end is corrupt, and leaves its files as they are for the repair. The new segment
   * starts at the last offset that the log is known to have reached, so no offset is assigned twice.
   */
  async rollCorruptActiveSegment(): Promise<void> {
    const next = this.#emptySegment(this.#active.endOffset)
    await next.activate({ discardContent: true })
    this.#pushActiveSegment(next)
  }

  /**
   * Writes the write buffer and then the batches to the active segment; call `makeBatchesReadable` next. A failed write is rolled
   * back durably: its bytes could look like a batch after a crash, although the producer got a definite error.
   */
  write(parts: readonly Uint8Array[], onWrittenBack: OnWrittenBack): Promise<void> {
    const open = this.#active.writableSegment
    // Pin the file descriptor, so that the rollback cannot fail with EMFILE.
    const write = (): Promise<void> =>
      open.file.withDescriptorHeld(async () => {
        try {
          await this.#writeBufferedBytes(parts, onWrittenBack)
        } catch (error) {
          await open
            .truncate(open.fileSizeBytes)
            .catch((failed: unknown) => this.context.failure.markFailed(failed))
          throw error
        }
      })
    return this.#writeExclusively(write)
  }

  /** Appends batches in memory only. The journal must have them. */
  appendToWriteBuffer(batches: Uint8Array, endOffset: Offset): void {
    this.writeBuffer.append(batches)
    this.makeBatchesReadable(batches, endOffset)
  }

  /** Writes the write buffer to the file. A failure needs no rollback, because the bytes stay in the log. */
  writeBack(onWrittenBack: OnWrittenBack): Promise<void> {
    return this.#writeExclusively(async () => {
      if (this.hasBufferedBytes) await this.#writeBufferedBytes([], onWrittenBack)
    })
  }

  /** Drops the bytes that are only in memory. For a log that is about to close without a flush. */
  async discardWriteBuffer(): Promise<void> {
    await this.#writeExclusively(async () => {
      if (this.hasBufferedBytes) this.#active.writableSegment.discardWriteBuffer()
    })
  }

  makeBatchesReadable(batches: Uint8Array, endOffset: Offset): void {
    const active = this.#active
    active.writableSegment.indexAppendedBatches(batches)
    active.endOffset = endOffset
  }

  /** Fsyncs the active segment. `onStart` runs when the fsync starts, which the FlushLimiter may delay. */
  sync(onStart: () => void): Promise<void> {
    return this.#active.writableSegment.file.syncWithConcurrencyLimit(onStart)
  }

  writeIndexes(): Promise<void> {
    return this.#active.writableSegment.writeIndexes()
  }

  /**
   * Seals the active segment, so that it takes no more appends, and starts a new one. The caller must flush first: recovery treats invalid
   * bytes in a segment that has a successor as corruption, not as the remains of an interrupted write.
   */
  async roll(baseOffset: Offset): Promise<void> {
    const { fileSystem, failure } = this.context
    const next = this.#emptySegment(baseOffset)
    try {
      await next.activate({ discardContent: true })
    } catch (error) {
      // Remove the new file: after a later truncation, a leftover empty segment would leave a gap in the log.
      await removeIfPresent(fileSystem, next.path).catch((leftover: unknown) => failure.markFailed(leftover))
      throw error
    }
    await this.#sealIndexes(this.#active.writableSegment, baseOffset)
    this.#pushActiveSegment(next)
  }

  /** Truncates the log, durably, at the batch boundary `end` in the segment `last`. */
  async truncateTo(last: LogSegment, end: OffsetPosition): Promise<void> {
    this.#setTruncating(true)
    try {
      // Newest first, so that the remaining segments are always a prefix of the log. Activating `last` syncs the directory before
      // its file changes, and can reuse the descriptor of the removed active segment.
      while (this.#active !== last) {
        assert(this.#segments.length > 1, 'the last segment of a log stays')
        await this.#segments.pop()!.remove()
      }
      await truncateSegment(this.#active, end)
    } catch (error) {
      this.context.failure.markFailed(error)
      throw error
    } finally {
      this.#setTruncating(false)
    }
  }

  /**
   * Replaces all segments, durably, by an empty one at `offset`.
   * @param beforeDelete runs once reads no longer find the old segments, and before their files are deleted.
   */
  async truncateFully(offset: Offset, beforeDelete: () => Promise<void>): Promise<void> {
    this.#setTruncating(true)
    // Install the new segment before its file exists: reads find it at once, and wait until the file is created.
    const segment = this.#emptySegment(offset)
    const ready = deferred<void>()
    segment.blockReadsUntil(ready.promise)
    const old = this.#segments.splice(0, this.#segments.length, segment)
    try {
      await beforeDelete()
      while (old.length > 0) await old.pop()!.remove()
      await segment.activate({ discardContent: true })
    } catch (error) {
      this.context.failure.markFailed(error)
      await Promise.allSettled(old.map((stale) => stale.close()))
      throw error
    } finally {
      ready.resolve()
      this.#setTruncating(false)
    }
  }

  /**
   * Deletes the sealed segments that end at or below `offset`, oldest first. It only renames files, so it works on a full disk.
   * `startOffset` advances once a deletion is durable, even if an error prevented further ones.
   * @param delayMs `file.delete.delay.ms`.
   */
  async deleteBelow(offset: Offset, delayMs: number): Promise<void> {
    const { fileSystem, directory, removals } = this.context
    const deleted: DeletedSegment[] = []
    try {
      while (this.#segments.length > 1 && this.first.endOffset <= offset)
        deleted.push(await this.#deleteFirstSegment())
    } finally {
      if (deleted.length > 0) {
        await fileSystem.syncDirectory(directory)
        this.startOffset = this.firstReadableOffset
        // The index files can go at once: reads in flight have the indexes in memory.
        for (const { segment } of deleted) {
          const run = async (): Promise<void> => {
            await segment.close()
            await removeIndexFiles(fileSystem, segment.files)
          }
          removals.add({ path: segment.path, run }, 0)
        }
        const paths = deleted.map(({ deletedPath }) => deletedPath)
        this.removeFilesLater(paths, delayMs)
      }
    }
  }

  /**
   * Replaces adjacent sealed segments by the fsynced `.cleaned` segment of a compaction (see segment-files.ts).
   * @returns a function that deletes the old files. That can be slow, so call it outside the writer's queue.
   */
  async replace(replaced: readonly LogSegment[], cleaned: OpenSegment): Promise<() => Promise<void>> {
    const { fileSystem, directory, failure, log } = this.context
    const at = this.all.indexOf(replaced[0]!)
    assert(at >= 0 && replaced.every((stale, i) => this.all[at + i] === stale), 'replaced segments are gone')
    const range = { baseOffset: cleaned.baseOffset, endOffset: replaced.at(-1)!.endOffset }
    await commitSwap(fileSystem, directory, range)
    const segment = this.#cleanedSegment(cleaned, range.endOffset)
    const ready = deferred<void>()
    segment.blockReadsUntil(ready.promise)
    this.#generation++
    const old = this.#segments.splice(at, replaced.length, segment)
    try {
      // A read that is opening an old segment must not find the new file, nor write an index for it.
      await Promise.all(old.map((stale) => stale.markRemovedFromLog()))
      const baseOffsets = old.map(({ baseOffset }) => baseOffset)
      const deleted = await finishSwap(fileSystem, directory, range, baseOffsets)
      await this.#sealIndexes(cleaned, range.endOffset)
      return async () => {
        try {
          try {
            for (const path of deleted) await removeIfPresent(fileSystem, path)
          } finally {
            for (const stale of old) await stale.close()
          }
        } catch (error) {
          log.warn('replaced-segments-left', { error })
        }
      }
    } catch (error) {
      failure.markFailed(error)
      throw error
    } finally {
      ready.resolve()
    }
  }

  /** Puts the fsynced `.cleaned` segment in front of the first one, at whose base offset it must end. */
  async prepend(cleaned: OpenSegment): Promise<void> {
    const { fileSystem, directory, failure } = this.context
    const range = { baseOffset: cleaned.baseOffset, endOffset: this.first.baseOffset }
    try {
      await commitSwap(fileSystem, directory, range)
      await finishSwap(fileSystem, directory, range, [])
    } catch (error) {
      // A file that memory does not know would leave a gap once the segment after it is deleted.
      failure.markFailed(error)
      throw error
    }
    await this.#sealIndexes(cleaned, range.endOffset)
    this.#generation++
    this.#segments.unshift(this.#cleanedSegment(cleaned, range.endOffset))
  }

  /**
   * Discards the indexes of a repaired, sealed segment, so that the next read rebuilds them.
   * @param copyPath a repaired, fsynced copy that replaces the log file.
   */
  async reloadRepaired(segment: LogSegment, copyPath?: string): Promise<void> {
    assert(segment instanceof Segment, 'only a local segment has a file')
    const { fileSystem, directory } = this.context
    // Block reads, and remove the indexes first: batches have other positions in a copy.
    const ready = deferred<void>()
    segment.blockReadsUntil(ready.promise)
    try {
      await segment.close()
      segment.forgetTimestampBound()
      await removeIndexFiles(fileSystem, segment.files)
      if (copyPath !== undefined) await fileSystem.rename(copyPath, segment.path)
      await fileSystem.syncDirectory(directory)
    } finally {
      ready.resolve()
    }
  }

  removeFilesLater(paths: readonly string[], delayMs: number): void {
    const { fileSystem, directory, removals } = this.context
    const run = async (): Promise<void> => {
      for (const path of paths) await removeIfPresent(fileSystem, path)
    }
    if (paths.length > 0) removals.add({ path: directory, run }, delayMs)
  }

  async close(): Promise<void> {
    // Mark all segments as removed first: a read that continues in the next segment must not reopen it.
    await Promise.all(this.#segments.map((segment) => segment.markRemovedFromLog()))
    for (const segment of this.#segments) await segment.close()
  }

  async #writeBufferedBytes(following: readonly Uint8Array[], onWrittenBack: OnWrittenBack): Promise<void> {
    const { writableSegment: open, endOffset } = this.#active
    const buffered = open.writeBuffer.bytes
    await writeFully(
      open.file,
      buffered.length === 0 ? following : [buffered, ...following],
      open.fileSizeBytes,
    )
    if (buffered.length === 0) return
    open.writeBuffer.consume(buffered.length)
    onWrittenBack(endOffset)
  }

  async #writeExclusively(write: () => Promise<void>): Promise<void> {
    while (this.#writeInFlight !== null) await this.#writeInFlight
    const done = deferred<void>()
    this.#writeInFlight = done.promise
    try {
      await write()
    } finally {
      this.#writeInFlight = null
      done.resolve()
    }
  }

  #emptySegment(baseOffset: Offset): Segment {
    return new Segment(this.context, baseOffset, baseOffset)
  }

  #cleanedSegment({ baseOffset, maxTimestampMs }: OpenSegment, endOffset: Offset): Segment {
    const segment = new Segment(this.context, baseOffset, endOffset)
    // A sealed segment remembers a time that none of its records exceeds, also while its files are closed.
    segment.lowerTimestampBound(maxTimestampMs)
    return segment
  }

  #pushActiveSegment(next: Segment): void {
    this.#active.seal(next.baseOffset)
    this.#segments.push(next)
  }

  /** Writes the final index files. A failure is only logged: they are rebuilt when the segment is next opened. */
  #sealIndexes(open: OpenSegment, endOffset: Offset): Promise<void> {
    return open.sealIndexes(endOffset).catch((error: unknown) => {
      this.context.log.warn('index-not-written', { path: open.files.offsetIndex, error })
    })
  }

  #setTruncating(isTruncating: boolean): void {
    this.#generation++
    this.#isTruncating = isTruncating
  }

  /** Renames the first segment to `.deleted`. It stays in the log if that fails. */
  async #deleteFirstSegment(): Promise<DeletedSegment> {
    this.#generation++
    const segment = this.#segments.shift()!
    try {
      await segment.markRemovedFromLog()
      return { segment, deletedPath: await renameToDeleted(this.context.fileSystem, segment.path) }
    } catch (error) {
      segment.undoRemovalFromLog()
      this.#segments.unshift(segment)
      throw error
    }
  }
}

async function truncateSegment(segment: Segment, end: OffsetPosition): Promise<void> {
  const open = segment.isActive ? segment.writableSegment : await segment.activate({ discardContent: false })
  try {
    if (open.offsetIndex.count === 0) await open.loadIndexes(segment.endOffset)
  } catch (error) {
    // Ignore a transient error: without the index files, re-indexing only has to scan more of the segment.
    if (!isTransientError(error)) throw error
  }
  const lastIndexed = open.truncateIndexes(end.offset)
  // New records will reuse the truncated offsets, so the old index files would be wrong.
  await open.removeIndexFilesDurably()
  await open.truncate(end.position)
  await segment.indexBatches(open, lastIndexed, end.offset)
  segment.endOffset = end.offset
}
