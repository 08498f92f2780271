// The sparse offset index of one segment, laid out as Kafka's: entries of 8 bytes, both integers big-endian.
//
//   u32 offset of a batch, relative to the base offset of the segment | u32 position of the batch in the log file
//
// The index is a hint. Reads check the base offset of the batch that an entry points to, so a wrong index makes them slower and
// never wrong. A missing index is rebuilt from the log.
import { assert } from '../../../base/assert.ts'
import { viewOf } from '../../../base/bytes.ts'
import { countWhile } from '../../../base/count-while.ts'
import type { Offset } from '../../../model/ids.ts'

export const OFFSET_INDEX_ENTRY_BYTES = 8

export interface OffsetPosition {
  readonly offset: Offset
  readonly position: number
}

/** An offset relative to its segment must fit Kafka's int32. */
export const RELATIVE_OFFSET_MAX = 2 ** 31 - 1

const INITIAL_ENTRY_CAPACITY = 16

export class OffsetIndex {
  readonly #baseOffset: Offset
  /** Pairs: relative offset, position. Doubled when full. */
  #entries: Uint32Array
  #entryCount = 0

  constructor(baseOffset: Offset, capacity: number = INITIAL_ENTRY_CAPACITY) {
    this.#baseOffset = baseOffset
    this.#entries = new Uint32Array(2 * Math.max(capacity, INITIAL_ENTRY_CAPACITY))
  }

  /** Parses an index file up to the first entry that does not ascend in both fields or lies beyond the log file. */
  static fromBytes(bytes: Uint8Array, segment: { baseOffset: Offset; sizeBytes: number }): OffsetIndex {
    const index = new OffsetIndex(segment.baseOffset, Math.floor(bytes.length / OFFSET_INDEX_ENTRY_BYTES))
    const view = viewOf(bytes)
    let relativeBefore = -1
    let positionBefore = -1
    for (let at = 0; at + OFFSET_INDEX_ENTRY_BYTES <= bytes.length; at += OFFSET_INDEX_ENTRY_BYTES) {
      const relative = view.getUint32(at)
      const position = view.getUint32(at + 4)
      if (relative <= relativeBefore || relative > RELATIVE_OFFSET_MAX) break
      if (position <= positionBefore || position >= segment.sizeBytes) break
      // Only the first batch starts at position 0, and it has the base offset.
      if ((relative === 0) !== (position === 0)) break
      index.append(segment.baseOffset + relative, position)
      relativeBefore = relative
      positionBefore = position
    }
    return index
  }

  get count(): number {
    return this.#entryCount
  }

  get memoryBytes(): number {
    return this.#entries.byteLength
  }

  /** The last entry, or the start of the segment if the index is empty. */
  get last(): OffsetPosition {
    return this.#entryAt(this.#entryCount - 1)
  }

  append(offset: Offset, position: number): void {
    const relative = offset - this.#baseOffset
    assert(relative >= 0 && relative <= RELATIVE_OFFSET_MAX, `offset ${offset} is too far from its segment`)
    if (2 * this.#entryCount === this.#entries.length) {
      const larger = new Uint32Array(2 * this.#entries.length)
      larger.set(this.#entries)
      this.#entries = larger
    }
    this.#entries[2 * this.#entryCount] = relative
    this.#entries[2 * this.#entryCount + 1] = position
    this.#entryCount++
  }

  /** The last entry at or below the offset, or the start of the segment if there is none. */
  floor(offset: Offset): OffsetPosition {
    return this.#entryAt(this.#entryCountBelow(offset + 1) - 1)
  }

  truncate(offset: Offset): void {
    this.#entryCount = this.#entryCountBelow(offset)
  }

  /** A copy with every second entry, including the last. */
  downsampled(): OffsetIndex {
    const index = new OffsetIndex(this.#baseOffset, Math.ceil(this.#entryCount / 2))
    for (let i = (this.#entryCount + 1) % 2; i < this.#entryCount; i += 2) {
      const { offset, position } = this.#entryAt(i)
      index.append(offset, position)
    }
    return index
  }

  toBytes(fromEntry: number): Uint8Array {
    const bytes = new Uint8Array((this.#entryCount - fromEntry) * OFFSET_INDEX_ENTRY_BYTES)
    const view = viewOf(bytes)
    for (let i = 2 * fromEntry; i < 2 * this.#entryCount; i++)
      view.setUint32(4 * (i - 2 * fromEntry), this.#entries[i]!)
    return bytes
  }

  #entryAt(entry: number): OffsetPosition {
    if (entry < 0) return { offset: this.#baseOffset, position: 0 }
    return {
      offset: this.#baseOffset + this.#entries[2 * entry]!,
      position: this.#entries[2 * entry + 1]!,
    }
  }

  #entryCountBelow(offset: Offset): number {
    const relative = offset - this.#baseOffset
    return countWhile(this.#entryCount, (i) => this.#entries[2 * i]! < relative)
  }
}
