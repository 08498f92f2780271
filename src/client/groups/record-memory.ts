// Copies and measures the records that a consumer holds for its handlers: those that wait for a call, and those whose output waits for its
// commit.
import type { ConsumerRecord } from '../common/records.ts'
import { copyBytes } from '../consumer/consumer-batch.ts'

const RECORD_OVERHEAD_BYTES = 512

/** Copies the bytes, so that a slow record does not keep its whole fetch response in memory. */
export function copyRecord(record: ConsumerRecord): ConsumerRecord {
  const headers = record.headers.map(({ key, value }) => ({ key, value: copyNullable(value) }))
  return { ...record, key: copyNullable(record.key), value: copyNullable(record.value), headers }
}

const copyNullable = (bytes: Uint8Array | null): Uint8Array | null => bytes && copyBytes(bytes)

export function recordDataBytes({ key, value, headers }: ConsumerRecord): number {
  const bytes = (key?.length ?? 0) + (value?.length ?? 0)
  if (headers.length === 0) return bytes
  return headers.reduce((sum, header) => sum + header.key.length + (header.value?.length ?? 0), bytes)
}

export function recordMemoryBytes(record: ConsumerRecord): number {
  return RECORD_OVERHEAD_BYTES + recordDataBytes(record)
}
