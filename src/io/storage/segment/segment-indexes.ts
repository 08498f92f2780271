// The two sparse indexes of a segment, in memory and as the bytes of their files. The offset index leads from an offset to a position in
// the log file, and the time index from a timestamp to an offset.
import { assert } from '../../../base/assert.ts'
import { equalBytes, viewOf } from '../../../base/bytes.ts'
import { countWhile } from '../../../base/collections.ts'
import { crc32c } from '../../../base/crc32c.ts'
import type { Offset } from '../../../model/ids.ts'

export const OFFSET_INDEX_ENTRY_BYTES = 8

export interface OffsetPosition {
  readonly offset: Offset
  readonly position: number
}

/** An offset relative to its segment must fit Kafka's int32. */
export const RELATIVE_OFFSET_MAX = 2 ** 31 - 1

const INITIAL_OFFSET_ENTRIES = 16

/**
 * The sparse offset index of one segment, laid out as Kafka's: entries of 8 bytes, both integers big-endian.
 *
 *   u32 offset of a batch, relative to the base offset of the segment | u32 position of the batch in the log file
 *
 * The index is a hint. Reads check the base offset of the batch that an entry points to, so a wrong index makes them slower and
 * never wrong. A missing index is rebuilt from the log.
 */
export class OffsetIndex {
  readonly #baseOffset: Offset
  /** Pairs: relative offset, position. Doubled when full. */
  #entries: Uint32Array
  #entryCount = 0

  constructor(baseOffset: Offset, capacity: number = INITIAL_OFFSET_ENTRIES) {
    this.#baseOffset = baseOffset
    this.#entries = new Uint32Array(2 * Math.max(capacity, INITIAL_OFFSET_ENTRIES))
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

export const TIME_INDEX_ENTRY_BYTES = 12

/** The timestamp that marks the checksum entry. It cannot be -1, which is the timestamp of an empty batch. */
const CRC_TRAILER_MARKER_TIMESTAMP = -2

/**
 * Stands for the max timestamp of corrupt batches. It is an upper bound of the real one, so no lookup skips them, and retention
 * treats it like any timestamp in the future.
 */
export const UNKNOWN_MAX_TIMESTAMP: number = Number.MAX_SAFE_INTEGER

export interface TimeIndexEntry {
  readonly timestampMs: number
  readonly offset: Offset
}

/** V8 stores typed arrays of up to 64 bytes inline, which suits the many idle partitions of a broker. */
const INITIAL_TIME_ENTRIES = 8

/**
 * The sparse time index of one segment, laid out as Kafka's: entries of 12 bytes, both integers big-endian.
 *
 *   i64 milliseconds since 1970 | u32 offset relative to the base offset of the segment
 *
 * An entry means that no record below this offset has a larger timestamp. It holds the max timestamp so far, so entries ascend
 * even if record timestamps do not. Reads cannot detect a wrong entry, which would hide records from lookups and let retention
 * delete them too early. So the file ends with a checksum, in an entry with an impossible timestamp:
 *
 *   i64 -2 | u32 CRC-32C of all entries before
 *
 * Batches that do not raise the max timestamp add no entry, so the entries alone cannot show whether a power loss has kept an
 * older version of the file. Its last entry may therefore repeat the timestamp before it, to say how far the file reaches.
 */
export class TimeIndex {
  readonly #baseOffset: Offset
  /** This array and `#relativeOffsets` double in size when full. An object per entry would take five times the memory. */
  #timestampsMs: Float64Array
  #relativeOffsets: Uint32Array
  #count = 0
  #repeatedUpTo: Offset = 0

  constructor(baseOffset: Offset, capacity: number = INITIAL_TIME_ENTRIES) {
    this.#baseOffset = baseOffset
    this.#timestampsMs = new Float64Array(Math.max(capacity, INITIAL_TIME_ENTRIES))
    this.#relativeOffsets = new Uint32Array(this.#timestampsMs.length)
  }

  /**
   * Parses an index file up to the first entry that does not ascend or lies beyond the segment.
   * @returns null if the checksum is missing or wrong; the index must then be rebuilt.
   */
  static fromBytes(file: Uint8Array, segment: { baseOffset: Offset; endOffset: Offset }): TimeIndex | null {
    const bytes = verifiedEntryBytes(file)
    if (bytes === null) return null
    const index = new TimeIndex(segment.baseOffset, bytes.length / TIME_INDEX_ENTRY_BYTES)
    const view = viewOf(bytes)
    let before: TimeIndexEntry = { timestampMs: CRC_TRAILER_MARKER_TIMESTAMP, offset: segment.baseOffset }
    for (let at = 0; at + TIME_INDEX_ENTRY_BYTES <= bytes.length; at += TIME_INDEX_ENTRY_BYTES) {
      const timestampMs = view.getInt32(at) * 2 ** 32 + view.getUint32(at + 4)
      const offset = segment.baseOffset + view.getUint32(at + 8)
      if (offset <= before.offset || offset > segment.endOffset) break
      if (timestampMs === before.timestampMs) index.#repeatedUpTo = offset
      if (!(timestampMs > before.timestampMs && Number.isSafeInteger(timestampMs))) break
      before = { timestampMs, offset }
      index.#push(before)
    }
    return index
  }

  get count(): number {
    return this.#count
  }

  /** Right after `fromBytes`: the offset below which the file has seen every batch. */
  get coveredOffset(): Offset {
    return Math.max(this.#repeatedUpTo, this.last?.offset ?? this.#baseOffset)
  }

  get memoryBytes(): number {
    return this.#timestampsMs.length * TIME_INDEX_ENTRY_BYTES
  }

  get last(): TimeIndexEntry | undefined {
    return this.#count === 0 ? undefined : this.#entryAt(this.#count - 1)
  }

  /** Adds the max timestamp below an offset, unless an earlier entry already implies it. */
  append(entry: TimeIndexEntry): void {
    const { last } = this
    if (entry.timestampMs <= (last?.timestampMs ?? CRC_TRAILER_MARKER_TIMESTAMP)) return
    if (entry.offset <= (last?.offset ?? this.#baseOffset)) return
    this.#push(entry)
  }

  /** Makes the last entry hold the max timestamp of the whole segment. The file must then be rewritten. */
  seal(entry: TimeIndexEntry): void {
    const { last } = this
    if (last !== undefined && last.timestampMs >= entry.timestampMs) {
      this.#relativeOffsets[this.#count - 1] = entry.offset - this.#baseOffset
    } else this.append(entry)
  }

  /** Where to start a search: all records below the entry's offset have at most its timestamp, which is smaller than the given one. */
  lastBefore(timestampMs: number): TimeIndexEntry {
    const count = countWhile(this.#count, (i) => this.#timestampsMs[i]! < timestampMs)
    return count === 0 ? { timestampMs: -1, offset: this.#baseOffset } : this.#entryAt(count - 1)
  }

  /** Drops the entries that cover offsets at or beyond this one. */
  truncate(offset: Offset): void {
    while (this.#count > 0 && this.#entryAt(this.#count - 1).offset > offset) this.#count--
  }

  /** A copy with every second entry, including the last. */
  downsampled(): TimeIndex {
    const index = new TimeIndex(this.#baseOffset, Math.ceil(this.#count / 2))
    for (let i = (this.#count + 1) % 2; i < this.#count; i += 2) index.#push(this.#entryAt(i))
    return index
  }

  toBytes(fromEntry: number): Uint8Array {
    const bytes = new Uint8Array((this.#count - fromEntry) * TIME_INDEX_ENTRY_BYTES)
    const view = viewOf(bytes)
    for (let i = fromEntry; i < this.#count; i++)
      writeEntry(
        view,
        (i - fromEntry) * TIME_INDEX_ENTRY_BYTES,
        this.#timestampsMs[i]!,
        this.#relativeOffsets[i]!,
      )
    return bytes
  }

  /** The entry which says that the last timestamp holds up to the offset; empty if the last entry reaches that far. */
  repeatedEntryBytes(offset: Offset): Uint8Array {
    const { last } = this
    if (last === undefined || last.offset >= offset) return new Uint8Array(0)
    const bytes = new Uint8Array(TIME_INDEX_ENTRY_BYTES)
    writeEntry(viewOf(bytes), 0, last.timestampMs, offset - this.#baseOffset)
    return bytes
  }

  #entryAt(entry: number): TimeIndexEntry {
    return {
      timestampMs: this.#timestampsMs[entry]!,
      offset: this.#baseOffset + this.#relativeOffsets[entry]!,
    }
  }

  #push({ timestampMs, offset }: TimeIndexEntry): void {
    if (this.#count === this.#timestampsMs.length) {
      const timestampsMs = new Float64Array(2 * this.#count)
      const relativeOffsets = new Uint32Array(2 * this.#count)
      timestampsMs.set(this.#timestampsMs)
      relativeOffsets.set(this.#relativeOffsets)
      this.#timestampsMs = timestampsMs
      this.#relativeOffsets = relativeOffsets
    }
    this.#timestampsMs[this.#count] = timestampMs
    this.#relativeOffsets[this.#count] = offset - this.#baseOffset
    this.#count++
  }
}

function writeEntry(view: DataView, at: number, timestampMs: number, relativeOffset: number): void {
  view.setInt32(at, Math.floor(timestampMs / 2 ** 32))
  view.setUint32(at + 4, timestampMs >>> 0)
  view.setUint32(at + 8, relativeOffset)
}

/** The last entry of the file, which holds the checksum of all others. */
export function timeIndexTrailer(crc: number): Uint8Array {
  const bytes = new Uint8Array(TIME_INDEX_ENTRY_BYTES)
  const view = viewOf(bytes)
  view.setInt32(0, -1)
  view.setInt32(4, CRC_TRAILER_MARKER_TIMESTAMP)
  view.setUint32(8, crc)
  return bytes
}

export function isTrailer(timestampMs: number): boolean {
  return timestampMs === CRC_TRAILER_MARKER_TIMESTAMP
}

/** The entry bytes of an index file; null if its checksum is missing or wrong. */
export function verifiedEntryBytes(file: Uint8Array): Uint8Array | null {
  const end = file.length - TIME_INDEX_ENTRY_BYTES
  if (end < 0 || file.length % TIME_INDEX_ENTRY_BYTES !== 0) return null
  const entries = file.subarray(0, end)
  const trailer = timeIndexTrailer(crc32c(entries))
  return equalBytes(trailer, file.subarray(end)) ? entries : null
}
