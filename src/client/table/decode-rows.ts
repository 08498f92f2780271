import { toByteString } from '../../base/byte-string.ts'
import { toVltavaError, type VltavaError } from '../../model/errors.ts'
import type { ConsumerRecord } from '../common/records.ts'
import type { ResolvedTableOptions } from './table-options.ts'
import { ROW_OVERHEAD_BYTES, type Row } from './table-rows.ts'
import type { Decoded, TableSource } from './table-source.ts'

/**
 * Decodes records into the rows of a table, and leaves out records without a key. A tombstone is not decoded, so it can delete a key that
 * the codec refuses.
 */
export async function decodeRows(
  records: readonly ConsumerRecord[],
  source: TableSource,
  { onDecodeError }: ResolvedTableOptions,
): Promise<Row[]> {
  const rows: Row[] = []
  for (const record of records) {
    const { key, value, partition, offset, leaderEpoch, timestampMs } = record
    if (key === null) continue
    let decoded: Decoded | null = null
    let error: VltavaError | null = null
    try {
      // A codec may return a view of its input, which would keep the whole fetch response in memory.
      const decoding =
        value && source.decode({ ...record, key: new Uint8Array(key), value: new Uint8Array(value) })
      decoded = decoding !== null && 'then' in decoding ? await decoding : decoding
    } catch (thrown) {
      const failure = toVltavaError(thrown)
      if (failure.code !== 'DECODE_FAILED') throw failure
      if (onDecodeError === null) error = failure
      else await onDecodeError(failure, record)
    }
    const sizeBytes = ROW_OVERHEAD_BYTES + key.length + (value?.length ?? 0)
    rows.push({
      id: toByteString(key),
      key: decoded?.key,
      value: decoded?.value ?? undefined,
      partition,
      offset,
      leaderEpoch,
      timestampMs,
      sizeBytes,
      error,
    })
  }
  return rows
}
