// Copies the retained records of adjacent segments into a new segment, which LocalLog then swaps in.
import type { Cpu } from '../../base/cpu.ts'
import type { RecordFilter } from '../../log/record-filter.ts'
import { VltavaError } from '../../model/errors.ts'
import { filterRecords } from '../../record/batch-compaction.ts'
import { sequenceOf } from '../../record/batch-sequence.ts'
import {
  EMPTY_BATCH_OFFSETS_MAX,
  type EmptyRange,
  emptyBatch,
  isEmptyBatch,
} from '../../record/empty-batch.ts'
import type { DerivedState } from '../append/derived-state.ts'
import { removeIfPresent, writeFully } from '../files/file-io.ts'
import type { LogSegment } from '../segment/log-segment.ts'
import { OpenSegment } from '../segment/open-segment.ts'
import type { PooledFile } from '../segment/pooled-file.ts'
import type { SegmentContext } from '../segment/segment.ts'
import { type SegmentFiles, segmentFiles } from '../segment/segment-files.ts'
import { cleanedPath } from '../segment/segment-swap.ts'
import { type CompactionScan, scanSegment } from './compaction-scan.ts'

/** The offset index holds positions in 32 bits. */
const REWRITTEN_MAX_BYTES = 2 ** 32 - 1

interface SegmentRewriteOptions {
  readonly context: SegmentContext
  readonly derived: Pick<DerivedState, 'dependsOn'>
  readonly oldSegments: readonly LogSegment[]
  readonly filter: RecordFilter
  readonly scan: CompactionScan
}

export class SegmentRewrite {
  readonly #options: SegmentRewriteOptions
  readonly #files: SegmentFiles
  #handle: PooledFile | null = null

  constructor(options: SegmentRewriteOptions) {
    this.#options = options
    this.#files = segmentFiles(options.context.directory, options.oldSegments[0]!.baseOffset)
  }

  /** Writes and fsyncs the `.cleaned` file. */
  async write(): Promise<OpenSegment> {
    const { context, oldSegments } = this.#options
    const { fileSystem, indexIntervalBytes, cpu } = context
    const handle = await fileSystem.open(cleanedPath(this.#files), 'create')
    this.#handle = handle
    await handle.truncate(0)
    const { baseOffset } = oldSegments[0]!
    const target = new OpenSegment({
      fileSystem,
      files: this.#files,
      baseOffset,
      handle,
      sizeBytes: 0,
      indexIntervalBytes,
    })
    const batches = new CompactedBatches(cpu)
    for (const segment of oldSegments) await this.#copy(segment, target, batches)
    batches.finish()
    await append(target, batches.take())
    await handle.sync()
    return target
  }

  /** Call last, after success and failure. @param discard whether to delete the `.cleaned` file. */
  async close(discard: boolean): Promise<void> {
    await this.#handle?.close()
    if (discard) await removeIfPresent(this.#options.context.fileSystem, cleanedPath(this.#files))
  }

  async #copy(segment: LogSegment, target: OpenSegment, batches: CompactedBatches): Promise<void> {
    const { scan, filter, context, derived } = this.#options
    const { cpu } = context
    await scanSegment(segment, {
      scan,
      visit(batch, scanned, { isReadable, decompressed }) {
        if (!isReadable) filter.markUnreadableBatch()
        const kept = isReadable
          ? filterRecords(batch, { cpu, decompressed, keeps: (record) => filter.keeps(record) })
          : batch
        // Copy an unchanged batch, because the scan reuses its buffer.
        if (kept !== null && !isEmptyBatch(kept, 0))
          batches.keep(kept === batch ? new Uint8Array(batch) : kept)
        // Keep the header of the emptied batch, so that replicas can still detect a producer's retry of it.
        else if (derived.dependsOn(batch)) batches.keep(emptyBatch(scanned, cpu, sequenceOf(batch, 0)))
        else batches.drop(scanned)
        return true
      },
      afterChunk: () => append(target, batches.take()),
    })
  }
}

async function append(target: OpenSegment, parts: readonly Uint8Array[]): Promise<void> {
  if (parts.length === 0) return
  const position = target.sizeBytes
  // Recompressed records may be larger than the producer's original.
  if (parts.reduce((end, { length }) => end + length, position) > REWRITTEN_MAX_BYTES) {
    throw new VltavaError(
      'MESSAGE_TOO_LARGE',
      `Compaction would enlarge ${target.files.log} beyond ${REWRITTEN_MAX_BYTES} bytes, so the segment stays. Lower segment.bytes for later ones.`,
    )
  }
  await writeFully(target.handle, parts, position)
  for (const batch of parts) target.indexAppended(batch)
}

/**
 * Collects the batches of the new segment in offset order. Each run of removed batches of one leader epoch becomes one empty
 * batch, so that the offsets have no gap.
 */
class CompactedBatches {
  readonly #cpu: Cpu
  #parts: Uint8Array[] = []
  /** The current run of removed batches; null if the last batch was kept. */
  #removed: EmptyRange | null = null

  constructor(cpu: Cpu) {
    this.#cpu = cpu
  }

  /** Takes ownership of `batch` without copying it. */
  keep(batch: Uint8Array): void {
    this.finish()
    this.#parts.push(batch)
  }

  drop({ baseOffset, nextOffset, leaderEpoch }: EmptyRange): void {
    const run = this.#removed
    const joins = run?.leaderEpoch === leaderEpoch && nextOffset - run.baseOffset <= EMPTY_BATCH_OFFSETS_MAX
    if (!joins) this.finish()
    this.#removed = { baseOffset: joins ? run.baseOffset : baseOffset, nextOffset, leaderEpoch }
  }

  finish(): void {
    if (this.#removed !== null) this.#parts.push(emptyBatch(this.#removed, this.#cpu))
    this.#removed = null
  }

  /** Drains the finished batches for writing, except a run of removed batches that may still grow. */
  take(): readonly Uint8Array[] {
    const parts = this.#parts
    this.#parts = []
    return parts
  }
}
