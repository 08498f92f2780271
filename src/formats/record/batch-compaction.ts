// Removes records from a batch for compaction. The remaining records keep their bytes, offsets and timestamps. The batch keeps
// its range of offsets, its leader epoch and its producer, so it still fits into the log.
import type { ChecksumsAndCodecs } from '../../base/cpu.ts'
import { compressBatch } from './batch-compression.ts'
import {
  attributesOf,
  baseSequenceOf,
  compressionOf,
  HEADER_BYTES,
  isLogAppendTime,
  isTransactional,
  producerEpochOf,
  producerIdOf,
  updateCrc,
  withCompression,
  writeAttributes,
  writeBatchSize,
  writeMaxTimestamp,
  writeProducerFields,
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

/**
 * Turns a batch of a committed transaction into a plain one, which needs no marker (ADR 58). Returns a copy, or the batch itself
 * if it is not transactional.
 */
export function asNonTransactional(batch: Uint8Array, cpu: ChecksumsAndCodecs): Uint8Array {
  if (!isTransactional(batch, 0)) return batch
  const copy = new Uint8Array(batch)
  const baseSequence = baseSequenceOf(batch, 0)
  // A group coordinator's batch has no sequence, without which a plain batch cannot name a producer.
  const producerId = baseSequence < 0 ? -1 : producerIdOf(batch, 0)
  const producerEpoch = baseSequence < 0 ? -1 : producerEpochOf(batch, 0)
  writeProducerFields(copy, 0, { producerId, producerEpoch, baseSequence, isTransactional: false })
  return updateCrc(copy, cpu)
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
