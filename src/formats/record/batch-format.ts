// The layout of a record batch: Kafka's RecordBatch with magic 2, byte for byte. The integers of its header are big-endian.
//
//   position  bytes  field
//    0          8    base offset             stamped by the leader; outside the CRC
//    8          4    batch length            the bytes after this field; outside the CRC
//   12          4    partition leader epoch  stamped by the leader; outside the CRC
//   16          1    magic                   2; outside the CRC
//   17          4    CRC-32C                 of everything from the attributes to the end
//   21          2    attributes              bits 0-2 compression, 3 timestamp type, 4 transactional, 5 control,
//                                            6 delete horizon (here: erasure marker), 7-15 reserved
//   23          4    last offset delta       last offset minus base offset
//   27          8    base timestamp          ms since 1970; records hold deltas to it
//   35          8    max timestamp           ms since 1970
//   43          8    producer id             -1: not idempotent
//   51          2    producer epoch          -1: not idempotent
//   53          4    base sequence           -1: not idempotent, or written by a coordinator
//   57          4    records count
//   61               records, as one compressed block unless the compression is none
//
// The getters need a whole header at `position`: readers check the framing first (batch-reader.ts, batch-validation.ts). They combine the
// bytes by hand, because six of them take 17 ns, and the same fields with a new DataView 114 ns (Node 20).
//
// The records are made of zig-zag varints: seven bits per byte, lowest first, the sign in bit 0. A varint holds an int32 in at most 5
// bytes, a varlong an int64 in at most 10. Only safe integers are written here, which take at most 8.

import { assert } from '../../base/assert.ts'
import type { ChecksumsAndCodecs } from '../../base/cpu.ts'
import { VltavaError } from '../../model/errors.ts'
import type { LeaderEpoch, Offset } from '../../model/ids.ts'

export const HEADER_BYTES = 61
/** The base offset and batch length fields (Kafka: LOG_OVERHEAD), which suffice to find the size of a batch. */
export const LOG_OVERHEAD_BYTES = 12
export const MAGIC = 2

const BASE_OFFSET_POSITION = 0
const BATCH_LENGTH_POSITION = 8
const LEADER_EPOCH_POSITION = 12
export const MAGIC_POSITION = 16
const CRC_POSITION = 17
export const ATTRIBUTES_POSITION = 21
const LAST_OFFSET_DELTA_POSITION = 23
const BASE_TIMESTAMP_POSITION = 27
const MAX_TIMESTAMP_POSITION = 35
const PRODUCER_ID_POSITION = 43
const PRODUCER_EPOCH_POSITION = 51
const BASE_SEQUENCE_POSITION = 53
const RECORDS_COUNT_POSITION = 57

const COMPRESSION_MASK = 0x07
const LOG_APPEND_TIME_BIT = 0x08
export const TRANSACTIONAL_BIT = 0x10
const CONTROL_BIT = 0x20
export const DELETE_HORIZON_BIT = 0x40
export const RESERVED_ATTRIBUTES_MASK = 0xff80

const INT32_MAX = 2 ** 31 - 1

/** Indexed by the compression id in the attributes. */
export const COMPRESSION_TYPES = ['none', 'gzip', 'snappy', 'lz4', 'zstd'] as const
export type CompressionType = (typeof COMPRESSION_TYPES)[number]

/** All header fields except the batch length and the CRC, which are computed. */
export interface BatchFields {
  readonly baseOffset: Offset
  readonly leaderEpoch: LeaderEpoch
  readonly attributes: number
  readonly lastOffsetDelta: number
  readonly baseTimestampMs: number
  readonly maxTimestampMs: number
  readonly producerId: number
  readonly producerEpoch: number
  readonly baseSequence: number
  readonly recordsCount: number
}

function readInt16(bytes: Uint8Array, position: number): number {
  return ((bytes[position]! << 24) >> 16) | bytes[position + 1]!
}

export function readInt32(bytes: Uint8Array, position: number): number {
  return (
    (bytes[position]! << 24) |
    (bytes[position + 1]! << 16) |
    (bytes[position + 2]! << 8) |
    bytes[position + 3]!
  )
}

function readInt64(bytes: Uint8Array, position: number, fieldName: string): number {
  const value = readInt32(bytes, position) * 2 ** 32 + (readInt32(bytes, position + 4) >>> 0)
  if (Number.isSafeInteger(value)) return value
  throw new VltavaError('CORRUPT_MESSAGE', `The ${fieldName} of a record batch is beyond the range of 2^53.`)
}

function writeInt16(bytes: Uint8Array, position: number, value: number): void {
  bytes[position] = value >>> 8
  bytes[position + 1] = value
}

export function writeInt32(bytes: Uint8Array, position: number, value: number): void {
  bytes[position] = value >>> 24
  bytes[position + 1] = value >>> 16
  bytes[position + 2] = value >>> 8
  bytes[position + 3] = value
}

function writeInt64(bytes: Uint8Array, position: number, value: number): void {
  writeInt32(bytes, position, Math.floor(value / 2 ** 32))
  writeInt32(bytes, position + 4, value >>> 0)
}

/** 0 in a batch from a producer. Like all 64-bit getters, throws CORRUPT_MESSAGE for a value beyond 2^53. */
export function baseOffsetOf(bytes: Uint8Array, position: number): Offset {
  return readInt64(bytes, position + BASE_OFFSET_POSITION, 'base offset')
}

/** Bytes of the whole batch with its header. Needs only the first LOG_OVERHEAD_BYTES. */
export function batchSizeOf(bytes: Uint8Array, position: number): number {
  return LOG_OVERHEAD_BYTES + readInt32(bytes, position + BATCH_LENGTH_POSITION)
}

/** -1 until a leader has assigned its epoch to the batch. */
export function leaderEpochOf(bytes: Uint8Array, position: number): LeaderEpoch {
  return readInt32(bytes, position + LEADER_EPOCH_POSITION)
}

export function magicOf(bytes: Uint8Array, position: number): number {
  return bytes[position + MAGIC_POSITION]!
}

export function crcOf(bytes: Uint8Array, position: number): number {
  return readInt32(bytes, position + CRC_POSITION) >>> 0
}

export function writeCrc(bytes: Uint8Array, position: number, crc: number): void {
  writeInt32(bytes, position + CRC_POSITION, crc)
}

/** Recomputes the CRC of exactly one batch, and returns that batch. */
export function updateCrc(batch: Uint8Array, cpu: ChecksumsAndCodecs): Uint8Array {
  writeCrc(batch, 0, cpu.crc32c(batch.subarray(ATTRIBUTES_POSITION)))
  return batch
}

export function attributesOf(bytes: Uint8Array, position: number): number {
  return readInt16(bytes, position + ATTRIBUTES_POSITION) & 0xffff
}

/** @throws VltavaError INVALID_RECORD for the unassigned compression ids 5 to 7. */
export function compressionOf(bytes: Uint8Array, position: number): CompressionType {
  const id = bytes[position + ATTRIBUTES_POSITION + 1]! & COMPRESSION_MASK
  const type = COMPRESSION_TYPES[id]
  if (type !== undefined) return type
  throw new VltavaError(
    'INVALID_RECORD',
    `The compression type of a record batch is ${id}; 0 to ${COMPRESSION_TYPES.length - 1} (${COMPRESSION_TYPES.join(', ')}) are known.`,
  )
}

export function withCompression(attributes: number, compression: CompressionType): number {
  return (attributes & ~COMPRESSION_MASK) | COMPRESSION_TYPES.indexOf(compression)
}

/** If true, the broker set the timestamp, and all records have the max timestamp of the batch. */
export function isLogAppendTime(bytes: Uint8Array, position: number): boolean {
  return (bytes[position + ATTRIBUTES_POSITION + 1]! & LOG_APPEND_TIME_BIT) !== 0
}

/** The time that the leader gave all records of the batch; undefined if they have the producer's timestamps. */
export function logAppendTimeOf(bytes: Uint8Array, position: number): number | undefined {
  return isLogAppendTime(bytes, position) ? maxTimestampOf(bytes, position) : undefined
}

export function isTransactional(bytes: Uint8Array, position: number): boolean {
  return (bytes[position + ATTRIBUTES_POSITION + 1]! & TRANSACTIONAL_BIT) !== 0
}

/** Whether this is a control batch (such as a transaction marker), which consumers do not see. */
export function isControl(bytes: Uint8Array, position: number): boolean {
  return (bytes[position + ATTRIBUTES_POSITION + 1]! & CONTROL_BIT) !== 0
}

export function hasDeleteHorizon(bytes: Uint8Array, position: number): boolean {
  return (bytes[position + ATTRIBUTES_POSITION + 1]! & DELETE_HORIZON_BIT) !== 0
}

export function lastOffsetDeltaOf(bytes: Uint8Array, position: number): number {
  return readInt32(bytes, position + LAST_OFFSET_DELTA_POSITION)
}

/** The offset after the last record. */
export function nextOffsetOf(bytes: Uint8Array, position: number): Offset {
  return baseOffsetOf(bytes, position) + lastOffsetDeltaOf(bytes, position) + 1
}

export function baseTimestampOf(bytes: Uint8Array, position: number): number {
  return readInt64(bytes, position + BASE_TIMESTAMP_POSITION, 'base timestamp')
}

/** Milliseconds since 1970. */
export function maxTimestampOf(bytes: Uint8Array, position: number): number {
  return readInt64(bytes, position + MAX_TIMESTAMP_POSITION, 'max timestamp')
}

/** -1 when the producer is not idempotent. */
export function producerIdOf(bytes: Uint8Array, position: number): number {
  return readInt64(bytes, position + PRODUCER_ID_POSITION, 'producer id')
}

export function producerEpochOf(bytes: Uint8Array, position: number): number {
  return readInt16(bytes, position + PRODUCER_EPOCH_POSITION)
}

/** The sequence number of the first record; it wraps from 2^31-1 to 0. */
export function baseSequenceOf(bytes: Uint8Array, position: number): number {
  return readInt32(bytes, position + BASE_SEQUENCE_POSITION)
}

export function recordsCountOf(bytes: Uint8Array, position: number): number {
  return readInt32(bytes, position + RECORDS_COUNT_POSITION)
}

/** The CRC does not cover these two fields, so it stays valid. */
export function writeBaseOffsetAndEpoch(
  bytes: Uint8Array,
  position: number,
  fields: { readonly baseOffset: Offset; readonly leaderEpoch: LeaderEpoch },
): void {
  const { baseOffset, leaderEpoch } = fields
  assert(Number.isSafeInteger(baseOffset) && baseOffset >= 0, 'a base offset is a safe integer from 0')
  assert(isBetween(leaderEpoch, -1, INT32_MAX), 'a leader epoch is an int32 from -1')
  writeInt64(bytes, position + BASE_OFFSET_POSITION, baseOffset)
  writeInt32(bytes, position + LEADER_EPOCH_POSITION, leaderEpoch)
}

/** Leaves the transactional bit as it is unless `isTransactional` is given. The caller must recompute the CRC. */
export function writeProducerFields(
  bytes: Uint8Array,
  position: number,
  producer: ProducerHeaderFields,
): void {
  const { producerId, producerEpoch, baseSequence } = producer
  assert(Number.isSafeInteger(producerId) && producerId >= -1, 'a producer id is a safe integer from -1')
  assert(isBetween(producerEpoch, -1, PRODUCER_EPOCH_MAX), 'a producer epoch is an int16 from -1')
  assert(isBetween(baseSequence, -1, INT32_MAX), 'a base sequence is an int32 from -1')
  writeInt64(bytes, position + PRODUCER_ID_POSITION, producerId)
  writeInt16(bytes, position + PRODUCER_EPOCH_POSITION, producerEpoch)
  writeInt32(bytes, position + BASE_SEQUENCE_POSITION, baseSequence)
  if (producer.isTransactional === undefined) return
  const others = attributesOf(bytes, position) & ~TRANSACTIONAL_BIT
  writeAttributes(bytes, position, producer.isTransactional ? others | TRANSACTIONAL_BIT : others)
}

/** The caller must recompute the CRC. */
export function writeAttributes(bytes: Uint8Array, position: number, attributes: number): void {
  writeInt16(bytes, position + ATTRIBUTES_POSITION, attributes)
}

/** @param sizeBytes the size of the whole batch, header included. */
export function writeBatchSize(bytes: Uint8Array, position: number, sizeBytes: number): void {
  writeInt32(bytes, position + BATCH_LENGTH_POSITION, sizeBytes - LOG_OVERHEAD_BYTES)
}

/** The caller must recompute the CRC. */
export function writeLastOffsetDelta(bytes: Uint8Array, position: number, lastOffsetDelta: number): void {
  writeInt32(bytes, position + LAST_OFFSET_DELTA_POSITION, lastOffsetDelta)
}

/** The caller must recompute the CRC. */
export function writeRecordsCount(bytes: Uint8Array, position: number, recordsCount: number): void {
  writeInt32(bytes, position + RECORDS_COUNT_POSITION, recordsCount)
}

/** The caller must recompute the CRC. */
export function writeMaxTimestamp(bytes: Uint8Array, position: number, maxTimestampMs: number): void {
  writeInt64(bytes, position + MAX_TIMESTAMP_POSITION, maxTimestampMs)
}

/**
 * Gives all records of consecutive valid batches this timestamp, in place. As in Kafka, the base timestamp and the records' deltas
 * remain those of the producer, and readers ignore them.
 */
export function stampLogAppendTime(bytes: Uint8Array, timestampMs: number, cpu: ChecksumsAndCodecs): void {
  for (let at = 0; at < bytes.length; at += batchSizeOf(bytes, at)) {
    writeAttributes(bytes, at, attributesOf(bytes, at) | LOG_APPEND_TIME_BIT)
    writeMaxTimestamp(bytes, at, timestampMs)
    updateCrc(bytes.subarray(at, at + batchSizeOf(bytes, at)), cpu)
  }
}

/** Whether no record of the batch has a timestamp, which Kafka's producers express as -1. librdkafka's max timestamp is then 0. */
export function hasNoTimestamps(bytes: Uint8Array, position: number): boolean {
  return baseTimestampOf(bytes, position) === -1 && maxTimestampOf(bytes, position) <= 0
}

/** Sets the timestamp of one batch that has none, in place. A damaged batch stays as it is, so that validation refuses it. */
export function fillTimestamps(batch: Uint8Array, timestampMs: number, cpu: ChecksumsAndCodecs): void {
  if (cpu.crc32c(batch.subarray(ATTRIBUTES_POSITION)) !== crcOf(batch, 0)) return
  writeInt64(batch, BASE_TIMESTAMP_POSITION, timestampMs)
  writeMaxTimestamp(batch, 0, timestampMs)
  updateCrc(batch, cpu)
}

export function writeHeaderFields(bytes: Uint8Array, position: number, fields: BatchFields): void {
  writeBaseOffsetAndEpoch(bytes, position, fields)
  bytes[position + MAGIC_POSITION] = MAGIC
  writeAttributes(bytes, position, fields.attributes)
  writeInt32(bytes, position + LAST_OFFSET_DELTA_POSITION, fields.lastOffsetDelta)
  writeInt64(bytes, position + BASE_TIMESTAMP_POSITION, fields.baseTimestampMs)
  writeInt64(bytes, position + MAX_TIMESTAMP_POSITION, fields.maxTimestampMs)
  writeProducerFields(bytes, position, fields)
  writeInt32(bytes, position + RECORDS_COUNT_POSITION, fields.recordsCount)
}

function isBetween(value: number, min: number, max: number): boolean {
  return Number.isInteger(value) && value >= min && value <= max
}

export interface ProducerHeaderFields {
  readonly producerId: number
  readonly producerEpoch: number
  readonly baseSequence: number
  readonly isTransactional?: boolean | undefined
}

/** The producer id, epoch and sequence by which a leader deduplicates the batches of an idempotent producer. */
export interface BatchSequence extends ProducerHeaderFields {
  /** The number of records that the producer sent in the batch. Compaction does not change it. */
  readonly count: number
}

/** The base sequence of a transaction marker, and of the offsets that a group coordinator writes for a transaction. */
export const NO_SEQUENCE = -1

/** A producer epoch is an int16. */
export const PRODUCER_EPOCH_MAX = 2 ** 15 - 1

/** Sequence numbers count the records of one producer epoch in one partition. After 2^31-1 comes 0. */
export function sequenceAfter(sequence: number, count: number): number {
  return (sequence + count) % 2 ** 31
}

export function sequenceOf(bytes: Uint8Array, position: number): BatchSequence | null {
  const producerId = producerIdOf(bytes, position)
  if (producerId < 0) return null
  return {
    producerId,
    producerEpoch: producerEpochOf(bytes, position),
    baseSequence: baseSequenceOf(bytes, position),
    count: lastOffsetDeltaOf(bytes, position) + 1,
  }
}

export function isEmptyBatch(bytes: Uint8Array, position: number): boolean {
  return recordsCountOf(bytes, position) === 0
}

/**
 * An erasure marker is a tombstone that makes every replica remove the earlier records of its key. No release has accepted the attribute
 * "delete horizon" from a producer or set it for another purpose, so neither an old nor a copied record can pass for a marker.
 */
export function isErasureMarker(bytes: Uint8Array, position: number): boolean {
  return hasDeleteHorizon(bytes, position)
}

/**
 * After an epoch bump, an idempotent producer resends its unacknowledged batches as such copies, with sequences from 0. It never changes a
 * batch in place: an earlier send may still be queued on a connection, which would then send a mix of old and new bytes.
 */
export function withProducer(
  batch: Uint8Array,
  options: ProducerHeaderFields & { readonly cpu: ChecksumsAndCodecs },
): Uint8Array {
  // Not slice(): Buffer's slice returns a view, not a copy.
  const copy = new Uint8Array(batch)
  writeProducerFields(copy, 0, options)
  return updateCrc(copy, options.cpu)
}

/** The last value read and the position after it. Reads reuse the object to avoid allocation. */
export interface VarintCursor {
  position: number
  value: number
}

export const VARINT_MAX_BYTES = 5
export const VARLONG_MAX_BYTES = 10

// The functions for varints are kept small, with rare cases split out: beyond a bytecode budget V8 stops inlining them into
// `BatchBuilder.tryAppend`, which costs 10 ns per record (Node 20).

export function varintBytes(value: number): number {
  const zigZag = (value << 1) ^ (value >> 31)
  // Seven bits a byte: (352 - 9 * leading zeros) / 64 is ceil(bits / 7) for 1 to 32 bits.
  return (352 - 9 * Math.clz32(zigZag | 1)) >> 6
}

export function varlongBytes(value: number): number {
  return value === (value | 0) ? varintBytes(value) : over32BitVarlongSize(value)
}

function over32BitVarlongSize(value: number): number {
  // The first byte holds the sign and six bits; each further byte holds seven.
  let rest = Math.floor((value < 0 ? -value - 1 : value) / 64)
  let bytes = 1
  while (rest > 0) {
    rest = Math.floor(rest / 128)
    bytes++
  }
  return bytes
}

/** Writes an int32 and returns the position after it. */
export function writeVarint(target: Uint8Array, position: number, value: number): number {
  const zigZag = (value << 1) ^ (value >> 31)
  if (zigZag >>> 7 !== 0) return writeMultiByteVarint(target, position, zigZag)
  target[position] = zigZag
  return position + 1
}

function writeMultiByteVarint(target: Uint8Array, start: number, zigZag: number): number {
  let position = start
  let rest = zigZag
  while (rest >>> 7 !== 0) {
    target[position++] = rest | 0x80
    rest >>>= 7
  }
  target[position++] = rest
  return position
}

/** Writes a safe integer and returns the position after it. */
export function writeVarlong(target: Uint8Array, position: number, value: number): number {
  return value === (value | 0)
    ? writeVarint(target, position, value)
    : writeOver32BitVarlong(target, position, value)
}

function writeOver32BitVarlong(target: Uint8Array, start: number, value: number): number {
  let position = start
  const magnitude = value < 0 ? -value - 1 : value
  let rest = Math.floor(magnitude / 64)
  let byte = ((magnitude % 64) << 1) | (value < 0 ? 1 : 0)
  while (rest > 0) {
    target[position++] = byte | 0x80
    byte = rest % 128
    rest = Math.floor(rest / 128)
  }
  target[position++] = byte
  return position
}

/** Reads an int32 and advances the cursor. Returns false, with the cursor unchanged, if it overruns `end` or 32 bits. */
export function readVarint(bytes: Uint8Array, cursor: VarintCursor, end: number): boolean {
  let position = cursor.position
  let zigZag = 0
  for (let shift = 0; shift < 35; shift += 7) {
    if (position >= end) return false
    const byte = bytes[position++]!
    // The fifth byte may hold only bits 28 to 31.
    if (shift === 28 && byte > 0x0f) return false
    zigZag |= (byte & 0x7f) << shift
    if (byte < 0x80) {
      cursor.position = position
      cursor.value = (zigZag >>> 1) ^ -(zigZag & 1)
      return true
    }
  }
  return false
}

/** Like `readVarint`, for an int64. Returns false if the value overruns `end` or 10 bytes, or is not a safe integer. */
export function readVarlong(bytes: Uint8Array, cursor: VarintCursor, end: number): boolean {
  let position = cursor.position
  if (position >= end) return false
  let byte = bytes[position++]!
  const negative = (byte & 1) === 1
  let magnitude = (byte & 0x7f) >>> 1
  let weight = 64
  while (byte >= 0x80) {
    if (position >= end || position - cursor.position >= VARLONG_MAX_BYTES) return false
    byte = bytes[position++]!
    // A sum above 2^53 may be rounded, but stays unsafe, so the isSafeInteger check below rejects it.
    magnitude += (byte & 0x7f) * weight
    weight *= 128
  }
  const value = negative ? -magnitude - 1 : magnitude
  if (!Number.isSafeInteger(value)) return false
  cursor.position = position
  cursor.value = value
  return true
}
