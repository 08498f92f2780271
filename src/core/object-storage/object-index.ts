// The index of a data object, which holds a range of a partition's batches in the object store. The index divides the object into blocks of
// whole batches. One table of the blocks serves as offset index, time index and list of checksums. Unlike a batch's own CRC, these
// checksums also cover its base offset, length and leader epoch (OBJ-20).
import { concatBytes } from '../../base/bytes.ts'
import type { ChecksumsAndCodecs } from '../../base/cpu.ts'
import { baseOffsetOf, batchSizeOf, HEADER_BYTES, nextOffsetOf } from '../../formats/record/batch-format.ts'
import type { Offset } from '../../model/ids.ts'
import type { AbortedTransaction } from '../log/aborted-transactions.ts'
import type { ManifestEntry } from './manifest.ts'
import {
  damagedObjectError,
  encodeTable,
  type ObjectIdentity,
  seal,
  TableReader,
  unseal,
  unsealTables,
} from './object-encoding.ts'

/** A block starts where the previous one ends. */
export interface Block {
  readonly endPosition: number
  readonly endOffset: Offset
  readonly maxTimestampMs: number
  /** The CRC-32C of the object up to the end of the block. It continues that of the previous block, so each can be checked alone. */
  readonly checksum: number
}

export interface ObjectIndex {
  readonly baseOffset: Offset
  readonly blocks: readonly Block[]
  /** Every aborted transaction that overlaps the object, wherever its marker is (OBJ-16). In the order of the markers. */
  readonly aborted: readonly AbortedTransaction[]
}

const BLOCK_COLUMNS = ['endPosition', 'endOffset', 'maxTimestampMs', 'checksum'] as const
const ABORTED_COLUMNS = ['producerId', 'firstOffset', 'lastOffset'] as const

/** Encodes the two tables, and *seals* them: adds a checksum that also covers the object's name. */
export function encodeIndex(
  name: string,
  { blocks, aborted }: ObjectIndex,
  cpu: ChecksumsAndCodecs,
): Uint8Array {
  return seal(
    name,
    concatBytes([encodeTable(BLOCK_COLUMNS, blocks), encodeTable(ABORTED_COLUMNS, aborted)]),
    cpu,
  )
}

/** @throws VltavaError REMOTE_OBJECT_DAMAGED */
export function decodeIndex(
  object: ObjectIdentity,
  bytes: Uint8Array,
  { entry, cpu }: { readonly entry: ManifestEntry; readonly cpu: ChecksumsAndCodecs },
): ObjectIndex {
  const reader = new TableReader(object, unseal(object, bytes, cpu))
  const blocks = reader.table(BLOCK_COLUMNS)
  const index = { baseOffset: entry.baseOffset, blocks, aborted: reader.table(ABORTED_COLUMNS) }
  const last = blocks.at(-1)
  const ascends = blocks.every(
    (block, i) => block.endPosition > blockPosition(index, i) && block.endOffset > blockOffset(index, i),
  )
  if (!ascends || last?.endPosition !== entry.sizeBytes || last.endOffset !== entry.endOffset)
    throw damagedObjectError(object, 'does not match its manifest')
  return index
}

/** Reads a whole `.index` object, without the sizes from its manifest. @throws VltavaError REMOTE_OBJECT_DAMAGED */
export function decodeIndexAlone(
  object: ObjectIdentity,
  bytes: Uint8Array,
  cpu: ChecksumsAndCodecs,
): Omit<ObjectIndex, 'baseOffset'> {
  const reader = new TableReader(object, unsealTables(object, bytes, [BLOCK_COLUMNS, ABORTED_COLUMNS], cpu))
  return { blocks: reader.table(BLOCK_COLUMNS), aborted: reader.table(ABORTED_COLUMNS) }
}

/** Where a block starts. The number of blocks stands for the end of the object. */
export function blockPosition({ blocks }: ObjectIndex, block: number): number {
  return block === 0 ? 0 : blocks[block - 1]!.endPosition
}

export function blockOffset({ blocks, baseOffset }: ObjectIndex, block: number): Offset {
  return block === 0 ? baseOffset : blocks[block - 1]!.endOffset
}

/** The end of the shortest run of blocks from `firstBlock` that has this size, or reaches the end of the object. */
export function endBlockFor(index: ObjectIndex, firstBlock: number, sizeBytes: number): number {
  const endPosition = blockPosition(index, firstBlock) + sizeBytes
  let end = firstBlock + 1
  while (end < index.blocks.length && blockPosition(index, end) < endPosition) end++
  return end
}

/** Whether these are the bytes of the block. If so, its batches are framed correctly and have no gap. */
export function isIntactBlock(
  index: ObjectIndex,
  block: number,
  { bytes, cpu }: { readonly bytes: Uint8Array; readonly cpu: ChecksumsAndCodecs },
): boolean {
  const { checksum, endOffset } = index.blocks[block]!
  if (cpu.crc32c(bytes, index.blocks[block - 1]?.checksum ?? 0) !== checksum) return false
  let offset = blockOffset(index, block)
  let at = 0
  for (; at + HEADER_BYTES <= bytes.length; at += batchSizeOf(bytes, at)) {
    if (batchSizeOf(bytes, at) < HEADER_BYTES || baseOffsetOf(bytes, at) !== offset) return false
    offset = nextOffsetOf(bytes, at)
  }
  return at === bytes.length && offset === endOffset
}

export function abortedOverlapping(
  aborted: readonly AbortedTransaction[],
  fromOffset: Offset,
  endOffset: Offset,
): AbortedTransaction[] {
  return aborted.filter(({ firstOffset, lastOffset }) => lastOffset >= fromOffset && firstOffset < endOffset)
}
