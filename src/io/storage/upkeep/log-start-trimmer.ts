// Advances the log start offset, for retention and DeleteRecords. The order of the steps makes a crash between any two of them
// harmless, and lets retention work on a full disk:
//
//   1. Rename whole segments below the new start to `.deleted`, oldest first, and fsync the directory. The remaining segments
//      have no gap, and the name of the first one durably records the log start offset, without writing a byte.
//   2. If the new start lies inside a segment, write it to the checkpoint of the data directory.
//   3. Only then notify the observer. The files are removed after `file.delete.delay.ms`, or at the next startup.
//
// From step 1 on, a read below the new start fails with OFFSET_OUT_OF_RANGE, unless it gets all of its data.
//
// With tiered storage, all of this is about the local part. The cluster metadata says which objects precede it, so no file stores
// the start of the whole log (OBJ-08). Only the leader epochs reach back to it.
import { wholeLogStart } from '../../../core/log/remote-part.ts'
import type { Offset } from '../../../model/ids.ts'
import type { RemoteRange } from '../../../model/object-storage/remote-log.ts'
import type { LogComponents, LogWriter } from '../append/log-writer.ts'

/** One log's entry in the `log-start-offsets` checkpoint of its data directory. */
export interface LogStartCheckpoint {
  /** 0 if there is no entry; the log then starts at its first segment. */
  readonly offset: Offset
  /** Durable when it resolves; unchanged when it rejects. */
  save(offset: Offset): Promise<void>
}

interface LogStartTrimmerOptions extends Pick<LogComponents, 'localLog' | 'epochs' | 'derived'> {
  readonly writer: LogWriter
  readonly checkpoint: LogStartCheckpoint
  readonly startOffset: Offset
  readonly remoteRange: RemoteRange | null
}

export class LogStartTrimmer {
  readonly #options: LogStartTrimmerOptions
  #startOffset: Offset
  remoteRange: RemoteRange | null

  constructor(options: LogStartTrimmerOptions) {
    this.#options = options
    this.#startOffset = options.startOffset
    this.remoteRange = options.remoteRange
  }

  /** The log start offset, counting the records in the object store (`remoteRange`). */
  get wholeLogStartOffset(): Offset {
    return wholeLogStart(this.remoteRange, this.#startOffset)
  }

  /** Whether the offset is after the objects, but before the local log. */
  isInGap(offset: Offset): boolean {
    return this.remoteRange !== null && offset >= this.remoteRange.endOffset && offset < this.#startOffset
  }

  /** The start of the local log; always durable. */
  get startOffset(): Offset {
    return this.#startOffset
  }

  /** The first local offset that is not deleted. It is above `startOffset` while a deletion of segments is not durable yet. */
  get firstReadableOffset(): Offset {
    return Math.max(this.#startOffset, this.#options.localLog.first.baseOffset)
  }

  /**
   * Advances the log start offset, at most to the log end offset. Must not overlap with a write.
   * @throws file system errors. Segments deleted before the error stay deleted, and `startOffset` reflects that.
   */
  async trimTo(offset: Offset): Promise<void> {
    const { derived, writer } = this.#options
    const startOffset = Math.min(offset, writer.endOffset)
    if (startOffset <= this.#startOffset) return
    await derived.beforeLogStartAdvance(startOffset)
    await this.#advanceTo(startOffset)
  }

  /**
   * Like `trimTo`, for whole segments whose records stay in the object store. A retry of those records must still be recognised
   * after a restart, so this stops at the last durable snapshot of the producers (OBJ-17).
   */
  async trimUploaded(offset: Offset): Promise<void> {
    const { localLog, derived, writer } = this.#options
    const segmentBoundary = (limit: Offset): Offset =>
      limit === writer.endOffset ? limit : (localLog.floor(limit)?.baseOffset ?? 0)
    const wanted = segmentBoundary(offset)
    if (wanted <= this.#startOffset) return
    const startOffset = segmentBoundary(await derived.saveSnapshotUpTo(wanted))
    if (startOffset > this.#startOffset) await this.#advanceTo(startOffset)
  }

  async #advanceTo(startOffset: Offset): Promise<void> {
    const { localLog, writer, checkpoint } = this.#options
    const before = this.#startOffset
    try {
      await this.#deleteSegmentsBelow(startOffset)
      if (startOffset >= localLog.active.endOffset) {
        await writer.roll()
        await this.#deleteSegmentsBelow(startOffset)
      }
      if (startOffset > this.#startOffset) {
        await checkpoint.save(startOffset)
        this.#startOffset = startOffset
      }
    } finally {
      if (this.#startOffset > before) await this.#trimEpochs()
    }
  }

  /**
   * Call before the log is emptied and restarts at `offset`. A checkpointed start above it must be lowered first, or the new
   * records would count as deleted.
   */
  async resetStartOffsetTo(offset: Offset): Promise<void> {
    const { checkpoint } = this.#options
    if (checkpoint.offset > offset) await checkpoint.save(offset)
    this.#startOffset = offset
  }

  /**
   * Lowers the local start to a segment that `prepend` puts in front. Must not overlap with a write. The checkpoint is saved first, so that
   * a start inside the new segment hides the deleted records in it as soon as the segment exists. A crash in between does no harm, because
   * a checkpointed start below the first segment has no effect.
   */
  async extendTo(
    baseOffset: Offset,
    { prepend, onExtended }: { readonly prepend: () => Promise<void>; readonly onExtended: () => void },
  ): Promise<void> {
    const { checkpoint } = this.#options
    const start = (): Offset => Math.max(baseOffset, this.wholeLogStartOffset)
    if (start() > baseOffset || checkpoint.offset > baseOffset) await checkpoint.save(start())
    await prepend()
    this.#startOffset = start()
    onExtended()
  }

  /** Call before replacing all segments by one whose base offset is below the log start offset. */
  async checkpointLogStartOffset(): Promise<void> {
    const { checkpoint } = this.#options
    if (checkpoint.offset < this.#startOffset) await checkpoint.save(this.#startOffset)
  }

  #deleteSegmentsBelow(startOffset: Offset): Promise<void> {
    const { localLog, writer } = this.#options
    return localLog.deleteBelow(startOffset, writer.settings.fileDeleteDelayMs, () => {
      this.#startOffset = this.firstReadableOffset
    })
  }

  /** A failure is only logged: leader epochs before the log start offset are harmless, and recovery drops them. */
  async #trimEpochs(): Promise<void> {
    const { epochs, localLog } = this.#options
    try {
      await epochs.truncateFromStart(this.wholeLogStartOffset)
    } catch (error) {
      localLog.context.log.warn('leader-epochs-not-written', { startOffset: this.#startOffset, error })
    }
  }
}
