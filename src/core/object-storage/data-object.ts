// A data object holds a gapless range of a partition's batches in the object store. `BatchSelector` picks the batches of a new one, and
// `IndexBuilder` verifies them and derives its index.
//
// The index divides the object into blocks of whole batches. One table of the blocks serves as offset index, time index and list of
// checksums. Unlike a batch's own CRC, these checksums also cover its base offset, length and leader epoch (OBJ-20).
import { concatBytes } from '../../base/bytes.ts'
import type { ChecksumsAndCodecs } from '../../base/cpu.ts'
import {
  ATTRIBUTES_POSITION,
  baseOffsetOf,
  batchSizeOf,
  crcOf,
  HEADER_BYTES,
  isEmptyBatch,
  leaderEpochOf,
  MAGIC,
  magicOf,
  maxTimestampOf,
  nextOffsetOf,
} from '../../formats/record/batch-format.ts'
import { clipEmptyBatch } from '../../formats/record/special-batches.ts'
import { VltavaError } from '../../model/errors.ts'
import type { Offset } from '../../model/ids.ts'
import { OBJECT_BLOCK_BYTES } from '../../model/object-storage/object-limits.ts'
import type { AbortedTransaction } from '../log/aborted-transactions.ts'
import type { EpochEntry } from '../log/epoch-history.ts'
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

export interface ObjectBounds {
  /** If this lies inside a batch with records, as a log start offset can, the object starts with that whole batch. */
  readonly baseOffset: Offset
  /** A batch with records that reaches beyond it is left out. */
  readonly endOffset: Offset
  /** The object ends with the batch that reaches this size. */
  readonly maxBytes: number
}

/**
 * Picks the batches for one object. The bytes that are read for it may begin earlier or end later, so the selector trims them, and checks
 * their framing.
 */
export class BatchSelector {
  readonly #cpu: ChecksumsAndCodecs
  readonly #maxBytes: number
  #endOffset: Offset
  #nextOffset: Offset
  #sizeBytes = 0

  constructor({ baseOffset, endOffset, maxBytes }: ObjectBounds, cpu: ChecksumsAndCodecs) {
    this.#cpu = cpu
    this.#maxBytes = maxBytes
    this.#endOffset = endOffset
    this.#nextOffset = baseOffset
  }

  get nextOffset(): Offset {
    return this.#nextOffset
  }

  get isComplete(): boolean {
    return this.#nextOffset >= this.#endOffset || this.#sizeBytes >= this.#maxBytes
  }

  /**
   * Returns runs of whole batches without a gap.
   * @throws VltavaError CORRUPT_MESSAGE
   */
  select(bytes: Uint8Array): Uint8Array[] {
    const runs: Uint8Array[] = []
    let runStart = 0
    let at = 0
    while (at < bytes.length && !this.isComplete) {
      const end = at + this.#checkedSize(bytes, at)
      const nextOffset = nextOffsetOf(bytes, at)
      const crossesEnd = nextOffset > this.#endOffset
      // Compaction leaves empty batches in place of removed records. One that crosses a border of the object is clipped to fit. A batch
      // with records cannot be clipped, so the object ends before one that crosses its end.
      if (isEmptyBatch(bytes, at) && (crossesEnd || baseOffsetOf(bytes, at) < this.#nextOffset)) {
        runs.push(bytes.subarray(runStart, at), this.#clip(bytes.subarray(at, end)))
        runStart = end
      } else if (crossesEnd) {
        this.#requireIntact(bytes.subarray(at, end))
        this.#endOffset = this.#nextOffset
        break
      }
      this.#nextOffset = Math.min(nextOffset, this.#endOffset)
      this.#sizeBytes += end - at
      at = end
    }
    return [...runs, bytes.subarray(runStart, at)].filter((run) => run.length > 0)
  }

  #checkedSize(bytes: Uint8Array, at: number): number {
    const offset = this.#nextOffset
    const sizeBytes = bytes.length - at < HEADER_BYTES ? 0 : batchSizeOf(bytes, at)
    if (sizeBytes < HEADER_BYTES || at + sizeBytes > bytes.length)
      throw corruptSourceError(offset, 'its length is wrong')
    const baseOffset = baseOffsetOf(bytes, at)
    const mayStartEarlier = baseOffset >= 0 && (this.#sizeBytes === 0 || isEmptyBatch(bytes, at))
    if (baseOffset > offset || nextOffsetOf(bytes, at) <= offset || (baseOffset < offset && !mayStartEarlier))
      throw corruptSourceError(
        offset,
        `its header says offsets ${baseOffset} to ${nextOffsetOf(bytes, at) - 1}`,
      )
    return sizeBytes
  }

  /** Each replica compacts on its own, so an empty batch can span the border of an object (OBJ-18). */
  #clip(batch: Uint8Array): Uint8Array {
    this.#requireIntact(batch)
    return clipEmptyBatch(batch, { fromOffset: this.#nextOffset, endOffset: this.#endOffset }, this.#cpu)
  }

  /** For the batches that are clipped or left out because of their offsets, which the index builder never sees. */
  #requireIntact(batch: Uint8Array): void {
    if (this.#cpu.crc32c(batch.subarray(ATTRIBUTES_POSITION)) !== crcOf(batch, 0))
      throw corruptSourceError(this.#nextOffset, 'its checksum is wrong')
  }
}

/**
 * Verifies the batches of a new object before they are uploaded, and derives its index. The local copies are deleted after the upload, so
 * damage that passed here would be permanent (OBJ-20).
 */
export class IndexBuilder {
  readonly #cpu: ChecksumsAndCodecs
  readonly #blocks: { -readonly [Field in keyof Block]: Block[Field] }[] = []
  readonly #epochs: EpochEntry[] = []

  constructor(cpu: ChecksumsAndCodecs) {
    this.#cpu = cpu
  }

  get blocks(): readonly Block[] {
    return this.#blocks
  }

  /** The first one starts at the base offset of the object. */
  get epochs(): readonly EpochEntry[] {
    return this.#epochs
  }

  get sizeBytes(): number {
    return this.#blocks.at(-1)?.endPosition ?? 0
  }

  /**
   * @param bytes whole batches that continue the previous ones; the caller has checked their framing and offsets.
   * @throws VltavaError CORRUPT_MESSAGE
   */
  add(bytes: Uint8Array): void {
    for (let at = 0; at < bytes.length; ) {
      if (this.#blocks.length === 0 || this.#isLastBlockFull) {
        const checksum = this.#blocks.at(-1)?.checksum ?? 0
        this.#blocks.push({ endPosition: this.sizeBytes, endOffset: 0, maxTimestampMs: -1, checksum })
      }
      const block = this.#blocks.at(-1)!
      const start = at
      for (; at < bytes.length && !this.#isLastBlockFull; at += batchSizeOf(bytes, at)) {
        this.#verify(bytes, at)
        block.endPosition += batchSizeOf(bytes, at)
        block.endOffset = nextOffsetOf(bytes, at)
        block.maxTimestampMs = Math.max(block.maxTimestampMs, maxTimestampOf(bytes, at))
      }
      block.checksum = this.#cpu.crc32c(bytes.subarray(start, at), block.checksum)
    }
  }

  get #isLastBlockFull(): boolean {
    return this.sizeBytes - (this.#blocks.at(-2)?.endPosition ?? 0) >= OBJECT_BLOCK_BYTES
  }

  #verify(bytes: Uint8Array, at: number): void {
    const offset = baseOffsetOf(bytes, at)
    const crc = this.#cpu.crc32c(bytes.subarray(at + ATTRIBUTES_POSITION, at + batchSizeOf(bytes, at)))
    if (magicOf(bytes, at) !== MAGIC || crc !== crcOf(bytes, at))
      throw corruptSourceError(offset, 'its magic or checksum is wrong')
    const epoch = leaderEpochOf(bytes, at)
    const latest = this.#epochs.at(-1)?.epoch
    if (epoch < (latest ?? 0))
      throw corruptSourceError(offset, `its leader epoch ${epoch} is below ${latest ?? 0}`)
    if (epoch !== latest) this.#epochs.push({ epoch, startOffset: offset })
  }
}

function corruptSourceError(offset: Offset, reason: string): VltavaError {
  return new VltavaError(
    'CORRUPT_MESSAGE',
    `The batch at offset ${offset} was not uploaded, because ${reason}. Check the log with "vltava log verify".`,
  )
}
