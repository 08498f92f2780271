import { afterEach, beforeAll, beforeEach, describe, expect, it } from 'vitest'
import { offsetFetchApi } from '../../../src/formats/kafka-wire/apis/group-offsets.ts'
import { findCoordinatorApi } from '../../../src/formats/kafka-wire/apis/groups.ts'
import { initProducerIdApi, produceApi } from '../../../src/formats/kafka-wire/apis/produce.ts'
import {
  addPartitionsToTxnApi,
  txnOffsetCommitApi,
} from '../../../src/formats/kafka-wire/apis/transactions.ts'
import { batchOf, record } from '../../formats/record/batches.ts'
import { PARTITIONS, VirtualKafka } from './virtual-kafka.ts'
import { addPartitionsFields, type Caller, type WireProducer } from './wire-producer.ts'

const groupId = 'billing'
const kafka = new VirtualKafka()
let groups: Caller

beforeAll(async () => {
  const { stage, coordinator } = await kafka.start()
  const { brokerId } = await stage.done(coordinator.server!.broker!.groups.find(groupId, { create: true }))
  groups = kafka.connect(stage.node(brokerId))
})
beforeEach(() => kafka.nextTopic())
afterEach(() => expect(kafka.stage.failures).toEqual([]))

async function commitOffset(
  { identity }: WireProducer,
  committedOffset: number,
  version: number,
): Promise<number> {
  const topics = [{ name: kafka.topic.name, topicId: kafka.topic.id, partitions: [{ committedOffset }] }]
  const response = await groups.call(txnOffsetCommitApi, version, { ...identity, groupId, topics })
  return response.topics[0]!.partitions[0]!.errorCode
}

async function codesByVersion(
  min: number,
  max: number,
  send: (version: number) => Promise<number>,
): Promise<number[]> {
  const codes: number[] = []
  for (let version = min; version <= max; version++) codes.push(await send(version))
  return codes
}

describe('every version', () => {
  it.each([
    { init: 0, add: 0, produce: 3, offsets: 0, end: 0 },
    { init: 1, add: 1, produce: 7, offsets: 1, end: 1 },
    { init: 2, add: 2, produce: 8, offsets: 2, end: 2 },
    { init: 3, add: 3, produce: 9, offsets: 3, end: 3 },
    { init: 4, add: 4, produce: 11, offsets: 4, end: 4 },
    { init: 5, add: null, produce: 12, offsets: 5, end: 5 },
    { init: 5, add: null, produce: 13, offsets: 6, end: 5 },
  ])(
    '%j: commits and aborts in turn -> only the committed records and offsets',
    async ({ init, add, produce, offsets, end }) => {
      const producer = await kafka.producer(add === null ? 2 : 1)
      expect(producer.identity.producerEpoch).toBe(0)
      const codes = [await producer.init({ version: init })]
      for (const [i, outcome] of (['commit', 'abort', 'commit', 'abort'] as const).entries()) {
        if (add !== null)
          codes.push(
            await producer.addPartitions(PARTITIONS, Math.min(add, 3)),
            await producer.addOffsets(groupId, add),
          )
        for (const partition of PARTITIONS)
          codes.push(await producer.send(`${i}`, { partition, version: produce }))
        codes.push(await commitOffset(producer, i, offsets), await producer.end(outcome, end))
      }
      expect(new Set(codes)).toEqual(new Set([0]))
      expect(producer.identity.producerEpoch).toBe(add === null ? 5 : 1)
      await kafka.expectEverywhere(['0', '2'])
      const topics = [{ name: kafka.topic.name, partitionIndexes: [0] }]
      expect(await groups.call(offsetFetchApi, 7, { groupId, topics, requireStable: true })).toMatchObject({
        topics: [{ partitions: [{ errorCode: 0, committedOffset: 2 }] }],
      })
    },
  )

  it('a fenced producer -> 90 in the versions that know it, else 47', async () => {
    const zombie = await kafka.producer(1)
    await zombie.write('fenced')
    await kafka.producer(1)
    expect(await codesByVersion(3, 5, (version) => zombie.init({ version }))).toEqual([47, 90, 90])
    expect(await codesByVersion(0, 3, (version) => zombie.addPartitions([1], version))).toEqual([
      47, 47, 90, 90,
    ])
    expect(await codesByVersion(0, 4, (version) => zombie.addOffsets(groupId, version))).toEqual([
      47, 47, 90, 90, 90,
    ])
    expect(await codesByVersion(0, 5, (version) => zombie.end('commit', version))).toEqual([
      47, 47, 90, 90, 90, 90,
    ])
    expect(await codesByVersion(0, 6, (version) => commitOffset(zombie, 1, version))).toEqual(
      Array(7).fill(47),
    )
    for (const partition of PARTITIONS)
      expect(await codesByVersion(3, 13, (version) => zombie.send('x', { partition, version }))).toEqual(
        Array(11).fill(47),
      )
    await kafka.expectEverywhere([])
  })

  it('TX-01: a write to a partition that was never added -> 120 in the versions that know it, else 48', async () => {
    const producer = await kafka.producer(1)
    await producer.write('added', [1])
    expect(await codesByVersion(9, 11, (version) => producer.send('x', { version }))).toEqual([48, 48, 120])
    expect(await codesByVersion(2, 4, (version) => commitOffset(producer, 1, version))).toEqual([48, 48, 120])
    expect(await producer.end('commit')).toBe(0)
    expect([await kafka.read(0), await kafka.read(1)]).toEqual([[], ['added']])
  })

  it('EndTxn without a write -> only version 5 may abort, and none may commit', async () => {
    const producer = await kafka.producer(2)
    expect(await codesByVersion(4, 5, (version) => producer.end('commit', version))).toEqual([48, 48])
    expect(await codesByVersion(4, 5, (version) => producer.end('abort', version))).toEqual([48, 0])
  })

  it.each([
    [1, 90],
    [2, 48],
  ] as const)(
    'protocol %i: the transaction timed out -> its commit gets %i, and InitProducerId recovers',
    async (protocol, errorCode) => {
      const producer = await kafka.producer(protocol)
      await producer.init({ transactionTimeoutMs: 1_000 })
      await producer.write('slow')
      await kafka.stage.pass(3_000)
      expect([await producer.send('late'), await producer.end('commit'), await producer.init()]).toEqual([
        47,
        errorCode,
        0,
      ])
      await producer.write('next')
      await producer.end('commit')
      expect(await kafka.read()).toEqual(['next'])
    },
  )

  it('FindCoordinator -> the leader of the state partition; other brokers refuse its requests with 16', async () => {
    const found = { errorCode: 0, nodeId: kafka.coordinator.id }
    const request = { keyType: 1, key: 'a', coordinatorKeys: ['a', ''] }
    expect(await kafka.connect().call(findCoordinatorApi, 1, request)).toMatchObject(found)
    expect(await kafka.connect().call(findCoordinatorApi, 6, request)).toMatchObject({
      coordinators: [found, { errorCode: 42 }],
    })
    const producer = await kafka.producer(1)
    producer.coordinator = kafka.connect(kafka.others[0])
    expect([
      await producer.init(),
      await producer.addPartitions([0]),
      await producer.addOffsets(groupId),
      await producer.end('abort'),
    ]).toEqual([16, 16, 16, 16])
  })
})

describe('bad input', () => {
  it.each([
    ["Flink's timeout of an hour", { transactionTimeoutMs: 3_600_000 }, 0],
    ['a longer timeout', { transactionTimeoutMs: 3_600_001 }, 50],
    ['a negative timeout', { transactionTimeoutMs: -1 }, 50],
    ['an id without an epoch', { producerId: 1 }, 42],
    ['an epoch without an id', { producerEpoch: 1 }, 42],
    ['a long transactional id', { transactionalId: 'x'.repeat(513) }, 42],
  ])('InitProducerId with %s', async (_, fields, errorCode) => {
    const request = { transactionalId: 'checked', transactionTimeoutMs: 1_000, ...fields }
    expect(await kafka.connect().call(initProducerIdApi, 5, request)).toMatchObject({ errorCode })
  })

  it.each([
    [{ transactionalId: 'unknown' }, 49],
    [{ transactionalId: 'line\nbreak' }, 42],
    [{ producerId: 2 ** 40 }, 49],
  ])(
    'SEC-34: the identity %j -> %i from the coordinator and from every leader',
    async (changes, errorCode) => {
      const producer = await kafka.producer(2)
      producer.identity = { ...producer.identity, ...changes }
      const codes = [
        await producer.addPartitions([0]),
        await producer.addOffsets(groupId),
        await commitOffset(producer, 1, 5),
        await producer.end('abort'),
      ]
      for (const partition of PARTITIONS) codes.push(await producer.send('x', { partition }))
      expect(codes).toEqual(Array(7).fill(errorCode))
      await kafka.expectEverywhere([])
    },
  )

  it.each([
    ['', 53],
    ['intruder', 49],
  ])(
    "SEC-34: a batch for another's open transaction under the id %j -> %i",
    async (transactionalId, errorCode) => {
      await kafka.producer(2, 'intruder')
      const producer = await kafka.producer(2)
      await producer.write('own')
      const intruder = producer.snapshot()
      intruder.identity = { ...producer.identity, transactionalId }
      expect(await intruder.send('foreign')).toBe(errorCode)
      await producer.end('commit')
      expect(await kafka.read()).toEqual(['own'])
    },
  )

  it('AddPartitionsToTxn with bad partitions -> their errors, 55 for the others, and none is added', async () => {
    const producer = await kafka.producer(1)
    const { resultsByTopicV3AndBelow: results } = await producer.coordinator.call(addPartitionsToTxnApi, 3, {
      ...addPartitionsFields(producer.identity),
      v3AndBelowTopics: [
        { name: kafka.topic.name, partitions: [0, 3, -1] },
        ...['missing', '__consumer_offsets', '__transaction_state'].map((name) => ({
          name,
          partitions: [0],
        })),
      ],
    })
    const codes = results.map(({ resultsByPartition }) =>
      resultsByPartition.map(({ partitionErrorCode }) => partitionErrorCode),
    )
    expect(codes).toEqual([[55, 3, 3], [3], [29], [29]])
    expect(await producer.send('x')).toBe(120)
  })

  it('Produce 13 -> topics by id: 100 for an unknown id, and 3 for an unknown partition', async () => {
    const partitionData = [0, 3].map((index) => ({
      index,
      records: batchOf([record('plain', { timestampMs: 1 })]),
    }))
    const ids = [kafka.topic.id, 'BBBBBBBBBBBBBBBBBBBBBA']
    const { responses } = await kafka.connect(kafka.leaderOf(0)).call(produceApi, 13, {
      acks: -1,
      timeoutMs: 1_000,
      topicData: ids.map((topicId) => ({ topicId, partitionData })),
    })
    expect(responses).toMatchObject([
      { topicId: ids[0], partitionResponses: [{ errorCode: 0 }, { errorCode: 3 }] },
      { topicId: ids[1], partitionResponses: [{ errorCode: 100 }, { errorCode: 100 }] },
    ])
    expect(await kafka.read()).toEqual(['plain'])
  })
})
