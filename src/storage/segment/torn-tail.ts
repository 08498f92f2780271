// Tells a torn tail from damage, when recovery finds bytes that are no batch in the active segment.
//
// After power loss any part of an unsynced write may be on disk, even its end without its beginning. None of it was acknowledged.
// Acknowledged records may be there too, with a flipped bit. So sound batches after the bad bytes prove nothing by themselves.
// But a lost sector of a file that grew reads as zeros (see file-system.ts), and a flipped bit leaves no sector of zeros. etcd
// makes the same test. A torn tail can follow a flipped bit, so only the sectors of the damaged batch count where its end is
// known.
import type { Offset } from '../../model/ids.ts'
import { HEADER_BYTES } from '../../record/batch-format.ts'
import { readFully, readRange } from '../files/file-io.ts'
import type { ReadableFile } from '../files/file-system.ts'
import { readScanned, type ScannedBatch, type ScanPoint } from './batch-scan.ts'
import { type BatchSearch, findBehindChecksum, findFramedBatch, findLaterBatch } from './batch-search.ts'

const SECTOR_BYTES = 512
const CHUNK_BYTES = 1024 * 1024

/** @returns the batch with which the log goes on after the damage; null when the tail is torn. */
export async function findRecordsBehindDamage(search: BatchSearch): Promise<ScannedBatch | null> {
  const { handle, damage } = search
  // When the checksum shows the end of the batch, a length that says otherwise is the damage.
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
 * Whether the bytes at a position were certainly never flushed: they are zeros up to the end of their sector, so the sector was
 * lost. No header begins with that number of zeros, and no flipped bit makes them. The bytes after them were not flushed either, because
 * a flush covers everything before. False means unknown.
 */
export async function wasNeverWritten(
  handle: ReadableFile,
  { position, sizeBytes }: { readonly position: number; readonly sizeBytes: number },
): Promise<boolean> {
  const endPosition = Math.min(sizeBytes, position + SECTOR_BYTES - (position % SECTOR_BYTES))
  const bytes = await readRange(handle, { position, endPosition })
  return bytes.length >= ZERO_BY_RIGHT_BYTES && isZero(bytes, 0, bytes.length)
}

/** The end of the damaged batch by its own header; null when that is damaged too. */
async function endOfDamagedBatch({ handle, sizeBytes, damage }: BatchSearch): Promise<number | null> {
  if (sizeBytes - damage.position < HEADER_BYTES) return null
  const { position } = damage
  const header = await readRange(handle, { position, endPosition: position + HEADER_BYTES })
  const batch = readScanned({ bytes: header, at: 0, position: damage.position })
  if (typeof batch === 'string' || batch.baseOffset !== damage.offset) return null
  return Math.min(damage.position + batch.sizeBytes, sizeBytes)
}

/** Base offset and batch length. The length is never zero, so a sound header begins with fewer zeros than this. */
const ZERO_BY_RIGHT_BYTES = 12
const OFFSET_BYTES = 8

/**
 * Whether a sector in the range was lost, because its part of the range reads as zeros. A first sector that holds only bytes
 * which are zero in a sound header does not count.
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
    // Chunks end at the end of a sector.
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
