// Iterates over record batches and decodes their records.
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
  recordsCountOf,
} from './batch-format.ts'
import { RecordCursor } from './record-cursor.ts'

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
