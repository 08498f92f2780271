// Checks the offset index and time index of a segment against its batches, and reports the first error of each. Both can be
// rebuilt, so their errors lose no records.
import { viewOf } from '../../base/bytes.ts'
import type { Offset } from '../../model/ids.ts'
import type { ScannedBatch } from '../segment/batch-scan.ts'
import { OFFSET_INDEX_ENTRY_BYTES } from '../segment/offset-index.ts'
import { checkedEntries, isTrailer, TIME_INDEX_ENTRY_BYTES } from '../segment/time-index.ts'

export interface OffsetEntry {
  readonly offset: Offset
  readonly position: number
}

export interface TimeEntry {
  readonly timestampMs: number
  readonly offset: Offset
}

/** The first wrong entry of an index file. */
export interface IndexProblem {
  readonly position: number
  readonly what: string
}

/** Parses all complete entries of an offset index file, without validating them. */
export function offsetEntriesOf(bytes: Uint8Array, baseOffset: Offset): OffsetEntry[] {
  const view = viewOf(bytes)
  const entries: OffsetEntry[] = []
  for (let at = 0; at + OFFSET_INDEX_ENTRY_BYTES <= bytes.length; at += OFFSET_INDEX_ENTRY_BYTES) {
    entries.push({ offset: baseOffset + view.getUint32(at), position: view.getUint32(at + 4) })
  }
  return entries
}

/** Parses all complete entries of a time index file except the checksum, without validating them. */
export function timeEntriesOf(bytes: Uint8Array, baseOffset: Offset): TimeEntry[] {
  const view = viewOf(bytes)
  const entries: TimeEntry[] = []
  for (let at = 0; at + TIME_INDEX_ENTRY_BYTES <= bytes.length; at += TIME_INDEX_ENTRY_BYTES) {
    const timestampMs = view.getInt32(at) * 2 ** 32 + view.getUint32(at + 4)
    if (isTrailer(timestampMs)) break
    entries.push({ timestampMs, offset: baseOffset + view.getUint32(at + 8) })
  }
  return entries
}

/** Call `addBatch` for each batch of the segment in order, then `finish`. */
export class OffsetIndexCheck {
  readonly #entries: readonly OffsetEntry[]
  readonly #partBytes: number
  #next = 0
  #problem: IndexProblem | null = null

  constructor(bytes: Uint8Array, baseOffset: Offset) {
    this.#entries = offsetEntriesOf(bytes, baseOffset)
    this.#partBytes = bytes.length % OFFSET_INDEX_ENTRY_BYTES
  }

  take(batch: ScannedBatch): void {
    const entry = this.#entries[this.#next]
    if (entry === undefined || entry.position > batch.position) return
    if (entry.position < batch.position) this.#refuse(`no batch begins at its position ${entry.position}`)
    else if (entry.offset !== batch.baseOffset) {
      this.#refuse(`it says offset ${entry.offset}, but the batch there has ${batch.baseOffset}`)
    }
    this.#next++
  }

  finish(): IndexProblem | null {
    const entry = this.#entries[this.#next]
    if (entry !== undefined) this.#refuse(`no batch begins at its position ${entry.position}`)
    if (this.#partBytes > 0) {
      this.#next = this.#entries.length
      this.#refuse('the file ends within an entry')
    }
    return this.#problem
  }

  #refuse(what: string): void {
    this.#problem ??= { position: this.#next * OFFSET_INDEX_ENTRY_BYTES, what }
  }
}

/** Call `addBatch` for each batch of the segment in order, then `finish`. */
export class TimeIndexCheck {
  readonly #entries: readonly TimeEntry[]
  readonly #partBytes: number
  readonly #isChecked: boolean
  #next = 0
  #maxTimestampMs = -1
  #problem: IndexProblem | null = null

  constructor(bytes: Uint8Array, baseOffset: Offset) {
    this.#entries = timeEntriesOf(bytes, baseOffset)
    this.#partBytes = bytes.length % TIME_INDEX_ENTRY_BYTES
    this.#isChecked = bytes.length === 0 || checkedEntries(bytes) !== null
  }

  take(batch: ScannedBatch): void {
    this.#passTo(batch.baseOffset)
    this.#maxTimestampMs = Math.max(this.#maxTimestampMs, batch.maxTimestampMs)
  }

  finish(endOffset: Offset): IndexProblem | null {
    this.#passTo(endOffset)
    const entry = this.#entries[this.#next]
    if (entry !== undefined) this.#refuse(`its offset ${entry.offset} lies beyond the end ${endOffset}`)
    if (this.#partBytes > 0) {
      this.#next = this.#entries.length
      this.#refuse('the file ends within an entry')
    }
    if (!this.#isChecked) {
      this.#next = this.#entries.length
      this.#refuse('its checksum is missing or wrong')
    }
    return this.#problem
  }

  /** Checks the entries up to `offset`. All batches below it must have been added. */
  #passTo(offset: Offset): void {
    for (;;) {
      const entry = this.#entries[this.#next]
      if (entry === undefined || entry.offset > offset) return
      const before = this.#entries[this.#next - 1]
      if (
        before !== undefined &&
        (entry.offset <= before.offset || entry.timestampMs <= before.timestampMs)
      ) {
        this.#refuse('it does not ascend')
      } else if (entry.timestampMs < this.#maxTimestampMs) {
        this.#refuse(`a record below offset ${entry.offset} is later than its time ${entry.timestampMs}`)
      }
      this.#next++
    }
  }

  #refuse(what: string): void {
    this.#problem ??= { position: this.#next * TIME_INDEX_ENTRY_BYTES, what }
  }
}
