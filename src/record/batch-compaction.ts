// Removes records from a batch for compaction. The remaining records keep their bytes, offsets and timestamps. The batch keeps
// its range of offsets, its leader epoch and its producer, so it still fits into the log.
import { compressBatch } from './batch-compression.ts'
import {
  attributesOf,
  compressionOf,
  HEADER_BYTES,
  isLogAppendTime,
  updateCrc,
  withCompression,
  writeAttributes,
  writeBatchSize,
  writeMaxTimestamp,
  writeRecordsCount,
} from './batch-format.ts'
import type { ReadRecordsOptions } from './batch-reader.ts'
import { RecordCursor } from './record-cursor.ts'

interface KeptRecords {
  /** The byte ranges of the kept records, as flattened pairs of start and end. */
  readonly ranges: number[]
  readonly sizeBytes: number
  readonly recordsCount: number
  readonly maxTimestampMs: number
}

/**
 * Returns the batch itself if `keeps` accepts all records, null if it accepts none, else a new batch, which is compressed if the
 * original was. `batch` must be exactly one batch, with a verified checksum.
 */
export function filterRecords(
  batch: Uint8Array,
  options: ReadRecordsOptions & { readonly keeps: (record: RecordCursor) => boolean },
): Uint8Array | null {
  const { cpu, decompressed } = options
  const cursor = new RecordCursor(batch, decompressed)
  const kept = selectRecords(cursor, options.keeps)
  if (kept.recordsCount === cursor.recordsCount) return batch
  if (kept.recordsCount === 0) return null
  const { ranges } = kept
  const copy = new Uint8Array(HEADER_BYTES + kept.sizeBytes)
  copy.set(batch.subarray(0, HEADER_BYTES))
  let at = HEADER_BYTES
  for (let i = 0; i < ranges.length; i += 2) {
    copy.set(cursor.bytes.subarray(ranges[i], ranges[i + 1]), at)
    at += ranges[i + 1]! - ranges[i]!
  }
  writeAttributes(copy, 0, withCompression(attributesOf(batch, 0), 'none'))
  writeBatchSize(copy, 0, copy.length)
  writeRecordsCount(copy, 0, kept.recordsCount)
  // Timestamp lookups expect some record to have the batch's max timestamp. With LogAppendTime, all records have it.
  if (!isLogAppendTime(batch, 0)) writeMaxTimestamp(copy, 0, kept.maxTimestampMs)
  updateCrc(copy, cpu)
  const compression = compressionOf(batch, 0)
  if (compression === 'none') return copy
  // Fall back to gzip if this process cannot compress with the batch's codec (zstd); gzip comes closest in size.
  return compressBatch(copy, cpu.codec(compression).compress === null ? 'gzip' : compression, cpu)
}

function selectRecords(cursor: RecordCursor, keeps: (record: RecordCursor) => boolean): KeptRecords {
  const ranges: number[] = []
  let sizeBytes = 0
  let recordsCount = 0
  let maxTimestampMs = -1
  while (cursor.next()) {
    if (!keeps(cursor)) continue
    const { recordPosition, recordEnd } = cursor
    if (ranges.at(-1) === recordPosition) ranges[ranges.length - 1] = recordEnd
    else ranges.push(recordPosition, recordEnd)
    sizeBytes += recordEnd - recordPosition
    recordsCount++
    maxTimestampMs = Math.max(maxTimestampMs, cursor.timestampMs)
  }
  return { ranges, sizeBytes, recordsCount, maxTimestampMs }
}
