// The records of groups in the formats of Kafka 4.4 (common/message/*.json in its jar kafka-group-coordinator). A key starts with
// its type, a value with its version.
import type { Cpu } from '../base/cpu.ts'
import { VltavaError } from '../model/errors.ts'
import { ASSIGNORS } from '../model/group-names.ts'
import { type PartitionIndex, type PartitionKey, partitionKey } from '../model/ids.ts'
import { decodeGeneration, encodeGeneration } from './generation-format.ts'
import type { Grants, GroupRecord, Holding, Position, Profile } from './group-records.ts'
import { FieldReader, FieldWriter } from './kafka-fields.ts'
import { byTopic } from './partition-sets.ts'

/** OffsetCommit, GroupMetadata, ConsumerGroupMetadata, ConsumerGroupMemberMetadata, ConsumerGroupCurrentMemberAssignment. */
const KEY_TYPES = { position: 1, classic: 2, epoch: 3, profile: 5, holding: 8 } as const
/** The first version with the topic id. Kafka writes it since 4.1. */
const POSITION_VERSION = 4
const MEMBER_STATES = { stable: 0, unrevoked: 1 } as const

export interface RecordBytes {
  readonly key: Uint8Array
  readonly value: Uint8Array | null
}

/** Kafka's choice: the absolute value of Java's hash of the text, and 0 for the one hash that has none. */
export function partitionOfGroup(groupId: string, partitions: number): PartitionIndex {
  let hash = 0
  for (let i = 0; i < groupId.length; i++) hash = (Math.imul(hash, 31) + groupId.charCodeAt(i)) | 0
  return (Math.abs(hash) % 2 ** 31) % partitions
}

export function encodeRecord(record: GroupRecord, cpu: Cpu): RecordBytes {
  const key = new FieldWriter(cpu).int16(KEY_TYPES[record.type]).text(record.groupId)
  if (record.type === 'position') key.text(record.topic).int32(record.partition)
  else if ('memberId' in record) key.text(record.memberId)
  if (record.value === null) return { key: key.finish(), value: null }
  if (record.type === 'classic') return { key: key.finish(), value: encodeGeneration(record.value) }
  const value = new FieldWriter(cpu).int16(record.type === 'position' ? POSITION_VERSION : 0)
  if (record.type === 'position') writePosition(value, record.value)
  else if (record.type === 'profile') writeProfile(value, record.value)
  else if (record.type === 'holding') writeHolding(value, record.value)
  else value.int32(record.value).tags()
  return { key: key.finish(), value: value.finish() }
}

/**
 * @returns null for a type of a later release, which Kafka skips too (KIP-915).
 * @throws VltavaError INVALID_RECORD
 */
export function decodeRecord(bytes: RecordBytes, cpu: Cpu): GroupRecord | null {
  const key = new FieldReader(bytes.key, cpu)
  const fields = bytes.value === null ? null : new FieldReader(bytes.value, cpu)
  const value = <T>(version: number, read: (reader: FieldReader) => T): T | null => {
    if (fields === null) return null
    const found = fields.int16()
    if (found === version) return read(fields)
    throw new VltavaError(
      'INVALID_RECORD',
      `A record of a group has version ${found}; this release reads ${version}. Upgrade the broker.`,
    )
  }
  switch (key.int16()) {
    case KEY_TYPES.position:
      return {
        type: 'position',
        groupId: key.text(),
        topic: key.text(),
        partition: key.int32(),
        value: value(POSITION_VERSION, readPosition),
      }
    case KEY_TYPES.classic:
      return { type: 'classic', groupId: key.text(), value: bytes.value && decodeGeneration(bytes.value) }
    case KEY_TYPES.epoch:
      return { type: 'epoch', groupId: key.text(), value: value(0, (reader) => reader.int32()) }
    case KEY_TYPES.profile:
      return { type: 'profile', groupId: key.text(), memberId: key.text(), value: value(0, readProfile) }
    case KEY_TYPES.holding:
      return { type: 'holding', groupId: key.text(), memberId: key.text(), value: value(0, readHolding) }
    default:
      return null
  }
}

function writePosition(
  writer: FieldWriter,
  { offset, leaderEpoch, committedAtMs, topicId, metadata = '' }: Position,
): void {
  writer.int64(offset).int32(leaderEpoch).compactText(metadata).int64(committedAtMs)
  writer.tags((field) => field.uuid(topicId))
}

function readPosition(reader: FieldReader): Position {
  const offset = reader.int64()
  const leaderEpoch = reader.int32()
  const metadata = reader.compactText() || undefined
  return {
    offset,
    leaderEpoch,
    metadata,
    committedAtMs: reader.int64(),
    topicId: reader.tags()?.uuid() ?? '',
  }
}

function writeProfile(writer: FieldWriter, profile: Profile): void {
  for (const text of [profile.instanceId, profile.rack, profile.clientId, profile.host])
    writer.compactText(text)
  writer.compactList(profile.topics, (name) => writer.compactText(name))
  writer
    .compactText(profile.pattern ?? null)
    .int32(profile.rebalanceTimeoutMs)
    .compactText(profile.assignor)
    .tags()
}

function readProfile(reader: FieldReader): Profile {
  const text = (): string => reader.compactText() ?? ''
  const head = {
    instanceId: reader.compactText(),
    rack: reader.compactText(),
    clientId: text(),
    host: text(),
    topics: reader.compactList(text),
    pattern: reader.compactText() ?? undefined,
  }
  const rebalanceTimeoutMs = reader.int32()
  const assignor = text()
  return { ...head, rebalanceTimeoutMs, assignor: ASSIGNORS.find((name) => name === assignor) ?? null }
}

function writeHolding(writer: FieldWriter, { epoch, previousEpoch, assigned, revoking }: Holding): void {
  writer.int32(epoch).int32(previousEpoch)
  writer.int8(revoking.size === 0 ? MEMBER_STATES.stable : MEMBER_STATES.unrevoked)
  for (const grants of [assigned, revoking]) {
    writer.compactList(byTopic(grants.keys()), ({ topicId, partitions }) => {
      const epochs = partitions.map((partition) => grants.get(partitionKey(topicId, partition))!)
      writer.uuid(topicId).compactList(partitions, (partition) => writer.int32(partition))
      writer.tags((field) => field.compactList(epochs, (since) => field.int32(since)))
    })
  }
  writer.tags()
}

function readHolding(reader: FieldReader): Holding {
  const epoch = reader.int32()
  const previousEpoch = reader.int32()
  reader.uint8() // The state follows from the partitions.
  const readTopic = (): (readonly [PartitionKey, number])[] => {
    const topicId = reader.uuid()
    const partitions = reader.compactList(() => reader.int32())
    const field = reader.tags()
    const epochs = field?.compactList(() => field.int32())
    return partitions.map((partition, i) => [partitionKey(topicId, partition), epochs?.[i] ?? epoch])
  }
  const readGrants = (): Grants => new Map(reader.compactList(readTopic).flat())
  return { epoch, previousEpoch, assigned: readGrants(), revoking: readGrants() }
}
