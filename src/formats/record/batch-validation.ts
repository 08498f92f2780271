// Validates received record batches, on leaders, followers and consumers. CORRUPT_MESSAGE means that the bytes were corrupted in transit or
// on disk; another replica may have them intact. INVALID_RECORD means intact bytes with invalid content.
//
// `validateBatch` checks only the framing, checksum and header. `validateBatches` also checks the records, and the topic's rules for them.
import type { ChecksumsAndCodecs } from '../../base/cpu.ts'
import { type ErrorName, VltavaError } from '../../model/errors.ts'
import { BATCH_ABSOLUTE_MAX_BYTES, COMPRESSED_BATCHES_MAX, RECORD_ERRORS_MAX } from '../../model/limits.ts'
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
  isEmptyBatch,
  isLogAppendTime,
  isTransactional,
  lastOffsetDeltaOf,
  leaderEpochOf,
  MAGIC,
  magicOf,
  maxTimestampOf,
  NO_SEQUENCE,
  nextOffsetOf,
  producerEpochOf,
  producerIdOf,
  RESERVED_ATTRIBUTES_MASK,
  recordsCountOf,
  updateCrc,
  writeMaxTimestamp,
} from './batch-format.ts'
import { checkFraming, RecordCursor } from './batch-reader.ts'
import { partitionForKey } from './key-partition.ts'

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
  // The strict decoders also refuse what Kafka's Java client cannot read. Stored batches may be older than that rule.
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
  // This throws for an unknown compression type.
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
  // Transaction markers, and the offsets that a group coordinator writes for a transaction, have no sequence.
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

/** How far a record's timestamp may be from the leader's time `nowMs`; null means no limit. */
export interface TimestampBounds {
  readonly nowMs: number
  readonly beforeMaxMs: number | null
  readonly afterMaxMs: number | null
}

export interface KeyPartition {
  readonly partition: number
  readonly partitionsCount: number
}

/** The rules that a topic sets for each produced record (Kafka: LogValidator). */
export interface RecordRules {
  /** Whether the topic is compacted. */
  readonly needsKeys?: boolean
  readonly timestampBounds?: TimestampBounds | null
  /** With a key index: the partition to which every key must belong. Otherwise a key could have two latest values. */
  readonly keyPartition?: KeyPartition | null
}

export interface RecordError {
  /** The position of the record in its batch. */
  readonly index: number
  readonly message: string
}

/**
 * The `cause` of an error that refuses a batch because of some of its records. It lists them, so that a client can tell them from those
 * that only shared their batch (KIP-467).
 */
export class RefusedRecords {
  /** The first RECORD_ERRORS_MAX refused records. */
  readonly errors: readonly RecordError[]
  /** Whether every record breaks the same rule, so that no part of the batch would be accepted. */
  readonly isWholeBatch: boolean

  constructor(errors: readonly RecordError[], isWholeBatch: boolean) {
    this.errors = errors
    this.isWholeBatch = isWholeBatch
  }
}

export function refusedRecordsOf(thrown: unknown): RefusedRecords | null {
  return thrown instanceof VltavaError && thrown.cause instanceof RefusedRecords ? thrown.cause : null
}

const MISSING_KEY =
  'has no key; the topic is compacted (cleanup.policy), which keeps the last record of each key: give every record a key'

/**
 * Checks the well-formed records of one batch.
 * @throws VltavaError INVALID_TIMESTAMP if a timestamp is out of bounds, else INVALID_RECORD if a key is missing or misplaced.
 */
export function checkRecordRules(cursor: RecordCursor, rules: RecordRules): void {
  const { needsKeys = false, timestampBounds = null, keyPartition = null } = rules
  const errors: RecordError[] = []
  let wrongKeyCount = 0
  let outOfBoundsCount = 0
  let firstOutOfBounds: string | undefined
  for (let index = 0; cursor.next(); index++) {
    const keyProblem =
      needsKeys && cursor.keyBytes < 0
        ? MISSING_KEY
        : keyPartition && partitionProblem(cursor.key(), keyPartition)
    const problem = keyProblem ?? timestampProblem(cursor.timestampMs, timestampBounds)
    if (problem === null) continue
    const message = `Record ${index} of the batch ${problem}.`
    if (errors.length < RECORD_ERRORS_MAX) errors.push({ index, message })
    if (keyProblem !== null) wrongKeyCount++
    else if (outOfBoundsCount++ === 0) firstOutOfBounds = message
  }
  if (errors.length === 0) return
  const { recordsCount } = cursor
  const refusedCount = wrongKeyCount + outOfBoundsCount
  const total =
    refusedCount === 1 ? '' : ` In all, ${refusedCount} of its ${recordsCount} records are invalid.`
  throw new VltavaError(
    outOfBoundsCount > 0 ? 'INVALID_TIMESTAMP' : 'INVALID_RECORD',
    `${firstOutOfBounds ?? errors[0]!.message}${total}`,
    { cause: new RefusedRecords(errors, Math.max(wrongKeyCount, outOfBoundsCount) === recordsCount) },
  )
}

function partitionProblem(
  key: Uint8Array | null,
  { partition, partitionsCount }: KeyPartition,
): string | null {
  const expected = key === null ? partition : partitionForKey(key, partitionsCount)
  if (expected === partition) return null
  return (
    `has a key of partition ${expected}, but was sent to partition ${partition}; with key.index, each key stays in its murmur2 ` +
    'partition. Do not set the partition, and with librdkafka set partitioner=murmur2_random'
  )
}

function timestampProblem(timestampMs: number, bounds: TimestampBounds | null): string | null {
  if (bounds === null) return null
  const side = timestampMs < bounds.nowMs ? 'before' : 'after'
  const maxMs = side === 'before' ? bounds.beforeMaxMs : bounds.afterMaxMs
  const distanceMs = Math.abs(timestampMs - bounds.nowMs)
  if (maxMs === null || distanceMs <= maxMs) return null
  return (
    `has the timestamp ${timestampMs}, ${distanceMs} ms ${side} the leader's time; message.timestamp.${side}.max.ms allows ` +
    `${maxMs}. Correct the timestamp or the producer's clock, or raise the config`
  )
}

/**
 * Adds the record at fault to the error that a RecordCursor threw for this batch. It reads the batch again, so that valid batches
 * pay nothing for it. An error about the batch as a whole is returned as it is.
 */
function withMalformedRecord(thrown: unknown, batch: Uint8Array, decompressed?: Uint8Array): unknown {
  if (!(thrown instanceof VltavaError)) return thrown
  let index = 0
  let recordsCount = 0
  try {
    const cursor = new RecordCursor(batch, decompressed)
    recordsCount = cursor.recordsCount
    while (cursor.next()) index++
  } catch {
    // The cursor has stopped where it did the first time.
  }
  if (index === recordsCount) return thrown
  const { code, message } = thrown
  return new VltavaError(code, message, { cause: new RefusedRecords([{ index, message }], false) })
}
