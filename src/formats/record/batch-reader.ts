// Reads record batches: finds where each begins, and decodes its records, either all at once or one by one with a cursor.
//
// A record is: length, attributes (one unused byte), timestamp delta, offset delta, key, value, header count, headers. The numbers are
// zig-zag varints (the sign is in bit 0), and each key or value follows its length, which is -1 for null.

import type { ChecksumsAndCodecs } from '../../base/cpu.ts'
import { VltavaError } from '../../model/errors.ts'
import type { Offset } from '../../model/ids.ts'
import type { RecordHeader } from './batch-builder.ts'
import { decompressRecords } from './batch-compression.ts'
import {
  attributesOf,
  type BatchFields,
  baseOffsetOf,
  baseSequenceOf,
  baseTimestampOf,
  batchSizeOf,
  type CompressionType,
  compressionOf,
  crcOf,
  HEADER_BYTES,
  isControl,
  isLogAppendTime,
  isTransactional,
  LOG_OVERHEAD_BYTES,
  lastOffsetDeltaOf,
  leaderEpochOf,
  magicOf,
  maxTimestampOf,
  producerEpochOf,
  producerIdOf,
  readVarint,
  readVarlong,
  recordsCountOf,
  type VarintCursor,
} from './batch-format.ts'

/** A decoded record. Key, value and header values are views that keep the whole batch in memory. */
export interface RecordView {
  readonly offset: Offset
  readonly timestampMs: number
  readonly key: Uint8Array | null
  readonly value: Uint8Array | null
  readonly headers: readonly RecordHeader[]
}

/** All fields of a header, for tools. The hot path uses the getters of batch-format.ts. */
export interface BatchHeader extends BatchFields {
  readonly sizeBytes: number
  readonly magic: number
  readonly crc: number
  readonly compression: CompressionType
  readonly isLogAppendTime: boolean
  readonly isTransactional: boolean
  readonly isControl: boolean
}

export interface ReadRecordsOptions {
  readonly cpu: ChecksumsAndCodecs
  /** The records of a compressed batch, if the caller has already decompressed them. */
  readonly decompressed?: Uint8Array | undefined
}

/** Returns the size of the batch at `position`, header included. Throws CORRUPT_MESSAGE if the batch is incomplete. */
export function checkFraming(bytes: Uint8Array, position: number): number {
  const leftBytes = bytes.length - position
  if (leftBytes < LOG_OVERHEAD_BYTES) {
    throw new VltavaError(
      'CORRUPT_MESSAGE',
      `${leftBytes} bytes at position ${position} are no record batch; its header has ${HEADER_BYTES} bytes.`,
    )
  }
  const sizeBytes = batchSizeOf(bytes, position)
  if (sizeBytes < HEADER_BYTES || sizeBytes > leftBytes) {
    throw new VltavaError(
      'CORRUPT_MESSAGE',
      `The record batch at position ${position} says it has ${sizeBytes} bytes; ` +
        `${HEADER_BYTES} (its header) to ${leftBytes} (all there is) are possible.`,
    )
  }
  return sizeBytes
}

/** Calls `visit` for each batch, up to an incomplete one, where it throws CORRUPT_MESSAGE. Magic and CRC are not checked. */
export function forEachBatch(bytes: Uint8Array, visit: (position: number, sizeBytes: number) => void): void {
  let position = 0
  while (position < bytes.length) {
    const sizeBytes = checkFraming(bytes, position)
    visit(position, sizeBytes)
    position += sizeBytes
  }
}

/** Checks the batch length and the compression type, but not the CRC. */
export function readBatchHeader(bytes: Uint8Array, position: number): BatchHeader {
  return {
    sizeBytes: checkFraming(bytes, position),
    baseOffset: baseOffsetOf(bytes, position),
    leaderEpoch: leaderEpochOf(bytes, position),
    magic: magicOf(bytes, position),
    crc: crcOf(bytes, position),
    attributes: attributesOf(bytes, position),
    compression: compressionOf(bytes, position),
    isLogAppendTime: isLogAppendTime(bytes, position),
    isTransactional: isTransactional(bytes, position),
    isControl: isControl(bytes, position),
    lastOffsetDelta: lastOffsetDeltaOf(bytes, position),
    baseTimestampMs: baseTimestampOf(bytes, position),
    maxTimestampMs: maxTimestampOf(bytes, position),
    producerId: producerIdOf(bytes, position),
    producerEpoch: producerEpochOf(bytes, position),
    baseSequence: baseSequenceOf(bytes, position),
    recordsCount: recordsCountOf(bytes, position),
  }
}

/**
 * Calls `visitor` for each record of one batch with a reused cursor, allocating nothing per record. Does not check the CRC.
 * @param decompressed the records, if the batch is compressed.
 */
export function visitRecords(
  batch: Uint8Array,
  visitor: (record: RecordCursor) => void,
  decompressed?: Uint8Array,
): void {
  const cursor = new RecordCursor(batch, decompressed)
  while (cursor.next()) visitor(cursor)
}

/** Decodes the records of one batch. Does not check the CRC. */
export function readRecords(batch: Uint8Array, options: ReadRecordsOptions): RecordView[] {
  const { cpu, decompressed = decompressRecords(batch, cpu) } = options
  const records: RecordView[] = []
  const cursor = new RecordCursor(batch, decompressed)
  while (cursor.next()) {
    records.push({
      offset: cursor.offset,
      timestampMs: cursor.timestampMs,
      key: cursor.key(),
      value: cursor.value(),
      headers: cursor.headers(cpu),
    })
  }
  return records
}

/** One byte each for length, attributes, timestamp delta, offset delta, null key, null value and header count. */
const RECORD_MIN_BYTES = 7

type ByteViewConstructor = new (buffer: ArrayBufferLike, byteOffset: number, length: number) => Uint8Array

const NO_HEADERS: readonly RecordHeader[] = Object.freeze([])

/**
 * Points at one record of a batch; `next` advances it and validates the record's structure, without allocating. Offsets ascend by one,
 * unless compaction has removed records from the batch. All positions index into `bytes`. `key`, `value` and `headers` return views, which
 * keep the whole batch in memory.
 */
export class RecordCursor {
  /** The batch, or its decompressed records. */
  readonly bytes: Uint8Array
  readonly recordsCount: number
  offset: Offset = -1
  timestampMs = -1
  keyPosition = 0
  /** The length of the current record's key; -1 if the key is null. */
  keyBytes = -1
  valuePosition = 0
  /** The length of the current record's value; -1 if the value is null. */
  valueBytes = -1
  headersCount = 0
  /** The position of the record's length prefix. */
  recordPosition = 0
  recordEnd = 0
  #headersPosition = 0
  #emptyView: Uint8Array | null = null
  #recordIndex = -1
  #offsetDelta = -1
  readonly #lastOffsetDelta: number
  readonly #recordsEndPosition: number
  readonly #baseOffset: Offset
  readonly #baseTimestampMs: number
  /** The timestamp of every record if the batch uses log append time, else -1. */
  readonly #logAppendTimeMs: number
  readonly #varintCursor: VarintCursor
  /** The constructor for views of `bytes`, so that views of a Buffer are Buffers. */
  readonly #ByteViewConstructor: ByteViewConstructor
  readonly #buffer: ArrayBufferLike
  readonly #byteOffset: number

  /**
   * @param batch exactly one batch.
   * @param decompressed the decompressed records; required if the batch is compressed, else ignored.
   * @throws VltavaError CORRUPT_MESSAGE if `batch` is not one batch, INVALID_RECORD if the record count exceeds what the bytes
   * can hold, UNSUPPORTED_COMPRESSION_TYPE if `decompressed` is missing.
   */
  constructor(batch: Uint8Array, decompressed?: Uint8Array) {
    if (batch.length < HEADER_BYTES || batchSizeOf(batch, 0) !== batch.length) {
      throw new VltavaError('CORRUPT_MESSAGE', `The ${batch.length} bytes given are not one record batch.`)
    }
    const compression = compressionOf(batch, 0)
    if (compression !== 'none' && decompressed === undefined) {
      throw new VltavaError(
        'UNSUPPORTED_COMPRESSION_TYPE',
        `The records are compressed with ${compression}; decompress them first.`,
      )
    }
    this.bytes = compression === 'none' ? batch : decompressed!
    this.#varintCursor = { position: compression === 'none' ? HEADER_BYTES : 0, value: 0 }
    this.#recordsEndPosition = this.bytes.length
    this.#ByteViewConstructor = Reflect.get(this.bytes.constructor, Symbol.species) as ByteViewConstructor
    this.#buffer = this.bytes.buffer
    this.#byteOffset = this.bytes.byteOffset
    this.recordsCount = recordsCountOf(batch, 0)
    this.#lastOffsetDelta = lastOffsetDeltaOf(batch, 0)
    this.#baseOffset = baseOffsetOf(batch, 0)
    this.#baseTimestampMs = baseTimestampOf(batch, 0)
    this.#logAppendTimeMs = isLogAppendTime(batch, 0) ? maxTimestampOf(batch, 0) : -1
    if (this.#baseOffset < 0 || !Number.isSafeInteger(this.#baseOffset + this.#lastOffsetDelta + 1)) {
      throw new VltavaError('CORRUPT_MESSAGE', `A record batch has the base offset ${this.#baseOffset}.`)
    }
    // Validate the record count before any caller allocates memory based on it.
    const recordsBytes = this.#recordsEndPosition - this.#varintCursor.position
    if (this.recordsCount < 0 || this.recordsCount * RECORD_MIN_BYTES > recordsBytes) {
      throw new VltavaError(
        'INVALID_RECORD',
        `A record batch says it has ${this.recordsCount} records, but has ${recordsBytes} bytes of them; ` +
          `a record takes at least ${RECORD_MIN_BYTES} bytes.`,
      )
    }
  }

  /** Returns false after the last record. Throws INVALID_RECORD if a record is malformed, or bytes follow the last one. */
  next(): boolean {
    const recordIndex = this.#recordIndex + 1
    if (recordIndex >= this.recordsCount) {
      const trailingBytes = this.#recordsEndPosition - this.#varintCursor.position
      if (trailingBytes !== 0) throw this.#malformedError(`${trailingBytes} bytes follow the last record`)
      return false
    }
    this.#recordIndex = recordIndex
    if (!this.#tryReadRecordFastPath(recordIndex)) this.#readRecordSlowPath(recordIndex)
    return true
  }

  /**
   * The fast path, three times as fast as `#readRecordSlowPath`: a valid record with short varints and no offset gap.
   * `body` (the record's length), `time`, `delta`, `key` and `value` hold those varints, still in zig-zag form.
   * @returns false, with the cursor unchanged, for any other record.
   */
  #tryReadRecordFastPath(index: number): boolean {
    const bytes = this.bytes
    const start = this.#varintCursor.position
    // Each varint has one or two bytes; a third would leave bit 14 set. They are decoded in place, because a helper cannot
    // return both value and size without making every position depend on the previous value, which costs a fifth more.
    let position = start
    let body = bytes[position++]!
    if (body >= 0x80) body = (body & 0x7f) | (bytes[position++]! << 7)
    const end = position + (body >> 1)
    position++
    let time = bytes[position++]!
    if (time >= 0x80) time = (time & 0x7f) | (bytes[position++]! << 7)
    let delta = bytes[position++]!
    if (delta >= 0x80) delta = (delta & 0x7f) | (bytes[position++]! << 7)
    let key = bytes[position++]!
    if (key >= 0x80) key = (key & 0x7f) | (bytes[position++]! << 7)
    const keyPosition = position
    position += key >> 1
    let value = bytes[position++]!
    if (value >= 0x80) value = (value & 0x7f) | (bytes[position++]! << 7)
    const valuePosition = position
    position += value >> 1
    // Positions only grow, so one comparison with the end of the record bounds all fields.
    if (position >= end || end > this.#recordsEndPosition || (body | time | delta | key | value) >> 14 !== 0)
      return false
    const keyBytes = (key >> 1) ^ -(key & 1)
    const valueBytes = (value >> 1) ^ -(value & 1)
    // The slow path takes an invalid negative length, and a record whose offset delta is not its index or does not ascend.
    if (
      (body & 1) !== 0 ||
      keyBytes < -1 ||
      valueBytes < -1 ||
      delta !== index << 1 ||
      index <= this.#offsetDelta
    )
      return false
    const timestampMs =
      this.#logAppendTimeMs >= 0 ? this.#logAppendTimeMs : this.#baseTimestampMs + ((time >> 1) ^ -(time & 1))
    if (!(timestampMs >= 0 && timestampMs <= Number.MAX_SAFE_INTEGER)) return false
    this.recordPosition = start
    this.recordEnd = end
    this.timestampMs = timestampMs
    this.#offsetDelta = index
    this.offset = this.#baseOffset + index
    this.keyBytes = keyBytes
    this.keyPosition = keyPosition
    this.valueBytes = valueBytes
    this.valuePosition = valuePosition
    if (bytes[position] === 0 && position + 1 === end) {
      this.headersCount = 0
      this.#varintCursor.position = end
    } else {
      this.#varintCursor.position = position
      this.#readHeaders(end, body >> 1)
    }
    return true
  }

  #readRecordSlowPath(index: number): void {
    const read = this.#varintCursor
    this.recordPosition = read.position
    const bodyBytes = this.#readVarint(this.#recordsEndPosition, 'length')
    const end = read.position + bodyBytes
    this.recordEnd = end
    if (bodyBytes < RECORD_MIN_BYTES - 1 || end > this.#recordsEndPosition) {
      throw this.#malformedError(
        `its length is ${bodyBytes}, with ${this.#recordsEndPosition - read.position} bytes left`,
      )
    }
    // Skip the record attributes, which are unused, as in Kafka.
    read.position++
    if (!readVarlong(this.bytes, read, end)) throw this.#malformedError('its timestamp delta is malformed')
    this.timestampMs = this.#logAppendTimeMs >= 0 ? this.#logAppendTimeMs : this.#baseTimestampMs + read.value
    if (!(this.timestampMs >= 0 && Number.isSafeInteger(this.timestampMs))) {
      throw this.#malformedError(`its timestamp is ${this.timestampMs}; 0 to 2^53-1 is allowed`)
    }
    const offsetDelta = this.#readVarint(end, 'offset delta')
    if (offsetDelta !== index || offsetDelta <= this.#offsetDelta) this.#checkOffsetDelta(offsetDelta)
    this.#offsetDelta = offsetDelta
    this.offset = this.#baseOffset + offsetDelta
    this.keyBytes = this.#skipField(end, 'key')
    this.keyPosition = read.position - Math.max(0, this.keyBytes)
    this.valueBytes = this.#skipField(end, 'value')
    this.valuePosition = read.position - Math.max(0, this.valueBytes)
    this.#readHeaders(end, bodyBytes)
  }

  #readHeaders(end: number, bodyBytes: number): void {
    const read = this.#varintCursor
    this.headersCount = this.#readVarint(end, 'headers count')
    this.#headersPosition = read.position
    if (this.headersCount !== 0) this.#skipHeaders(end)
    if (read.position !== end) {
      throw this.#malformedError(
        `its length is ${bodyBytes}, but it ends ${end - read.position} bytes before`,
      )
    }
  }

  key(): Uint8Array | null {
    return this.keyBytes < 0 ? null : this.#view(this.keyPosition, this.keyBytes)
  }

  value(): Uint8Array | null {
    return this.valueBytes < 0 ? null : this.#view(this.valuePosition, this.valueBytes)
  }

  /** Like `bytes.subarray`, but without looking up the constructor, buffer and offset each time. */
  #view(position: number, length: number): Uint8Array {
    return new this.#ByteViewConstructor(this.#buffer, this.#byteOffset + position, length)
  }

  headers(cpu: ChecksumsAndCodecs): readonly RecordHeader[] {
    if (this.headersCount === 0) return NO_HEADERS
    const headers: RecordHeader[] = []
    const read: VarintCursor = { position: this.#headersPosition, value: 0 }
    for (let i = 0; i < this.headersCount; i++) {
      const key = cpu.decodeUtf8(this.#fieldAt(read)!)
      headers.push({ key, value: this.#fieldAt(read) })
    }
    return headers
  }

  /** Reads a header key or value of the current record, which `next` has already validated. */
  #fieldAt(read: VarintCursor): Uint8Array | null {
    readVarint(this.bytes, read, this.#recordsEndPosition)
    if (read.value < 0) return null
    if (read.value === 0) {
      // A view takes a hundred bytes, and a stored record can have millions of empty fields.
      this.#emptyView ??= this.#view(0, 0)
      return this.#emptyView
    }
    read.position += read.value
    return this.#view(read.position - read.value, read.value)
  }

  /** Only a batch with more offsets than records, as after compaction, may skip offsets. They must still ascend within its range. */
  #checkOffsetDelta(offsetDelta: number): void {
    if (this.#lastOffsetDelta < this.recordsCount) {
      throw this.#malformedError(`its offset delta is ${offsetDelta} instead of ${this.#recordIndex}`)
    }
    if (offsetDelta > this.#offsetDelta && offsetDelta <= this.#lastOffsetDelta) return
    throw this.#malformedError(
      `its offset delta is ${offsetDelta}; more than ${this.#offsetDelta} and up to ${this.#lastOffsetDelta} is possible`,
    )
  }

  #readVarint(end: number, fieldName: string): number {
    if (!readVarint(this.bytes, this.#varintCursor, end))
      throw this.#malformedError(`its ${fieldName} is malformed`)
    return this.#varintCursor.value
  }

  /** @returns the length of the skipped field; -1 for null. */
  #skipField(end: number, fieldName: string): number {
    if (!readVarint(this.bytes, this.#varintCursor, end))
      throw this.#malformedError(`its ${fieldName} length is malformed`)
    const fieldBytes = this.#varintCursor.value
    const leftBytes = end - this.#varintCursor.position
    if (fieldBytes < -1 || fieldBytes > leftBytes) {
      throw this.#malformedError(
        `its ${fieldName} length is ${fieldBytes}; -1 (null) to ${leftBytes} is possible`,
      )
    }
    if (fieldBytes > 0) this.#varintCursor.position += fieldBytes
    return fieldBytes
  }

  #skipHeaders(end: number): void {
    if (this.headersCount < 0) throw this.#malformedError(`its headers count is ${this.headersCount}`)
    for (let i = 0; i < this.headersCount; i++) {
      if (this.#skipField(end, 'header key') < 0) throw this.#malformedError('a header key is null')
      this.#skipField(end, 'header value')
    }
  }

  #malformedError(problem: string): VltavaError {
    return new VltavaError(
      'INVALID_RECORD',
      `Record ${this.#recordIndex} of the ${this.recordsCount} in the batch with base offset ${this.#baseOffset} ` +
        `breaks the format: ${problem}.`,
    )
  }
}
