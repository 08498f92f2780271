// For compaction and erasure: copies the records of adjacent segments that a filter retains into a new segment, which LocalLog then swaps
// in.
import type { ChecksumsAndCodecs } from '../../../base/cpu.ts'
import { baseSequenceOf } from '../../../formats/record/batch-format.ts'
import { sequenceOf } from '../../../formats/record/batch-sequence.ts'
import {
  EMPTY_BATCH_OFFSETS_MAX,
  type EmptyBatchOffsetRange,
  emptyBatch,
  isEmptyBatch,
} from '../../../formats/record/empty-batch.ts'
import { VltavaError } from '../../../model/errors.ts'
import type { LogDerivedState } from '../append/log-derived-state.ts'
import { removeIfPresent, writeFully } from '../files/file-io.ts'
import type { LogSegment } from '../segment/log-segment.ts'
import { OpenSegment } from '../segment/open-segment.ts'
import type { PooledFile } from '../segment/pooled-file.ts'
import type { SegmentContext } from '../segment/segment.ts'
import { type SegmentFilePaths, segmentFiles } from '../segment/segment-files.ts'
import { compactionOutputPath } from '../segment/segment-swap.ts'
import type { BatchFilter } from './batch-filters.ts'
import { type CompactionScanContext, scanSegment } from './compaction-scan.ts'

/** The offset index holds positions in 32 bits. */
const REWRITTEN_SEGMENT_MAX_BYTES = 2 ** 32 - 1

interface SegmentRewriteOptions {
  readonly context: SegmentContext
  /** `dependsOn` says whether a batch's header is needed to rebuild the state of the log's producers. */
  readonly producerState: Pick<LogDerivedState, 'dependsOn'>
  readonly oldSegments: readonly LogSegment[]
  readonly filter: BatchFilter
  readonly scanContext: CompactionScanContext
}

export class SegmentRewrite {
  readonly #options: SegmentRewriteOptions
  readonly #files: SegmentFilePaths
  #handle: PooledFile | null = null
  #hasChangedBatches = false

  constructor(options: SegmentRewriteOptions) {
    this.#options = options
    this.#files = segmentFiles(options.context.directory, options.oldSegments[0]!.baseOffset)
  }

  get hasChangedBatches(): boolean {
    return this.#hasChangedBatches
  }

  /** Writes and fsyncs the `.cleaned` file. */
  async write(): Promise<OpenSegment> {
    const { context, oldSegments } = this.#options
    const { fileSystem, indexIntervalBytes, cpu } = context
    const handle = await fileSystem.open(compactionOutputPath(this.#files), 'create')
    this.#handle = handle
    await handle.truncate(0)
    const { baseOffset } = oldSegments[0]!
    const target = new OpenSegment({
      fileSystem,
      files: this.#files,
      baseOffset,
      file: handle,
      sizeBytes: 0,
      indexIntervalBytes,
    })
    const batches = new CompactedBatches(cpu)
    for (const segment of oldSegments) await this.#copyRetainedRecords(segment, target, batches)
    batches.finishRemovedRange()
    await append(target, batches.takeFinishedBatches())
    await handle.sync()
    return target
  }

  /** Call last, whether `write` succeeded or failed. `discard` deletes the `.cleaned` file. */
  async close(discard: boolean): Promise<void> {
    await this.#handle?.close()
    if (discard) await removeIfPresent(this.#options.context.fileSystem, compactionOutputPath(this.#files))
  }

  async #copyRetainedRecords(
    segment: LogSegment,
    target: OpenSegment,
    batches: CompactedBatches,
  ): Promise<void> {
    const { scanContext, context, producerState, filter } = this.#options
    const { cpu } = context
    await scanSegment(segment, {
      scan: scanContext,
      visit: (batch, scanned, records) => {
        const kept = filter(batch, records)
        this.#hasChangedBatches ||= kept !== batch
        // Copy an unchanged batch, because the scan reuses its buffer.
        if (kept !== null && !isEmptyBatch(kept, 0))
          batches.keep(kept === batch ? new Uint8Array(batch) : kept)
        // Keep the header of the emptied batch, so that replicas can still detect a producer's retry of it.
        else if (baseSequenceOf(batch, 0) >= 0 && producerState.dependsOn(batch))
          batches.keep(emptyBatch(scanned, cpu, sequenceOf(batch, 0)))
        else batches.drop(scanned)
        return true
      },
      afterChunk: () => append(target, batches.takeFinishedBatches()),
    })
  }
}

async function append(target: OpenSegment, parts: readonly Uint8Array[]): Promise<void> {
  if (parts.length === 0) return
  const position = target.sizeBytes
  // The new segment can outgrow the old ones, because recompressed records may be larger than the producer's original.
  if (parts.reduce((end, { length }) => end + length, position) > REWRITTEN_SEGMENT_MAX_BYTES) {
    throw new VltavaError(
      'MESSAGE_TOO_LARGE',
      `Compaction would enlarge ${target.files.log} beyond ${REWRITTEN_SEGMENT_MAX_BYTES} bytes, so the segment stays. Lower segment.bytes for later ones.`,
    )
  }
  await writeFully(target.file, parts, position)
  for (const batch of parts) target.indexAppendedBatches(batch)
}

/**
 * Collects the batches of the new segment in offset order. Each run of removed batches of one leader epoch becomes one empty
 * batch, so that the offsets have no gap.
 */
class CompactedBatches {
  readonly #cpu: ChecksumsAndCodecs
  #finishedBatches: Uint8Array[] = []
  /** The offset range of the batches removed since the last kept or empty batch; null if the last batch was kept. */
  #removedOffsetRange: EmptyBatchOffsetRange | null = null

  constructor(cpu: ChecksumsAndCodecs) {
    this.#cpu = cpu
  }

  /** Takes ownership of `batch` without copying it. */
  keep(batch: Uint8Array): void {
    this.finishRemovedRange()
    this.#finishedBatches.push(batch)
  }

  drop({ baseOffset, nextOffset, leaderEpoch }: EmptyBatchOffsetRange): void {
    const run = this.#removedOffsetRange
    const joins = run?.leaderEpoch === leaderEpoch && nextOffset - run.baseOffset <= EMPTY_BATCH_OFFSETS_MAX
    if (!joins) this.finishRemovedRange()
    this.#removedOffsetRange = { baseOffset: joins ? run.baseOffset : baseOffset, nextOffset, leaderEpoch }
  }

  finishRemovedRange(): void {
    if (this.#removedOffsetRange !== null)
      this.#finishedBatches.push(emptyBatch(this.#removedOffsetRange, this.#cpu))
    this.#removedOffsetRange = null
  }

  /** Drains the finished batches for writing, except a run of removed batches that may still grow. */
  takeFinishedBatches(): readonly Uint8Array[] {
    const parts = this.#finishedBatches
    this.#finishedBatches = []
    return parts
  }
}
