// Reads one record from a segment without its whole batch, which may be far larger. An entry of the key index has the record's extent,
// which is its position and approximate length within the batch, and a checksum over the batch header and the record
// (core/keys/record-extent.ts).
import { AssertionError } from '../../../base/assert.ts'
import type { KeyEntry } from '../../../core/keys/key-entry.ts'
import { extentMaxBytes, extentPosition, NO_EXTENT, verifyExtent } from '../../../core/keys/record-extent.ts'
import { bytesOfWords } from '../../../core/keys/run-format.ts'
import { fitHeaderToRecords } from '../../../formats/record/batch-cut.ts'
import { batchSizeOf, HEADER_BYTES, nextOffsetOf } from '../../../formats/record/batch-format.ts'
import { readFully } from '../files/file-system.ts'
import type { SegmentView } from '../segment/open-segment.ts'
import type { KeyIndex } from './key-index.ts'

/** With the default index.interval.bytes, the batch header is in the first or second block after the offset index's position. */
const HEADER_READS_MAX = 3

/**
 * Resolves to a batch with only the entry's record. Only the entry's checksum vouches for it, so any doubt gives null. The caller
 * then reads the whole batch, which also reports and repairs corruption.
 */
export async function readExtent({ log, context }: KeyIndex, entry: KeyEntry): Promise<Uint8Array | null> {
  const segment = log.files.segments.floor(entry.offset)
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

async function readHeaderAndExtent(
  view: SegmentView,
  { offset, extent }: KeyEntry,
  block: Uint8Array,
): Promise<Uint8Array | null> {
  let { position } = view.offsetIndex.floor(offset)
  for (let reads = 0; reads < HEADER_READS_MAX && position < view.sizeBytes; reads++) {
    const filled = await view.handle.read(block, position, true)
    let at = 0
    while (at + HEADER_BYTES <= filled && nextOffsetOf(block, at) <= offset)
      at += Math.max(HEADER_BYTES, batchSizeOf(block, at))
    position += at
    if (at + HEADER_BYTES > filled) continue
    const start = extentPosition(extent)
    const length = Math.min(extentMaxBytes(extent), batchSizeOf(block, at) - start)
    if (length <= 0) return null
    const pooled = Buffer.allocUnsafe(HEADER_BYTES + length)
    const bytes = new Uint8Array(pooled.buffer, pooled.byteOffset, pooled.length)
    bytes.set(block.subarray(at, at + HEADER_BYTES))
    if (at + start + length <= filled)
      bytes.set(block.subarray(at + start, at + start + length), HEADER_BYTES)
    else if ((await readFully(view.handle, bytes.subarray(HEADER_BYTES), position + start, true)) < length)
      return null
    return bytes
  }
  return null
}
