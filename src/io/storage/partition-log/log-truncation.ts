// Truncates a log when a follower has records that its leader does not have. The order of the steps makes a crash between any two
// of them harmless:
//
//   1. Fsync the journaled records in their segment and fence their entries, or a replay would bring truncated records back.
//   2. Lower the stored recovery point, or the shorter log would look corrupt.
//   3. Delete whole segments, newest first, so that the rest is always a prefix of the log.
//   4. Truncate the segment that holds the new log end offset.
//   5. Truncate the leader epochs; recovery drops epochs beyond the log end offset.
//   6. If the log was emptied, remove its compaction state.
//
// The recovery point is the offset below which the segments are fsynced. A fence is a journal entry that voids the log's earlier entries.
//
// The *journal* is the write-ahead file that the small appends of all logs share. The *flusher* fsyncs this log, and tracks how much of it
// is written and durable. The *tail cache* keeps the latest batches in memory for readers.

import { assert } from '../../../base/assert.ts'
import type { EpochEntry } from '../../../core/log/epoch-history.ts'
import { VltavaError } from '../../../model/errors.ts'
import type { Offset } from '../../../model/ids.ts'
import { storageError } from '../files/file-system.ts'
import { CorruptLogError, scanBatches } from '../segment/batch-scan.ts'
import type { SegmentView } from '../segment/open-segment.ts'
import type { OffsetPosition } from '../segment/segment-indexes.ts'
import type { LogContext } from './log-context.ts'
import type { LogCorruptionTracker } from './log-corruption.ts'
import type { LogWriter } from './log-writer.ts'

/**
 * A tiered replica may start its local log where an object in the store ends. This is the state that it would have derived from the batches
 * before that offset.
 */
export interface LocalStart {
  readonly offset: Offset
  /** The leader epochs of the earlier batches. Epochs that start at or beyond `offset` are ignored. */
  readonly epochs: readonly EpochEntry[]
  /** Valid data of a `producer-state` file, or null. */
  readonly producerSnapshot: unknown
}

export class LogTruncation {
  readonly #context: LogContext
  readonly #writer: LogWriter
  /** Knows the log's corrupt ranges, which stay in the log until they are repaired from another replica. `verifySegment` finds new ones. */
  readonly #health: LogCorruptionTracker
  isRunning = false

  constructor(context: LogContext, writer: LogWriter, health: LogCorruptionTracker) {
    this.#context = context
    this.#writer = writer
    this.#health = health
  }

  /**
   * Removes every batch with an offset at or beyond `offset`, including one that spans it. Empties the log if the log start
   * offset lies inside that batch, because a log cannot end before it starts. Also empties it if it was compacted beyond
   * `offset`: earlier records may have been removed in favour of ones that would be truncated now.
   */
  truncateTo(offset: Offset): Promise<void> {
    return this.#runWithWritesPaused(async () => {
      const { epochs, compactionState, segments } = this.#context
      if (offset < this.#writer.endOffset) {
        const boundary =
          offset < compactionState.compactedBelow ? null : await this.#findBatchBoundary(offset)
        if (boundary === null || boundary.offset < segments.startOffset) {
          await this.#emptyLog(segments.startOffset)
          return
        }
        await this.#truncateAt(boundary, offset)
      }
      await epochs.truncateFromEnd(Math.min(offset, this.#writer.endOffset))
      this.#writer.onEpochsChanged()
    })
  }

  /** Empties the log, which then ends at `offset`. `keepsStart` durably keeps a log start offset that is above `offset`. */
  truncateFully(offset: Offset, keepsStart: boolean): Promise<void> {
    return this.#runWithWritesPaused(async () => {
      if (keepsStart) await this.#checkpointStartOffset()
      await this.#emptyLog(offset, keepsStart)
    })
  }

  /**
   * Restarts the local log where an object in the store ends. It empties the log at offset 0, writes the epochs and producers, and only
   * then creates the segment at the new start. A crash before that leaves a log that ends at 0, whose recovery drops that state. So no log
   * ever starts there without its epochs and producers.
   */
  startAfterObjects(start: LocalStart): Promise<void> {
    return this.#runWithWritesPaused(async () => {
      const { segments } = this.#context
      await this.#emptyLog(0)
      await this.#installState(start)
      this.#writer.resetEndOffset(start.offset)
      await segments.truncateFully(start.offset, () => this.#resetStartOffsetTo(start.offset))
      this.#writer.flusher.reset(start.offset)
      this.#writer.onEpochsChanged()
    })
  }

  /** If this fails, such as on a full disk, the log is still a valid empty one. */
  async #installState({ offset, epochs: entries, producerSnapshot }: LocalStart): Promise<void> {
    const { epochs, producers } = this.#context
    try {
      await epochs.prepend(entries, offset, offset)
      if (!(await producers.install(producerSnapshot, offset)))
        throw new VltavaError(
          'STORAGE_ERROR',
          'The producer state could not be saved; check the free disk space.',
        )
      // The flag is a file that tells a startup that this log may have open transactions.
      if (producers.state.transactions !== null) await producers.transactionsFlag.set()
    } catch (error) {
      // This drops all epochs, but only in memory. The next save, or recovery, drops them from the file.
      epochs.discardBeyond(-1)
      await producers.truncateFully(0)
      throw error
    }
  }

  /** Does step 1, and then runs the truncation with writes and fsyncs paused. */
  async #runWithWritesPaused(truncate: () => Promise<void>): Promise<void> {
    const { failure } = this.#context
    assert(!this.isRunning, 'a truncation during another')
    failure.throwIfFailed()
    this.isRunning = true
    try {
      await this.#writer.runBetweenWrites(async () => {
        try {
          await this.#writer.syncAndFence()
          await this.#writer.flusher.pause()
          await truncate()
        } catch (error) {
          throw storageError(error)
        } finally {
          this.#writer.flusher.resume()
        }
      })
    } finally {
      this.isRunning = false
    }
  }

  /** Steps 2 to 4. `boundary` is the start of the batch that contains the requested `offset`. */
  async #truncateAt(boundary: OffsetPosition, offset: Offset): Promise<void> {
    const { segments, producers } = this.#context
    const lastKept = segments.floor(offset)!
    // Wait for producer snapshot writes: one could take the last file descriptor, and a truncation that fails midway takes the
    // data directory offline.
    await producers.waitForSnapshotSaves()
    await this.#lowerRecoveryPoint(boundary.offset)
    this.#health.truncateTo(boundary.offset)
    this.#lowerEndOffset(boundary.offset)
    producers.truncateTo(boundary.offset)
    await segments.truncateTo(lastKept, boundary)
    this.#writer.flusher.reset(boundary.offset)
    await producers.saveIfDue()
  }

  /** Steps 2 to 6 for the whole log, which then is one empty segment at `endOffset`. */
  async #emptyLog(endOffset: Offset, keepsStart = false): Promise<void> {
    const { segments, epochs, producers, compactionState, tailCache, failure } = this.#context
    await this.#lowerRecoveryPoint(0)
    this.#health.truncateTo(0)
    this.#lowerEndOffset(endOffset)
    tailCache.truncate(0)
    this.#writer.flusher.lowerOffsets(0)
    await segments.truncateFully(endOffset, async () => {
      await producers.truncateFully(endOffset)
      if (!keepsStart) await this.#resetStartOffsetTo(endOffset)
    })
    try {
      await epochs.truncateFromEnd(0)
    } catch (error) {
      // The leader epochs no longer match the segments, so mark the data directory as failed.
      failure.markFailed(error)
      throw error
    }
    this.#writer.flusher.reset(endOffset)
    this.#writer.onEpochsChanged()
    await compactionState.reset()
  }

  /** The new segment will start below the log start offset, so its name no longer records that offset. */
  async #checkpointStartOffset(): Promise<void> {
    const { segments, logStart } = this.#context
    if (logStart.offset < segments.startOffset) await logStart.save(segments.startOffset)
  }

  /** A checkpointed start above `offset` must be lowered before the log restarts there, or the new records would count as deleted. */
  async #resetStartOffsetTo(offset: Offset): Promise<void> {
    const { segments, logStart } = this.#context
    if (logStart.offset > offset) await logStart.save(offset)
    segments.startOffset = offset
  }

  /** If this fails, such as on a full disk, the log is unchanged and the truncation can be retried. */
  async #lowerRecoveryPoint(offset: Offset): Promise<void> {
    const { lowerRecoveryPoint } = this.#context
    const before = this.#writer.flusher.offsets
    // Lower it in memory first: every checkpoint stores it, including one that another log triggers concurrently.
    this.#writer.flusher.lowerOffsets(offset)
    try {
      await lowerRecoveryPoint(offset)
    } catch (error) {
      this.#writer.flusher.restoreOffsets(before)
      throw error
    }
  }

  #lowerEndOffset(endOffset: Offset): void {
    const { tailCache } = this.#context
    this.#writer.resetEndOffset(endOffset)
    this.#writer.flusher.lowerOffsets(endOffset)
    tailCache.truncate(endOffset)
  }

  /** Finds the start of the batch that contains the offset. A corrupt range counts as one batch. */
  async #findBatchBoundary(offset: Offset): Promise<OffsetPosition> {
    const { segments } = this.#context
    const segment = segments.floor(offset)
    assert(segment !== undefined, `offset ${offset} is below the start of the log`)
    for (let isChecked = false; ; isChecked = true) {
      const corrupt = this.#health.corruptRangeAt(offset)
      if (corrupt !== undefined && corrupt.segmentBaseOffset === segment.baseOffset) return corrupt
      const resume = this.#health.positionAfterCorruption(segment, offset)
      try {
        const boundary = await segment.use((open) => findBatchStart(open, offset, resume))
        // A leader only requests truncation at a batch boundary, so a batch that spans the offset probably has a corrupt header.
        // Verify the segment and retry once.
        if (boundary.offset === offset || isChecked) return boundary
      } catch (error) {
        if (isChecked || !(error instanceof CorruptLogError)) throw error
      }
      await this.#health.verifySegment(segment)
    }
  }
}

/** @param resume the first valid batch after the last corrupt range below `offset`, if any. */
async function findBatchStart(
  open: SegmentView,
  offset: Offset,
  resume: OffsetPosition | null,
): Promise<OffsetPosition> {
  const scan = (start: OffsetPosition) =>
    scanBatches({
      handle: open.handle,
      start: { ...start, leaderEpoch: -1 },
      endPosition: open.sizeBytes,
      readsWholeBatches: false,
      visit: (batch) => (batch.nextOffset > offset ? 'stop' : undefined),
    })
  const floor = open.offsetIndex.floor(offset)
  const start = resume !== null && resume.offset > floor.offset ? resume : floor
  let { end, corruption } = await scan(start)
  if (corruption !== null && end.position === start.position && start === floor) {
    // The index entry does not point at a batch; scan again without the index.
    await open.dropOffsetIndex()
    ;({ end, corruption } = await scan(resume ?? { position: 0, offset: open.baseOffset }))
  }
  if (corruption === null) return end
  throw new CorruptLogError(open.path, end, corruption)
}
