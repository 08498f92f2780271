// Broker 1 leads every partition and reads from files. Broker 2 follows, in another rack, and reads from memory.

import { createRequire } from 'node:module'
import kafkajs from 'kafkajs'
import { afterAll, beforeAll, describe, expect, it, onTestFinished, vi } from 'vitest'
import { seededRandom } from '../../../src/base/random.ts'
import type { Client } from '../../../src/client/client.ts'
import { createClient } from '../../../src/client/node.ts'
import { listOffsetsApi } from '../../../src/formats/kafka-wire/apis/fetch.ts'
import { partitionKey } from '../../../src/model/ids.ts'
import type { NodeServer } from '../../../src/server/node-server.ts'
import { FIRST_TIMESTAMP_MS, producerIdFor, randomScript, ScriptedLog } from '../../broker/scripted-log.ts'
import { KafkaSocket } from '../kafka-socket.ts'
import { Nodes } from '../nodes.ts'
import { FOR_EVER_MS, fetch, offsetsIn } from './calls.ts'
import { partitionsOf, SessionClient } from './session-client.ts'

type Fetched = Awaited<ReturnType<typeof fetch>>

const COMMITTED = { isolationLevel: 1 }
const AT_ONCE = { ...COMMITTED, maxWaitMs: 0 }
const nodes = new Nodes()
let leader: NodeServer
let follower: NodeServer
let kafka: KafkaSocket
let client: Client
let topicsCount = 0

beforeAll(async () => {
  leader = await nodes.start({
    'broker.rack': 'east',
    'log.tail.cache.bytes': 0,
    'group.initial.rebalance.delay.ms': 0,
    'offsets.topic.num.partitions': 1,
  })
  follower = await nodes.start({
    'node.id': 2,
    'process.roles': 'broker',
    'controller.quorum.voters': `1@127.0.0.1:${leader.port}`,
    'broker.rack': 'west',
  })
  kafka = await KafkaSocket.open(leader.kafka!)
  client = createClient({ bootstrap: leader.url })
})
afterAll(async () => {
  await client.close()
  await nodes.stop()
})

function partitionOn({ broker }: NodeServer, topic: string) {
  return broker!.registry.find(partitionKey(broker!.registry.appliedImage.topicIds.get(topic)!, 0))
}

async function topicWith(script: string): Promise<{ topic: string; log: ScriptedLog }> {
  const topic = `t${topicsCount++}`
  await client.admin.createTopic({ name: topic, partitions: 1, replicationFactor: 2 })
  await client.admin.electLeaders({ topic, election: { kind: 'replica', replica: 1 } })
  await vi.waitUntil(() => partitionOn(leader, topic)?.leader, FOR_EVER_MS)
  const log = ScriptedLog.of([leader], topic)
  await log.write(script)
  return { topic, log }
}

const whenParked = (server: NodeServer, topic: string): Promise<unknown> =>
  vi.waitUntil(() => partitionOn(server, topic)!.highWatermarkWaiters.size > 0, FOR_EVER_MS)

const aborted = (name: string, firstOffset: number) => ({ producerId: producerIdFor(name), firstOffset })

describe('Fetch', () => {
  it('an open transaction -> holds back later plain records, and an offset inside it is no error', async () => {
    const { topic } = await topicWith('p A p p')
    const bounds = { errorCode: 0, lastStableOffset: 1, highWatermark: 4, abortedTransactions: [] }
    for (const fetchOffset of [0, 1, 2, 4]) {
      const fetched = await fetch(kafka, topic, { fetchOffset }, AT_ONCE)
      expect([fetched, offsetsIn(fetched)]).toMatchObject([bounds, fetchOffset === 0 ? [0] : []])
    }
  })

  it('TX-26: read_uncommitted -> aborted and open records, and no list', async () => {
    const { topic } = await topicWith('A2 A- B')
    const fetched = await fetch(kafka, topic)
    expect([fetched, offsetsIn(fetched)]).toMatchObject([
      { lastStableOffset: 3, abortedTransactions: null },
      [0, 1, 2, 3],
    ])
  })

  it('TX-14: a transaction aborts during a file read -> offsets, records and list are those from before', async () => {
    const { topic, log } = await topicWith('A A- B p')
    const stored = partitionOn(leader, topic)!.log
    const read = stored.read.bind(stored)
    vi.spyOn(stored, 'read').mockImplementationOnce((range) => log.write('B- C').then(() => read(range)))
    const fetched = await fetch(kafka, topic, {}, COMMITTED)
    expect(fetched).toMatchObject({
      lastStableOffset: 2,
      highWatermark: 4,
      abortedTransactions: [aborted('A', 0)],
    })
    expect([offsetsIn(fetched), log.endOffset()]).toEqual([[0, 1], 5])
  })

  it.each(['deleted records', 'compaction'])(
    'TX-14: the index loses an entry to %s during a file read -> an error, not aborted records',
    async (cause) => {
      const { topic } = await topicWith('A A- p')
      const stored = partitionOn(leader, topic)!.log
      const read = stored.read.bind(stored)
      vi.spyOn(stored, 'read').mockImplementationOnce(async (range) => {
        const batches = await read(range)
        if (cause === 'compaction') stored.transactions.forgetAbortedBelow(3)
        else await stored.deleteRecordsBefore(2)
        return batches
      })
      const fetched = await fetch(kafka, topic, {}, COMMITTED)
      expect([fetched.errorCode === 0, offsetsIn(fetched)]).toEqual([false, []])
    },
  )

  it.each(['leader', 'follower'])(
    'TX-15: parked on the %s, then an abort -> the records come with their list',
    async (role) => {
      const { topic, log } = await topicWith('A2 p')
      const [server, rackId] = role === 'leader' ? [leader, 'east'] : [follower, 'west']
      const socket = await KafkaSocket.open(server.kafka!)
      const parked = fetch(socket, topic, {}, { ...COMMITTED, rackId })
      await whenParked(server, topic)
      await log.write('A-')
      expect(await parked).toMatchObject({ lastStableOffset: 4, abortedTransactions: [aborted('A', 0)] })
      expect(offsetsIn(await parked)).toEqual([0, 1, 2, 3])
    },
  )

  it('min_bytes -> counts only the records below the last stable offset', async () => {
    const { topic, log } = await topicWith('p A9 p9 p9')
    const parked = fetch(kafka, topic, {}, { ...COMMITTED, minBytes: 200 })
    await whenParked(leader, topic)
    await log.write('A+')
    expect(offsetsIn(await parked)).toHaveLength(29)
  })

  it('a session -> reports a last stable offset that moves alone, and follows a change of isolation', async () => {
    const { topic } = await topicWith('A3 p')
    const session = new SessionClient(await KafkaSocket.open(leader.kafka!), 12)
    const next = async (fields = AT_ONCE) => [...partitionsOf(await session.fetch(fields)).values()]
    session.seek(topic, 0, 3)
    expect([await next(), await next()]).toMatchObject([[{ lastStableOffset: 0 }], []])
    await partitionOn(leader, topic)!.log.deleteRecordsBefore(1)
    expect([await next(), await next()]).toMatchObject([[{ lastStableOffset: 1, highWatermark: 4 }], []])
    // As at the end of a repair.
    vi.spyOn(partitionOn(leader, topic)!.log.transactions, 'lastStableOffset').mockReturnValue(2)
    partitionOn(leader, topic)!.corruptionChanged()
    expect([await next(), await next()]).toMatchObject([[{ lastStableOffset: 2, logStartOffset: 1 }], []])
    expect((await next({ ...AT_ONCE, isolationLevel: 0 })).map(offsetsIn)).toEqual([[3]])
  })

  it('TX-16: a fetch inside two aborted transactions -> lists those in the response, as they appear there', async () => {
    const { topic } = await topicWith('C A B C- B A A- B-')
    const list = async (partitionMaxBytes: number) =>
      (await fetch(kafka, topic, { fetchOffset: 4, partitionMaxBytes }, AT_ONCE)).abortedTransactions
    expect(await list(9_999)).toEqual([aborted('B', 2), aborted('A', 1)])
    expect(await list(1)).toEqual([aborted('B', 2)])
  })
})

describe('kafkajs', () => {
  const require = createRequire(import.meta.url)
  const Batch = require('kafkajs/src/consumer/batch')
  const Decoder = require('kafkajs/src/protocol/decoder')
  const Encoder = require('kafkajs/src/protocol/encoder')
  const decodeMessages = require('kafkajs/src/protocol/requests/fetch/v4/decodeMessages')

  async function deliveredOffsets(fetchOffset: number, fetched: Fetched): Promise<number[]> {
    const messages = await decodeMessages(
      new Decoder(new Encoder().writeBytes(Buffer.from(fetched.records)).buffer),
    )
    const abortedTransactions = fetched.abortedTransactions!.map((one) => ({
      producerId: `${one.producerId}`,
      firstOffset: `${one.firstOffset}`,
    }))
    const batch: kafkajs.Batch = new Batch('t', fetchOffset, { messages, abortedTransactions })
    return batch.messages.map(({ offset }) => Number(offset))
  }

  it.each([1, 2])(
    'TX-16: its filter, from each offset with each limit, seed %i -> exactly the committed records',
    async (seed) => {
      const { topic, log } = await topicWith(randomScript(seededRandom(seed), 50))
      for (let fetchOffset = 0; fetchOffset < log.endOffset(); fetchOffset++)
        for (const partitionMaxBytes of [1, 400, 99_999]) {
          const fetched = await fetch(kafka, topic, { fetchOffset, partitionMaxBytes }, COMMITTED)
          const expected = log.expected(fetchOffset).filter((offset) => offset <= offsetsIn(fetched).at(-1)!)
          expect(await deliveredOffsets(fetchOffset, fetched), `from ${fetchOffset}`).toEqual(expected)
        }
    },
  )

  it.each([
    ['TX-16', 'read_committed'],
    ['TX-26', 'read_uncommitted'],
  ] as const)(
    '%s: a consumer with %s and small fetches -> its records, and no marker',
    async (_, isolation) => {
      const { topic, log } = await topicWith(`${randomScript(seededRandom(3), 60)} p A`)
      const js = new kafkajs.Kafka({ brokers: [leader.kafka!], logLevel: kafkajs.logLevel.NOTHING })
      const consumer = js.consumer({
        groupId: topic,
        readUncommitted: isolation === 'read_uncommitted',
        maxBytesPerPartition: 300,
        maxWaitTimeInMs: 50,
      })
      onTestFinished(() => consumer.disconnect())
      await consumer.subscribe({ topic, fromBeginning: true })
      const offsets: number[] = []
      await consumer.run({ eachMessage: async ({ message }) => void offsets.push(Number(message.offset)) })
      await vi.waitUntil(() => offsets.includes(log.endOffset(isolation) - 1), FOR_EVER_MS)
      expect(offsets).toEqual(log.expected(0, isolation))
    },
  )
})

it('ListOffsets: read_committed -> the end, a time and the newest record stay below an open transaction', async () => {
  const { topic } = await topicWith('p2 A p')
  const found = (isolationLevel: number): Promise<number[]> =>
    Promise.all(
      [-1, FIRST_TIMESTAMP_MS + 1, FIRST_TIMESTAMP_MS + 3, -3].map(async (timestamp) => {
        const topics = [{ name: topic, partitions: [{ partitionIndex: 0, timestamp }] }]
        return (await kafka.call(listOffsetsApi, 7, { replicaId: -1, isolationLevel, topics })).topics[0]!
          .partitions[0]!.offset
      }),
    )
  expect(await found(1)).toEqual([2, 1, -1, 1])
  expect(await found(0)).toEqual([4, 1, 3, 3])
})
