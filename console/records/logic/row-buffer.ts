import type { ConsumerRecord } from '../../../src/client/browser.ts'
import { BUFFER_MAX_BYTES, BUFFER_ROWS_MAX } from './limits.ts'

/** Estimated object overhead per record and per header. */
const OVERHEAD_BYTES = 100

export function estimateMemoryBytes({ key, value, headers }: ConsumerRecord): number {
  let bytes = OVERHEAD_BYTES + (key?.length ?? 0) + (value?.length ?? 0)
  for (const header of headers) bytes += OVERHEAD_BYTES + header.key.length + (header.value?.length ?? 0)
  return bytes
}

/** Deep-copies a record. Fetched bytes are views that would keep the whole response buffer in memory. */
export function copyRecord(record: ConsumerRecord): ConsumerRecord {
  const copy = (bytes: Uint8Array | null): Uint8Array | null => bytes && new Uint8Array(bytes)
  const headers = record.headers.map(({ key, value }) => ({ key, value: copy(value) }))
  return { ...record, key: copy(record.key), value: copy(record.value), headers }
}

/** A buffer of the most recent rows, bounded by count and by bytes. */
export class RowBuffer {
  readonly #rows: ConsumerRecord[] = []
  #bytes = 0
  #added = 0

  /** The rows in insertion order. */
  get rows(): readonly ConsumerRecord[] {
    return [...this.#rows]
  }

  /** The total number of rows added, including evicted ones. */
  get added(): number {
    return this.#added
  }

  add(record: ConsumerRecord): void {
    this.#rows.push(record)
    this.#added++
    this.#bytes += estimateMemoryBytes(record)
    while (this.#rows.length > BUFFER_ROWS_MAX || (this.#bytes > BUFFER_MAX_BYTES && this.#rows.length > 1))
      this.#bytes -= estimateMemoryBytes(this.#rows.shift()!)
  }
}
