// Moves the start of a log. Retention, DeleteRecords and tiering raise it by deleting segments. A restore lowers the local start, by putting
// segments from the object store in front of the log.
//
// A log has two starts. `segments.startOffset` is that of the local log, and may lie inside the first segment.
// `segments.wholeLogStartOffset` also counts the records in the object store. `logStart` is the checkpoint that keeps a local start inside
// a segment across a restart.
import { VltavaError } from '../../../model/errors.ts'
import type { Offset } from '../../../model/ids.ts'
import { removeIfPresent, storageError, writeFully } from '../files/file-system.ts'
import { OpenSegment } from '../segment/open-segment.ts'
import { compactionOutputPath, segmentFiles } from '../segment/segment-files.ts'
import type { LogContext } from './log-context.ts'
import { checkContiguous, type LogWriter } from './log-writer.ts'

/** A part of a restored topic's *history*: old records that the restore left in the object store. */
export interface HistorySegment {
  readonly baseOffset: Offset
  /** The local log start offset. */
  readonly endOffset: Offset
  /** Runs of whole batches. They must have no producer ids and no transaction markers, because the log's producer state never sees them. */
  readonly batches: AsyncIterable<Uint8Array>
  /** Called in the same step that lowers the local log start offset. */
  readonly onPrepended: () => void
}

export class LogStartMover {
  readonly #context: LogContext
  readonly #writer: LogWriter

  constructor(context: LogContext, writer: LogWriter) {
    this.#context = context
    this.#writer = writer
  }

  /**
   * Advances the log start offset, at most to the log end offset. Must not overlap with a write.
   * @throws file system errors. Segments deleted before the error stay deleted, and the start offset reflects that.
   */
  async trimTo(offset: Offset): Promise<void> {
    const { segments, producers } = this.#context
    const startOffset = Math.min(offset, this.#writer.endOffset)
    if (startOffset <= segments.startOffset) return
    await producers.beforeLogStartAdvance(startOffset)
    await this.#advanceTo(startOffset)
  }

  /**
   * Like `trimTo`, for whole segments whose records stay in the object store. A retry of those records must still be recognised
   * after a restart, so this stops at the last durable snapshot of the producers (OBJ-17).
   */
  async trimUploaded(offset: Offset): Promise<void> {
    const { segments, producers } = this.#context
    const segmentBoundary = (limit: Offset): Offset =>
      limit === this.#writer.endOffset ? limit : (segments.floor(limit)?.baseOffset ?? 0)
    const wanted = segmentBoundary(offset)
    if (wanted <= segments.startOffset) return
    const startOffset = segmentBoundary(await producers.saveSnapshotUpTo(wanted))
    if (startOffset > segments.startOffset) await this.#advanceTo(startOffset)
  }

  /**
   * Deletes the segments below the offset, and rolls the active one so that it can go too. A start inside a segment goes into the
   * checkpoint.
   */
  async #advanceTo(startOffset: Offset): Promise<void> {
    const { segments, logStart } = this.#context
    const before = segments.startOffset
    try {
      await segments.deleteBelow(startOffset, this.#context.settings.fileDeleteDelayMs)
      if (startOffset >= segments.active.endOffset) {
        await this.#writer.roll()
        await segments.deleteBelow(startOffset, this.#context.settings.fileDeleteDelayMs)
      }
      if (startOffset > segments.startOffset) {
        await logStart.save(startOffset)
        segments.startOffset = startOffset
      }
    } finally {
      if (segments.startOffset > before) await this.#trimEpochs()
    }
  }

  /** A failure is only logged: leader epochs before the log start offset are harmless, and recovery drops them. */
  async #trimEpochs(): Promise<void> {
    const { epochs, segments, log } = this.#context
    try {
      await epochs.truncateFromStart(segments.wholeLogStartOffset)
    } catch (error) {
      log.warn('leader-epochs-not-written', { startOffset: segments.startOffset, error })
    }
  }

  /**
   * Puts records from the object store in front of the local log, while it serves reads and appends. The segment is written and committed
   * like the output of a compaction, so after a crash it is whole or absent. Calls must not overlap. Does nothing if the log is closed, or
   * no longer starts at `endOffset`.
   * @param onExtended called in the same step that lowers the local log start offset.
   * @throws VltavaError DISK_FULL, STORAGE_ERROR, CORRUPT_MESSAGE if the batches do not fill the range, and the errors of `batches`
   */
  async prepend(segment: HistorySegment, onExtended: () => void): Promise<void> {
    const { segments, diskSpace } = this.#context
    const { fileSystem, directory } = segments.context
    const path = compactionOutputPath(segmentFiles(directory, segment.baseOffset))
    if (!this.#fits(segment)) return
    try {
      const file = await fileSystem.open(path, 'create')
      try {
        await file.truncate(0)
        const target = new OpenSegment(segments.context, segment.baseOffset, file, 0)
        await this.#write(target, segment)
        await this.#commit(target, segment, onExtended)
      } finally {
        await file.close()
        await removeIfPresent(fileSystem, path)
      }
    } catch (error) {
      if (this.#context.isClosed) return
      diskSpace.writeFailed(error)
      throw storageError(error)
    }
  }

  async #write(target: OpenSegment, segment: HistorySegment): Promise<void> {
    let offset = segment.baseOffset
    for await (const batches of segment.batches) {
      if (!this.#fits(segment))
        throw new VltavaError('OFFSET_NOT_AVAILABLE', 'The start of the log has moved.')
      // The batches must continue at `offset`. With -1 as the previous leader epoch, they may begin with any epoch.
      const { bytes, endOffset } = checkContiguous(batches, { offset, leaderEpoch: -1 })
      this.#context.diskSpace.reserve(bytes.length)
      await writeFully(target.file, [bytes], target.sizeBytes)
      target.indexAppendedBatches(bytes)
      offset = endOffset
    }
    if (offset !== segment.endOffset)
      throw new VltavaError(
        'CORRUPT_MESSAGE',
        `The downloaded records end at offset ${offset}, but the local log starts at ${segment.endOffset}.`,
      )
    await target.file.sync()
  }

  #commit(target: OpenSegment, segment: HistorySegment, onExtended: () => void): Promise<void> {
    return this.#writer.runBetweenWrites(async () => {
      if (!this.#fits(segment)) return
      this.#context.failure.throwIfFailed()
      // The download has left out aborted records, so record the range as compacted.
      await this.#context.compactionState.update({ compactedBelow: segment.endOffset })
      await this.#extendTo(target, onExtended)
    })
  }

  /**
   * The checkpoint is saved first, so that a start inside the new segment hides the deleted records in it as soon as the segment exists. A
   * crash in between does no harm, because a checkpointed start below the first segment has no effect.
   */
  async #extendTo(target: OpenSegment, onExtended: () => void): Promise<void> {
    const { segments, logStart } = this.#context
    const { baseOffset } = target
    const start = (): Offset => Math.max(baseOffset, segments.wholeLogStartOffset)
    if (start() > baseOffset || logStart.offset > baseOffset) await logStart.save(start())
    await segments.prepend(target)
    segments.startOffset = start()
    onExtended()
  }

  /** Whether the local log is open and starts where the segment ends, and records before that are still retained. */
  #fits({ endOffset }: HistorySegment): boolean {
    const { segments, isClosed } = this.#context
    const startsThere = segments.first.baseOffset === endOffset && segments.startOffset === endOffset
    return !isClosed && startsThere && segments.wholeLogStartOffset < endOffset
  }
}
