// Validates received record batches, on leaders, followers and consumers. CORRUPT_MESSAGE means that the bytes were corrupted in
// transit or on disk; another replica may have them intact. INVALID_RECORD means intact bytes with invalid content.
import type { ChecksumsAndCodecs } from '../../base/cpu.ts'
import { type ErrorName, VltavaError } from '../../model/errors.ts'
import { BATCH_ABSOLUTE_MAX_BYTES, COMPRESSED_BATCHES_MAX } from '../../model/limits.ts'
import { DECOMPRESSED_MAX_BYTES, decompressRecords } from './batch-compression.ts'
import {
  ATTRIBUTES_POSITION,
  attributesOf,
  baseOffsetOf,
  baseSequenceOf,
  baseTimestampOf,
  batchSizeOf,
  compressionOf,
  crcOf,
  hasDeleteHorizon,
  isControl,
  isLogAppendTime,
  isTransactional,
  lastOffsetDeltaOf,
  leaderEpochOf,
  MAGIC,
  magicOf,
  maxTimestampOf,
  nextOffsetOf,
  producerEpochOf,
  producerIdOf,
  RESERVED_ATTRIBUTES_MASK,
  recordsCountOf,
  updateCrc,
  writeMaxTimestamp,
} from './batch-format.ts'
import { checkFraming } from './batch-reader.ts'
import { NO_SEQUENCE } from './batch-sequence.ts'
import { isEmptyBatch } from './empty-batch.ts'
import { RecordCursor } from './record-cursor.ts'
import { checkRecordRules, type RecordRules, withMalformedRecord } from './record-rules.ts'

type BatchOrigin = 'producer' | 'log'

export interface BatchValidationOptions {
  readonly cpu: ChecksumsAndCodecs
  /** The size limit, header included: the topic's max.message.bytes, or the absolute limit for replicated batches. */
  readonly maxBytes: number
  /**
   * `producer`: from a client, which must leave the base offset 0 and may set no attribute but the compression and the
   * transactional bit. `log`: from a replica's log, with offset and leader epoch assigned.
   */
  readonly origin: BatchOrigin
}

/**
 * Validates the framing, checksum and header of the batch at `position`, and returns its size, header included.
 * `deepValidateRecords` validates the records.
 * @throws VltavaError CORRUPT_MESSAGE, INVALID_RECORD, MESSAGE_TOO_LARGE
 */
export function validateBatch(bytes: Uint8Array, position: number, options: BatchValidationOptions): number {
  const { cpu, maxBytes, origin } = options
  const sizeBytes = checkFraming(bytes, position)
  if (sizeBytes > maxBytes) {
    throw batchError(
      'MESSAGE_TOO_LARGE',
      position,
      maxBytes < BATCH_ABSOLUTE_MAX_BYTES
        ? `has ${sizeBytes} bytes; max.message.bytes allows ${maxBytes}. Send smaller batches or raise the setting`
        : `has ${sizeBytes} bytes; Vltava stores at most ${maxBytes}, however high max.message.bytes is. Send smaller batches`,
    )
  }
  checkIntegrity(bytes, position, cpu)
  checkHeaderFields(bytes, position, origin)
  if (origin === 'producer') checkLeaderFieldsUnset(bytes, position)
  else checkLeaderFields(bytes, position)
  return sizeBytes
}

/** `validateBatch` for a batch from a log. It is separate so that a browser bundle that only reads can omit the checks for producers. */
export function validateFetchedBatch(bytes: Uint8Array, position: number, cpu: ChecksumsAndCodecs): number {
  const sizeBytes = checkFraming(bytes, position)
  if (sizeBytes > BATCH_ABSOLUTE_MAX_BYTES)
    throw batchError(
      'MESSAGE_TOO_LARGE',
      position,
      `has ${sizeBytes} bytes; at most ${BATCH_ABSOLUTE_MAX_BYTES} are allowed`,
    )
  checkIntegrity(bytes, position, cpu)
  checkHeaderFields(bytes, position, 'log')
  checkLeaderFields(bytes, position)
  return sizeBytes
}

function checkIntegrity(bytes: Uint8Array, position: number, cpu: ChecksumsAndCodecs): void {
  const magic = magicOf(bytes, position)
  if (magic !== MAGIC)
    throw batchError('CORRUPT_MESSAGE', position, `has magic ${magic}; only ${MAGIC} is known`)
  const crc = cpu.crc32c(
    bytes.subarray(position + ATTRIBUTES_POSITION, position + batchSizeOf(bytes, position)),
  )
  if (crc !== crcOf(bytes, position)) {
    throw batchError(
      'CORRUPT_MESSAGE',
      position,
      `has the CRC-32C ${hex(crcOf(bytes, position))} in its header, but its bytes give ${hex(crc)}`,
    )
  }
}

function checkHeaderFields(bytes: Uint8Array, position: number, origin: BatchOrigin): void {
  checkAttributes(bytes, position)
  checkRecordCounts(bytes, position, origin)
  checkTimestamps(bytes, position, origin)
  checkProducerFields(bytes, position, origin)
}

/**
 * Validates every record of exactly one batch: lengths, offset deltas (with gaps only in a compacted batch), timestamps, headers,
 * and that no bytes follow the last record. Returns the largest record timestamp; -1 if the batch is empty.
 */
export function deepValidateRecords(batch: Uint8Array, decompressed?: Uint8Array): number {
  const cursor = new RecordCursor(batch, decompressed)
  let maxTimestampMs = -1
  while (cursor.next()) if (cursor.timestampMs > maxTimestampMs) maxTimestampMs = cursor.timestampMs
  return maxTimestampMs
}

/**
 * Decompresses and validates the records of a stored batch: release 0.1.0 stored compressed batches without validating them.
 * @returns the records, the error if they are invalid, or undefined if the batch is not compressed.
 */
export function decompressStoredBatch(
  batch: Uint8Array,
  cpu: ChecksumsAndCodecs,
): Uint8Array | VltavaError | undefined {
  try {
    const decompressed = decompressRecords(batch, cpu)
    if (decompressed !== undefined) deepValidateRecords(batch, decompressed)
    return decompressed
  } catch (thrown) {
    if (thrown instanceof VltavaError) return thrown
    throw thrown
  }
}

/** Receives a valid batch, and its records if it is compressed, so that they need not be decompressed again. */
export type ValidBatchListener = (batch: Uint8Array, decompressed: Uint8Array | undefined) => void

interface RecordValidationOptions extends RecordRules {
  /** false skips decompression and record validation. Default true. */
  readonly checkRecords?: boolean
  readonly onValidBatch?: ValidBatchListener | undefined
}

/**
 * Validates consecutive batches and their records. A wrong max timestamp from a producer is corrected in place, as in Kafka.
 * @throws VltavaError CORRUPT_MESSAGE, INVALID_RECORD, INVALID_TIMESTAMP, MESSAGE_TOO_LARGE
 */
export function validateBatches(
  bytes: Uint8Array,
  options: BatchValidationOptions & RecordValidationOptions,
): void {
  const { cpu, checkRecords = true, needsKeys = false, timestampBounds = null } = options
  const codecs = options.origin === 'producer' ? (cpu.strict ?? cpu) : cpu
  let decompressedBytes = 0
  let decompressedCount = 0
  for (let position = 0, sizeBytes = 0; position < bytes.length; position += sizeBytes) {
    sizeBytes = validateBatch(bytes, position, options)
    if (!checkRecords) continue
    const batch = sizeBytes === bytes.length ? bytes : bytes.subarray(position, position + sizeBytes)
    const decompressed = decompressRecords(batch, codecs)
    if (decompressed !== undefined) {
      decompressedBytes += decompressed.length
      if (decompressedBytes > DECOMPRESSED_MAX_BYTES || ++decompressedCount > COMPRESSED_BATCHES_MAX)
        throw decompressionLimitError(position)
    }
    let maxTimestampMs: number
    try {
      maxTimestampMs = deepValidateRecords(batch, decompressed)
    } catch (thrown) {
      throw options.origin === 'producer' ? withMalformedRecord(thrown, batch, decompressed) : thrown
    }
    if (needsKeys || timestampBounds !== null || options.keyPartition)
      checkRecordRules(new RecordCursor(batch, decompressed), options)
    if (options.origin === 'producer') correctMaxTimestamp(batch, maxTimestampMs, cpu)
    // Copy the records: the listener may keep them, but a strict decoder overwrites its result at the next call.
    options.onValidBatch?.(batch, decompressed && new Uint8Array(decompressed))
  }
}

/** All batches of one append are decompressed without yielding, so the size limit applies to their total (SEC-14). */
function decompressionLimitError(position: number): VltavaError {
  return batchError(
    'MESSAGE_TOO_LARGE',
    position,
    `is beyond the ${COMPRESSED_BATCHES_MAX} compressed batches or ${DECOMPRESSED_MAX_BYTES} expanded bytes that a request may hold for one partition. Send fewer at once`,
  )
}

/** Too low a max timestamp hides records from lookups and lets retention delete them early; too high, it keeps them forever. */
function correctMaxTimestamp(batch: Uint8Array, maxTimestampMs: number, cpu: ChecksumsAndCodecs): void {
  if (maxTimestampOf(batch, 0) === maxTimestampMs) return
  writeMaxTimestamp(batch, 0, maxTimestampMs)
  updateCrc(batch, cpu)
}

function checkAttributes(bytes: Uint8Array, position: number): void {
  const attributes = attributesOf(bytes, position)
  if ((attributes & RESERVED_ATTRIBUTES_MASK) !== 0) {
    throw batchError('INVALID_RECORD', position, `has reserved attribute bits set: ${hex(attributes)}`)
  }
  compressionOf(bytes, position)
}

function checkRecordCounts(bytes: Uint8Array, position: number, origin: BatchOrigin): void {
  const recordsCount = recordsCountOf(bytes, position)
  const lastOffsetDelta = lastOffsetDeltaOf(bytes, position)
  // Compaction leaves empty batches in a log.
  const recordsMin = origin === 'log' ? 0 : 1
  if (recordsCount < recordsMin) {
    const what = `says it has ${recordsCount} records; ${recordsMin} or more are allowed`
    throw batchError('INVALID_RECORD', position, what)
  }
  // A compacted batch has fewer records than offsets.
  const isCompacted = origin === 'log' && lastOffsetDelta >= recordsCount
  if (lastOffsetDelta !== recordsCount - 1 && !isCompacted) {
    throw batchError(
      'INVALID_RECORD',
      position,
      `has the last offset delta ${lastOffsetDelta} with ${recordsCount} records; it must be ${recordsCount - 1}`,
    )
  }
}

function checkTimestamps(bytes: Uint8Array, position: number, origin: BatchOrigin): void {
  const baseTimestampMs = baseTimestampOf(bytes, position)
  const maxTimestampMs = maxTimestampOf(bytes, position)
  const timestampMin = isEmptyBatch(bytes, position) ? -1 : 0
  // The Go client Sarama sends -1 as the max timestamp; the leader corrects it.
  const isUnset = origin === 'producer' && maxTimestampMs === -1
  if (baseTimestampMs < timestampMin || (maxTimestampMs < timestampMin && !isUnset)) {
    throw batchError(
      'INVALID_RECORD',
      position,
      `has the base timestamp ${baseTimestampMs} and the max timestamp ${maxTimestampMs}; ${timestampMin} or more is allowed`,
    )
  }
}

function checkProducerFields(bytes: Uint8Array, position: number, origin: BatchOrigin): void {
  const producerId = producerIdOf(bytes, position)
  // Without a producer id the epoch and sequence are ignored: kafkajs sends 0, the Java client -1.
  if (producerId === -1) {
    if (!isTransactional(bytes, position)) return
    throw batchError('INVALID_RECORD', position, 'is part of a transaction, but has no producer id')
  }
  const producerEpoch = producerEpochOf(bytes, position)
  const baseSequence = baseSequenceOf(bytes, position)
  const sequenceMin = origin === 'log' && isTransactional(bytes, position) ? NO_SEQUENCE : 0
  if (producerId >= 0 && producerEpoch >= 0 && baseSequence >= sequenceMin) return
  throw batchError(
    'INVALID_RECORD',
    position,
    `has the producer id ${producerId}, the producer epoch ${producerEpoch} and the base sequence ${baseSequence}; ` +
      'all must be 0 or more, or the producer id -1',
  )
}

function checkLeaderFieldsUnset(bytes: Uint8Array, position: number): void {
  const baseOffset = baseOffsetOf(bytes, position)
  if (baseOffset !== 0) {
    throw batchError('INVALID_RECORD', position, `has the base offset ${baseOffset}; a producer leaves it 0`)
  }
  if (isControl(bytes, position)) {
    throw batchError('INVALID_RECORD', position, 'is a control batch; producers may not write those')
  }
  if (isLogAppendTime(bytes, position) || hasDeleteHorizon(bytes, position)) {
    throw batchError(
      'INVALID_RECORD',
      position,
      'sets the log append time or delete horizon; a producer may not',
    )
  }
}

/** Checks the fields that the leader has assigned. The log itself checks that the offsets are contiguous. */
function checkLeaderFields(bytes: Uint8Array, position: number): void {
  const baseOffset = baseOffsetOf(bytes, position)
  const leaderEpoch = leaderEpochOf(bytes, position)
  if (baseOffset < 0 || !Number.isSafeInteger(nextOffsetOf(bytes, position))) {
    throw batchError('CORRUPT_MESSAGE', position, `has the base offset ${baseOffset}; 0 to 2^53-1 is allowed`)
  }
  if (leaderEpoch < 0) {
    throw batchError('CORRUPT_MESSAGE', position, `has the leader epoch ${leaderEpoch}; 0 or more is allowed`)
  }
}

function batchError(code: ErrorName, position: number, what: string): VltavaError {
  return new VltavaError(code, `The record batch at position ${position} ${what}.`)
}

function hex(value: number): string {
  return `0x${value.toString(16).padStart(4, '0')}`
}
