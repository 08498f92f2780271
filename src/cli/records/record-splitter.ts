/** Splits a byte stream into records at a delimiter, without altering any bytes: a CR before LF stays in the record. */
export class RecordSplitter {
  readonly #delimiter: Uint8Array
  readonly #recordMaxBytes: number
  #incompleteRecord: Uint8Array = new Uint8Array(0)
  /** Whether the current record is too long. Its bytes are dropped up to the next delimiter. */
  #isSkippingOversizedRecord = false
  /** Holds a record that spans chunks. Grows geometrically, so that a long record is not copied for every chunk. */
  #buffer: Uint8Array = new Uint8Array(0)
  #bufferUsed = 0

  /** `delimiter` must not be empty. A record longer than `recordMaxBytes` is reported as null and not kept in memory. */
  constructor(delimiter: Uint8Array, recordMaxBytes: number) {
    this.#delimiter = delimiter
    this.#recordMaxBytes = recordMaxBytes
  }

  /** Calls `onRecord` for each record that ends in the chunk, with null if it is too long. Records are views, not copies. */
  push(chunk: Uint8Array, onRecord: (record: Uint8Array | null) => void): void {
    const bytes = this.#incompleteRecord.length === 0 ? chunk : this.#appendToIncompleteRecord(chunk)
    const buffer = Buffer.from(bytes.buffer, bytes.byteOffset, bytes.byteLength)
    let start = 0
    // A multi-byte delimiter may straddle the chunk boundary.
    let from = Math.max(0, this.#incompleteRecord.length - this.#delimiter.length + 1)
    for (;;) {
      const at = buffer.indexOf(this.#delimiter, from)
      if (at < 0) break
      const isTooLong = this.#isSkippingOversizedRecord || at - start > this.#recordMaxBytes
      onRecord(isTooLong ? null : bytes.subarray(start, at))
      this.#isSkippingOversizedRecord = false
      start = at + this.#delimiter.length
      from = start
    }
    this.#incompleteRecord = bytes.subarray(start)
    if (this.#incompleteRecord.length > this.#recordMaxBytes) this.#isSkippingOversizedRecord = true
    // Keep the last few bytes, which may be the start of a delimiter.
    if (this.#isSkippingOversizedRecord)
      this.#incompleteRecord = this.#incompleteRecord.slice(
        Math.max(0, this.#incompleteRecord.length - this.#delimiter.length + 1),
      )
  }

  #appendToIncompleteRecord(chunk: Uint8Array): Uint8Array {
    const rest = this.#incompleteRecord
    const length = rest.length + chunk.length
    const isInBuffer = rest.buffer === this.#buffer.buffer
    if (!isInBuffer || this.#bufferUsed + chunk.length > this.#buffer.length) {
      this.#buffer = new Uint8Array(rest.length > chunk.length ? 2 * length : length)
      this.#buffer.set(rest)
      this.#bufferUsed = rest.length
    }
    // Append instead of overwriting: the records already returned are views of this buffer.
    this.#buffer.set(chunk, this.#bufferUsed)
    this.#bufferUsed += chunk.length
    return this.#buffer.subarray(this.#bufferUsed - length, this.#bufferUsed)
  }

  /** Returns the record after the last delimiter: undefined if there is none, null if it is too long. */
  end(): Uint8Array | null | undefined {
    const rest = this.#incompleteRecord
    const isSkipping = this.#isSkippingOversizedRecord
    this.#incompleteRecord = new Uint8Array(0)
    this.#isSkippingOversizedRecord = false
    if (isSkipping) return null
    return rest.length === 0 ? undefined : rest
  }
}

export function splitKey(
  record: Uint8Array,
  separator: Uint8Array,
): { key: Uint8Array; value: Uint8Array } | null {
  const at = Buffer.from(record.buffer, record.byteOffset, record.byteLength).indexOf(separator)
  if (at < 0) return null
  return { key: record.subarray(0, at), value: record.subarray(at + separator.length) }
}
