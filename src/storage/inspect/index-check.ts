// Checks the offset index and time index of a segment against its batches, and reports the first error of each. Both can be
// rebuilt, so their errors lose no records.
import { viewOf } from '../../base/bytes.ts'
import type { Offset } from '../../model/ids.ts'
import type { ScannedBatch } from '../segment/batch-scan.ts'
import { OFFSET_INDEX_ENTRY_BYTES } from '../segment/offset-index.ts'
import { isTrailer, TIME_INDEX_ENTRY_BYTES, verifiedEntryBytes } from '../segment/time-index.ts'

export interface OffsetEntry {
  readonly offset: Offset
  readonly position: number
}

export interface TimeEntry {
  readonly timestampMs: number
  readonly offset: Offset
}

export interface IndexProblem {
  readonly position: number
  readonly what: string
}

/** Does not validate the entries; ignores an incomplete last one. */
export function parseOffsetEntries(bytes: Uint8Array, baseOffset: Offset): OffsetEntry[] {
  const view = viewOf(bytes)
  const entries: OffsetEntry[] = []
  for (let at = 0; at + OFFSET_INDEX_ENTRY_BYTES <= bytes.length; at += OFFSET_INDEX_ENTRY_BYTES) {
    entries.push({ offset: baseOffset + view.getUint32(at), position: view.getUint32(at + 4) })
  }
  return entries
}

/** Does not validate the entries; skips the checksum and an incomplete last one. */
export function parseTimeEntries(bytes: Uint8Array, baseOffset: Offset): TimeEntry[] {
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
  readonly #trailingBytes: number
  #next = 0
  #problem: IndexProblem | null = null

  constructor(bytes: Uint8Array, baseOffset: Offset) {
    this.#entries = parseOffsetEntries(bytes, baseOffset)
    this.#trailingBytes = bytes.length % OFFSET_INDEX_ENTRY_BYTES
  }

  addBatch(batch: ScannedBatch): void {
    const entry = this.#entries[this.#next]
    if (entry === undefined || entry.position > batch.position) return
    if (entry.position < batch.position)
      this.#recordProblem(`no batch begins at its position ${entry.position}`)
    else if (entry.offset !== batch.baseOffset) {
      this.#recordProblem(`it says offset ${entry.offset}, but the batch there has ${batch.baseOffset}`)
    }
    this.#next++
  }

  finish(): IndexProblem | null {
    const entry = this.#entries[this.#next]
    if (entry !== undefined) this.#recordProblem(`no batch begins at its position ${entry.position}`)
    if (this.#trailingBytes > 0) {
      this.#next = this.#entries.length
      this.#recordProblem('the file ends within an entry')
    }
    return this.#problem
  }

  #recordProblem(what: string): void {
    this.#problem ??= { position: this.#next * OFFSET_INDEX_ENTRY_BYTES, what }
  }
}

/** Call `addBatch` for each batch of the segment in order, then `finish`. */
export class TimeIndexCheck {
  readonly #entries: readonly TimeEntry[]
  readonly #trailingBytes: number
  readonly #hasValidChecksum: boolean
  #next = 0
  #maxTimestampMs = -1
  #problem: IndexProblem | null = null

  constructor(bytes: Uint8Array, baseOffset: Offset) {
    this.#entries = parseTimeEntries(bytes, baseOffset)
    this.#trailingBytes = bytes.length % TIME_INDEX_ENTRY_BYTES
    this.#hasValidChecksum = bytes.length === 0 || verifiedEntryBytes(bytes) !== null
  }

  addBatch(batch: ScannedBatch): void {
    this.#checkUpTo(batch.baseOffset)
    this.#maxTimestampMs = Math.max(this.#maxTimestampMs, batch.maxTimestampMs)
  }

  finish(endOffset: Offset): IndexProblem | null {
    this.#checkUpTo(endOffset)
    const entry = this.#entries[this.#next]
    if (entry !== undefined)
      this.#recordProblem(`its offset ${entry.offset} lies beyond the end ${endOffset}`)
    if (this.#trailingBytes > 0) {
      this.#next = this.#entries.length
      this.#recordProblem('the file ends within an entry')
    }
    if (!this.#hasValidChecksum) {
      this.#next = this.#entries.length
      this.#recordProblem('its checksum is missing or wrong')
    }
    return this.#problem
  }

  /** Checks the entries up to `offset`. All batches below it must have been added. */
  #checkUpTo(offset: Offset): void {
    for (;;) {
      const entry = this.#entries[this.#next]
      if (entry === undefined || entry.offset > offset) return
      const before = this.#entries[this.#next - 1]
      if (
        before !== undefined &&
        (entry.offset <= before.offset || entry.timestampMs <= before.timestampMs)
      ) {
        this.#recordProblem('it does not ascend')
      } else if (entry.timestampMs < this.#maxTimestampMs) {
        this.#recordProblem(
          `a record below offset ${entry.offset} is later than its time ${entry.timestampMs}`,
        )
      }
      this.#next++
    }
  }

  #recordProblem(what: string): void {
    this.#problem ??= { position: this.#next * TIME_INDEX_ENTRY_BYTES, what }
  }
}
