// A record that `run` has taken and not finished.
import type { ConsumerRecord } from '../common/records.ts'
import type { Work } from './held-partition.ts'

/** About the memory of the objects around the bytes of a record. */
const RECORD_OVERHEAD_BYTES = 512

export interface Job extends Work<ConsumerRecord | null> {
  /** null once it is evicted: the job keeps its place in line, and the record is fetched again when its turn comes. */
  value: ConsumerRecord | null
  /** The hash of the key; null: it waits for no other. Keys with one hash only lose some concurrency. */
  readonly lane: number | null
  /** The number of the running or the next attempt, from 1. */
  attempt: number
  /** The size of the job's own copy of the record; 0 without one. */
  bytes: number
  /** Whether a retry has held it up: its own, or that of a record before it. It stays set until the job ends. */
  isDelayed: boolean
}

/** A slow record must not hold its whole fetched message in memory while the reader moves on. */
export function copyRecord(record: ConsumerRecord): ConsumerRecord {
  const headers = record.headers.map(({ key, value }) => ({ key, value: copied(value) }))
  return { ...record, key: copied(record.key), value: copied(record.value), headers }
}

/** A Buffer stays a Buffer; its own `slice` would not copy. */
function copied(bytes: Uint8Array | null): Uint8Array | null {
  return bytes === null ? null : Uint8Array.prototype.slice.call(bytes)
}

export function recordBytes({ key, value, headers }: ConsumerRecord): number {
  const headersBytes = headers.reduce(
    (sum, header) => sum + header.key.length + (header.value?.length ?? 0),
    0,
  )
  return RECORD_OVERHEAD_BYTES + (key?.length ?? 0) + (value?.length ?? 0) + headersBytes
}
