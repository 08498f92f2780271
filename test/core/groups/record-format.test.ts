// The expected bytes and partitions come from the classes of Kafka 4.4.0 (org.apache.kafka.coordinator.group.generated).
import { expect, it } from 'vitest'
import type { GroupRecord } from '../../../src/core/groups/group-records.ts'
import { decodeRecord, encodeRecord, type RecordBytes } from '../../../src/core/groups/record-format.ts'
import { NO_QUEUE_OPTIONS } from '../../../src/model/queues/queue-policy.ts'
import { partitionForCoordinatorKey } from '../../../src/model/topic-name.ts'
import { PROFILE } from './test-group.ts'

const groupId = 'úl'
const topicId = 'AAECAwQFBgcICQoLDA3-_w'
const bytesOf = (key: string, value: string): RecordBytes => ({
  key: new Uint8Array(Buffer.from(key, 'hex')),
  value: new Uint8Array(Buffer.from(value, 'hex')),
})

it.each<{ record: GroupRecord; bytes: RecordBytes }>([
  {
    record: {
      type: 'offset',
      groupId,
      topic: 't',
      partition: 300,
      value: { topicId, offset: Number.MAX_SAFE_INTEGER, leaderEpoch: -1, committedAtMs: 1758335260726 },
    },
    bytes: bytesOf(
      '00010003c3ba6c0001740000012c',
      '0004001fffffffffffffffffffff010000019964f2d836010010000102030405060708090a0b0c0dfeff',
    ),
  },
  { record: { type: 'epoch', groupId, value: 7 }, bytes: bytesOf('00030003c3ba6c', '00000000000700') },
  {
    record: {
      type: 'member',
      groupId,
      memberId: 'm',
      value: {
        ...PROFILE,
        instanceId: 'i',
        topics: ['t', 'u'],
        rebalanceTimeoutMs: 60_000,
        assignor: 'range',
      },
    },
    bytes: bytesOf('00050003c3ba6c00016d', '0000026900026302680302740275000000ea600672616e676500'),
  },
  {
    record: {
      type: 'assignment',
      groupId,
      memberId: 'm',
      value: {
        epoch: 7,
        previousEpoch: 5,
        assigned: new Map([
          [`${topicId}/0`, 3],
          [`${topicId}/2`, 7],
        ]),
        revoking: new Map([[`${topicId}/1`, 5]]),
      },
    },
    bytes: bytesOf(
      '00080003c3ba6c00016d',
      '000000000007000000050102000102030405060708090a0b0c0dfeff03000000000000000201000903000000030000000702000102030405060708090a0b0c0dfeff0200000001010005020000000500',
    ),
  },
])("$record.type -> Kafka's bytes, and back", ({ record, bytes }) => {
  expect(encodeRecord(record)).toEqual(bytes)
  expect(decodeRecord(bytes)).toEqual(record)
  expect(decodeRecord({ ...bytes, value: null })).toEqual({ ...record, value: null })
  expect(() => decodeRecord({ ...bytes, value: bytes.value!.subarray(0, -2) })).toThrow('ends inside a field')
})

it.each([
  [
    3,
    '00030007636f6e6e65637400000000000170ffffffffffffffffffff000000010000ffff00000000ffffffff000000000000000000000000',
  ],
  [4, '000408636f6e6e65637400000000027000ffffffffffffffff0201000101ffffffff0000000001010000'],
])('a classic group of version %i -> is read; version 3 is written as Kafka writes it', (version, value) => {
  const bytes = bytesOf('00020003c3ba6c', value)
  const record = decodeRecord(bytes)!
  expect(record.value).toMatchObject({
    protocolType: 'connect',
    protocol: 'p',
    leaderId: null,
    members: [{ rebalanceTimeoutMs: -1 }],
  })
  if (version === 3) expect(encodeRecord(record)).toEqual(bytes)
})

it('lengths beyond one byte, and a negative epoch -> come back', () => {
  const assigned = new Map(Array.from({ length: 5_000 }, (_, i) => [`${topicId}/${i}`, i]))
  const value = { epoch: -2, previousEpoch: -2, assigned, revoking: new Map() }
  const bytes = encodeRecord({ type: 'assignment', groupId: '€'.repeat(249), memberId: 'm', value })
  const record = decodeRecord(bytes)!
  expect(record).toMatchObject({ groupId: '€'.repeat(249), value: { epoch: -2 } })
  expect([...(record.value as typeof value).assigned]).toEqual([...assigned])
})

it('a queue that a cancellation created in release 0.6.0 -> opens like one that a reset created', () => {
  const stored = bytesOf('03ea000167000174', '000001ffffffffffffffffffffffffffffffff00ffff01060101')
  expect(decodeRecord(stored)).toEqual({
    type: 'share-topic',
    groupId: 'g',
    topic: 't',
    value: { protocol: 'native', options: NO_QUEUE_OPTIONS, startRule: null },
  })
})

it('a later release: an unknown type -> skipped; an unknown version -> an error', () => {
  expect(decodeRecord(bytesOf('0063', '00'))).toBeNull()
  expect(() => decodeRecord(bytesOf('0003000167', '0009'))).toThrow('Upgrade the broker')
})

it("the partition of a group -> Kafka's, also for the lowest hash", () => {
  const names = ['billing', 'orders-service', 'polygenelubricants', 'úl']
  expect(names.map((name) => partitionForCoordinatorKey(name, 50))).toEqual([9, 17, 0, 8])
})
