// The records of the timer topic as the leader stores them (docs/reference/storage-format.md).
//   key:   the target's topic id (22 characters), then the timer id. So compaction keeps the latest record of each timer.
//   value: version (1 byte), due time (6), target partition or -1 (4), length of the target's key or -1 (4), whether there is a
//          value (1), the key, the value. A null value ends the timer: it was cancelled, published or dropped.
//          A schedule has version 1, and before the key: `doneUntilMs` (6), the length of its definition (4), the definition.
//          A delayed job with an id has version 2, and before the key: `freeBelow` (6), its state (1).
//
// A timer's *target* is the topic to which it is published. A *schedule* is a timer that recurs, by a cron pattern or an interval.
import { concatBytes } from '../../base/bytes.ts'
import type { ChecksumsAndCodecs } from '../../base/cpu.ts'
import { BatchBuilder, type RecordHeader, type RecordInput } from '../../formats/record/batch-builder.ts'
import { type ProducerHeaderFields, readInt32, writeInt32 } from '../../formats/record/batch-format.ts'
import type { RecordCursor } from '../../formats/record/batch-reader.ts'
import { VltavaError } from '../../model/errors.ts'
import type { ClusterId, MetadataOffset, Offset, PartitionIndex } from '../../model/ids.ts'
import { BATCH_ABSOLUTE_MAX_BYTES, TIMER_BATCH_BYTES } from '../../model/limits.ts'
import { JOB_TIMER_STATES } from '../../model/queues/jobs.ts'
import { PUBLISHED_TIMER_HEADERS, type TimerSchedule } from '../../model/timers.ts'
import type { KeySlice } from '../log/key-map.ts'

export const TOPIC_ID_BYTES = 22
/**
 * A broker publishes due timers in a transaction that also has their tombstones, under one of several numbered transactional ids. This
 * header of the first tombstone has that number, in decimal.
 */
export const PUBLISHER_HEADER = 'publisher'

const TIMER_VERSION = 0
const SCHEDULE_VERSION = 1
const JOB_VERSION = 2
const DUE_POSITION = 1
const PARTITION_POSITION = 7
const KEY_LENGTH_POSITION = 11
const HAS_VALUE_POSITION = 15
const FIXED_BYTES = 16
const DONE_UNTIL_POSITION = 16
const DEFINITION_LENGTH_POSITION = 22
const DEFINITION_POSITION = 26
const FREE_BELOW_POSITION = 16
const JOB_STATE_POSITION = 22
/** In the JSON array that defines a schedule. */
const USER_STAMP_INDEX = 6

interface StoredJob {
  /** `pending`, `cancelled`, or `publishing`, in which case the job's record may be in the target topic already. */
  readonly state: (typeof JOB_TIMER_STATES)[number]
  /**
   * An offset in the target partition. If a record with the job's id exists there or later, the timer is obsolete. Records with that id
   * below the offset do not count.
   */
  readonly freeBelow: Offset
}

interface StoredSchedule {
  /** Every run of the schedule up to this time was published or skipped. */
  readonly doneUntilMs: number
  /** The result of `encodeSchedule`. The timer of each next run copies it. */
  readonly definition: Uint8Array
}

/** A point in a cluster's metadata at which the principal of a schedule was a user (`isOfDeletedUser`). */
export type UserStamp = readonly [ClusterId, MetadataOffset]

export interface Timer {
  /** The record's key in the timer topic: the target's topic id and the timer id. `key` is the key of the published record. */
  readonly storedKey: Uint8Array
  readonly dueMs: number
  /** null lets the broker choose. */
  readonly partition: PartitionIndex | null
  readonly key: Uint8Array | null
  readonly value: Uint8Array | null
  readonly headers: readonly RecordHeader[]
  readonly schedule?: StoredSchedule | undefined
  readonly job?: StoredJob | undefined
}

export function encodeSchedule(
  schedule: TimerSchedule,
  cpu: ChecksumsAndCodecs,
  stamp: UserStamp | null = null,
): Uint8Array {
  const { cron, timeZone, everyMs, skipIfLateMs, principal, skipIfUnfinished } = schedule
  const appended = stamp === null ? (skipIfUnfinished ? [true] : []) : [skipIfUnfinished === true, stamp]
  return cpu.encodeUtf8(JSON.stringify([cron, timeZone, everyMs, skipIfLateMs, principal, ...appended]))
}

/** null if the principal was no user, and in the schedules that releases up to 0.6.0 stored. */
export function decodeUserStamp(definition: Uint8Array, cpu: ChecksumsAndCodecs): UserStamp | null {
  return JSON.parse(cpu.decodeUtf8(definition))[USER_STAMP_INDEX] ?? null
}

export function decodeSchedule(definition: Uint8Array, cpu: ChecksumsAndCodecs): TimerSchedule {
  const [cron, timeZone, everyMs, skipIfLateMs, principal, skipIfUnfinished] = JSON.parse(
    cpu.decodeUtf8(definition),
  )
  return { cron, timeZone, everyMs, skipIfLateMs, principal, ...(skipIfUnfinished && { skipIfUnfinished }) }
}

export function storedKeyOf(topicId: Uint8Array, id: Uint8Array): Uint8Array {
  return concatBytes([topicId, id])
}

export function idOf({ storedKey }: Pick<Timer, 'storedKey'>): Uint8Array {
  return storedKey.subarray(TOPIC_ID_BYTES)
}

/** @param scratch gets the value if it fits, which saves an allocation. The record is then valid only until its next use. */
export function toStoredRecord(timer: Timer, timestampMs: number, scratch?: Uint8Array): RecordInput {
  const { storedKey, dueMs, partition, key, value, headers, schedule, job } = timer
  const keyPosition = keyPositionAfter(schedule, job)
  const valuePosition = keyPosition + (key?.length ?? 0)
  const sizeBytes = valuePosition + (value?.length ?? 0)
  const bytes =
    scratch !== undefined && sizeBytes <= scratch.length
      ? scratch.subarray(0, sizeBytes)
      : new Uint8Array(sizeBytes)
  bytes[0] = schedule === undefined ? TIMER_VERSION : SCHEDULE_VERSION
  writeUint48(bytes, DUE_POSITION, dueMs)
  writeInt32(bytes, PARTITION_POSITION, partition ?? -1)
  writeInt32(bytes, KEY_LENGTH_POSITION, key?.length ?? -1)
  bytes[HAS_VALUE_POSITION] = value === null ? 0 : 1
  if (schedule !== undefined) {
    writeUint48(bytes, DONE_UNTIL_POSITION, schedule.doneUntilMs)
    writeInt32(bytes, DEFINITION_LENGTH_POSITION, schedule.definition.length)
    bytes.set(schedule.definition, DEFINITION_POSITION)
  }
  if (job !== undefined) {
    bytes[0] = JOB_VERSION
    writeUint48(bytes, FREE_BELOW_POSITION, job.freeBelow)
    bytes[JOB_STATE_POSITION] = JOB_TIMER_STATES.indexOf(job.state)
  }
  if (key !== null) bytes.set(key, keyPosition)
  if (value !== null) bytes.set(value, valuePosition)
  return { key: storedKey, value: bytes, headers, timestampMs }
}

/** Throws for a format of a later release: skipping the record would lose its timer. */
export function storedDueMs({ bytes, valuePosition, valueBytes, offset }: RecordCursor): number {
  if (valueBytes < FIXED_BYTES || bytes[valuePosition]! > JOB_VERSION)
    throw new VltavaError(
      'INVALID_RECORD',
      `The timer at offset ${offset} has a format that this release cannot read.`,
    )
  return readUint48(bytes, valuePosition + DUE_POSITION)
}

/** null unless the record is a schedule. */
export function storedDoneUntilMs({ bytes, valuePosition, valueBytes }: RecordCursor): number | null {
  const isSchedule = valueBytes > 0 && bytes[valuePosition] === SCHEDULE_VERSION
  return isSchedule ? readUint48(bytes, valuePosition + DONE_UNTIL_POSITION) : null
}

export function storedJob({ bytes, valuePosition, valueBytes }: RecordCursor): StoredJob | undefined {
  if (valueBytes <= 0 || bytes[valuePosition] !== JOB_VERSION) return undefined
  const state = JOB_TIMER_STATES[bytes[valuePosition + JOB_STATE_POSITION]!]!
  return { state, freeBelow: readUint48(bytes, valuePosition + FREE_BELOW_POSITION) }
}

/** Where the key of the published record is; null if it has none, or the record ends a timer. */
export function storedTargetKey({ bytes, valuePosition, valueBytes }: RecordCursor): KeySlice | null {
  const length = valueBytes < 0 ? -1 : readInt32(bytes, valuePosition + KEY_LENGTH_POSITION)
  if (length < 0) return null
  const version = bytes[valuePosition]
  let position = version === JOB_VERSION ? JOB_STATE_POSITION + 1 : FIXED_BYTES
  if (version === SCHEDULE_VERSION)
    position = DEFINITION_POSITION + readInt32(bytes, valuePosition + DEFINITION_LENGTH_POSITION)
  return { bytes, position: valuePosition + position, length }
}

/** Copies the timer at the cursor, so that it does not keep its batch in memory. */
export function readTimer(cursor: RecordCursor, cpu: ChecksumsAndCodecs): Timer {
  const dueMs = storedDueMs(cursor)
  const bytes = new Uint8Array(cursor.value()!)
  const partition = readInt32(bytes, PARTITION_POSITION)
  const keyBytes = readInt32(bytes, KEY_LENGTH_POSITION)
  const schedule = bytes[0] === SCHEDULE_VERSION ? readStoredSchedule(bytes) : undefined
  const job = storedJob(cursor)
  const keyPosition = keyPositionAfter(schedule, job)
  const valuePosition = keyPosition + Math.max(0, keyBytes)
  return {
    storedKey: new Uint8Array(cursor.key()!),
    dueMs,
    partition: partition < 0 ? null : partition,
    key: keyBytes < 0 ? null : bytes.subarray(keyPosition, valuePosition),
    value: bytes[HAS_VALUE_POSITION] === 0 ? null : bytes.subarray(valuePosition),
    headers: cursor.headers(cpu).map(({ key, value }) => ({ key, value: value && new Uint8Array(value) })),
    schedule,
    job,
  }
}

/** The record that the target gets. */
export function toPublishedRecord(timer: Timer, timestampMs: number, cpu: ChecksumsAndCodecs): RecordInput {
  const headers = [
    ...timer.headers,
    { key: PUBLISHED_TIMER_HEADERS.id, value: idOf(timer) },
    { key: PUBLISHED_TIMER_HEADERS.due, value: cpu.encodeUtf8(String(timer.dueMs)) },
  ]
  return { key: timer.key, value: timer.value, headers, timestampMs }
}

/** One batch that ends these timers. With `publisher`, it belongs to that publisher's transaction. */
export function buildTombstones(
  storedKeys: readonly Uint8Array[],
  timestampMs: number,
  cpu: ChecksumsAndCodecs,
  publisher?: Pick<ProducerHeaderFields, 'producerId' | 'producerEpoch'> & { readonly number: number },
): Uint8Array {
  const builder = new BatchBuilder({ cpu, maxBytes: BATCH_ABSOLUTE_MAX_BYTES })
  let headers = publisher && [{ key: PUBLISHER_HEADER, value: cpu.encodeUtf8(String(publisher.number)) }]
  for (const key of storedKeys) {
    builder.tryAppend({ key, value: null, headers, timestampMs })
    headers = undefined
  }
  if (publisher === undefined) return builder.build()
  const { producerId, producerEpoch } = publisher
  return builder.build({ producerId, producerEpoch, baseSequence: 0, isTransactional: true })
}

/** Fills small batches by due time, because publishing a timer reads its whole batch. */
export function packTimers(
  timers: readonly { readonly timer: Timer; readonly timestampMs: number }[],
  cpu: ChecksumsAndCodecs,
): BatchBuilder[] {
  const builders: BatchBuilder[] = []
  const limits = { maxBytes: TIMER_BATCH_BYTES, singleRecordMaxBytes: BATCH_ABSOLUTE_MAX_BYTES }
  for (const { timer, timestampMs } of [...timers].sort((a, b) => a.timer.dueMs - b.timer.dueMs)) {
    const record = toStoredRecord(timer, timestampMs)
    while (builders.at(-1)?.tryAppend(record) !== true)
      builders.push(new BatchBuilder({ cpu, ...limits, expectedBytes: TIMER_BATCH_BYTES }))
  }
  return builders
}

function readStoredSchedule(bytes: Uint8Array): StoredSchedule {
  const end = DEFINITION_POSITION + readInt32(bytes, DEFINITION_LENGTH_POSITION)
  return {
    doneUntilMs: readUint48(bytes, DONE_UNTIL_POSITION),
    definition: bytes.subarray(DEFINITION_POSITION, end),
  }
}

function keyPositionAfter(schedule: StoredSchedule | undefined, job: StoredJob | undefined): number {
  if (job !== undefined) return JOB_STATE_POSITION + 1
  return schedule === undefined ? FIXED_BYTES : DEFINITION_POSITION + schedule.definition.length
}

function writeUint48(bytes: Uint8Array, at: number, value: number): void {
  // The high 16 bits come first, so that the low 32 overwrite the rest of them.
  writeInt32(bytes, at, Math.floor(value / 2 ** 32) << 16)
  writeInt32(bytes, at + 2, value)
}

function readUint48(bytes: Uint8Array, at: number): number {
  return (readInt32(bytes, at) >>> 16) * 2 ** 32 + (readInt32(bytes, at + 2) >>> 0)
}
