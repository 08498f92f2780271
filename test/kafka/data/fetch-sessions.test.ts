import { afterAll, beforeAll, beforeEach, describe, expect, it, vi } from 'vitest'
import type { Client } from '../../../src/client/client.ts'
import { createClient } from '../../../src/client/node.ts'
import { fetchApi } from '../../../src/formats/kafka-wire/apis/fetch.ts'
import { produceApi } from '../../../src/formats/kafka-wire/apis/produce.ts'
import { createTopicsApi } from '../../../src/formats/kafka-wire/apis/topics.ts'
import { PartitionTranslator } from '../../../src/kafka/data/fetch-partitions.ts'
import { ABANDONED_SESSIONS_MAX, nextSessionEpoch } from '../../../src/kafka/data/fetch-session.ts'
import { FETCH_SESSION_PARTITIONS_MAX } from '../../../src/model/limits.ts'
import type { NodeServer } from '../../../src/server/node-server.ts'
import { operatorAuth } from '../../../src/testing/cluster/test-client.ts'
import { batchOf, record } from '../../formats/record/batches.ts'
import { KafkaSocket } from '../kafka-socket.ts'
import { Nodes } from '../nodes.ts'
import { FOR_EVER_MS } from './calls.ts'
import { type Fetched, partitionsOf, SessionClient, topicsOf } from './session-client.ts'

const BATCH = batchOf([record('one')])
const WAITING = { minBytes: 1, maxWaitMs: FOR_EVER_MS }
const nodes = new Nodes()
let node: NodeServer
let client: Client
let other: KafkaSocket
let session: SessionClient
let topic = ''

const cache = () => node.broker!.fetch.sessions
const PATIENCE = { timeout: FOR_EVER_MS, interval: 2 }

async function produceTo(index: number): Promise<void> {
  const topicData = [{ name: topic, partitionData: [{ index, records: BATCH }] }]
  await other.call(produceApi, 10, { acks: -1, timeoutMs: FOR_EVER_MS, topicData })
}

/** Each partition as its index, its error code and its number of batches. */
function summary(response: Fetched): number[][] {
  return Array.from(partitionsOf(response).values(), ({ partitionIndex, errorCode, records }) => [
    partitionIndex,
    errorCode,
    records.length / BATCH.length,
  ])
}

/** Creates a topic on broker 1, and a client that is about to read all its partitions. */
async function prepare(partitions: number, brokerIds = [1]): Promise<void> {
  topic += 't'
  const assignments = Array.from({ length: partitions }, (_, partitionIndex) => ({
    partitionIndex,
    brokerIds,
  }))
  await other.call(createTopicsApi, 7, {
    topics: [{ name: topic, numPartitions: -1, replicationFactor: -1, assignments }],
    timeoutMs: FOR_EVER_MS,
  })
  session = new SessionClient(await KafkaSocket.open(node.kafka!), 12)
  for (let partition = 0; partition < partitions; partition++) session.seek(topic, partition, 0)
  const topics = topicsOf(session.positions.values())
  await vi.waitUntil(
    async () => summary(await other.call(fetchApi, 12, { topics })).every(([, code]) => code === 0),
    PATIENCE,
  )
}

beforeAll(async () => {
  node = await nodes.start({ 'broker.rack': 'east', authorizer: 'on', login: 'optional' })
  client = createClient({
    bootstrap: node.url,
    auth: operatorAuth(new Uint8Array(32), nodes.environment.clock),
  })
  await client.admin.acls.add({ principal: 'User:*', operation: 'all', resource: 'topic', name: '*' })
  other = await KafkaSocket.open(node.kafka!)
})
beforeEach(() => async () => {
  vi.restoreAllMocks()
  session.kafka.close()
  await vi.waitUntil(() => cache().count === 0, PATIENCE)
  expect([cache().partitions, cache().memory.usedBytes]).toEqual([0, 0])
})
afterAll(async () => {
  await client.close()
  await nodes.stop()
})

describe('Kafka fetch sessions', () => {
  it('a record for one of many partitions -> wakes the fetch, which visits that partition alone', async () => {
    await prepare(40)
    expect(summary(await session.fetch())).toHaveLength(40)
    expect(node.broker!.fetchSessions).toMatchObject({ count: 1, partitions: 40 })
    const plan = vi.spyOn(PartitionTranslator.prototype, 'plan')
    const translate = vi.spyOn(PartitionTranslator.prototype, 'toResponse')
    expect(summary(await session.fetch())).toEqual([])
    const waiting = session.fetch(WAITING)
    await vi.waitUntil(() => cache().parked === 1, PATIENCE)
    await produceTo(17)
    expect(summary(await waiting)).toEqual([[17, 0, 1]])
    session.seek(topic, 17, 1)
    expect(summary(await session.fetch())).toEqual([])
    expect([plan.mock.calls.length, translate.mock.calls.length]).toEqual([1, 2])
  })

  it.each([false, true])(
    'room for one batch, lists all: %s -> the partitions take turns',
    async (listsAll) => {
      await prepare(3)
      for (const partition of [0, 0, 0, 1, 1, 1, 2, 2, 2]) await produceTo(partition)
      const served: number[] = []
      for (let i = 0; i < 9; i++) {
        const topics = topicsOf(session.positions.values())
        const fetched = summary(await session.fetch({ ...WAITING, maxBytes: 1, ...(listsAll && { topics }) }))
        const [partition] = fetched.find(([, , batches]) => batches === 1)!
        served.push(partition!)
        session.seek(topic, partition!, served.filter((p) => p === partition).length)
      }
      expect(served).toEqual([0, 1, 2, 0, 1, 2, 0, 1, 2])
    },
  )

  it('a wrong id, epoch or kind of topic -> its error, and the session goes on', async () => {
    await prepare(1)
    const { sessionId } = await session.fetch()
    const errorOf = async (version: number, id: number, sessionEpoch: number): Promise<number> =>
      (await session.kafka.call(fetchApi, version, { sessionId: id, sessionEpoch })).errorCode
    expect(await errorOf(12, -sessionId, 1)).toBe(70)
    expect(await errorOf(12, sessionId, 2)).toBe(71)
    expect(await errorOf(12, sessionId, -2)).toBe(71)
    expect(await errorOf(13, sessionId, 1)).toBe(106)
    expect(await errorOf(12, 0, -1)).toBe(0)
    expect(await other.call(fetchApi, 12, { sessionId, sessionEpoch: 1 })).toMatchObject({ errorCode: 70 })
    expect(await session.fetch()).toMatchObject({ errorCode: 0, sessionId })
    expect([1, 2 ** 31 - 1].map(nextSessionEpoch)).toEqual([2, 1])
  })

  it.each([
    ['epoch -1', { sessionEpoch: -1 }, 0],
    ['epoch 0', { sessionEpoch: 0 }, 1],
    ['a new session', { sessionId: 0, sessionEpoch: 0 }, 1],
  ])('%s -> closes the session', async (_, fields, count) => {
    await prepare(1)
    const { sessionId } = await session.fetch()
    await session.fetch(fields)
    expect([cache().count, cache().partitions]).toEqual([count, 0])
    expect(await session.fetch({ sessionId, sessionEpoch: 1 })).toMatchObject({ errorCode: 70 })
  })

  it('a client that requests a session each time and uses none -> is served without', async () => {
    await prepare(1)
    const granted: boolean[] = []
    for (let i = 0; i <= ABANDONED_SESSIONS_MAX; i++) {
      const topics = topicsOf(session.positions.values())
      granted.push((await session.fetch({ sessionId: 0, sessionEpoch: 0, topics })).sessionId > 0)
    }
    expect([granted.indexOf(false), cache().count]).toEqual([ABANDONED_SESSIONS_MAX, 0])
  })

  it.each([0, 2_000])(
    '%i bytes left in the budget -> all partitions, without a session',
    async (freeBytes) => {
      await prepare(2)
      await produceTo(1)
      const takenBytes = cache().memory.limitBytes - freeBytes
      cache().tryReserve(takenBytes)
      const response = await session.fetch()
      cache().tryReserve(-takenBytes)
      expect([response.sessionId, cache().memory.usedBytes, ...summary(response)]).toEqual([
        0,
        0,
        [0, 0, 0],
        [1, 0, 1],
      ])
    },
  )

  it.each([0, 600])('growth with %i bytes left in the budget -> the session ends', async (freeBytes) => {
    await prepare(2)
    session.forget(topic, 1)
    await session.fetch()
    const takenBytes = cache().memory.limitBytes - cache().memory.usedBytes - freeBytes
    cache().tryReserve(takenBytes)
    session.seek(topic, 1, 0)
    const { errorCode } = await session.fetch()
    cache().tryReserve(-takenBytes)
    expect([errorCode, cache().memory.usedBytes]).toEqual([70, 0])
  })

  it('unknown partitions -> count against the budget, and against the limit of a session', async () => {
    await prepare(1)
    session.seek('x'.repeat(30_000), 0, 0)
    await session.fetch()
    expect(cache().memory.usedBytes).toBeGreaterThan(60_000)
    const partitions = Array.from({ length: FETCH_SESSION_PARTITIONS_MAX }, (_, partition) => ({ partition }))
    expect(await session.fetch({ topics: [{ topic: 'unknown', partitions }] })).toMatchObject({
      errorCode: 70,
    })
  })

  it('SEC-28: an ACL denies the topic -> no records for a waiting fetch, errors for idle partitions, until it is removed', async () => {
    await prepare(2)
    await session.fetch()
    const waiting = session.fetch(WAITING)
    await vi.waitUntil(() => cache().parked === 1, PATIENCE)
    const acl = {
      principal: 'User:*',
      operation: 'read',
      resource: 'topic',
      name: topic,
      permission: 'deny',
    } as const
    await client.admin.acls.add(acl)
    await produceTo(0)
    expect(summary(await waiting)).toEqual([[0, 29, 0]])
    for (let i = 0; i < 2; i++)
      expect(summary(await session.fetch(WAITING))).toEqual([
        [0, 29, 0],
        [1, 29, 0],
      ])
    await client.admin.acls.remove(acl)
    expect(summary(await session.fetch(WAITING))).toEqual([
      [0, 0, 1],
      [1, 0, 0],
    ])
  })

  it('a second broker -> redirects to its rack and errors after an election repeat, until they no longer apply', async () => {
    const voters = `1@127.0.0.1:${node.port}`
    await nodes.start({
      'node.id': 2,
      'process.roles': 'broker',
      'controller.quorum.voters': voters,
      'broker.rack': 'west',
      authorizer: 'on',
      login: 'optional',
    })
    await prepare(1, [1, 2])
    const next = async (fields: object) =>
      (await session.fetch({ ...WAITING, ...fields })).responses[0]!.partitions[0]!
    await session.fetch()
    for (let i = 0; i < 2; i++)
      expect(await next({ rackId: 'west' })).toMatchObject({ preferredReadReplica: 2 })
    expect(summary(await session.fetch())).toEqual([])

    const waiting = next({})
    await vi.waitUntil(() => cache().parked === 1, PATIENCE)
    await client.admin.electLeaders({ topic, election: { kind: 'replica', replica: 2 } })
    expect(await waiting).toMatchObject({ errorCode: 6 })
    expect(await next({})).toMatchObject({ errorCode: 6, currentLeader: { leaderId: 2 } })
    await client.admin.electLeaders({ topic, election: { kind: 'replica', replica: 1 } })
    await vi.waitUntil(async () => (await next({ maxWaitMs: 0 })).errorCode === 0, PATIENCE)
    await produceTo(0)
    expect(summary(await session.fetch(WAITING))).toEqual([[0, 0, 1]])
  })
})
