// Reads the records to which a key index points.
//
// A lookup reads one record without its whole batch, which may be far larger. Its entry has the record's *extent*, which is its position
// and approximate length within the batch, and a checksum over the batch header and the record (core/keys/key-entry.ts).
//
// An *erasure marker* is a record that asks every replica to remove all older records of its key. The index knows the offsets of the
// markers in its log.
import { AssertionError } from '../../../base/assert.ts'
import {
  extentMaxBytes,
  extentPosition,
  type KeyEntry,
  NO_EXTENT,
  verifyExtent,
} from '../../../core/keys/key-entry.ts'
import { bytesOfWords } from '../../../core/keys/runs.ts'
import { fitHeaderToRecords } from '../../../formats/record/batch-filter.ts'
import {
  batchSizeOf,
  HEADER_BYTES,
  isErasureMarker,
  maxTimestampOf,
  nextOffsetOf,
} from '../../../formats/record/batch-format.ts'
import { RecordCursor } from '../../../formats/record/batch-reader.ts'
import { VltavaError } from '../../../model/errors.ts'
import type { Offset } from '../../../model/ids.ts'
import { readFully } from '../files/file-system.ts'
import type { SegmentView } from '../segment/open-segment.ts'
import type { KeyIndex } from './key-index.ts'

/** With the default index.interval.bytes, the batch header is in the first or second block after the offset index's position. */
const HEADER_READS_MAX = 3
/** Marks a small read that the page cache will probably serve, and that may therefore run on the calling thread. */
const IS_LOOKUP = true

/**
 * Resolves to a batch with only the entry's record. Only the entry's checksum vouches for it, so any doubt gives null. The caller
 * then reads the whole batch, which also reports and repairs corruption.
 */
export async function readExtent({ log, context }: KeyIndex, entry: KeyEntry): Promise<Uint8Array | null> {
  const segment = log.context.segments.floor(entry.offset)
  if (entry.extent === NO_EXTENT || segment === undefined) return null
  const block = context.spareBlocks.take()
  try {
    const read = await segment.use((view) => readHeaderAndExtent(view, entry, bytesOfWords(block)))
    const verified = read && verifyExtent(read, entry.checksum, context.cpu)
    return verified && fitHeaderToRecords(verified, 1)
  } catch (error) {
    if (error instanceof AssertionError) throw error
    return null
  } finally {
    context.spareBlocks.release(block)
  }
}

/**
 * Returns the header of the entry's batch, followed by the bytes of the extent. It finds the batch by reading blocks from the offset
 * index's position on. The extent needs a read of its own only if it reaches beyond the block that has the header.
 */
async function readHeaderAndExtent(
  view: SegmentView,
  { offset, extent }: KeyEntry,
  block: Uint8Array,
): Promise<Uint8Array | null> {
  let batchPosition = view.offsetIndex.floor(offset).position
  for (let reads = 0; reads < HEADER_READS_MAX && batchPosition < view.sizeBytes; reads++) {
    const filledBytes = await view.handle.read(block, batchPosition, IS_LOOKUP)
    const batchAt = skipBatchesBefore(offset, block, filledBytes)
    batchPosition += batchAt
    const hasHeader = batchAt + HEADER_BYTES <= filledBytes
    if (!hasHeader) continue
    const startInBatch = extentPosition(extent)
    const length = Math.min(extentMaxBytes(extent), batchSizeOf(block, batchAt) - startInBatch)
    if (length <= 0) return null
    const pooled = Buffer.allocUnsafe(HEADER_BYTES + length)
    const bytes = new Uint8Array(pooled.buffer, pooled.byteOffset, pooled.length)
    bytes.set(block.subarray(batchAt, batchAt + HEADER_BYTES))
    const extentAt = batchAt + startInBatch
    if (extentAt + length <= filledBytes) {
      bytes.set(block.subarray(extentAt, extentAt + length), HEADER_BYTES)
      return bytes
    }
    const target = bytes.subarray(HEADER_BYTES)
    const readBytes = await readFully(view.handle, target, batchPosition + startInBatch, IS_LOOKUP)
    return readBytes < length ? null : bytes
  }
  return null
}

/** The index in the block of the batch with the offset. If the block lacks that batch's header, the index at which to read on. */
function skipBatchesBefore(offset: Offset, block: Uint8Array, filledBytes: number): number {
  let at = 0
  while (at + HEADER_BYTES <= filledBytes && nextOffsetOf(block, at) <= offset)
    at += Math.max(HEADER_BYTES, batchSizeOf(block, at))
  return at
}

const PAGE_MARKERS = 1_024

export interface ErasureMarker {
  readonly offset: Offset
  /** null if compaction has removed the marker, which it does only after the key's older records. */
  readonly key: Uint8Array | null
  /** The leader's time; -1 if the marker was removed. */
  readonly timestampMs: number
}

/** Yields the markers below `belowOffset` whose erasure the log has not carried out yet, oldest first, as far as the index reaches. */
export function pendingMarkers(index: KeyIndex, belowOffset: Offset): AsyncGenerator<ErasureMarker> {
  return markersBetween(index, index.log.compaction.erasedBelow, belowOffset)
}

/** Yields the markers in the range, oldest first, as far as the index reaches. */
export async function* markersBetween(
  index: KeyIndex,
  fromOffset: Offset,
  belowOffset: Offset,
): AsyncGenerator<ErasureMarker> {
  const endOffset = Math.min(belowOffset, index.coveredBelow)
  for (let startOffset = Math.max(fromOffset, index.log.firstReadableOffset); startOffset < endOffset; ) {
    const offsets = await index.erasures({ startOffset, endOffset }, PAGE_MARKERS)
    for (const offset of offsets) yield await readErasureMarker(index, offset)
    startOffset = offsets.length < PAGE_MARKERS ? endOffset : offsets.at(-1)! + 1
  }
}

/** @throws VltavaError OFFSET_OUT_OF_RANGE or OFFSET_NOT_AVAILABLE if the log has shrunk meanwhile */
export async function readErasureMarker({ log }: KeyIndex, offset: Offset): Promise<ErasureMarker> {
  const parts = await log.read({ offset, endOffset: log.logEndOffset, maxBytes: 1, atLeastOneBatch: true })
  const [first] = parts
  if (first === undefined) throw new VltavaError('OFFSET_NOT_AVAILABLE')
  const batch = isErasureMarker(first, 0) ? new Uint8Array(first.subarray(0, batchSizeOf(first, 0))) : null
  log.context.readBuffers.recycle(parts)
  if (batch === null) return { offset, key: null, timestampMs: -1 }
  const cursor = new RecordCursor(batch)
  cursor.next()
  return { offset, key: cursor.key(), timestampMs: maxTimestampOf(batch, 0) }
}
