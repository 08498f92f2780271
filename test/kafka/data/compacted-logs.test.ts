import kafkajs from 'kafkajs'
import { afterAll, beforeAll, describe, expect, it, onTestFinished, vi } from 'vitest'
import type { Client } from '../../../src/client/client.ts'
import { createClient, text } from '../../../src/client/node.ts'
import { emptyBatch } from '../../../src/formats/record/special-batches.ts'
import { offsetAfter } from '../../../src/io/storage/segment/tail-cache.ts'
import { KAFKA_ERRORS } from '../../../src/kafka/serving/kafka-errors.ts'
import { partitionKey } from '../../../src/model/ids.ts'
import type { NodeServer } from '../../../src/server/node-server.ts'
import { FIRST_TIMESTAMP_MS, producerIdFor } from '../../broker/scripted-log.ts'
import { batchOf, cpu, record } from '../../formats/record/batches.ts'
import { COMPACTING, compact, keyedBatch, shown } from '../../io/storage/upkeep/compaction-fixtures.ts'
import { KafkaSocket } from '../kafka-socket.ts'
import { Nodes } from '../nodes.ts'
import { FOR_EVER_MS, fetch, offsetsIn, POLLING } from './calls.ts'
import { partitionsOf, SessionClient } from './session-client.ts'

const nodes = new Nodes()
let server: NodeServer
let kafka: KafkaSocket
let client: Client
let topicsCount = 0

beforeAll(async () => {
  server = await nodes.start({
    'log.tail.cache.bytes': 0,
    'log.cleaner.backoff.ms': FOR_EVER_MS,
    'group.initial.rebalance.delay.ms': 0,
    'offsets.topic.num.partitions': 1,
  })
  kafka = await KafkaSocket.open(server.kafka!)
  client = createClient({ bootstrap: server.url })
})
afterAll(async () => {
  await client.close()
  await nodes.stop()
})

const empty = () => emptyBatch({ baseOffset: 0, nextOffset: 1, leaderEpoch: 0 }, cpu)
const keyed = (key: string, bytes = 1) => keyedBatch([[key, 'x'.repeat(bytes)]], FIRST_TIMESTAMP_MS)
/** One offset for each character: `.` is an empty batch, `r` a small record and `R` one that exceeds a read of the scan. */
const batchesOf = (layout: string) =>
  Array.from(layout, (kind) => (kind === '.' ? empty() : keyed('k', kind === 'R' ? 20_000 : 1)))

async function topicWith(batches: Uint8Array[], segmentBytes = 2 ** 20) {
  const topic = `t${topicsCount++}`
  await client.admin.createTopic({ name: topic, partitions: 1 })
  const { registry } = server.broker!
  const leader = await vi.waitUntil(
    () => registry.find(partitionKey(registry.appliedImage.topicIds.get(topic)!, 0))?.leader,
    POLLING,
  )
  const { log } = leader
  log.updateSettings({ ...log.settings, ...COMPACTING, segmentBytes })
  for (const batch of batches) await log.appendAsLeader(batch, leader.leaderEpoch).written
  await vi.waitUntil(() => leader.highWatermark === log.logEndOffset, POLLING)
  return { topic, leader, log }
}

describe('a Kafka fetch that begins in empty batches', () => {
  it.each([200, 2 ** 20])(
    'TX-21: segments of %i bytes, from each offset with each limit -> the next record, or else the end of the log',
    async (segmentBytes) => {
      const layout = '.r........rr.R....R.r.......'
      const { topic } = await topicWith(batchesOf(layout), segmentBytes)
      for (let fetchOffset = 0; fetchOffset < layout.length; fetchOffset++)
        for (const partitionMaxBytes of [1, 250, 2 ** 20]) {
          const fetched = await fetch(kafka, topic, { fetchOffset, partitionMaxBytes }, { maxWaitMs: 0 })
          const offsets = offsetsIn(fetched)
          const next = layout.toLowerCase().indexOf('r', fetchOffset)
          expect(offsets[0] ?? -1, `${partitionMaxBytes} bytes from ${fetchOffset}`).toBe(next)
          if (next < 0) expect(offsetAfter([fetched.records])).toBe(layout.length)
          if (offsets.length > 1) expect(fetched.records.length).toBeLessThanOrEqual(partitionMaxBytes)
        }
    },
  )

  it('a limit of one byte before 1,000 of them -> a few reads, not one for each', async () => {
    const { topic, log } = await topicWith(batchesOf(`${'.'.repeat(1_000)}r`))
    const read = vi.spyOn(log, 'read')
    expect(offsetsIn(await fetch(kafka, topic, { partitionMaxBytes: 1 }))).toEqual([1_000])
    expect(read.mock.calls.length).toBeLessThan(10)
  })

  it('read_uncommitted, and no record follows -> the fetch waits for the next record', async () => {
    const { topic, leader, log } = await topicWith(batchesOf('r..'))
    const read = vi.spyOn(log, 'read')
    const fetching = fetch(kafka, topic, { fetchOffset: 1 }, { maxWaitMs: FOR_EVER_MS })
    await vi.waitUntil(() => read.mock.settledResults[0]?.type === 'fulfilled', POLLING)
    await log.appendAsLeader(keyed('k'), leader.leaderEpoch).written
    expect(offsetsIn(await fetching)).toEqual([3])
  })

  it('in a session -> the next record', async () => {
    const { topic } = await topicWith(batchesOf('......r'), 200)
    const session = new SessionClient(await KafkaSocket.open(server.kafka!), 12)
    session.seek(topic, 0, 0)
    expect([...partitionsOf(await session.fetch({ maxWaitMs: 0 })).values()].map(offsetsIn)).toEqual([[6]])
  })

  it('read_committed before a transaction -> none of its records while it is open, and its entry once it aborts', async () => {
    const producer = { producerId: producerIdFor('A'), producerEpoch: 0 }
    const open = batchOf([record('x')], { ...producer, baseSequence: 0, isTransactional: true })
    const { topic, leader } = await topicWith([...batchesOf('...'), open])
    const read = () => fetch(kafka, topic, { partitionMaxBytes: 1 }, { isolationLevel: 1 })
    expect(offsetAfter([(await read()).records])).toBe(3)
    leader.appendMarker({ ...producer, commit: false, coordinatorEpoch: 0 }, 1)
    await vi.waitUntil(() => leader.bounds.lastStableOffset === 5, POLLING)
    const fetched = await read()
    expect([offsetsIn(fetched), fetched.abortedTransactions]).toEqual([
      [3],
      [{ producerId: producer.producerId, firstOffset: 3 }],
    ])
  })

  it('the last stable offset moves back during the fetch, as for a corrupt segment -> no error and no earlier record', async () => {
    const { topic, log } = await topicWith(batchesOf('r..r'))
    const read = log.read.bind(log)
    vi.spyOn(log, 'read').mockImplementationOnce((range) => {
      vi.spyOn(log.transactions, 'lastStableOffset').mockReturnValue(0)
      return read(range)
    })
    const position = { fetchOffset: 1, partitionMaxBytes: 1 }
    const fetched = await fetch(kafka, topic, position, { isolationLevel: 1, maxWaitMs: 0 })
    expect([fetched.errorCode, offsetsIn(fetched)]).toEqual([0, []])
  })

  it('the next record is deleted during the fetch -> OFFSET_OUT_OF_RANGE, not a later record', async () => {
    const { topic, log } = await topicWith(batchesOf('..rr'))
    const read = log.read.bind(log)
    vi.spyOn(log, 'read').mockImplementationOnce(async (range) => {
      const batches = await read(range)
      await log.deleteRecordsBefore(3)
      return batches
    })
    const { errorCode } = await fetch(kafka, topic, { partitionMaxBytes: 1 })
    expect(errorCode).toBe(KAFKA_ERRORS.OFFSET_OUT_OF_RANGE)
  })
})

it('kafkajs with its default fetch size: compaction has removed the end of a segment -> every remaining record', async () => {
  const { topic, log } = await topicWith(
    Array.from('abbbbcd', (key) => keyed(key)),
    150,
  )
  await compact(log, { nowMs: () => FIRST_TIMESTAMP_MS })
  expect(await shown(log)).toEqual(['0 a=x', '4 b=x', '5 c=x', '6 d=x'])
  const js = new kafkajs.Kafka({ brokers: [server.kafka!], logLevel: kafkajs.logLevel.NOTHING })
  const consumer = js.consumer({ groupId: topic, maxWaitTimeInMs: 10 })
  onTestFinished(() => consumer.disconnect())
  await consumer.subscribe({ topic, fromBeginning: true })
  const offsets: number[] = []
  await consumer.run({ eachMessage: async ({ message }) => void offsets.push(Number(message.offset)) })
  await vi.waitUntil(() => offsets.includes(6), POLLING)
  expect(offsets).toEqual([0, 4, 5, 6])
})

it('kafkajs: the log ends in empty batches -> it commits the end offset, and gets no record for them', async () => {
  const { topic } = await topicWith(batchesOf('r....'), 200)
  const js = new kafkajs.Kafka({ brokers: [server.kafka!], logLevel: kafkajs.logLevel.NOTHING })
  const consumer = js.consumer({ groupId: topic, maxWaitTimeInMs: 10 })
  onTestFinished(() => consumer.disconnect())
  await consumer.subscribe({ topic, fromBeginning: true })
  const offsets: string[] = []
  let committed = ''
  consumer.on(consumer.events.COMMIT_OFFSETS, ({ payload }) => {
    committed = payload.topics[0]!.partitions[0]!.offset
  })
  await consumer.run({
    autoCommitThreshold: 1,
    eachMessage: async ({ message }) => void offsets.push(message.offset),
  })
  await vi.waitUntil(() => committed === '5', POLLING)
  expect(offsets).toEqual(['0'])
})

it('a Kafka fetch of an erased key -> gets only the other records and the marker', async () => {
  const topic = client.topic('erased', { value: text() })
  await topic.create({ partitions: 1, keyIndex: true })
  await topic.append('ada', ['secret'])
  await topic.sendAll(['ada', 'bob'].map((key) => ({ key, value: key })))
  await topic.erase('ada')
  const offsetsFrom = async (partitionMaxBytes: number) =>
    offsetsIn(await fetch(kafka, 'erased', { fetchOffset: 0, partitionMaxBytes }, { maxWaitMs: 0 }))
  expect([await offsetsFrom(1), await offsetsFrom(2 ** 20)]).toEqual([[2], [2, 3]])
})
