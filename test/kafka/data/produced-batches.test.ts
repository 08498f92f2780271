// What a topic's compression and timestamp configs do to produced batches, as the clients of both protocols see it.
import { afterAll, afterEach, beforeAll, describe, expect, it, vi } from 'vitest'
import type { Client } from '../../../src/client/client.ts'
import { produceApi } from '../../../src/formats/kafka-wire/apis/produce.ts'
import {
  compressBatch,
  decompressRecords,
  recordBytes,
} from '../../../src/formats/record/batch-compression.ts'
import { compressionOf, logAppendTimeOf } from '../../../src/formats/record/batch-format.ts'
import { validateBatches } from '../../../src/formats/record/batch-validation.ts'
import { toVltavaError } from '../../../src/model/errors.ts'
import { RECORD_ERRORS_MAX } from '../../../src/model/limits.ts'
import type { TestCluster } from '../../../src/testing/cluster/test-cluster.ts'
import { batchOf, cpu, record, TIME_MS, utf8 } from '../../formats/record/batches.ts'
import { KafkaSocket } from '../kafka-socket.ts'
import { fetch, produce, produceOf, startCalmCluster } from './calls.ts'

const HOUR_MS = 3_600_000
const APPEND_TIME = { 'message.timestamp.type': 'LogAppendTime' }
const BOUNDS = {
  'message.timestamp.before.max.ms': `${HOUR_MS}`,
  'message.timestamp.after.max.ms': `${HOUR_MS}`,
}
const PRODUCER = { producerId: 7, producerEpoch: 0, baseSequence: 0 }

let cluster: TestCluster
let client: Client
let kafka: KafkaSocket
let topicsCount = 0

beforeAll(async () => {
  cluster = await startCalmCluster()
  client = cluster.client()
  kafka = await KafkaSocket.open(cluster.kafka[0]!)
})
afterEach(() => vi.useRealTimers())
afterAll(() => cluster.stop())

async function topicWith(configs: Record<string, string>, partitions = 1): Promise<string> {
  const name = `topic-${topicsCount++}`
  await client.admin.createTopic({ name, partitions, configs })
  return name
}

function setWallClock(nowMs: number): void {
  vi.useFakeTimers({ toFake: ['Date'], now: nowMs })
}

describe('compression.type', () => {
  it.each(['uncompressed', 'gzip', 'snappy', 'lz4'])(
    '%s -> every codec is stored in it, with the same records',
    async (type) => {
      const topic = await topicWith({ 'compression.type': type })
      const plain = batchOf([record('value '.repeat(20_000), { key: utf8('key') }), record(null)])
      for (const codec of ['none', 'gzip', 'snappy', 'lz4'] as const) {
        const { baseOffset, logAppendTimeMs } = await produce(kafka, topic, compressBatch(plain, codec, cpu))
        const stored = (await fetch(kafka, topic, { fetchOffset: baseOffset })).records as Uint8Array
        validateBatches(stored, { cpu, maxBytes: 2 ** 20, origin: 'log' })
        expect([compressionOf(stored, 0), logAppendTimeMs]).toEqual([
          type === 'uncompressed' ? 'none' : type,
          -1,
        ])
        expect(
          Buffer.compare(decompressRecords(stored, cpu) ?? recordBytes(stored), recordBytes(plain)),
        ).toBe(0)
      }
    },
  )
})

describe('LogAppendTime', () => {
  it("a batch and its later retry -> both get the leader's time of the first, whatever the bounds", async () => {
    const topic = await topicWith({ ...APPEND_TIME, ...BOUNDS })
    const batch = batchOf(
      [record('a', { timestampMs: 5 }), record('b', { timestampMs: 2 * TIME_MS })],
      PRODUCER,
    )
    const startMs = Date.now()
    for (const nowMs of [startMs, startMs + 500]) {
      setWallClock(nowMs)
      expect(await produce(kafka, topic, batch)).toMatchObject({
        errorCode: 0,
        baseOffset: 0,
        logAppendTimeMs: startMs,
      })
    }
    expect(logAppendTimeOf((await fetch(kafka, topic)).records as Uint8Array, 0)).toBe(startMs)
  })
})

describe('timestamp bounds', () => {
  it('records beyond them -> INVALID_TIMESTAMP that lists them, in versions that can', async () => {
    const topic = await topicWith(BOUNDS)
    const batch = batchOf(
      [-2, 0, 2].map((hours) => record('v', { timestampMs: Date.now() + hours * HOUR_MS })),
    )
    expect(await produce(kafka, topic, batch, 8)).toMatchObject({
      errorCode: 32,
      recordErrors: [
        { batchIndex: 0, batchIndexErrorMessage: expect.stringContaining('before.max.ms allows 3600000') },
        { batchIndex: 2, batchIndexErrorMessage: expect.stringContaining('after.max.ms allows 3600000') },
      ],
    })
    expect(await produce(kafka, topic, batch, 7)).toMatchObject({ errorCode: 32 })
  })

  it('a stored batch has aged beyond the bound when its retry arrives -> the retry succeeds, a new batch does not', async () => {
    const topic = await topicWith(BOUNDS)
    const startMs = Date.now()
    const send = (baseSequence: number) =>
      produce(
        kafka,
        topic,
        batchOf([record('v', { timestampMs: startMs - HOUR_MS })], { ...PRODUCER, baseSequence }),
      )
    setWallClock(startMs)
    await send(0)
    setWallClock(startMs + 1)
    expect([await send(0), await send(1)]).toMatchObject([{ errorCode: 0, baseOffset: 0 }, { errorCode: 32 }])
  })

  it.each([true, false])(
    'native producer, idempotence %s -> only the bad records fail, and it goes on',
    async (idempotence) => {
      const topic = await topicWith(BOUNDS)
      const producer = client.producer({ idempotence, compression: 'lz4' })
      const send = (isOld: boolean) =>
        producer.send({ topic, value: 'v', timestampMs: isOld ? 1 : Date.now() }).then(
          ({ offset }) => offset,
          (thrown) => `${toVltavaError(thrown).code}, definite: ${toVltavaError(thrown).definite}`,
        )
      const refused = 'INVALID_TIMESTAMP, definite: true'
      expect(await Promise.all([false, true, false, true, false].map(send))).toEqual([
        0,
        refused,
        1,
        refused,
        2,
      ])
      expect(await send(false)).toBe(3)
      await producer.close()
    },
  )

  it('native producer, a batch of only bad records -> it fails without being split', async () => {
    const topic = await topicWith(BOUNDS)
    const producer = client.producer()
    await producer.send({ topic, value: 'v' })
    const sends = Array.from({ length: 50 }, () => producer.send({ topic, value: 'v', timestampMs: 1 }))
    for (const error of await Promise.all(sends.map((sent) => sent.catch(toVltavaError))))
      expect(error).toMatchObject({
        code: 'INVALID_TIMESTAMP',
        message: expect.stringContaining('50 of its 50'),
      })
    await producer.close()
  })
})

describe('record_errors', () => {
  it('records without a key on a compacted topic -> INVALID_RECORD that lists them', async () => {
    const topic = await topicWith({ 'cleanup.policy': 'compact' })
    const batch = batchOf(
      [true, false, true, false].map((hasKey) => record('v', { key: hasKey ? utf8('k') : null })),
    )
    expect(await produce(kafka, topic, batch, 8)).toMatchObject({
      errorCode: 87,
      recordErrors: [{ batchIndex: 1 }, { batchIndex: 3 }],
    })
  })

  it('many bad records in many partitions -> the response lists a bounded number', async () => {
    const name = await topicWith({ 'cleanup.policy': 'compact' }, 3)
    const records = batchOf(Array(RECORD_ERRORS_MAX - 1).fill(record('v')))
    const topicData = [{ name, partitionData: [0, 1, 2].map((index) => ({ index, records })) }]
    const { responses } = await kafka.call(produceApi, 10, { ...produceOf(name, null), topicData })
    const results = responses[0]!.partitionResponses
    expect(results.map(({ errorCode }) => errorCode)).toEqual([87, 87, 87])
    expect(results.flatMap(({ recordErrors }) => recordErrors)).toHaveLength(RECORD_ERRORS_MAX)
  })
})

it.each([
  ['a later timestamp', record('b', { timestampMs: TIME_MS + 1 }), 0],
  ['another value', record('c'), 45],
  ['another key', record('b', { key: utf8('k') }), 45],
  ['another header', record('b', { headers: [{ key: 'h', value: null }] }), 45],
])(
  'the sequence numbers of a stored batch come again with %s -> only a retry is acknowledged',
  async (_, second, errorCode) => {
    const topic = await topicWith({ 'compression.type': 'gzip' })
    await produce(kafka, topic, batchOf([record('a'), record('b')], PRODUCER))
    expect(await produce(kafka, topic, batchOf([record('a'), second], PRODUCER))).toMatchObject({ errorCode })
  },
)
