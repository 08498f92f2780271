// Distinguishes a torn tail from corruption when recovery finds invalid bytes in the active segment. A torn tail is what remains of a write
// that a crash interrupted, and can be cut off.
//
// After power loss any part of an unsynced write may be on disk, even its end without its start; none of it was acknowledged. But the
// invalid bytes could also be acknowledged records with a flipped bit, so valid batches after them prove nothing alone. The test, as in
// etcd: a lost sector of a growing file reads as zeros (see file-system.ts), which a flipped bit cannot cause. A torn tail can follow a
// flipped bit, so if the end of the corrupt batch is known (the batch is *framed*), only its own sectors are examined.
import { isZero } from '../../../base/bytes.ts'
import { HEADER_BYTES } from '../../../formats/record/batch-format.ts'
import type { Offset } from '../../../model/ids.ts'
import { readFully, readRange } from '../files/file-io.ts'
import { type ReadableFile, SECTOR_BYTES } from '../files/file-system.ts'
import { type BatchScanPosition, parseBatchHeader, type ScannedBatch } from './batch-scan.ts'
import {
  findNextBatchByChecksum,
  findNextBatchByLengthField,
  findValidSuffixStart,
  type SearchPastCorruption,
} from './batch-search.ts'

const READ_CHUNK_BYTES = 1024 * 1024

/** @returns the batch at which the log continues after corruption; null if the invalid bytes are a torn tail. */
export async function findBatchAfterCorruption(search: SearchPastCorruption): Promise<ScannedBatch | null> {
  const { handle, corruption } = search
  // Try the checksum first: it finds the end of the batch even if the length field is corrupt.
  const byChecksum = await findNextBatchByChecksum(search)
  const later =
    byChecksum ?? (await findNextBatchByLengthField(search)) ?? (await findValidSuffixStart(search))
  if (later === null) return null
  const framedEnd = byChecksum === null ? await corruptBatchEnd(search) : null
  const lost = await hasLostSector(handle, {
    corruption,
    endPosition: Math.max(later.position, framedEnd ?? 0),
    isFramed: framedEnd !== null,
  })
  return lost ? null : later
}

/**
 * Whether the bytes at a position were certainly never flushed: they are zeros up to the end of their sector, which neither a
 * valid header nor a flipped bit produces. Later bytes were not flushed either, because an fsync covers everything before it.
 * False means unknown.
 */
export async function wasNeverWritten(
  handle: ReadableFile,
  { position, sizeBytes }: { readonly position: number; readonly sizeBytes: number },
): Promise<boolean> {
  const endPosition = Math.min(sizeBytes, position + SECTOR_BYTES - (position % SECTOR_BYTES))
  const bytes = await readRange(handle, { position, endPosition })
  return bytes.length >= OFFSET_AND_LENGTH_BYTES && isZero(bytes, 0, bytes.length)
}

/** The end of the corrupt batch according to its own header; null if the header is corrupt too. */
async function corruptBatchEnd({
  handle,
  sizeBytes,
  corruption,
}: SearchPastCorruption): Promise<number | null> {
  if (sizeBytes - corruption.position < HEADER_BYTES) return null
  const { position } = corruption
  const header = await readRange(handle, { position, endPosition: position + HEADER_BYTES })
  const batch = parseBatchHeader({ bytes: header, at: 0, position: corruption.position })
  if (typeof batch === 'string' || batch.baseOffset !== corruption.offset) return null
  return Math.min(corruption.position + batch.sizeBytes, sizeBytes)
}

/** The size of a batch's base offset and length fields; in a valid batch they are never all zero. */
const OFFSET_AND_LENGTH_BYTES = 12
const OFFSET_BYTES = 8

/**
 * Whether a sector in the range was lost, that is, its part of the range reads as zeros. The first sector does not count if it
 * holds only bytes that are zero in a valid header too.
 */
async function hasLostSector(
  handle: ReadableFile,
  range: { readonly corruption: BatchScanPosition; readonly endPosition: number; readonly isFramed: boolean },
): Promise<boolean> {
  const { corruption, isFramed } = range
  const validZeroBytes = isFramed ? OFFSET_AND_LENGTH_BYTES - 1 : leadingZeroByteCount(corruption.offset)
  const endSectorBytes = range.endPosition % SECTOR_BYTES
  const includesLastSector = SECTOR_BYTES - endSectorBytes < OFFSET_AND_LENGTH_BYTES
  const endPosition = includesLastSector ? range.endPosition : range.endPosition - endSectorBytes
  const chunk = new Uint8Array(READ_CHUNK_BYTES)
  let { position } = corruption
  while (position < endPosition) {
    const chunkEnd = Math.min(endPosition, (Math.floor(position / READ_CHUNK_BYTES) + 1) * READ_CHUNK_BYTES)
    const bytes = chunk.subarray(0, chunkEnd - position)
    await readFully(handle, bytes, position)
    for (let at = 0; at < bytes.length; ) {
      const sectorEnd = Math.min(bytes.length, at + SECTOR_BYTES - ((position + at) % SECTOR_BYTES))
      const isValidlyZero = position + at === corruption.position && sectorEnd <= validZeroBytes
      if (isZero(bytes, at, sectorEnd) && !isValidlyZero) return true
      at = sectorEnd
    }
    position = chunkEnd
  }
  return false
}

function leadingZeroByteCount(offset: Offset): number {
  let bytes = OFFSET_BYTES
  for (let rest = offset; rest > 0; rest = Math.floor(rest / 256)) bytes--
  return bytes
}
