// The result of a read that is filtered by key, in one partition: the matching records, in batches that cover every offset that was
// searched. To a client it looks like a compacted log, so positions advance and divergence is detected as without a filter.
//
// A cut, in this directory, is a copy of a batch that has only the matching records.
import type { ChecksumsAndCodecs } from '../../base/cpu.ts'
import type { ReadonlyEpochHistory } from '../../core/log/epoch-history.ts'
import {
  baseOffsetOf,
  HEADER_BYTES,
  leaderEpochOf,
  nextOffsetOf,
  recordsCountOf,
  updateCrc,
  writeLastOffsetDelta,
} from '../../formats/record/batch-format.ts'
import { EMPTY_BATCH_OFFSETS_MAX, emptyBatch } from '../../formats/record/empty-batch.ts'
import type { LeaderEpoch, Offset } from '../../model/ids.ts'
import type { ReadLimit } from '../partition/replica-read.ts'

export interface PageLimit extends ReadLimit {
  /** The page ends with the batch that reaches this count. Default: no limit. */
  readonly maxRecords?: number
}

interface PageBatch {
  /** null for an empty batch. */
  readonly cut: Uint8Array | null
  readonly baseOffset: Offset
  nextOffset: Offset
  readonly leaderEpoch: LeaderEpoch
}

export class FilteredPage {
  /** The page has every matching record from its start up to this offset. */
  nextOffset: Offset
  recordsCount = 0
  /** A full page takes no more records, so it must not skip any offset either. */
  isFull = false
  readonly #limit: PageLimit
  readonly #batches: PageBatch[] = []
  #cutBytes = 0

  constructor(startOffset: Offset, limit: PageLimit) {
    this.nextOffset = startOffset
    this.#limit = limit
  }

  /** Adds all matching records of the batch that contains `nextOffset`, if they fit. The cut is not modified. */
  add(cut: Uint8Array): void {
    const { maxBytes, atLeastOneBatch, maxRecords = Number.POSITIVE_INFINITY } = this.#limit
    this.isFull ||= this.#cutBytes + cut.length > maxBytes && !(atLeastOneBatch && this.#cutBytes === 0)
    if (this.isFull) return
    const baseOffset = baseOffsetOf(cut, 0)
    // The key index gives the offsets of records, not of batches, so an earlier skip may have ended inside this batch.
    while (this.#batches.length > 0 && this.#batches.at(-1)!.baseOffset >= baseOffset) this.#batches.pop()
    const previous = this.#batches.at(-1)
    if (previous !== undefined) previous.nextOffset = baseOffset
    this.nextOffset = nextOffsetOf(cut, 0)
    this.#batches.push({ cut, baseOffset, nextOffset: this.nextOffset, leaderEpoch: leaderEpochOf(cut, 0) })
    this.#cutBytes += cut.length
    this.recordsCount += recordsCountOf(cut, 0)
    this.isFull = this.recordsCount >= maxRecords
  }

  /** Covers offsets without a match, which are all of one leader epoch. */
  skipTo(endOffset: Offset, leaderEpoch: LeaderEpoch): void {
    while (this.nextOffset < endOffset && !this.isFull) {
      let last = this.#batches.at(-1)
      if (last?.leaderEpoch !== leaderEpoch || last.nextOffset - last.baseOffset >= EMPTY_BATCH_OFFSETS_MAX) {
        last = { cut: null, baseOffset: this.nextOffset, nextOffset: this.nextOffset, leaderEpoch }
        this.#batches.push(last)
      }
      last.nextOffset = Math.min(endOffset, last.baseOffset + EMPTY_BATCH_OFFSETS_MAX)
      this.nextOffset = last.nextOffset
    }
  }

  /** Like `skipTo`, for offsets whose batches were not read. The history must know the epoch of `nextOffset`. */
  skipAcrossEpochs(endOffset: Offset, epochs: ReadonlyEpochHistory): void {
    while (this.nextOffset < endOffset && !this.isFull) {
      const leaderEpoch = epochs.epochAt(this.nextOffset)
      this.skipTo(Math.min(endOffset, epochs.endOffsetFor(leaderEpoch, endOffset)!.endOffset), leaderEpoch)
    }
  }

  toBatches(cpu: ChecksumsAndCodecs): readonly Uint8Array[] {
    if (this.#batches.length === 0) return []
    const bytes = new Uint8Array(
      this.#batches.reduce((sum, { cut }) => sum + (cut?.length ?? HEADER_BYTES), 0),
    )
    let at = 0
    for (const batch of this.#batches) {
      const source = batch.cut ?? emptyBatch(batch, cpu)
      bytes.set(source, at)
      if (batch.cut !== null) {
        writeLastOffsetDelta(bytes, at, batch.nextOffset - batch.baseOffset - 1)
        updateCrc(bytes.subarray(at, at + source.length), cpu)
      }
      at += source.length
    }
    return [bytes]
  }
}
