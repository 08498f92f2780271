// Verifies the batches of a new data object before they are uploaded to the object store, and derives its index: a list of blocks of whole
// batches, each with its end offset, largest timestamp and checksum. The local copies are deleted after the upload, so damage that passed
// here would be permanent (OBJ-20).
import type { ChecksumsAndCodecs } from '../../base/cpu.ts'
import {
  ATTRIBUTES_POSITION,
  baseOffsetOf,
  batchSizeOf,
  crcOf,
  leaderEpochOf,
  MAGIC,
  magicOf,
  maxTimestampOf,
  nextOffsetOf,
} from '../../formats/record/batch-format.ts'
import { VltavaError } from '../../model/errors.ts'
import type { Offset } from '../../model/ids.ts'
import { OBJECT_BLOCK_BYTES } from '../../model/object-storage/object-limits.ts'
import type { EpochEntry } from '../log/epoch-history.ts'
import type { Block } from './object-index.ts'

export function corruptSourceError(offset: Offset, reason: string): VltavaError {
  return new VltavaError(
    'CORRUPT_MESSAGE',
    `The batch at offset ${offset} was not uploaded, because ${reason}. Check the log with "vltava log verify".`,
  )
}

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
