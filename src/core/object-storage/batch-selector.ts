// Picks the batches for one data object, the unit in which a log is uploaded to the object store. An object is a gapless range of offsets.
// The bytes that are read for it may begin earlier or end later, so the selector trims them, and checks their framing.
import type { ChecksumsAndCodecs } from '../../base/cpu.ts'
import {
  ATTRIBUTES_POSITION,
  baseOffsetOf,
  batchSizeOf,
  crcOf,
  HEADER_BYTES,
  nextOffsetOf,
} from '../../formats/record/batch-format.ts'
import { clipEmptyBatch, isEmptyBatch } from '../../formats/record/empty-batch.ts'
import type { Offset } from '../../model/ids.ts'
import { corruptSourceError } from './index-builder.ts'

export interface ObjectBounds {
  /** If this lies inside a batch with records, as a log start offset can, the object starts with that whole batch. */
  readonly baseOffset: Offset
  /** A batch with records that reaches beyond it is left out. */
  readonly endOffset: Offset
  /** The object ends with the batch that reaches this size. */
  readonly maxBytes: number
}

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
