// The records of __consumer_offsets, in the formats of Kafka 4.4 (common/message/*.json in its kafka-group-coordinator jar).
// A key starts with its record type, a value with its schema version.
import { Decoder } from '../../formats/kafka-wire/codec/decode.ts'
import { Encoder, ON_HEAP_BUFFER_MAX_BYTES } from '../../formats/kafka-wire/codec/encode.ts'
import {
  array,
  bytes,
  type Decoded,
  type Encodable,
  type Field,
  int8,
  int16,
  int32,
  int64,
  list,
  nullable,
  string,
  struct,
  uuid,
} from '../../formats/kafka-wire/codec/types.ts'
import { VltavaError } from '../../model/errors.ts'
import { ASSIGNORS } from '../../model/group-names.ts'
import { partitionKey } from '../../model/ids.ts'
import type {
  ClassicGeneration,
  CommittedOffset,
  ConsumerGroupRecord,
  CurrentAssignment,
  GroupRecord,
  MemberEpochByPartition,
  MemberMetadata,
} from './group-records.ts'
import { toPartitionSet } from './partition-sets.ts'
import {
  decodeShareRecord,
  encodeShareKey,
  encodeShareValue,
  SHARE_VALUE_VERSION,
} from './queues/share-record-format.ts'
import { isShareRecord } from './queues/share-records.ts'

/**
 * Kafka's OffsetCommit, GroupMetadata, ConsumerGroupMetadata, ConsumerGroupMemberMetadata and
 * ConsumerGroupCurrentMemberAssignment keys.
 */
const KEY_TYPES = { offset: 1, classic: 2, epoch: 3, member: 5, assignment: 8 } as const
/** The schema versions that Vltava writes. Offset version 4 (Kafka 4.1) adds the topic id. */
const VALUE_VERSIONS = { offset: 4, classic: 3, epoch: 0, member: 0, assignment: 0 } as const
const CLASSIC_FLEXIBLE_FROM_VERSION = 4
const MEMBER_STATES = { stable: 0, unrevoked: 1 } as const

const INT16 = int16()
const INT32 = int32()
/** Nullable, because the decoder tolerates null where Kafka's schema requires a value. */
const STRING = nullable(string())

const OFFSET_VALUE = struct({
  offset: int64(),
  leaderEpoch: INT32,
  metadata: { ...STRING, default: '' },
  committedAtMs: int64(),
  topicId: uuid({ tag: 0, default: '' }),
  // The partition's leader epoch at the time of the commit, stored if the client's `leaderEpoch` cannot reveal lost records. The field is
  // Vltava's own, so its tag is far above Kafka's. Releases up to 0.4.0 stored offsets without it.
  storedInEpoch: int32({ tag: 10_000, default: -1 }),
})
const EPOCH_VALUE = struct({ epoch: INT32 })
const MEMBER_VALUE = struct({
  instanceId: STRING,
  rack: STRING,
  clientId: STRING,
  host: STRING,
  topics: nullable(array(STRING)),
  pattern: STRING,
  rebalanceTimeoutMs: INT32,
  assignor: STRING,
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
  protocol: STRING,
  leaderId: STRING,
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

export interface RecordBytes {
  readonly key: Uint8Array
  readonly value: Uint8Array | null
}

export function encodeRecord(record: GroupRecord): RecordBytes {
  if (isShareRecord(record) || record.type === 'retry-progress')
    return { key: encodeShareKey(record), value: encodeShareValue(record) }
  const key = new Encoder(ON_HEAP_BUFFER_MAX_BYTES).write(INT16, KEY_TYPES[record.type], 0, false)
  key.write(STRING, record.groupId, 0, false)
  if (record.type === 'offset')
    key.write(STRING, record.topic, 0, false).write(INT32, record.partition, 0, false)
  else if ('memberId' in record) key.write(STRING, record.memberId, 0, false)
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

/** Returns null for an unknown record type, which Kafka skips too (KIP-915). Throws if the record is malformed. */
export function decodeRecord({ key, value }: RecordBytes): GroupRecord | null {
  const decoder = new Decoder(key, 0, '', 0, false)
  const read = <F extends Field>(field: F): Decoded<F> =>
    readOrThrowInvalidRecord(key, () => decoder.read(field))
  const name = (): string => read(STRING) ?? ''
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
      return decodeShareRecord(
        keyType,
        { read },
        (readValue) => value && decodeValue(value, SHARE_VALUE_VERSION, readValue),
      )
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
