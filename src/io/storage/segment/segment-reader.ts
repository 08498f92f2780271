// Reads batches from a segment through its offset index. Every returned batch is verified (framing, magic, offset, leader epoch
// and checksum), so no wrong index, misplaced block or flipped bit reaches consumers and followers. Batches between the index
// entry and the first returned one are skipped by their headers.

import { HEADER_BYTES } from '../../../formats/record/batch-format.ts'
import { VltavaError } from '../../../model/errors.ts'
import type { Offset } from '../../../model/ids.ts'
import { readFully } from '../files/file-system.ts'
import {
  parseBatchHeader,
  type ScannedBatch,
  type ValidationContext,
  validateStoredBatch,
} from './batch-scan.ts'
import type { SegmentView } from './open-segment.ts'
import type { LogSegment } from './segment.ts'
import type { OffsetPosition } from './segment-indexes.ts'
import type { ReadRange } from './tail-cache.ts'

/** Reading this much costs little more than reading one header, and covers the distance between two index entries. */
export const READ_MIN_BYTES = 16 * 1024

interface SegmentReadOptions {
  /** Must lie within the segment and contain no known corruption. */
  readonly range: ReadRange
  /** The base offset of the next segment; Infinity for the last one. */
  readonly segmentEndOffset: Offset
  readonly validation: ValidationContext
  /** Where valid batches resume after the last corruption that precedes the requested range; null if there is none. */
  readonly startAfterCorruption: OffsetPosition | null
  /** Returns a buffer of this size with arbitrary contents. A read uses only the latest one. */
  readonly allocate: (sizeBytes: number) => Uint8Array
}

/** @throws VltavaError CORRUPT_MESSAGE if the first batch of the range is corrupt or missing. */
export function readFromSegment(segment: LogSegment, options: SegmentReadOptions): Promise<Uint8Array[]> {
  const { range, startAfterCorruption } = options
  return segment.use(async (open) => {
    const indexed = chooseReadStart(open.offsetIndex.floor(range.offset), startAfterCorruption)
    const found = await new SegmentRead(open, indexed, options).run(range)
    if (found !== null) return found
    // The index entry was wrong. Scanning from the start of the segment is slow, but correct.
    await open.dropOffsetIndex()
    const start = chooseReadStart(open.offsetIndex.floor(range.offset), startAfterCorruption)
    return (await new SegmentRead(open, { ...start, isTrusted: true }, options).run(range))!
  })
}

interface ReadStartPosition extends OffsetPosition {
  /** True for the start of the segment or the end of a corrupt range; false for an index entry, which may be wrong. */
  readonly isTrusted: boolean
}

export function chooseReadStart(indexed: OffsetPosition, resume: OffsetPosition | null): ReadStartPosition {
  if (resume !== null && resume.offset >= indexed.offset) return { ...resume, isTrusted: true }
  return { ...indexed, isTrusted: indexed.position === 0 }
}

class SegmentRead {
  readonly #segment: SegmentView
  readonly #start: ReadStartPosition
  readonly #options: SegmentReadOptions
  /** The file position and the base offset of the next batch. */
  #position: number
  #offset: Offset
  #buffer: Uint8Array = new Uint8Array(0)
  /** The file position at which the buffer starts. */
  #bufferPosition = 0

  constructor(segment: SegmentView, start: ReadStartPosition, options: SegmentReadOptions) {
    this.#segment = segment
    this.#start = start
    this.#options = options
    this.#position = start.position
    this.#offset = start.offset
  }

  /** @returns null if the index entry was wrong: no batch with its offset starts at its position. */
  async run(range: ReadRange): Promise<Uint8Array[] | null> {
    const readBytes = Math.max(range.maxBytes, READ_MIN_BYTES)
    await this.#fill(readBytes)
    if (!this.#start.isTrusted && typeof this.#parseHeader() === 'string') return null
    let first = this.#requireHeader()
    while (first.nextOffset <= range.offset) {
      this.#position += first.sizeBytes
      this.#offset = first.nextOffset
      if (this.#unreadBytes() < HEADER_BYTES) await this.#fill(readBytes)
      first = this.#requireHeader()
    }
    if (first.sizeBytes > range.maxBytes && !range.atLeastOneBatch) return []
    if (this.#unreadBytes() < first.sizeBytes) await this.#fill(Math.max(first.sizeBytes, range.maxBytes))
    if (this.#unreadBytes() < first.sizeBytes) throw this.#corruptError('the file ends within the batch')
    const problem = this.#validateBatch(first)
    if (problem !== null) throw this.#corruptError(problem)
    if (first.nextOffset > this.#options.segmentEndOffset)
      throw this.#corruptError('it reaches into the next segment')
    if (first.nextOffset > range.endOffset) return []
    return [this.#collectBatches(first, range)]
  }

  /** Returns the verified first batch plus the valid batches of the range that follow it in the buffer. */
  #collectBatches(first: ScannedBatch, range: ReadRange): Uint8Array {
    const startPosition = this.#position
    const bytes = this.#buffer.subarray(startPosition - this.#bufferPosition)
    let batch: ScannedBatch | string = first
    let endPosition = startPosition
    // Stop before a corrupt batch without an error; the read that starts at its offset reports it.
    while (typeof batch !== 'string' && batch.nextOffset <= range.endOffset) {
      const sizeBytes = endPosition - startPosition + batch.sizeBytes
      if (batch !== first && sizeBytes > range.maxBytes) break
      if (sizeBytes > bytes.length) break
      if (batch !== first && this.#validateBatch(batch) !== null) break
      endPosition += batch.sizeBytes
      this.#position = endPosition
      this.#offset = batch.nextOffset
      batch = this.#parseHeader()
    }
    return bytes.subarray(0, endPosition - startPosition)
  }

  /** Verifies the next batch, which must be entirely in the buffer. */
  #validateBatch(batch: ScannedBatch): string | null {
    const { sizeBytes, baseOffset, nextOffset, leaderEpoch, position, maxTimestampMs } = batch
    const at = this.#position - this.#bufferPosition
    return validateStoredBatch(
      { bytes: this.#buffer, at, sizeBytes, position, baseOffset, nextOffset, leaderEpoch, maxTimestampMs },
      this.#options.validation,
    )
  }

  #unreadBytes(): number {
    return this.#buffer.length - (this.#position - this.#bufferPosition)
  }

  async #fill(wantedBytes: number): Promise<void> {
    const fileBytes = this.#segment.sizeBytes - this.#position
    const bytes = this.#options.allocate(Math.max(0, Math.min(wantedBytes, fileBytes)))
    const filled = bytes.length === 0 ? 0 : await readFully(this.#segment.handle, bytes, this.#position)
    this.#buffer = bytes.subarray(0, filled)
    this.#bufferPosition = this.#position
  }

  /** The header of the next batch, or the reason why no batch with the expected offset starts here. */
  #parseHeader(): ScannedBatch | string {
    const at = this.#position - this.#bufferPosition
    if (this.#unreadBytes() < HEADER_BYTES) return 'the file ends'
    const batch = parseBatchHeader(this.#buffer, at, this.#position)
    if (typeof batch === 'string' || batch.baseOffset === this.#offset) return batch
    return `its base offset is ${batch.baseOffset} instead of ${this.#offset}`
  }

  #requireHeader(): ScannedBatch {
    const batch = this.#parseHeader()
    if (typeof batch === 'string') throw this.#corruptError(batch)
    return batch
  }

  #corruptError(reason: string): VltavaError {
    return new VltavaError(
      'CORRUPT_MESSAGE',
      `${this.#segment.path} holds no batch of offset ${this.#offset} at position ${this.#position}: ${reason}.`,
    )
  }
}
