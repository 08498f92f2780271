// Lets a lookup in the key index read one record without its batch, which may be a thousand times larger. An entry of the index has the
// record's extent: its position in the batch and its length, packed into 32 bits.
//
// The batch's checksum cannot verify a part of the batch, so the entry also has a checksum over the batch header and the record. That
// checksum stops matching when compaction rewrites the batch.
import type { ChecksumsAndCodecs } from '../../base/cpu.ts'
import { HEADER_BYTES } from '../../formats/record/batch-format.ts'
import { readVarint } from '../../formats/record/varint.ts'

/** Stands in for the extent of a record that can be read only together with its batch. */
export const NO_EXTENT = 0

const LENGTH_BITS = 9
const LENGTH_UNIT_BYTES = 64

/** 23 bits for the position in the batch, and 9 for the length, rounded up. */
export function packExtent(position: number, sizeBytes: number): number {
  const units = Math.ceil(sizeBytes / LENGTH_UNIT_BYTES)
  return units < 1 << LENGTH_BITS && position < 1 << (32 - LENGTH_BITS)
    ? (position << LENGTH_BITS) | units
    : NO_EXTENT
}

export function extentPosition(extent: number): number {
  return extent >>> LENGTH_BITS
}

export function extentMaxBytes(extent: number): number {
  return (extent & ((1 << LENGTH_BITS) - 1)) * LENGTH_UNIT_BYTES
}

/**
 * Takes a batch header followed by the bytes of an extent, which can reach beyond the record. Returns the header and the record alone, or
 * null if they do not have the checksum.
 */
export function verifyExtent(
  bytes: Uint8Array,
  checksum: number,
  cpu: ChecksumsAndCodecs,
): Uint8Array | null {
  const length = { position: HEADER_BYTES, value: 0 }
  if (!readVarint(bytes, length, bytes.length) || length.value <= 0) return null
  const cut = bytes.subarray(0, length.position + length.value)
  return (cpu.crc32c(cut) | 0) === checksum ? cut : null
}
