// Truncates a log when a follower has records that its leader does not have. The order of the steps makes a crash between any two
// of them harmless:
//
//   1. Lower the stored recovery point, or the shorter log would look corrupt.
//   2. Delete whole segments, newest first, so that the rest is always a prefix of the log.
//   3. Truncate the segment that holds the new log end offset.
//   4. Truncate the leader epochs; recovery drops epochs beyond the log end offset.
//   5. If the log was emptied, remove its compaction state.

import { assert } from '../../base/assert.ts'
import type { Offset } from '../../model/ids.ts'
import type { DerivedStateManager } from '../append/derived-state.ts'
import type { Flusher } from '../append/flusher.ts'
import type { LeaderEpochsFile } from '../append/leader-epochs-file.ts'
import type { LogWriter } from '../append/log-writer.ts'
import { type StorageFailure, storageError } from '../files/storage-failure.ts'
import { CorruptLogError, scanBatches } from '../segment/batch-scan.ts'
import type { HotTail } from '../segment/hot-tail.ts'
import type { LocalLog } from '../segment/local-log.ts'
import type { SegmentView } from '../segment/log-segment.ts'
import type { OffsetPosition } from '../segment/offset-index.ts'
import type { CompactionState } from '../upkeep/compaction-state.ts'
import type { LogHealth } from '../upkeep/log-health.ts'
import type { LogTrim } from '../upkeep/log-trim.ts'

interface LogTruncationOptions {
  readonly segments: LocalLog
  readonly epochs: LeaderEpochsFile
  readonly marks: CompactionState
  readonly tail: HotTail
  readonly derived: DerivedStateManager
  readonly writer: LogWriter
  readonly flusher: Flusher
  readonly trim: LogTrim
  readonly health: LogHealth
  readonly failure: StorageFailure
  /** Durably lowers the stored recovery point to the offset. */
  readonly lowerRecoveryPoint: (offset: Offset) => Promise<void>
}

export class LogTruncation {
  readonly #options: LogTruncationOptions
  #isRunning = false

  constructor(options: LogTruncationOptions) {
    this.#options = options
  }

  /** No append is allowed while this is true. */
  get isRunning(): boolean {
    return this.#isRunning
  }

  /**
   * Removes every batch with an offset at or beyond `offset`, including one that spans it. Empties the log if the log start
   * offset lies inside that batch, because a log cannot end before it starts. Also empties it if it was compacted beyond
   * `offset`: earlier records may have been removed in favour of ones that would be truncated now.
   */
  truncateTo(offset: Offset): Promise<void> {
    return this.#run(async () => {
      const { epochs, marks, trim, writer } = this.#options
      if (offset < writer.endOffset) {
        const cut = offset < marks.compactedBelow ? null : await this.#findCut(offset)
        if (cut === null || cut.offset < trim.startOffset) {
          await this.#empty(trim.startOffset)
          return
        }
        await this.#cutAt(cut, offset)
      }
      await epochs.truncateFromEnd(Math.min(offset, writer.endOffset))
      writer.epochsChanged()
    })
  }

  /**
   * Empties the log; its end offset becomes `offset`.
   * @param options `keepsStart`: durably keep the current log start offset, even though it is above `offset`.
   */
  truncateFully(offset: Offset, { keepsStart }: { readonly keepsStart: boolean }): Promise<void> {
    return this.#run(async () => {
      const { trim } = this.#options
      if (keepsStart) await trim.keepStart()
      await this.#empty(offset, keepsStart)
    })
  }

  /** Runs a truncation with writes and fsyncs paused. */
  async #run(truncate: () => Promise<void>): Promise<void> {
    const { failure, flusher, writer } = this.#options
    assert(!this.#isRunning, 'a truncation during another')
    failure.check()
    this.#isRunning = true
    try {
      await writer.run(async () => {
        await flusher.hold()
        try {
          await truncate()
        } catch (error) {
          throw storageError(error)
        } finally {
          flusher.release()
        }
      })
    } finally {
      this.#isRunning = false
    }
  }

  /** @param cut the start of the batch that contains the requested `offset`. */
  async #cutAt(cut: OffsetPosition, offset: Offset): Promise<void> {
    const { segments, derived, health, flusher } = this.#options
    const kept = segments.floor(offset)!
    await this.#lowerRecoveryPoint(cut.offset)
    health.truncateTo(cut.offset)
    this.#lowerEnd(cut.offset)
    derived.truncateTo(cut.offset)
    await segments.truncateTo(kept, cut)
    flusher.reset(cut.offset)
  }

  /** Replaces all segments by an empty one. */
  async #empty(endOffset: Offset, keepsStart = false): Promise<void> {
    const { segments, epochs, derived, marks, tail, writer, flusher, trim, health, failure } = this.#options
    await this.#lowerRecoveryPoint(0)
    health.truncateTo(0)
    this.#lowerEnd(endOffset)
    tail.truncate(0)
    flusher.lower(0)
    await segments.truncateFully(endOffset, async () => {
      await derived.truncateFully(endOffset)
      if (!keepsStart) await trim.restartAt(endOffset)
    })
    try {
      await epochs.truncateFromEnd(0)
    } catch (error) {
      // The epochs no longer match the segments.
      failure.trip(error)
      throw error
    }
    flusher.reset(endOffset)
    writer.epochsChanged()
    await marks.reset()
  }

  /** If this fails, such as on a full disk, the log is unchanged and the truncation can be retried. */
  async #lowerRecoveryPoint(offset: Offset): Promise<void> {
    const { flusher, writer, lowerRecoveryPoint } = this.#options
    const before = { writtenOffset: writer.endOffset, flushedOffset: flusher.flushedOffset }
    // Lower the flushed offset first: every checkpoint stores it, including one that another log triggers concurrently.
    flusher.lower(offset)
    try {
      await lowerRecoveryPoint(offset)
    } catch (error) {
      flusher.restore(before)
      throw error
    }
  }

  #lowerEnd(endOffset: Offset): void {
    const { writer, flusher, tail } = this.#options
    writer.rebase(endOffset)
    flusher.lower(endOffset)
    tail.truncate(endOffset)
  }

  /** Finds the start of the batch that contains the offset. A corrupt range counts as one batch. */
  async #findCut(offset: Offset): Promise<OffsetPosition> {
    const { segments, health } = this.#options
    const segment = segments.floor(offset)
    assert(segment !== undefined, `offset ${offset} is below the start of the log`)
    for (let isChecked = false; ; isChecked = true) {
      const damaged = health.damagedRanges.find((range) => range.offset <= offset && offset < range.endOffset)
      if (damaged !== undefined && damaged.segmentBase === segment.baseOffset) return damaged
      const resume = health.resumeBefore(segment, offset)
      try {
        const cut = await segment.use((open) => findBatchStart(open, offset, resume))
        // Leaders truncate at batch boundaries, so a batch that spans the offset probably has a corrupt header: verify once.
        if (cut.offset === offset || isChecked) return cut
      } catch (error) {
        if (isChecked || !(error instanceof CorruptLogError)) throw error
      }
      await health.check(segment)
    }
  }
}

/** @param resume the first valid batch after the last corrupt range below `offset`, if any. */
async function findBatchStart(
  open: SegmentView,
  offset: Offset,
  resume: OffsetPosition | null,
): Promise<OffsetPosition> {
  const walk = (start: OffsetPosition) =>
    scanBatches({
      handle: open.handle,
      start: { ...start, leaderEpoch: -1 },
      endPosition: open.sizeBytes,
      wholeBatches: false,
      visit: (batch) => (batch.nextOffset > offset ? 'stop' : undefined),
    })
  const floor = open.offsetIndex.floor(offset)
  const start = resume !== null && resume.offset > floor.offset ? resume : floor
  let { end, damage } = await walk(start)
  if (damage !== null && end.position === start.position && start === floor) {
    // The index entry does not point at a batch; scan again without the index.
    await open.dropOffsetIndex()
    ;({ end, damage } = await walk(resume ?? { position: 0, offset: open.baseOffset }))
  }
  if (damage === null) return end
  throw new CorruptLogError(open.path, end, damage)
}
