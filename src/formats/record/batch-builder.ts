// Builds a record batch in one buffer that grows by doubling. Encoding a record without headers allocates nothing.
//
// A record is: length, attributes (one unused byte), timestamp delta, offset delta, key, value, header count, headers. The numbers are
// varints, and each key or value follows its length, which is -1 for null.
import { assert } from '../../base/assert.ts'
import type { ChecksumsAndCodecs } from '../../base/cpu.ts'
import { VltavaError } from '../../model/errors.ts'
import type { LeaderEpoch, Offset } from '../../model/ids.ts'
import { BATCH_ABSOLUTE_MAX_BYTES } from '../../model/limits.ts'
import {
  HEADER_BYTES,
  type ProducerHeaderFields,
  TRANSACTIONAL_BIT,
  updateCrc,
  VARINT_MAX_BYTES,
  VARLONG_MAX_BYTES,
  varintBytes,
  varlongBytes,
  writeBatchSize,
  writeHeaderFields,
  writeVarint,
  writeVarlong,
} from './batch-format.ts'

/** Header keys may repeat, and headers keep their order. */
export interface RecordHeader {
  readonly key: string
  readonly value: Uint8Array | null
}

export interface RecordInput {
  /** A null key differs from an empty one. */
  readonly key: Uint8Array | null
  /** null is a tombstone, which differs from an empty value. */
  readonly value: Uint8Array | null
  readonly headers?: readonly RecordHeader[] | undefined
  /** Milliseconds since 1970, 0 to 2^53-1. */
  readonly timestampMs: number
}

export interface BatchBuilderOptions {
  readonly cpu: ChecksumsAndCodecs
  /** The batch size, header included, beyond which `tryAppend` returns false; HEADER_BYTES or more. */
  readonly maxBytes: number
  /** The size limit for a batch with a single record; at least `maxBytes`, which is the default. */
  readonly singleRecordMaxBytes?: number
  /** The initial buffer size, such as the size of the previous batch. Default 1,024. */
  readonly expectedBytes?: number
  /** A buffer to reuse until the batch outgrows it; its content is overwritten. */
  readonly buffer?: Uint8Array | undefined
}

/** The producer fields default to -1, which means that the producer is not idempotent. */
export interface AssignedBatchHeaderFields extends Partial<ProducerHeaderFields> {
  /** Default 0; the leader assigns the real offset. */
  readonly baseOffset?: Offset
  /** Default -1; the leader assigns the real epoch. */
  readonly leaderEpoch?: LeaderEpoch
}

const EXPECTED_BYTES_DEFAULT = 1024

/** The zig-zag varint encoding of -1, the length of a null field. */
const NULL_LENGTH_VARINT = 1

const NO_BYTES = new Uint8Array(0)

/** Collects the records of one batch. Single use: `build` returns the builder's own buffer, not a copy. */
export class BatchBuilder {
  readonly #cpu: ChecksumsAndCodecs
  readonly #maxBytes: number
  readonly #singleRecordMaxBytes: number
  readonly #expectedBytes: number
  readonly #encodedHeaderKeys: Uint8Array[] = []
  #bytes: Uint8Array
  #position = HEADER_BYTES
  #recordsCount = 0
  #baseTimestampMs = 0
  #maxTimestampMs = 0
  #isBuilt = false

  constructor(options: BatchBuilderOptions) {
    const { cpu, maxBytes, singleRecordMaxBytes = maxBytes, expectedBytes = EXPECTED_BYTES_DEFAULT } = options
    assert(maxBytes >= HEADER_BYTES, 'maxBytes must not be below the size of a batch header')
    assert(singleRecordMaxBytes >= maxBytes, 'singleRecordMaxBytes must not be below maxBytes')
    this.#cpu = cpu
    this.#bytes = options.buffer ?? NO_BYTES
    this.#maxBytes = maxBytes
    this.#singleRecordMaxBytes = singleRecordMaxBytes
    this.#expectedBytes = Math.min(Math.max(expectedBytes, HEADER_BYTES), maxBytes)
  }

  get recordsCount(): number {
    return this.#recordsCount
  }

  /** Includes the batch header. */
  get sizeBytes(): number {
    return this.#position
  }

  /**
   * Appends the record if it fits into `maxBytes`; the first record only has to fit into `singleRecordMaxBytes`.
   * @returns false, with the batch unchanged, if the batch is too full.
   * @throws VltavaError RECORD_TOO_LARGE if the record fits into no batch, INVALID_ARGUMENT if the timestamp is not an integer
   * from 0 to 2^53-1.
   */
  tryAppend(record: RecordInput): boolean {
    assert(!this.#isBuilt, 'a batch builder that has built its batch takes no more records')
    const { key, value, headers, timestampMs } = record
    if (!(timestampMs >= 0 && Number.isSafeInteger(timestampMs))) throw invalidTimestampError(timestampMs)
    const offsetDelta = this.#recordsCount
    const timestampDelta = offsetDelta === 0 ? 0 : timestampMs - this.#baseTimestampMs
    const hasHeaders = headers !== undefined && headers.length > 0
    const bodyBytes =
      1 +
      varlongBytes(timestampDelta) +
      varintBytes(offsetDelta) +
      encodedFieldSizeBytes(key) +
      encodedFieldSizeBytes(value) +
      (hasHeaders ? this.#encodeHeaderKeys(headers) : 1)
    const end = this.#position + varintBytes(bodyBytes) + bodyBytes
    if (end > this.#maxBytes && !this.#allowsOversizeRecord(end)) return false
    if (end > this.#bytes.length) this.#grow(end)

    const bytes = this.#bytes
    let position = writeVarint(bytes, this.#position, bodyBytes)
    bytes[position++] = 0
    position = writeVarlong(bytes, position, timestampDelta)
    position = writeVarint(bytes, position, offsetDelta)
    position = writeField(bytes, position, key)
    position = writeField(bytes, position, value)
    if (hasHeaders) position = this.#writeHeaders(position, headers)
    else bytes[position++] = 0
    assert(position === end, 'the size of a record was computed wrong')

    if (offsetDelta === 0) this.#baseTimestampMs = timestampMs
    if (timestampMs > this.#maxTimestampMs) this.#maxTimestampMs = timestampMs
    this.#position = end
    this.#recordsCount = offsetDelta + 1
    return true
  }

  /** Writes the header and the CRC. The batch must have at least one record. */
  build(fields: AssignedBatchHeaderFields = {}): Uint8Array {
    assert(!this.#isBuilt, 'a batch builder builds one batch')
    assert(this.#recordsCount > 0, 'a record batch has at least one record')
    this.#isBuilt = true
    const batch = this.#bytes.subarray(0, this.#position)
    writeHeaderFields(batch, 0, {
      baseOffset: fields.baseOffset ?? 0,
      leaderEpoch: fields.leaderEpoch ?? -1,
      attributes: fields.isTransactional ? TRANSACTIONAL_BIT : 0,
      lastOffsetDelta: this.#recordsCount - 1,
      baseTimestampMs: this.#baseTimestampMs,
      maxTimestampMs: this.#maxTimestampMs,
      producerId: fields.producerId ?? -1,
      producerEpoch: fields.producerEpoch ?? -1,
      baseSequence: fields.baseSequence ?? -1,
      recordsCount: this.#recordsCount,
    })
    writeBatchSize(batch, 0, batch.length)
    return updateCrc(batch, this.#cpu)
  }

  /** A record may exceed `maxBytes` only if it is alone in the batch, and only up to `singleRecordMaxBytes`. */
  #allowsOversizeRecord(end: number): boolean {
    const aloneBytes = HEADER_BYTES + end - this.#position
    if (aloneBytes > this.#singleRecordMaxBytes) {
      throw new VltavaError(
        'RECORD_TOO_LARGE',
        `The record makes a batch of ${aloneBytes} bytes; at most ${this.#singleRecordMaxBytes} bytes are allowed. ` +
          (this.#singleRecordMaxBytes < BATCH_ABSOLUTE_MAX_BYTES
            ? 'Make the record smaller, compress it, or raise the limit here and max.message.bytes of the topic.'
            : 'No setting allows more, with or without compression: make the record smaller.'),
      )
    }
    return this.#recordsCount === 0
  }

  #grow(end: number): void {
    const doubledBytes = Math.min(Math.max(2 * this.#bytes.length, this.#expectedBytes), this.#maxBytes)
    const grown = new Uint8Array(Math.max(end, doubledBytes))
    if (this.#recordsCount > 0) grown.set(this.#bytes)
    this.#bytes = grown
  }

  /** @returns the encoded size of all record headers, including their count. */
  #encodeHeaderKeys(headers: readonly RecordHeader[]): number {
    this.#encodedHeaderKeys.length = 0
    let bytes = varintBytes(headers.length)
    for (const { key, value } of headers) {
      const encoded = this.#cpu.encodeUtf8(key)
      this.#encodedHeaderKeys.push(encoded)
      bytes += encodedFieldSizeBytes(encoded) + encodedFieldSizeBytes(value)
    }
    return bytes
  }

  #writeHeaders(start: number, headers: readonly RecordHeader[]): number {
    let position = writeVarint(this.#bytes, start, headers.length)
    for (let i = 0; i < headers.length; i++) {
      position = writeField(this.#bytes, position, this.#encodedHeaderKeys[i]!)
      position = writeField(this.#bytes, position, headers[i]!.value)
    }
    return position
  }
}

/** An upper bound of a record's size in a batch, for memory accounting. Without headers it is at most 17 bytes too high. */
export function recordSizeBytes(record: RecordInput): number {
  const { key, value, headers } = record
  let bytes =
    VARINT_MAX_BYTES +
    1 +
    VARLONG_MAX_BYTES +
    VARINT_MAX_BYTES +
    encodedFieldSizeBytes(key) +
    encodedFieldSizeBytes(value)
  bytes += varintBytes(headers?.length ?? 0)
  if (headers === undefined) return bytes
  // UTF-8 takes at most three bytes for each UTF-16 unit.
  for (const header of headers) {
    const keyMaxBytes = 3 * header.key.length
    bytes += varintBytes(keyMaxBytes) + keyMaxBytes + encodedFieldSizeBytes(header.value)
  }
  return bytes
}

function encodedFieldSizeBytes(field: Uint8Array | null): number {
  return field === null ? 1 : varintBytes(field.length) + field.length
}

function writeField(target: Uint8Array, start: number, field: Uint8Array | null): number {
  if (field === null) {
    target[start] = NULL_LENGTH_VARINT
    return start + 1
  }
  const position = writeVarint(target, start, field.length)
  target.set(field, position)
  return position + field.length
}

function invalidTimestampError(timestampMs: number): VltavaError {
  return new VltavaError(
    'INVALID_ARGUMENT',
    `The timestamp of a record must be an integer of milliseconds from 0 to 2^53-1, got ${timestampMs}.`,
  )
}
