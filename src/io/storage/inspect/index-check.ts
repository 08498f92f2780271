// Checks the offset index and time index of a segment against its batches, and reports the first error of each. Both can be
// rebuilt, so their errors lose no records.
import { viewOf } from '../../../base/bytes.ts'
import type { Offset } from '../../../model/ids.ts'
import type { ScannedBatch } from '../segment/batch-scan.ts'
import {
  isTrailer,
  OFFSET_INDEX_ENTRY_BYTES,
  type OffsetPosition,
  TIME_INDEX_ENTRY_BYTES,
  type TimeIndexEntry,
  verifiedEntryBytes,
} from '../segment/segment-indexes.ts'

export interface InvalidIndexEntry {
  readonly position: number
  readonly reason: string
}

/** Does not validate the entries; ignores an incomplete last one. */
export function parseOffsetEntries(bytes: Uint8Array, baseOffset: Offset): OffsetPosition[] {
  const view = viewOf(bytes)
  const entries: OffsetPosition[] = []
  for (let at = 0; at + OFFSET_INDEX_ENTRY_BYTES <= bytes.length; at += OFFSET_INDEX_ENTRY_BYTES) {
    entries.push({ offset: baseOffset + view.getUint32(at), position: view.getUint32(at + 4) })
  }
  return entries
}

/** Does not validate the entries; skips the checksum and an incomplete last one. */
export function parseTimeEntries(bytes: Uint8Array, baseOffset: Offset): TimeIndexEntry[] {
  const view = viewOf(bytes)
  const entries: TimeIndexEntry[] = []
  for (let at = 0; at + TIME_INDEX_ENTRY_BYTES <= bytes.length; at += TIME_INDEX_ENTRY_BYTES) {
    const timestampMs = view.getInt32(at) * 2 ** 32 + view.getUint32(at + 4)
    if (isTrailer(timestampMs)) break
    entries.push({ timestampMs, offset: baseOffset + view.getUint32(at + 8) })
  }
  return entries
}

/** Call `addBatch` for each batch of the segment in order, then `finish`. */
export class OffsetIndexCheck {
  readonly #entries: readonly OffsetPosition[]
  readonly #trailingBytes: number
  #nextEntryIndex = 0
  #firstInvalidEntry: InvalidIndexEntry | null = null

  constructor(bytes: Uint8Array, baseOffset: Offset) {
    this.#entries = parseOffsetEntries(bytes, baseOffset)
    this.#trailingBytes = bytes.length % OFFSET_INDEX_ENTRY_BYTES
  }

  addBatch(batch: ScannedBatch): void {
    const entry = this.#entries[this.#nextEntryIndex]
    if (entry === undefined || entry.position > batch.position) return
    if (entry.position < batch.position)
      this.#recordInvalidEntry(`no batch begins at its position ${entry.position}`)
    else if (entry.offset !== batch.baseOffset) {
      this.#recordInvalidEntry(`it says offset ${entry.offset}, but the batch there has ${batch.baseOffset}`)
    }
    this.#nextEntryIndex++
  }

  finish(): InvalidIndexEntry | null {
    const entry = this.#entries[this.#nextEntryIndex]
    if (entry !== undefined) this.#recordInvalidEntry(`no batch begins at its position ${entry.position}`)
    if (this.#trailingBytes > 0) {
      this.#nextEntryIndex = this.#entries.length
      this.#recordInvalidEntry('the file ends within an entry')
    }
    return this.#firstInvalidEntry
  }

  #recordInvalidEntry(reason: string): void {
    this.#firstInvalidEntry ??= { position: this.#nextEntryIndex * OFFSET_INDEX_ENTRY_BYTES, reason }
  }
}

/** Call `addBatch` for each batch of the segment in order, then `finish`. */
export class TimeIndexCheck {
  readonly #entries: readonly TimeIndexEntry[]
  readonly #trailingBytes: number
  readonly #hasValidChecksum: boolean
  #nextEntryIndex = 0
  #maxTimestampMs = -1
  #firstInvalidEntry: InvalidIndexEntry | null = null

  constructor(bytes: Uint8Array, baseOffset: Offset) {
    this.#entries = parseTimeEntries(bytes, baseOffset)
    this.#trailingBytes = bytes.length % TIME_INDEX_ENTRY_BYTES
    this.#hasValidChecksum = bytes.length === 0 || verifiedEntryBytes(bytes) !== null
  }

  addBatch(batch: ScannedBatch): void {
    this.#checkUpTo(batch.baseOffset)
    this.#maxTimestampMs = Math.max(this.#maxTimestampMs, batch.maxTimestampMs)
  }

  finish(endOffset: Offset): InvalidIndexEntry | null {
    this.#checkUpTo(endOffset)
    const entry = this.#entries[this.#nextEntryIndex]
    if (entry !== undefined)
      this.#recordInvalidEntry(`its offset ${entry.offset} lies beyond the end ${endOffset}`)
    if (this.#trailingBytes > 0) {
      this.#nextEntryIndex = this.#entries.length
      this.#recordInvalidEntry('the file ends within an entry')
    }
    if (!this.#hasValidChecksum) {
      this.#nextEntryIndex = this.#entries.length
      this.#recordInvalidEntry('its checksum is missing or wrong')
    }
    return this.#firstInvalidEntry
  }

  /** Checks the entries up to `offset`. All batches below it must have been added. */
  #checkUpTo(offset: Offset): void {
    for (;;) {
      const entry = this.#entries[this.#nextEntryIndex]
      if (entry === undefined || entry.offset > offset) return
      const before = this.#entries[this.#nextEntryIndex - 1]
      // The last entry may repeat a timestamp, to say how far the index reaches.
      const minStepMs = this.#nextEntryIndex === this.#entries.length - 1 ? 0 : 1
      if (
        before !== undefined &&
        (entry.offset <= before.offset || entry.timestampMs - before.timestampMs < minStepMs)
      ) {
        this.#recordInvalidEntry('it does not ascend')
      } else if (entry.timestampMs < this.#maxTimestampMs) {
        this.#recordInvalidEntry(
          `a record below offset ${entry.offset} is later than its time ${entry.timestampMs}`,
        )
      }
      this.#nextEntryIndex++
    }
  }

  #recordInvalidEntry(reason: string): void {
    this.#firstInvalidEntry ??= { position: this.#nextEntryIndex * TIME_INDEX_ENTRY_BYTES, reason }
  }
}
