// Reads batches from a segment through its offset index. Every returned batch is verified (framing, magic, offset, leader epoch
// and checksum), so no wrong index, misplaced block or flipped bit reaches consumers and followers. Batches between the index
// entry and the first returned one are skipped by their headers.

import { HEADER_BYTES } from '../../../formats/record/batch-format.ts'
import { VltavaError } from '../../../model/errors.ts'
import type { Offset } from '../../../model/ids.ts'
import { readFully } from '../files/file-io.ts'
import {
  parseBatchHeader,
  type ScannedBatch,
  type ValidationContext,
  validateStoredBatch,
} from './batch-scan.ts'
import type { LogSegment, SegmentView } from './log-segment.ts'
import type { OffsetPosition } from './offset-index.ts'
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
  #nextBatchFilePosition: number
  #nextBatchOffset: Offset
  #readBuffer: Uint8Array = new Uint8Array(0)
  #readBufferFilePosition = 0

  constructor(segment: SegmentView, start: ReadStartPosition, options: SegmentReadOptions) {
    this.#segment = segment
    this.#start = start
    this.#options = options
    this.#nextBatchFilePosition = start.position
    this.#nextBatchOffset = start.offset
  }

  /** @returns null if the index entry was wrong: no batch with its offset starts at its position. */
  async run(range: ReadRange): Promise<Uint8Array[] | null> {
    const readBytes = Math.max(range.maxBytes, READ_MIN_BYTES)
    await this.#fillReadBuffer(readBytes)
    if (!this.#start.isTrusted && typeof this.#parseNextBatchHeader() === 'string') return null
    let first = this.#requireNextBatchHeader()
    while (first.nextOffset <= range.offset) {
      this.#nextBatchFilePosition += first.sizeBytes
      this.#nextBatchOffset = first.nextOffset
      if (this.#unreadBufferByteCount() < HEADER_BYTES) await this.#fillReadBuffer(readBytes)
      first = this.#requireNextBatchHeader()
    }
    if (first.sizeBytes > range.maxBytes && !range.atLeastOneBatch) return []
    if (this.#unreadBufferByteCount() < first.sizeBytes)
      await this.#fillReadBuffer(Math.max(first.sizeBytes, range.maxBytes))
    if (this.#unreadBufferByteCount() < first.sizeBytes)
      throw this.#corruptError('the file ends within the batch')
    const problem = this.#validateBatch(first)
    if (problem !== null) throw this.#corruptError(problem)
    if (first.nextOffset > this.#options.segmentEndOffset)
      throw this.#corruptError('it reaches into the next segment')
    if (first.nextOffset > range.endOffset) return []
    return [this.#collectBatches(first, range)]
  }

  /** Returns the verified first batch plus the valid batches of the range that follow it in the buffer. */
  #collectBatches(first: ScannedBatch, range: ReadRange): Uint8Array {
    const startPosition = this.#nextBatchFilePosition
    const bytes = this.#readBuffer.subarray(startPosition - this.#readBufferFilePosition)
    let batch: ScannedBatch | string = first
    let endPosition = startPosition
    // Stop before a corrupt batch without an error; the read that starts at its offset reports it.
    while (typeof batch !== 'string' && batch.nextOffset <= range.endOffset) {
      const sizeBytes = endPosition - startPosition + batch.sizeBytes
      if (batch !== first && sizeBytes > range.maxBytes) break
      if (sizeBytes > bytes.length) break
      if (batch !== first && this.#validateBatch(batch) !== null) break
      endPosition += batch.sizeBytes
      this.#nextBatchFilePosition = endPosition
      this.#nextBatchOffset = batch.nextOffset
      batch = this.#parseNextBatchHeader()
    }
    return bytes.subarray(0, endPosition - startPosition)
  }

  /** Verifies the next batch, which must be entirely in the buffer. */
  #validateBatch(batch: ScannedBatch): string | null {
    const { sizeBytes, baseOffset, nextOffset, leaderEpoch } = batch
    const at = this.#nextBatchFilePosition - this.#readBufferFilePosition
    return validateStoredBatch(
      { bytes: this.#readBuffer, at, sizeBytes, baseOffset, nextOffset, leaderEpoch },
      this.#options.validation,
    )
  }

  #unreadBufferByteCount(): number {
    return this.#readBuffer.length - (this.#nextBatchFilePosition - this.#readBufferFilePosition)
  }

  async #fillReadBuffer(wantedBytes: number): Promise<void> {
    const fileBytes = this.#segment.sizeBytes - this.#nextBatchFilePosition
    const bytes = this.#options.allocate(Math.max(0, Math.min(wantedBytes, fileBytes)))
    const filled =
      bytes.length === 0 ? 0 : await readFully(this.#segment.handle, bytes, this.#nextBatchFilePosition)
    this.#readBuffer = bytes.subarray(0, filled)
    this.#readBufferFilePosition = this.#nextBatchFilePosition
  }

  /** The header of the next batch, or the reason why no batch with the expected offset starts here. */
  #parseNextBatchHeader(): ScannedBatch | string {
    const at = this.#nextBatchFilePosition - this.#readBufferFilePosition
    if (this.#unreadBufferByteCount() < HEADER_BYTES) return 'the file ends'
    const batch = parseBatchHeader({ bytes: this.#readBuffer, at, position: this.#nextBatchFilePosition })
    if (typeof batch === 'string' || batch.baseOffset === this.#nextBatchOffset) return batch
    return `its base offset is ${batch.baseOffset} instead of ${this.#nextBatchOffset}`
  }

  #requireNextBatchHeader(): ScannedBatch {
    const batch = this.#parseNextBatchHeader()
    if (typeof batch === 'string') throw this.#corruptError(batch)
    return batch
  }

  #corruptError(reason: string): VltavaError {
    return new VltavaError(
      'CORRUPT_MESSAGE',
      `${this.#segment.path} holds no batch of offset ${this.#nextBatchOffset} at position ${this.#nextBatchFilePosition}: ${reason}.`,
    )
  }
}
