// Encodes and decodes the records of __consumer_offsets. A key starts with its record type, a value with its schema version. The records of
// consumer groups have the formats of Kafka 4.4 (common/message/*.json in its kafka-group-coordinator jar). Those of queues (share groups)
// are framed alike, with key types far above those that Kafka has assigned, so that its tools skip them. docs/reference/storage-format.md
// has the layout.
//
// A queue has one record for its epoch, and one for each member, for each topic (its options, and where it starts), and for each share
// partition. The last has a *snapshot* of its jobs' states, which is opaque here; a *patch* is a change of that snapshot. `permits` counts
// what the leader may deliver under a concurrency or rate limit. `retry-progress` is a group's progress in its topic of replayed dead
// letters.
import { Decoder } from '../../formats/kafka-wire/codec/decode.ts'
import { Encoder, ON_HEAP_BUFFER_MAX_BYTES } from '../../formats/kafka-wire/codec/encode.ts'
import {
  array,
  bool,
  bytes,
  type Decoded,
  type Encodable,
  type Field,
  int8,
  int16,
  int32,
  int64,
  list,
  NO_UUID,
  nullable,
  string,
  struct,
  uuid,
} from '../../formats/kafka-wire/codec/schema.ts'
import { VltavaError } from '../../model/errors.ts'
import { ASSIGNORS } from '../../model/group-names.ts'
import { partitionKey } from '../../model/ids.ts'
import type { QueueStart } from '../../model/queues/queue-policy.ts'
import type { ShareState } from '../../model/queues/share-state.ts'
import type { IsolationLevel } from '../../model/transactions.ts'
import { toPartitionSet } from './context.ts'
import {
  type ClassicGeneration,
  type CommittedOffset,
  type ConsumerGroupRecord,
  type CurrentAssignment,
  type GroupRecord,
  isShareRecord,
  type MemberEpochByPartition,
  type MemberMetadata,
  type RetryProgressRecord,
  type ShareMemberMetadata,
  type ShareRecord,
  type ShareTopic,
  type StoredSharePartition,
} from './group-records.ts'

/**
 * Kafka's OffsetCommit, GroupMetadata, ConsumerGroupMetadata, ConsumerGroupMemberMetadata and
 * ConsumerGroupCurrentMemberAssignment keys.
 */
const KEY_TYPES = { offset: 1, classic: 2, epoch: 3, member: 5, assignment: 8 } as const
/** The schema versions that Vltava writes. Offset version 4 (Kafka 4.1) adds the topic id. */
const VALUE_VERSIONS = { offset: 4, classic: 3, epoch: 0, member: 0, assignment: 0 } as const
const CLASSIC_FLEXIBLE_FROM_VERSION = 4
const MEMBER_STATES = { stable: 0, unrevoked: 1 } as const

const SHARE_KEY_TYPES = {
  'share-group': 1000,
  'share-member': 1001,
  'share-topic': 1002,
  'share-partition': 1003,
  'retry-progress': 1004,
  'share-patch': 1005,
} as const

const SHARE_VALUE_VERSION = 0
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
const UUID = uuid()
const STRING = string()
/** Nullable, because the decoder tolerates null where Kafka's schema requires a value. */
const NULLABLE_STRING = nullable(string())

const OFFSET_VALUE = struct({
  offset: int64(),
  leaderEpoch: INT32,
  metadata: { ...NULLABLE_STRING, default: '' },
  committedAtMs: int64(),
  topicId: uuid({ tag: 0, default: '' }),
  // The partition's leader epoch at the time of the commit, stored if the client's `leaderEpoch` cannot reveal lost records. The field is
  // Vltava's own, so its tag is far above Kafka's. Releases up to 0.4.0 stored offsets without it.
  storedInEpoch: int32({ tag: 10_000, default: -1 }),
})
const EPOCH_VALUE = struct({ epoch: INT32 })
const MEMBER_VALUE = struct({
  instanceId: NULLABLE_STRING,
  rack: NULLABLE_STRING,
  clientId: NULLABLE_STRING,
  host: NULLABLE_STRING,
  topics: nullable(array(NULLABLE_STRING)),
  pattern: NULLABLE_STRING,
  rebalanceTimeoutMs: INT32,
  assignor: NULLABLE_STRING,
})
const TOPIC_PARTITIONS = nullable(
  list({ topicId: uuid(), partitions: nullable(array(INT32)), epochs: nullable(array(INT32, { tag: 0 })) }),
)
const ASSIGNMENT_VALUE = struct({
  epoch: INT32,
  previousEpoch: INT32,
  state: int8(),
  assigned: TOPIC_PARTITIONS,
  revoking: TOPIC_PARTITIONS,
})
const CLASSIC_VALUE = struct({
  protocolType: string(),
  generation: INT32,
  protocol: NULLABLE_STRING,
  leaderId: NULLABLE_STRING,
  changedAtMs: int64({ since: 2 }),
  members: list({
    memberId: string(),
    instanceId: nullable(string({ since: 3 })),
    clientId: string(),
    host: string(),
    rebalanceTimeoutMs: int32({ since: 1 }),
    sessionTimeoutMs: INT32,
    subscription: bytes(),
    assignment: bytes(),
  }),
})

const SHARE_MEMBER_VALUE = struct({
  isNative: bool(),
  clientId: STRING,
  host: STRING,
  rack: NULLABLE_STRING,
  topics: array(STRING),
})

/**
 * `startRule` says where the queue begins in partitions without a state. `startRecoveryCount` is the number of forced recoveries that the
 * cluster had had when that rule was set. Tag 6 is skipped and must not be used again: release 0.6.0 set it in a queue that the
 * cancellation of a job had created. Such a queue opens like one that a reset has created, and so keeps its cancellations.
 */
const TOPIC_VALUE = struct({
  isNative: bool(),
  deliveryCountLimit: INT32,
  lockDurationMs: INT32,
  backoffMs: INT32,
  backoffMaxMs: INT32,
  deadLetterTopic: NULLABLE_STRING,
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

export interface RecordBytes {
  readonly key: Uint8Array
  readonly value: Uint8Array | null
}

/** The last two arguments of `write` are the version, and whether it is flexible (has tagged fields). Keys are never flexible. */
export function encodeRecord(record: GroupRecord): RecordBytes {
  if (isShareRecord(record) || record.type === 'retry-progress')
    return { key: encodeShareKey(record), value: encodeShareValue(record) }
  const key = new Encoder(ON_HEAP_BUFFER_MAX_BYTES).write(INT16, KEY_TYPES[record.type], 0, false)
  key.write(NULLABLE_STRING, record.groupId, 0, false)
  if (record.type === 'offset')
    key.write(NULLABLE_STRING, record.topic, 0, false).write(INT32, record.partition, 0, false)
  else if ('memberId' in record) key.write(NULLABLE_STRING, record.memberId, 0, false)
  return { key: key.toBytes(), value: encodeValue(record)?.toBytes() ?? null }
}

function encodeValue({ type, value }: ConsumerGroupRecord): Encoder | null {
  if (value === null) return null
  const version = VALUE_VERSIONS[type]
  const encoder = new Encoder(ON_HEAP_BUFFER_MAX_BYTES).write(INT16, version, 0, false)
  switch (type) {
    case 'offset':
      return encoder.write(OFFSET_VALUE, value, version, true)
    case 'classic':
      return encoder.write(CLASSIC_VALUE, value, version, false)
    case 'epoch':
      return encoder.write(EPOCH_VALUE, { epoch: value }, version, true)
    case 'member':
      return encoder.write(MEMBER_VALUE, value, version, true)
    case 'assignment': {
      const state = value.revoking.size === 0 ? MEMBER_STATES.stable : MEMBER_STATES.unrevoked
      const lists = { assigned: toTopicLists(value.assigned), revoking: toTopicLists(value.revoking) }
      return encoder.write(ASSIGNMENT_VALUE, { ...value, state, ...lists }, version, true)
    }
  }
}

function toTopicLists(epochs: MemberEpochByPartition): Encodable<typeof TOPIC_PARTITIONS> {
  return toPartitionSet(epochs.keys()).map(({ topicId, partitions }) => ({
    topicId,
    partitions,
    epochs: partitions.map((partition) => epochs.get(partitionKey(topicId, partition))!),
  }))
}

function encodeShareKey(record: ShareRecord | RetryProgressRecord): Uint8Array {
  const key = new Encoder(ON_HEAP_BUFFER_MAX_BYTES).write(INT16, SHARE_KEY_TYPES[record.type], 0, false)
  key.write(STRING, record.groupId, 0, false)
  if (record.type === 'share-member') key.write(STRING, record.memberId, 0, false)
  else if (record.type === 'share-topic') key.write(STRING, record.topic, 0, false)
  else if ('topicId' in record)
    key.write(UUID, record.topicId, 0, false).write(INT32, record.partition, 0, false)
  if (record.type === 'share-patch') key.write(INT32, record.index, 0, false)
  return key.toBytes()
}

function encodeShareValue({ type, value }: ShareRecord | RetryProgressRecord): Uint8Array | null {
  if (value === null) return null
  const version = SHARE_VALUE_VERSION
  const snapshotBytes = type === 'share-partition' ? (value.state?.snapshot.length ?? 0) : 0
  const encoder = new Encoder(PARTITION_VALUE_FIXED_BYTES + snapshotBytes).write(INT16, version, 0, false)
  switch (type) {
    case 'share-group':
      return encoder.write(EPOCH_VALUE, { epoch: value }, version, true).toBytes()
    case 'share-member':
      return encoder
        .write(SHARE_MEMBER_VALUE, { ...value, isNative: value.protocol === 'native' }, version, true)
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

function toTimestamp(start: QueueStart): number {
  return start.type === 'timestamp' ? start.timestampMs : START_TIMESTAMPS[start.type]
}

/** Returns null for an unknown record type, which Kafka skips too (KIP-915). Throws if the record is malformed. */
export function decodeRecord({ key, value }: RecordBytes): GroupRecord | null {
  const decoder = new Decoder(key, 0, '', 0, false)
  const read = <F extends Field>(field: F): Decoded<F> =>
    readOrThrowInvalidRecord(key, () => decoder.read(field))
  const name = (): string => read(NULLABLE_STRING) ?? ''
  const keyType = read(INT16)
  switch (keyType) {
    case KEY_TYPES.offset:
      return {
        type: 'offset',
        groupId: name(),
        topic: name(),
        partition: read(INT32),
        value: value && decodeValue(value, VALUE_VERSIONS.offset, readCommittedOffset),
      }
    case KEY_TYPES.classic:
      return { type: 'classic', groupId: name(), value: value && decodeClassicGroup(value) }
    case KEY_TYPES.epoch:
      return {
        type: 'epoch',
        groupId: name(),
        value: value && decodeValue(value, VALUE_VERSIONS.epoch, (body) => body.read(INT32)),
      }
    case KEY_TYPES.member:
      return {
        type: 'member',
        groupId: name(),
        memberId: name(),
        value: value && decodeValue(value, VALUE_VERSIONS.member, readMember),
      }
    case KEY_TYPES.assignment:
      return {
        type: 'assignment',
        groupId: name(),
        memberId: name(),
        value: value && decodeValue(value, VALUE_VERSIONS.assignment, readAssignment),
      }
    default:
      return decodeShareRecord(keyType, read, value)
  }
}

/** Returns null if the key type is not one of share groups. `read` reads the fields of the key that follow its type. */
function decodeShareRecord(
  keyType: number,
  read: <F extends Field>(field: F) => Decoded<F>,
  value: Uint8Array | null,
): ShareRecord | RetryProgressRecord | null {
  const decode = <T>(readValue: (body: Decoder) => T): T | null =>
    value && decodeValue(value, SHARE_VALUE_VERSION, readValue)
  const readTarget = () => ({ groupId: read(STRING), topicId: read(UUID), partition: read(INT32) })
  switch (keyType) {
    case SHARE_KEY_TYPES['share-group']:
      return {
        type: 'share-group',
        groupId: read(STRING),
        value: decode((body) => body.read(EPOCH_VALUE).epoch),
      }
    case SHARE_KEY_TYPES['share-member']:
      return {
        type: 'share-member',
        groupId: read(STRING),
        memberId: read(STRING),
        value: decode(readShareMember),
      }
    case SHARE_KEY_TYPES['share-topic']:
      return { type: 'share-topic', groupId: read(STRING), topic: read(STRING), value: decode(readTopic) }
    case SHARE_KEY_TYPES['share-partition']:
      return { type: 'share-partition', ...readTarget(), value: decode(readPartition) }
    case SHARE_KEY_TYPES['share-patch']:
      return { type: 'share-patch', ...readTarget(), index: read(INT32), value: decode(readPartition) }
    case SHARE_KEY_TYPES['retry-progress']:
      return { type: 'retry-progress', ...readTarget(), value: decode((body) => toState(body.read(STATE))) }
    default:
      return null
  }
}

function decodeValue<T>(value: Uint8Array, version: number, read: (body: Decoder) => T): T {
  // Disable the decoder's element limit, which is meant for requests. A stored record must load whatever its size.
  const decoder = new Decoder(value, 0, '', version, true, Number.POSITIVE_INFINITY)
  const found = readOrThrowInvalidRecord(value, () => decoder.read(INT16))
  if (found === version) return readOrThrowInvalidRecord(value, () => read(decoder))
  const detail = `A record of a group has version ${found}; this release reads ${version}. Upgrade the broker.`
  throw new VltavaError('INVALID_RECORD', detail)
}

function readOrThrowInvalidRecord<T>({ length }: Uint8Array, read: () => T): T {
  try {
    return read()
  } catch (error) {
    if (!(error instanceof VltavaError)) throw error
    throw new VltavaError('INVALID_RECORD', `A record of a group ends inside a field, after ${length} bytes.`)
  }
}

function readCommittedOffset(body: Decoder): CommittedOffset {
  const { offset, leaderEpoch, metadata, committedAtMs, topicId, storedInEpoch } = body.read(OFFSET_VALUE)
  const committed = { offset, leaderEpoch, metadata: metadata || undefined, committedAtMs, topicId }
  return storedInEpoch < 0 ? committed : { ...committed, storedInEpoch }
}

function readMember(body: Decoder): MemberMetadata {
  const { clientId, host, topics, pattern, assignor, ...rest } = body.readUntagged(MEMBER_VALUE)
  return {
    ...rest,
    clientId: clientId ?? '',
    host: host ?? '',
    topics: (topics ?? []).map((name) => name ?? ''),
    pattern: pattern ?? undefined,
    assignor: ASSIGNORS.find((name) => name === assignor) ?? null,
  }
}

/** Ignores the stored member state, which can be derived from the partitions. */
function readAssignment(body: Decoder): CurrentAssignment {
  const { epoch, previousEpoch, assigned, revoking } = body.readUntagged(ASSIGNMENT_VALUE)
  const toMap = (topics: typeof assigned): MemberEpochByPartition =>
    new Map(
      topics?.flatMap(({ topicId, partitions, epochs }) =>
        (partitions ?? []).map((index, i) => [partitionKey(topicId, index), epochs?.[i] ?? epoch] as const),
      ),
    )
  return { epoch, previousEpoch, assigned: toMap(assigned), revoking: toMap(revoking) }
}

function decodeClassicGroup(value: Uint8Array): ClassicGeneration {
  const subject = 'The record of a classic group'
  const version = new Decoder(value, 0, subject, 0, false).read(INT16)
  // Members keep subarrays of the value. Copy it, so that they do not pin the whole buffer read from the log.
  const decoder = new Decoder(
    new Uint8Array(value),
    2,
    subject,
    version,
    version >= CLASSIC_FLEXIBLE_FROM_VERSION,
  )
  return decoder.read(CLASSIC_VALUE)
}

function readShareMember(body: Decoder): ShareMemberMetadata {
  const { isNative, ...rest } = body.read(SHARE_MEMBER_VALUE)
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

function toStart(timestampMs: number): QueueStart {
  if (timestampMs >= 0) return { type: 'timestamp', timestampMs }
  return { type: timestampMs === START_TIMESTAMPS.end ? 'end' : 'beginning' }
}
