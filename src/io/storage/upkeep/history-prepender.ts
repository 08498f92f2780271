// Puts records from the object store in front of the local log, one segment at a time, while the log serves reads and appends. The
// segment is written and committed like the output of a compaction (segment-swap.ts), so after a crash it is whole or absent.
//
// This serves a restored topic whose old records, its *history*, were left in the store, and are downloaded later.
import { VltavaError } from '../../../model/errors.ts'
import type { Offset } from '../../../model/ids.ts'
import { checkContiguous } from '../append/batch-checks.ts'
import type { LogComponents, LogWriter } from '../append/log-writer.ts'
import type { DiskSpaceLimit } from '../files/disk-space-monitor.ts'
import { removeIfPresent, writeFully } from '../files/file-io.ts'
import { storageError } from '../files/storage-failure.ts'
import { OpenSegment } from '../segment/open-segment.ts'
import { segmentFiles } from '../segment/segment-files.ts'
import { compactionOutputPath } from '../segment/segment-swap.ts'
import type { CompactionState } from './compaction-state.ts'
import type { LogStartTrimmer } from './log-start-trimmer.ts'
import type { LogTransactions } from './log-transactions.ts'

interface HistoryPrependerOptions extends Pick<LogComponents, 'localLog' | 'failure'> {
  readonly writer: LogWriter
  readonly trimmer: LogStartTrimmer
  readonly compactionState: CompactionState
  readonly transactions: LogTransactions
  readonly diskSpace: DiskSpaceLimit
  readonly isClosed: () => boolean
}

export interface HistorySegment {
  readonly baseOffset: Offset
  /** The local log start offset. */
  readonly endOffset: Offset
  /** Runs of whole batches. They must have no producer ids and no transaction markers, because the log's producer state never sees them. */
  readonly batches: AsyncIterable<Uint8Array>
  /** Called in the same step that lowers the local log start offset. */
  readonly onPrepended: () => void
}

export class HistoryPrepender {
  readonly #options: HistoryPrependerOptions

  constructor(options: HistoryPrependerOptions) {
    this.#options = options
  }

  /**
   * Calls must not overlap. Does nothing if the log is closed, or no longer starts at `endOffset`.
   * @throws VltavaError DISK_FULL, STORAGE_ERROR, CORRUPT_MESSAGE if the batches do not fill the range, and the errors of `batches`
   */
  async prepend(segment: HistorySegment): Promise<void> {
    const { localLog, diskSpace, isClosed } = this.#options
    const { fileSystem, directory, indexIntervalBytes } = localLog.context
    const { baseOffset } = segment
    const files = segmentFiles(directory, baseOffset)
    if (!this.#fits(segment)) return
    try {
      const file = await fileSystem.open(compactionOutputPath(files), 'create')
      try {
        await file.truncate(0)
        const target = new OpenSegment({
          fileSystem,
          files,
          baseOffset,
          file,
          sizeBytes: 0,
          indexIntervalBytes,
        })
        await this.#write(target, segment)
        await this.#commit(target, segment)
      } finally {
        await file.close()
        await removeIfPresent(fileSystem, compactionOutputPath(files))
      }
    } catch (error) {
      if (isClosed()) return
      diskSpace.writeFailed(error)
      throw error instanceof VltavaError ? error : storageError(error)
    }
  }

  async #write(target: OpenSegment, segment: HistorySegment): Promise<void> {
    let offset = segment.baseOffset
    for await (const batches of segment.batches) {
      if (!this.#fits(segment))
        throw new VltavaError('OFFSET_NOT_AVAILABLE', 'The start of the log has moved.')
      const { bytes, endOffset } = checkContiguous(batches, { offset, leaderEpoch: -1 })
      this.#options.diskSpace.reserve(bytes.length)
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

  #commit(target: OpenSegment, segment: HistorySegment): Promise<void> {
    const { localLog, writer, trimmer, compactionState, transactions, failure } = this.#options
    return writer.runBetweenWrites(async () => {
      if (!this.#fits(segment)) return
      failure.throwIfFailed()
      // The download has left out aborted records, so record the range as compacted.
      await compactionState.update({ compactedBelow: segment.endOffset })
      await trimmer.extendTo(segment.baseOffset, {
        prepend: () => localLog.prepend(target),
        onExtended: () => {
          transactions.onLogExtended(trimmer.startOffset)
          segment.onPrepended()
        },
      })
    })
  }

  /** Whether the local log is open and starts where the segment ends, and records before that are still retained. */
  #fits({ endOffset }: HistorySegment): boolean {
    const { localLog, trimmer, isClosed } = this.#options
    const startsThere = localLog.first.baseOffset === endOffset && trimmer.startOffset === endOffset
    return !isClosed() && startsThere && trimmer.wholeLogStartOffset < endOffset
  }
}
