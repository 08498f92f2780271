// This room looks after one log: retention, compaction, damage and its repair.
// Moves the log start: deletes records for retention and for deleteRecords. The order of the steps makes a crash between any two
// of them harmless, and lets retention work on a full disk:
//
//   1. Whole segments below the new start are renamed to `.deleted`, the first one first, and the directory is synced. The
//      remaining segments have no gap, and the name of the first one durably says where the log starts, without a byte written.
//   2. A start inside a segment is written to the checkpoint of the data directory.
//   3. Only then the observer learns of it. The files go after `file.delete.delay.ms`; the next start removes leftovers.
//
// From step 1 on a read below the new start fails with OFFSET_OUT_OF_RANGE, unless it gets all of its data.

import type { Offset } from '../../model/ids.ts'
import type { DerivedStateManager } from '../append/derived-state.ts'
import type { LeaderEpochsFile } from '../append/leader-epochs-file.ts'
import type { LogWriter } from '../append/log-writer.ts'
import type { LocalLog } from '../segment/local-log.ts'

/** The entry of one log in the file of log start offsets of its data directory. */
export interface LogStartCheckpoint {
  /** 0 without an entry: then the log starts with its first segment. */
  readonly offset: Offset
  /** Durable when it resolves; unchanged when it rejects. */
  save(offset: Offset): Promise<void>
}

/** For a log that always starts with its first segment. */
export const NO_LOG_START: LogStartCheckpoint = { offset: 0, save: () => Promise.resolve() }

interface LogTrimOptions {
  readonly segments: LocalLog
  readonly epochs: LeaderEpochsFile
  readonly derived: DerivedStateManager
  readonly writer: LogWriter
  readonly checkpoint: LogStartCheckpoint
  /** The log start when the log was opened. */
  readonly startOffset: Offset
}

export class LogTrim {
  readonly #options: LogTrimOptions
  #startOffset: Offset

  constructor(options: LogTrimOptions) {
    this.#options = options
    this.#startOffset = options.startOffset
  }

  /** The first offset that is kept; durable. */
  get startOffset(): Offset {
    return this.#startOffset
  }

  /** The first offset that can be read. While a deletion is made durable, it lies beyond `startOffset`. */
  get readableFrom(): Offset {
    return Math.max(this.#startOffset, this.#options.segments.first.baseOffset)
  }

  /**
   * Moves the log start up to an offset, or to the log end if that is lower. To be called while nothing is written.
   * @throws errors of the file system. Segments deleted before the error stay deleted, and `startOffset` says so.
   */
  async trimTo(offset: Offset): Promise<void> {
    const { segments, derived, writer, checkpoint } = this.#options
    const startOffset = Math.min(offset, writer.endOffset)
    if (startOffset <= this.#startOffset) return
    await derived.beforeTrim(startOffset)
    const before = this.#startOffset
    try {
      await this.#removeBelow(startOffset)
      if (startOffset >= segments.active.endOffset) {
        await writer.roll()
        await this.#removeBelow(startOffset)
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
   * To be called before the log is emptied and begins again at an offset. A stored start beyond that offset must go first, or the
   * new records would count as deleted.
   */
  async restartAt(offset: Offset): Promise<void> {
    const { checkpoint } = this.#options
    if (checkpoint.offset > offset) await checkpoint.save(offset)
    this.#startOffset = offset
  }

  /**
   * Stores the log start. To be called before the log is emptied and gets a first segment that begins below it.
   * @throws errors of the file system.
   */
  async keepStart(): Promise<void> {
    const { checkpoint } = this.#options
    if (checkpoint.offset < this.#startOffset) await checkpoint.save(this.#startOffset)
  }

  #removeBelow(startOffset: Offset): Promise<void> {
    const { segments, writer } = this.#options
    return segments.deleteBelow(startOffset, writer.settings.fileDeleteDelayMs, () => {
      this.#startOffset = this.readableFrom
    })
  }

  /** Stale epochs are harmless, and opening the log drops them. */
  async #trimEpochs(): Promise<void> {
    const { epochs, segments } = this.#options
    try {
      await epochs.truncateFromStart(this.#startOffset)
    } catch (error) {
      segments.context.log.warn('leader-epochs-not-written', { startOffset: this.#startOffset, error })
    }
  }
}
