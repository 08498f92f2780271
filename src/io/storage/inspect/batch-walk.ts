// Iterates over a whole log file for `log dump` and `log verify`, with the scan that recovery uses. Where that scan stops at
// invalid bytes, this one reports them and continues with the next valid batch.
import type { ChecksumsAndCodecs } from '../../../base/cpu.ts'
import { type FileRange, type ReadableFile, readRange } from '../files/file-system.ts'
import { type BatchScanPosition, hasValidCrc, type ScannedBatch, scanBatches } from '../segment/batch-scan.ts'
import { findHeaders } from '../segment/batch-verifier.ts'

/** A batch with a plausible header that fits into the file. */
export interface CrcCheckedBatch extends ScannedBatch {
  readonly kind: 'batch'
  readonly isCrcRight: boolean
}

export interface InvalidBytes {
  readonly kind: 'garbage'
  readonly position: number
  /** The position of the next valid batch, or the end of the file. */
  readonly endPosition: number
  readonly reason: string
}

/** Bytes of batches that are buffered before they are yielded. */
const READ_AHEAD_MAX_BYTES = 4 * 1024 * 1024
/** The read-ahead right after invalid bytes; small, because further corruption would discard it again. */
const READ_AHEAD_MIN_BYTES = 16 * 1024
const READ_CHUNK_MAX_BYTES = 1024 * 1024

/**
 * Every byte of the range belongs to exactly one yielded item.
 * @param range starts at a batch boundary. A running broker may be writing the bytes after it.
 */
export async function* walkBatches(
  handle: ReadableFile,
  cpu: ChecksumsAndCodecs,
  { position, endPosition }: FileRange,
): AsyncGenerator<CrcCheckedBatch | InvalidBytes> {
  let start: BatchScanPosition = { position, offset: 0, leaderEpoch: -1 }
  let stepBytes = READ_AHEAD_MAX_BYTES
  while (start.position < endPosition) {
    const batches: CrcCheckedBatch[] = []
    const scan = scanBatches({
      handle,
      start,
      endPosition,
      chunkBytes: Math.min(stepBytes, READ_CHUNK_MAX_BYTES),
      readsWholeBatches: true,
      checksContinuity: false,
      visit(batch) {
        if (batch.position - start.position >= stepBytes) return 'stop'
        const bytes = batch.bytes.slice(batch.at, batch.at + batch.sizeBytes)
        batches.push({ ...batch, kind: 'batch', bytes, at: 0, isCrcRight: hasValidCrc(batch, cpu) })
        return undefined
      },
    })
    // Ignore a read error for now, so that the batches read before it are yielded first.
    await Promise.allSettled([scan])
    yield* batches
    const { end, corruption } = await scan
    start = end
    stepBytes = corruption === null ? Math.min(2 * stepBytes, READ_AHEAD_MAX_BYTES) : READ_AHEAD_MIN_BYTES
    if (corruption === null) continue
    start = { ...end, position: await nextValidPosition(handle, cpu, end, endPosition) }
    yield { kind: 'garbage', position: end.position, endPosition: start.position, reason: corruption }
  }
}

async function nextValidPosition(
  handle: ReadableFile,
  cpu: ChecksumsAndCodecs,
  corruption: BatchScanPosition,
  endPosition: number,
): Promise<number> {
  const headers = findHeaders(
    { handle, sizeBytes: endPosition, corruption },
    () => true,
    READ_AHEAD_MIN_BYTES,
  )
  for await (const { position, sizeBytes } of headers) {
    const bytes = await readRange(handle, { position, endPosition: position + sizeBytes })
    if (hasValidCrc({ bytes, at: 0, sizeBytes }, cpu)) return position
  }
  return endPosition
}
