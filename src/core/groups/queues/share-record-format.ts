// Encodes and decodes the records in which the coordinator stores queues (share groups) in __consumer_offsets. They are framed like
// Kafka's, with key types far above those that Kafka has assigned, so that its tools skip them. docs/reference/storage-format.md has the
// layout.
//
// A queue has one record for its epoch, and one for each member, for each topic (its options, and where it starts), and for each share
// partition. The last has a *snapshot* of its jobs' states, which is opaque here; a *patch* is a change of that snapshot. `permits` counts
// what the leader may deliver under a concurrency or rate limit. `retry-progress` is a group's progress in its topic of replayed dead
// letters.

import type { Decoder } from '../../../formats/kafka-wire/codec/decode.ts'
import { Encoder, ON_HEAP_BUFFER_MAX_BYTES } from '../../../formats/kafka-wire/codec/encode.ts'
import {
  array,
  bool,
  bytes,
  int8,
  int16,
  int32,
  int64,
  NO_UUID,
  nullable,
  string,
  struct,
  uuid,
} from '../../../formats/kafka-wire/codec/types.ts'
import type { QueueStart } from '../../../model/queues/queue-policy.ts'
import type { ShareState } from '../../../model/queues/share-state.ts'
import type { IsolationLevel } from '../../../model/transactions/transaction.ts'
import type {
  RetryProgressRecord,
  ShareMemberMetadata,
  ShareRecord,
  ShareTopic,
  StoredSharePartition,
} from './share-records.ts'

const KEY_TYPES = {
  'share-group': 1000,
  'share-member': 1001,
  'share-topic': 1002,
  'share-partition': 1003,
  'retry-progress': 1004,
  'share-patch': 1005,
} as const
export const SHARE_VALUE_VERSION = 0
/** As in Kafka's ListOffsets. */
const START_TIMESTAMPS = { beginning: -2, end: -1 } as const
/** At the index of their stored id, which is Kafka's. */
const ISOLATION_LEVELS: readonly IsolationLevel[] = ['read_uncommitted', 'read_committed']
const UNSET = -1
/** Fits the value of a share partition, apart from its snapshot. */
const PARTITION_VALUE_FIXED_BYTES = 96

const INT16 = int16()
const INT32 = int32()
const INT64 = int64()
const STRING = string()
const UUID = uuid()

const GROUP_VALUE = struct({ epoch: INT32 })
const MEMBER_VALUE = struct({
  isNative: bool(),
  clientId: STRING,
  host: STRING,
  rack: nullable(STRING),
  topics: array(STRING),
})
/**
 * `startRule` says where the queue begins in partitions without a state. `startRecoveryCount` is the number of forced recoveries that the
 * cluster had had when that rule was set. Field 6 is skipped and must not be used again: release 0.6.0 set it in a queue that the
 * cancellation of a job had created. Such a queue opens like one that a reset has created, and so keeps its cancellations.
 */
const TOPIC_VALUE = struct({
  isNative: bool(),
  deliveryCountLimit: INT32,
  lockDurationMs: INT32,
  backoffMs: INT32,
  backoffMaxMs: INT32,
  deadLetterTopic: nullable(STRING),
  isolation: int8(),
  startRule: nullable(struct({ topicId: UUID, partitionCount: INT32, timestampMs: INT64 })),
  // Release 0.3.0 stored none of the tagged fields.
  backoffJitterPercent: int8({ tag: 0, default: UNSET }),
  ordersByKey: bool({ tag: 1 }),
  concurrencyLimit: int32({ tag: 2 }),
  rateMax: int32({ tag: 3 }),
  ratePerMs: int32({ tag: 4 }),
  rateBurst: int32({ tag: 5 }),
  startRecoveryCount: int32({ tag: 7 }),
})
const STATE = struct({
  startOffset: INT64,
  endOffset: INT64,
  availableCount: INT64,
  backoffCount: INT64,
  archivingCount: INT64,
  snapshot: bytes(),
})
/**
 * Each load or reset raises `stateEpoch`. `leaderEpoch` and `loadSequence` identify the last load by a leader, and `writeSequence` the last
 * write in this state epoch. `bucketEmptyAtMs` is when the rate limit's token bucket was empty, and `isSlow` says that the leader has asked
 * for a longer timeout of its permits.
 */
const PARTITION_VALUE = struct({
  stateEpoch: INT64,
  leaderEpoch: INT32,
  loadSequence: INT64,
  writeSequence: INT64,
  state: nullable(STATE),
  permits: nullable(
    struct(
      { lockCount: INT32, unusedCount: INT32, bucketEmptyAtMs: INT64, isSlow: bool({ tag: 0 }) },
      { tag: 0 },
    ),
  ),
})

export function encodeShareKey(record: ShareRecord | RetryProgressRecord): Uint8Array {
  const key = new Encoder(ON_HEAP_BUFFER_MAX_BYTES).write(INT16, KEY_TYPES[record.type], 0, false)
  key.write(STRING, record.groupId, 0, false)
  if (record.type === 'share-member') key.write(STRING, record.memberId, 0, false)
  else if (record.type === 'share-topic') key.write(STRING, record.topic, 0, false)
  else if ('topicId' in record)
    key.write(UUID, record.topicId, 0, false).write(INT32, record.partition, 0, false)
  if (record.type === 'share-patch') key.write(INT32, record.index, 0, false)
  return key.toBytes()
}

export function encodeShareValue({ type, value }: ShareRecord | RetryProgressRecord): Uint8Array | null {
  if (value === null) return null
  const version = SHARE_VALUE_VERSION
  const snapshotBytes = type === 'share-partition' ? (value.state?.snapshot.length ?? 0) : 0
  const encoder = new Encoder(PARTITION_VALUE_FIXED_BYTES + snapshotBytes).write(INT16, version, 0, false)
  switch (type) {
    case 'share-group':
      return encoder.write(GROUP_VALUE, { epoch: value }, version, true).toBytes()
    case 'share-member':
      return encoder
        .write(MEMBER_VALUE, { ...value, isNative: value.protocol === 'native' }, version, true)
        .toBytes()
    case 'share-topic':
      return writeTopic(encoder, value).toBytes()
    case 'retry-progress':
      return encoder.write(STATE, value, version, true).toBytes()
    case 'share-partition':
    case 'share-patch':
      return encoder.write(PARTITION_VALUE, value, version, true).toBytes()
  }
}

function writeTopic(encoder: Encoder, { protocol, options, startRule }: ShareTopic): Encoder {
  const fields = {
    isNative: protocol === 'native',
    deliveryCountLimit: options.deliveryCountLimit ?? UNSET,
    lockDurationMs: options.lockDurationMs ?? UNSET,
    backoffMs: options.backoffMs ?? UNSET,
    backoffMaxMs: options.backoffMaxMs ?? UNSET,
    deadLetterTopic: options.deadLetterTopic,
    isolation: options.isolation === null ? UNSET : ISOLATION_LEVELS.indexOf(options.isolation),
    startRule: startRule && {
      topicId: startRule.topicId ?? NO_UUID,
      partitionCount: startRule.partitionCount,
      timestampMs: toTimestamp(startRule.start),
    },
    backoffJitterPercent: options.backoffJitterPercent,
    ordersByKey: options.ordersByKey,
    concurrencyLimit: options.concurrencyLimit,
    rateMax: options.rateLimit?.max,
    ratePerMs: options.rateLimit?.perMs,
    rateBurst: options.rateLimit?.burst,
    startRecoveryCount: startRule?.recoveryCount,
  }
  return encoder.write(TOPIC_VALUE, fields, SHARE_VALUE_VERSION, true)
}

/**
 * Returns null if the key type is not one of share groups.
 * @param key positioned after the key type
 * @param decodeValue returns null for a tombstone, and else calls `read` with the value's fields
 */
export function decodeShareRecord(
  keyType: number,
  key: Pick<Decoder, 'read'>,
  decodeValue: <T>(read: (body: Decoder) => T) => T | null,
): ShareRecord | RetryProgressRecord | null {
  switch (keyType) {
    case KEY_TYPES['share-group']:
      return {
        type: 'share-group',
        groupId: key.read(STRING),
        value: decodeValue((body) => body.read(GROUP_VALUE).epoch),
      }
    case KEY_TYPES['share-member']:
      return {
        type: 'share-member',
        groupId: key.read(STRING),
        memberId: key.read(STRING),
        value: decodeValue(readMember),
      }
    case KEY_TYPES['share-topic']:
      return {
        type: 'share-topic',
        groupId: key.read(STRING),
        topic: key.read(STRING),
        value: decodeValue(readTopic),
      }
    case KEY_TYPES['share-partition']:
      return {
        type: 'share-partition',
        groupId: key.read(STRING),
        topicId: key.read(UUID),
        partition: key.read(INT32),
        value: decodeValue(readPartition),
      }
    case KEY_TYPES['share-patch']:
      return {
        type: 'share-patch',
        groupId: key.read(STRING),
        topicId: key.read(UUID),
        partition: key.read(INT32),
        index: key.read(INT32),
        value: decodeValue(readPartition),
      }
    case KEY_TYPES['retry-progress']:
      return {
        type: 'retry-progress',
        groupId: key.read(STRING),
        topicId: key.read(UUID),
        partition: key.read(INT32),
        value: decodeValue((body) => toState(body.read(STATE))),
      }
    default:
      return null
  }
}

function readMember(body: Decoder): ShareMemberMetadata {
  const { isNative, ...rest } = body.read(MEMBER_VALUE)
  return { protocol: isNative ? 'native' : 'kafka', ...rest }
}

function readTopic(body: Decoder): ShareTopic {
  const { isNative, startRule, ...fields } = body.read(TOPIC_VALUE)
  const orNull = (value: number): number | null => (value === UNSET ? null : value)
  return {
    protocol: isNative ? 'native' : 'kafka',
    options: {
      deliveryCountLimit: orNull(fields.deliveryCountLimit),
      lockDurationMs: orNull(fields.lockDurationMs),
      backoffMs: orNull(fields.backoffMs),
      backoffMaxMs: orNull(fields.backoffMaxMs),
      deadLetterTopic: fields.deadLetterTopic,
      isolation: ISOLATION_LEVELS[fields.isolation] ?? null,
      backoffJitterPercent: orNull(fields.backoffJitterPercent) ?? undefined,
      ordersByKey: fields.ordersByKey || undefined,
      concurrencyLimit: fields.concurrencyLimit || undefined,
      rateLimit:
        fields.rateMax === 0
          ? undefined
          : { max: fields.rateMax, perMs: fields.ratePerMs, burst: fields.rateBurst || undefined },
    },
    startRule: startRule && {
      topicId: startRule.topicId === NO_UUID ? null : startRule.topicId,
      partitionCount: startRule.partitionCount,
      start: toStart(startRule.timestampMs),
      recoveryCount: fields.startRecoveryCount || undefined,
    },
  }
}

function readPartition(body: Decoder): StoredSharePartition {
  const { state, permits, ...epochs } = body.read(PARTITION_VALUE)
  return { ...epochs, state: state && toState(state), permits: permits ?? undefined }
}

/** Copies the snapshot, so that it does not pin the whole buffer read from the log. */
function toState(stored: Omit<ShareState, 'acquiredCount'>): ShareState {
  return { ...stored, acquiredCount: 0, snapshot: new Uint8Array(stored.snapshot) }
}

function toTimestamp(start: QueueStart): number {
  return start.type === 'timestamp' ? start.timestampMs : START_TIMESTAMPS[start.type]
}

function toStart(timestampMs: number): QueueStart {
  if (timestampMs >= 0) return { type: 'timestamp', timestampMs }
  return { type: timestampMs === START_TIMESTAMPS.end ? 'end' : 'beginning' }
}
