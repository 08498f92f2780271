// The rules that a topic sets for each produced record (Kafka: LogValidator). A refusal lists the records at fault, so that a
// client can tell them from those that only shared their batch (KIP-467).
import { VltavaError } from '../../model/errors.ts'
import { RECORD_ERRORS_MAX } from '../../model/limits.ts'
import { partitionForKey } from './key-partition.ts'
import { RecordCursor } from './record-cursor.ts'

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

/** The `cause` of an error that refuses a batch because of some of its records. */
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
export function withMalformedRecord(thrown: unknown, batch: Uint8Array, decompressed?: Uint8Array): unknown {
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
