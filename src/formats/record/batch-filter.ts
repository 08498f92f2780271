// Makes a batch with only some of the records of another. The remaining records keep their bytes, offsets and timestamps.
//
// Compaction uses `filterRecords`. Its result keeps the range of offsets, the leader epoch and the producer, so it still fits into the log.
//
// Readers that want only certain keys get a cut: an uncompressed batch with only those records. (It has nothing to do with the cut of a
// backup.) A cut shares no memory with its source, names no producer, and has no valid checksum until it is sent.

import { concatBytes, toByteString } from '../../base/bytes.ts'
import type { ChecksumsAndCodecs } from '../../base/cpu.ts'
import type { Offset } from '../../model/ids.ts'
import { LOOKUP_KEY_MAX_BYTES } from '../../model/keys.ts'
import { compressBatch, decompressRecords } from './batch-compression.ts'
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
import { type ReadRecordsOptions, RecordCursor } from './batch-reader.ts'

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
  fitHeaderToRecords(copy, kept.recordsCount)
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

const NO_PRODUCER = { producerId: -1, producerEpoch: -1, baseSequence: -1, isTransactional: false } as const

interface BatchCuts<Group> {
  readonly cuts: ReadonlyMap<Group, Uint8Array>
  /** The size of the batch after decompression. */
  readonly openedBytes: number
}

/**
 * Sorts the records of a batch into groups by their keys, and makes one cut for each group. The batch is decompressed only once.
 * @param groupOf gets a record's key as a `toByteString`, and returns its group; undefined leaves the record out. Records without a key, or
 * with one above LOOKUP_KEY_MAX_BYTES, are always left out.
 * @throws VltavaError INVALID_RECORD, MESSAGE_TOO_LARGE
 */
export function cutByKey<Group>(
  batch: Uint8Array,
  groupOf: (key: string, offset: Offset) => Group | undefined,
  cpu: ChecksumsAndCodecs,
): BatchCuts<Group> {
  const cursor = new RecordCursor(batch, decompressRecords(batch, cpu))
  const recordsByGroup = new Map<Group, Uint8Array[]>()
  while (cursor.next()) {
    if (cursor.keyBytes < 0 || cursor.keyBytes > LOOKUP_KEY_MAX_BYTES) continue
    const group = groupOf(toByteString(cursor.key()!), cursor.offset)
    if (group === undefined) continue
    const records = recordsByGroup.get(group)
    if (records === undefined) recordsByGroup.set(group, [currentRecord(cursor)])
    else records.push(currentRecord(cursor))
  }
  const cuts = new Map<Group, Uint8Array>()
  for (const [group, records] of recordsByGroup) cuts.set(group, buildCut(batch, records))
  return { cuts, openedBytes: Math.max(batch.length, cursor.bytes.length) }
}

/** Joins disjoint cuts of one batch. Returns a single cut uncopied. */
export function mergeCuts(cuts: readonly Uint8Array[]): Uint8Array {
  if (cuts.length === 1) return cuts[0]!
  const records: { readonly offset: Offset; readonly bytes: Uint8Array }[] = []
  for (const cut of cuts) {
    const cursor = new RecordCursor(cut)
    while (cursor.next()) records.push({ offset: cursor.offset, bytes: currentRecord(cursor) })
  }
  records.sort((a, b) => a.offset - b.offset)
  return buildCut(
    cuts[0]!,
    records.map(({ bytes }) => bytes),
  )
}

function currentRecord({ bytes, recordPosition, recordEnd }: RecordCursor): Uint8Array {
  return bytes.subarray(recordPosition, recordEnd)
}

function buildCut(source: Uint8Array, records: readonly Uint8Array[]): Uint8Array {
  const cut = withRecords(source, records, records.length)
  writeProducerFields(cut, 0, NO_PRODUCER)
  return cut
}

/** A copy of the batch's header, followed by these uncompressed records. Each part may hold several. */
export function withRecords(
  batch: Uint8Array,
  parts: readonly Uint8Array[],
  recordsCount: number,
): Uint8Array {
  // Copied, because concatBytes returns a single part as it is.
  const header = new Uint8Array(batch.subarray(0, HEADER_BYTES))
  return fitHeaderToRecords(concatBytes([header, ...parts]), recordsCount)
}

/** Turns a batch header and uncompressed records into a batch, in place. It keeps its range of offsets, and its stale CRC. */
export function fitHeaderToRecords(bytes: Uint8Array, recordsCount: number): Uint8Array {
  writeAttributes(bytes, 0, withCompression(attributesOf(bytes, 0), 'none'))
  writeBatchSize(bytes, 0, bytes.length)
  writeRecordsCount(bytes, 0, recordsCount)
  return bytes
}
