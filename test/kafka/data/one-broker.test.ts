import kafkajs from 'kafkajs'
import { afterAll, beforeAll, beforeEach, describe, expect, it } from 'vitest'
import type { Client } from '../../../src/client/client.ts'
import { fetchApi, listOffsetsApi } from '../../../src/formats/kafka-wire/apis/fetch.ts'
import { apiVersionsApi, metadataApi } from '../../../src/formats/kafka-wire/apis/metadata.ts'
import { initProducerIdApi, produceApi } from '../../../src/formats/kafka-wire/apis/produce.ts'
import { compressBatch } from '../../../src/formats/record/batch-compression.ts'
import { HEADER_BYTES, MAGIC_POSITION, maxTimestampOf } from '../../../src/formats/record/batch-format.ts'
import { readRecords } from '../../../src/formats/record/batch-reader.ts'
import { parseKafkaAddress } from '../../../src/model/broker-addresses.ts'
import type { TestCluster } from '../../../src/testing/cluster/test-cluster.ts'
import { batchOf, cpu, rawBatch, record, TIME_MS } from '../../formats/record/batches.ts'
import { KafkaSocket } from '../kafka-socket.ts'
import { FOR_EVER_MS, fetch, POLLING, produce, produceOf, startCalmCluster } from './calls.ts'

const UNKNOWN_ID = 'BBBBBBBBBBBBBBBBBBBBBA'
const ONE = batchOf([record('one')])
const RECORDS = ONE.subarray(HEADER_BYTES)
const NO_TIME = { baseTimestampMs: -1, maxTimestampMs: -1 }
/** A frame of zstd with one raw block (RFC 8878), since Node 20 cannot write this codec. */
const ZSTD = rawBatch(
  [0x28, 0xb5, 0x2f, 0xfd, 0x20, RECORDS.length, (RECORDS.length << 3) | 1, 0, 0, ...RECORDS],
  { attributes: 4 },
)

let cluster: TestCluster
let client: Client
let kafka: KafkaSocket
let topic: string
let topicId: string
let topicsCount = 0

beforeAll(async () => {
  cluster = await startCalmCluster({
    settings: {
      'num.partitions': 2,
      'group.initial.rebalance.delay.ms': 0,
      'offsets.topic.num.partitions': 1,
    },
  })
  client = cluster.client()
})
afterAll(() => cluster.stop())
beforeEach(async () => {
  kafka = await KafkaSocket.open(cluster.kafka[0]!)
  topic = `topic-${topicsCount++}`
  topicId = (await client.admin.createTopic({ name: topic, partitions: 1 })).topicId
})

function numbered(producerId: number, baseSequence: number, producerEpoch = 0): Uint8Array {
  return batchOf([record('x')], { producerId, producerEpoch, baseSequence })
}

describe('ApiVersions', () => {
  const software = { clientSoftwareName: 'test', clientSoftwareVersion: '1.0' }

  it('lists Produce from 0, without which librdkafka does not compress', async () => {
    const { apiKeys } = await kafka.call(apiVersionsApi, 3, software)
    expect(apiKeys[0]).toEqual({ apiKey: 0, minVersion: 0, maxVersion: 13 })
  })

  it.each([3, 4, 5])('version %i -> only the features that exist, and no range from 0', async (version) => {
    const response = await kafka.call(apiVersionsApi, version, software)
    const levels = [
      ['metadata.version', 25, 25],
      ['group.version', 1, 1],
      ['share.version', 2, 2],
      ['eligible.leader.replicas.version', 1, 1],
      ['transaction.version', 2, 2],
    ]
    expect(response.supportedFeatures.map(Object.values)).toEqual(levels)
    expect(response.finalizedFeatures.map(Object.values)).toEqual(levels)
    expect(response.finalizedFeaturesEpoch).toBeGreaterThan(0)
  })

  it.each([
    [{ nodeId: 1 }, 0],
    [{ nodeId: 2 }, 129],
    [{ clusterId: 'another' }, 129],
    [{ clientSoftwareName: 'a b' }, 42],
  ])('%o -> %i', async (fields, errorCode) => {
    expect(await kafka.call(apiVersionsApi, 5, { ...software, ...fields })).toMatchObject({ errorCode })
  })
})

describe('a client that is pinned to a release', () => {
  it.each([11, 12])('Produce %i, which is not advertised -> stored', async (version) => {
    expect(await produce(kafka, topic, ONE, version)).toMatchObject({ errorCode: 0, baseOffset: 0 })
  })
})

describe('Metadata', () => {
  it('names this listener, and each topic once, by name or by id', async () => {
    const told = { name: topic, topicId, partitions: [{ leaderId: 1, leaderEpoch: 0, isrNodes: [1] }] }
    expect(await kafka.call(metadataApi, 13, { topics: [{ name: topic }, { name: topic }] })).toMatchObject({
      brokers: [{ nodeId: 1, ...parseKafkaAddress(cluster.kafka[0]!) }],
      controllerId: 1,
      topics: [told],
    })
    const byId = await kafka.call(metadataApi, 12, {
      topics: [
        { topicId, name: '' },
        { topicId: UNKNOWN_ID, name: null },
      ],
    })
    expect(byId.topics).toMatchObject([told, { errorCode: 100, name: null }])
  })

  it.each([
    [0, [], true],
    [1, [], false],
    [1, null, true],
  ])('version %i with the topics %j -> all of them: %s', async (version, topics, isAll) => {
    expect((await kafka.call(metadataApi, version, { topics })).topics).toHaveLength(isAll ? topicsCount : 0)
  })

  it('an unknown topic -> is made with num.partitions, if the client allows it and the name is good', async () => {
    const topics = ['made', 'a b', '__consumer_offsets'].map((name) => ({ name }))
    const errors = async (allowAutoTopicCreation: boolean): Promise<number[]> =>
      (await kafka.call(metadataApi, 9, { topics, allowAutoTopicCreation })).topics.map(
        ({ errorCode }) => errorCode,
      )
    expect(await errors(false)).toEqual([3, 17, 3])
    expect(await errors(true)).toEqual([expect.toBeOneOf([0, 5]), 17, 3])
    await expect.poll(() => errors(false), POLLING).toEqual([0, 17, 3])
    expect((await client.admin.describeTopic('made')).partitions).toHaveLength(2)
  })
})

describe('Produce', () => {
  it.each([
    ['no records', null, 87, 'no record batch'],
    ['two batches', Buffer.concat([ONE, ONE]), 87, 'only one'],
    ['an old message format', ONE.with(MAGIC_POSITION, 1).subarray(0, 40), 87, 'Kafka 0.11 or newer'],
    ['a wrong checksum', ONE.with(-2, 0), 2, 'CRC-32C'],
    ['a batch that is cut off', ONE.subarray(0, -1), 2, 'no whole'],
    ['three bytes', ONE.subarray(0, 3), 2, 'no whole'],
    ['too large a batch', batchOf([record('x'.repeat(1_100_000))]), 10, 'max.message.bytes'],
    ['a transaction without an id', rawBatch(RECORDS, { attributes: 0x10 }), 53, 'transactional id'],
    ['the time of the log', rawBatch(RECORDS, { attributes: 0x08 }), 32, 'may not mark'],
    ['no time for only some records', rawBatch(RECORDS, { baseTimestampMs: -1 }), 32, 'time of creation'],
    [
      'a time before 1970',
      rawBatch(RECORDS, { baseTimestampMs: -5, maxTimestampMs: -5 }),
      32,
      'time of creation',
    ],
    ['no time and a wrong checksum', rawBatch(RECORDS, NO_TIME).with(-2, 0), 2, 'CRC-32C'],
  ])(
    '%s -> its error, nothing is stored, and the connection goes on',
    async (_, records, errorCode, text) => {
      expect(await produce(kafka, topic, records)).toMatchObject({
        errorCode,
        baseOffset: -1,
        errorMessage: expect.stringContaining(text),
      })
      expect(await produce(kafka, topic, ONE)).toMatchObject({ errorCode: 0, baseOffset: 0 })
    },
  )

  it.each([
    [1, [3, 0, 3]],
    [2, [21, 21, 21]],
  ])('acks=%i, a partition between unknown ones -> %j', async (acks, errors) => {
    const partitionData = [-1, 0, 1].map((index) => ({ index, records: ONE }))
    const { responses } = await kafka.call(produceApi, 3, {
      acks,
      topicData: [{ name: topic, partitionData }],
    })
    expect(responses[0]!.partitionResponses.map(({ errorCode }) => errorCode)).toEqual(errors)
  })

  it("Sarama's batch, with leader epoch 0 and no max timestamp -> stored with the right one", async () => {
    expect(
      await produce(kafka, topic, rawBatch(RECORDS, { leaderEpoch: 0, maxTimestampMs: -1 })),
    ).toMatchObject({ errorCode: 0 })
    expect(maxTimestampOf((await fetch(kafka, topic)).records!, 0)).toBe(TIME_MS)
  })

  it.each([-1, 0])(
    'no timestamps, with the max timestamp %i -> stored with the time of their arrival',
    async (maxTimestampMs) => {
      const beforeMs = Date.now()
      expect(await produce(kafka, topic, rawBatch(RECORDS, { ...NO_TIME, maxTimestampMs }))).toMatchObject({
        errorCode: 0,
      })
      const [stored] = readRecords((await fetch(kafka, topic)).records!, { cpu })
      expect(stored!.timestampMs).toBeGreaterThanOrEqual(beforeMs)
      expect(stored!.timestampMs).toBeLessThanOrEqual(Date.now())
    },
  )

  it('acks=0 -> no answer; a failure closes the connection', async () => {
    kafka.send(produceApi, 9, produceOf(topic, ONE, 0))
    expect(await produce(kafka, topic, ONE)).toMatchObject({ baseOffset: 1 })
    kafka.send(produceApi, 9, produceOf('unknown', ONE, 0))
    await expect(kafka.nextFrame()).rejects.toThrow('closed')
  })

  it('an idempotent producer with batches in flight -> a retry gets its first offset, a gap 45, an old epoch 47', async () => {
    const { producerId: id } = await kafka.call(initProducerIdApi, 4, { transactionalId: null })
    expect(await kafka.call(initProducerIdApi, 0, { transactionalId: null })).toMatchObject({
      producerId: id + 1,
      producerEpoch: 0,
    })
    const batches = [
      ...[0, 1, 2, 1, 4].map((sequence) => numbered(id, sequence)),
      numbered(id, 0, 1),
      numbered(id, 3),
    ]
    const answers = await Promise.all(batches.map((batch) => produce(kafka, topic, batch)))
    expect(answers.map(({ errorCode, baseOffset }) => errorCode || baseOffset)).toEqual([
      0, 1, 2, 1, 45, 3, 47,
    ])
  })

  it('the first batch of a producer is refused -> the second does not overtake it', async () => {
    expect(await produce(kafka, 'late', numbered(7, 0))).toMatchObject({ errorCode: 3 })
    await client.admin.createTopic({ name: 'late', partitions: 1 })
    const answers = await Promise.all(
      [1, 0, 1].map((sequence) => produce(kafka, 'late', numbered(7, sequence))),
    )
    expect(answers.map(({ errorCode }) => errorCode)).toEqual([45, 0, 0])
    // A producer that the log has forgotten goes on anywhere.
    expect(await produce(kafka, 'late', numbered(8, 500))).toMatchObject({ baseOffset: 2 })
  })
})

describe('Fetch', () => {
  it('at the end -> waits for a record, and gives its batch whole beyond all limits', async () => {
    expect(await fetch(kafka, topic, {}, { maxWaitMs: 1 })).toMatchObject({
      errorCode: 0,
      records: { length: 0 },
      abortedTransactions: null,
    })
    const fetching = fetch(kafka, topic, { partitionMaxBytes: 0 }, { maxBytes: 0, isolationLevel: 1 })
    await produce(await KafkaSocket.open(cluster.kafka[0]!), topic, ONE)
    expect(await fetching).toMatchObject({
      highWatermark: 1,
      lastStableOffset: 1,
      abortedTransactions: [],
      records: { length: ONE.length },
    })
  })

  it.each([-1, 0])(
    'unknown ids and partitions beside an empty one, epoch %i -> all at once',
    async (sessionEpoch) => {
      const topics = [UNKNOWN_ID, topicId].map((id) => ({
        topicId: id,
        partitions: [{ partition: 1 }, { partition: 0 }],
      }))
      const { responses, sessionId } = await kafka.call(fetchApi, 17, {
        topics,
        sessionEpoch,
        minBytes: 1,
        maxWaitMs: FOR_EVER_MS,
      })
      expect(responses.flatMap(({ partitions }) => partitions.map(({ errorCode }) => errorCode))).toEqual([
        100, 100, 3, 0,
      ])
      expect(sessionId > 0).toBe(sessionEpoch === 0)
    },
  )

  it.each([
    [{ fetchOffset: 1 }, {}, 1],
    [{ fetchOffset: -1 }, {}, 1],
    [{ currentLeaderEpoch: 1 }, {}, 75],
    [{}, { replicaId: 2 }, 31],
  ])('%o %o -> %i', async (position, request, errorCode) => {
    expect(await fetch(kafka, topic, position, request)).toMatchObject({ errorCode, records: { length: 0 } })
  })

  it('zstd in versions from before that codec -> 76', async () => {
    expect(await produce(kafka, topic, ZSTD, 6)).toMatchObject({ errorCode: 76 })
    expect(await produce(kafka, topic, ZSTD, 7)).toMatchObject({ errorCode: 0 })
    expect(await fetch(kafka, topic, {}, { version: 9 })).toMatchObject({ errorCode: 76 })
  })
})

describe('ListOffsets', () => {
  async function list(timestamp: number, version = 11): Promise<readonly number[]> {
    const { topics } = await kafka.call(listOffsetsApi, version, {
      replicaId: -1,
      topics: [{ name: topic, partitions: [{ timestamp }] }],
    })
    const found = topics[0]!.partitions[0]!
    return [found.errorCode, found.offset, found.timestamp, found.leaderEpoch]
  }

  it('places and times -> the exact record, also inside a compressed batch and behind deleted records', async () => {
    expect(await list(-3)).toEqual([0, -1, -1, -1])
    const batch = batchOf(
      [900, 100, 300, 301, 301, 200].map((timestampMs) => record('x'.repeat(50), { timestampMs })),
    )
    await produce(kafka, topic, compressBatch(batch, 'lz4', cpu))
    expect(await list(-3)).toEqual([0, 0, 900, 0])
    await client.admin.deleteRecords({ topic, partition: 0, before: 1 })
    expect(await Promise.all([-1, -2, -3, -4, -5, 150, 302].map((timestamp) => list(timestamp)))).toEqual([
      [0, 6, -1, 0],
      [0, 1, -1, 0],
      [0, 3, 301, 0],
      [0, 1, -1, 0],
      [0, -1, -1, -1],
      [0, 2, 300, 0],
      [0, -1, -1, -1],
    ])
  })

  it('a place that the version lacks -> 35; a partition twice -> 42; an unknown one -> 3', async () => {
    expect(await list(-6)).toEqual([0, -1, -1, -1])
    expect(await list(-6, 10)).toEqual([35, -1, -1, -1])
    expect(await list(-3, 6)).toEqual([35, -1, -1, -1])
    const partitions = [0, 0, 1].map((partitionIndex) => ({ partitionIndex }))
    const { topics } = await kafka.call(listOffsetsApi, 1, { topics: [{ name: topic, partitions }] })
    expect(topics[0]!.partitions.map(({ errorCode }) => errorCode)).toEqual([42, 42, 3])
  })
})

describe('both protocols', () => {
  const textOf = (bytes: unknown): string | null =>
    bytes === null ? null : Buffer.from(bytes as Uint8Array).toString()

  it.each(['gzip', 'snappy', 'lz4', 'zstd'] as const)(
    '%s -> served as it came, and a native client reads it',
    async (codec) => {
      const value = codec === 'zstd' ? 'one' : 'one'.repeat(99)
      const batch = codec === 'zstd' ? ZSTD : compressBatch(batchOf([record(value)]), codec, cpu)
      await produce(kafka, topic, batch)
      expect([...(await fetch(kafka, topic)).records!.subarray(MAGIC_POSITION)]).toEqual([
        ...batch.subarray(MAGIC_POSITION),
      ])
      const first = await client.consumer({ topic, from: 'beginning' })[Symbol.asyncIterator]().next()
      expect(textOf(first.value.value)).toBe(value)
    },
  )

  it('kafkajs and the native client write -> both read the same keys, values, headers and times', async () => {
    const written = [
      { key: null, value: '', timestampMs: 1, tags: ['a', ''] },
      { key: '', value: null, timestampMs: TIME_MS, tags: [] },
      { key: 'klíč', value: 'řeka'.repeat(99), timestampMs: 5, tags: ['b'] },
    ]
    const js = new kafkajs.Kafka({
      brokers: cluster.kafka,
      logLevel: kafkajs.logLevel.NOTHING,
      connectionTimeout: FOR_EVER_MS,
    })
    const [producer, consumer] = [js.producer(), js.consumer({ groupId: 'both', maxWaitTimeInMs: 10 })]
    await producer.connect()
    const messages = written.map(({ key, value, timestampMs, tags }) => ({
      key,
      value,
      timestamp: String(timestampMs),
      headers: { tag: tags },
    }))
    await producer.send({ topic, messages, compression: kafkajs.CompressionTypes.GZIP })
    const native = client.producer({ compression: 'gzip' })
    await Promise.all(
      written.map(({ tags, ...rest }) =>
        native.send({ topic, ...rest, headers: tags.map((value) => ({ key: 'tag', value })) }),
      ),
    )

    const readNatively: unknown[] = []
    for await (const { key, value, timestampMs, headers } of client.consumer({ topic, from: 'beginning' })) {
      const tags = headers.map((header) => textOf(header.value))
      if (readNatively.push({ key: textOf(key), value: textOf(value), timestampMs, tags }) === 6) break
    }
    const readByKafkajs: unknown[] = []
    await consumer.subscribe({ topic, fromBeginning: true })
    await consumer.run({
      eachMessage: async ({ message: { key, value, timestamp, headers } }) => {
        const tags = [headers?.['tag'] ?? []].flat().map(textOf)
        readByKafkajs.push({ key: textOf(key), value: textOf(value), timestampMs: Number(timestamp), tags })
      },
    })
    await expect.poll(() => readByKafkajs, POLLING).toHaveLength(6)
    await Promise.all([producer.disconnect(), consumer.disconnect()])
    expect(readNatively).toEqual([...written, ...written])
    expect(readByKafkajs).toEqual(readNatively)
  })
})
