// Distinguishes a torn tail from corruption when recovery finds invalid bytes in the active segment.
//
// After power loss any part of an unsynced write may be on disk, even its end without its start; none of it was acknowledged. But
// the invalid bytes could also be acknowledged records with a flipped bit, so valid batches after them prove nothing alone. The
// test, as in etcd: a lost sector of a growing file reads as zeros (see file-system.ts), which a flipped bit cannot cause. A torn
// tail can follow a flipped bit, so if the end of the corrupt batch is known, only its own sectors are examined.
import type { Offset } from '../../model/ids.ts'
import { HEADER_BYTES } from '../../record/batch-format.ts'
import { readFully, readRange } from '../files/file-io.ts'
import type { ReadableFile } from '../files/file-system.ts'
import { readScanned, type ScannedBatch, type ScanPoint } from './batch-scan.ts'
import { type BatchSearch, findBehindChecksum, findFramedBatch, findLaterBatch } from './batch-search.ts'

const SECTOR_BYTES = 512
const CHUNK_BYTES = 1024 * 1024

/** @returns the batch at which the log continues after corruption; null if the invalid bytes are a torn tail. */
export async function findRecordsBehindDamage(search: BatchSearch): Promise<ScannedBatch | null> {
  const { handle, damage } = search
  // If the checksum locates the end of the batch, a length field that disagrees is the corrupt part.
  const behind = await findBehindChecksum(search)
  const later = behind ?? (await findFramedBatch(search)) ?? (await findLaterBatch(search))
  if (later === null) return null
  const framedEnd = behind === null ? await endOfDamagedBatch(search) : null
  const lost = await hasLostSector(handle, {
    damage,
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
  return bytes.length >= ZERO_BY_RIGHT_BYTES && isZero(bytes, 0, bytes.length)
}

/** The end of the corrupt batch according to its own header; null if the header is corrupt too. */
async function endOfDamagedBatch({ handle, sizeBytes, damage }: BatchSearch): Promise<number | null> {
  if (sizeBytes - damage.position < HEADER_BYTES) return null
  const { position } = damage
  const header = await readRange(handle, { position, endPosition: position + HEADER_BYTES })
  const batch = readScanned({ bytes: header, at: 0, position: damage.position })
  if (typeof batch === 'string' || batch.baseOffset !== damage.offset) return null
  return Math.min(damage.position + batch.sizeBytes, sizeBytes)
}

/** The size of the base offset and length fields. The length is never zero, so a valid header starts with fewer zero bytes. */
const ZERO_BY_RIGHT_BYTES = 12
const OFFSET_BYTES = 8

/**
 * Whether a sector in the range was lost, that is, its part of the range reads as zeros. The first sector does not count if it
 * holds only bytes that are zero in a valid header too.
 */
async function hasLostSector(
  handle: ReadableFile,
  range: { readonly damage: ScanPoint; readonly endPosition: number; readonly isFramed: boolean },
): Promise<boolean> {
  const { damage, isFramed } = range
  const byRightBytes = isFramed ? ZERO_BY_RIGHT_BYTES - 1 : zeroBytesOf(damage.offset)
  const endSectorBytes = range.endPosition % SECTOR_BYTES
  const endCounts = SECTOR_BYTES - endSectorBytes < ZERO_BY_RIGHT_BYTES
  const endPosition = endCounts ? range.endPosition : range.endPosition - endSectorBytes
  const chunk = new Uint8Array(CHUNK_BYTES)
  let { position } = damage
  while (position < endPosition) {
    // Keep chunks aligned to sectors.
    const chunkEnd = Math.min(endPosition, (Math.floor(position / CHUNK_BYTES) + 1) * CHUNK_BYTES)
    const bytes = chunk.subarray(0, chunkEnd - position)
    await readFully(handle, bytes, position)
    for (let at = 0; at < bytes.length; ) {
      const sectorEnd = Math.min(bytes.length, at + SECTOR_BYTES - ((position + at) % SECTOR_BYTES))
      const isByRight = position + at === damage.position && sectorEnd <= byRightBytes
      if (isZero(bytes, at, sectorEnd) && !isByRight) return true
      at = sectorEnd
    }
    position = chunkEnd
  }
  return false
}

/** The number of leading zero bytes in a header with this base offset. */
function zeroBytesOf(offset: Offset): number {
  let bytes = OFFSET_BYTES
  for (let rest = offset; rest > 0; rest = Math.floor(rest / 256)) bytes--
  return bytes
}

function isZero(bytes: Uint8Array, start: number, end: number): boolean {
  for (let i = start; i < end; i++) if (bytes[i] !== 0) return false
  return true
}
