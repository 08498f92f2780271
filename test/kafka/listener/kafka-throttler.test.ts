import kafkajs from 'kafkajs'
import { afterAll, beforeAll, beforeEach, describe, expect, it, vi } from 'vitest'
import type { Client } from '../../../src/client/client.ts'
import { createClient } from '../../../src/client/node.ts'
import { fetchApi } from '../../../src/formats/kafka-wire/apis/fetch.ts'
import { heartbeatApi } from '../../../src/formats/kafka-wire/apis/groups.ts'
import { apiVersionsApi } from '../../../src/formats/kafka-wire/apis/metadata.ts'
import { produceApi } from '../../../src/formats/kafka-wire/apis/produce.ts'
import { baseOffsetOf } from '../../../src/formats/record/batch-format.ts'
import { TcpListenerFactory } from '../../../src/io/net/node/frame-listener.ts'
import { Dispatcher } from '../../../src/kafka/listener/dispatch.ts'
import { KafkaThrottler } from '../../../src/kafka/listener/kafka-throttler.ts'
import type { KafkaClientConnection } from '../../../src/kafka/serving/call.ts'
import { THROTTLE_MAX_MS } from '../../../src/model/limits.ts'
import { ANONYMOUS } from '../../../src/model/login.ts'
import type { NodeServer } from '../../../src/server/node-server.ts'
import { KAFKA_APIS } from '../../formats/kafka-wire/api-table.ts'
import { batchOf, record } from '../../formats/record/batches.ts'
import { HELD_MAX_BYTES, KeeperRig } from '../../security/quotas/keeper-rig.ts'
import { FOR_EVER_MS, fetch as fetchFrom, produce, produceOf } from '../data/calls.ts'
import { SessionClient } from '../data/session-client.ts'
import { KafkaSocket } from '../kafka-socket.ts'
import { Nodes } from '../nodes.ts'

/** At one byte in a second its debt outlasts the test, and only the removal of the quota ends a wait. */
const BATCH = batchOf([record('x'.repeat(10_000))])
const nodes = new Nodes()
let server: NodeServer
let client: Client
let kafka: KafkaSocket
let topic = ''

beforeAll(async () => {
  server = await nodes.start()
  client = createClient({ bootstrap: server.url })
})
beforeEach(async () => {
  topic += 't'
  await client.admin.createTopic({ name: topic, partitions: 1, replicationFactor: 1 })
  kafka = await KafkaSocket.open(server.kafka!)
  return () => kafka.close()
})
afterAll(async () => {
  await client.close()
  await nodes.stop()
})

const untilOneWaits = ({ broker } = server): Promise<unknown> =>
  vi.waitUntil(() => !broker!.guard.quotas.delayedRequests.isEmpty, {
    timeout: FOR_EVER_MS,
    interval: 5,
  })

describe("quotas of Kafka's clients", () => {
  it('a producer that ignores its throttle time -> muted while others write, then served in order', async () => {
    await client.admin.quotas.set({ clientId: 'test' }, { producer_byte_rate: 1 })
    expect((await kafka.call(produceApi, 10, produceOf(topic, BATCH))).throttleTimeMs).toBe(THROTTLE_MAX_MS)
    kafka.send(produceApi, 10, produceOf(topic, BATCH, 0))
    const later = Promise.all([produce(kafka, topic, BATCH), produce(kafka, topic, BATCH)])
    await untilOneWaits()
    expect((await client.producer().send({ topic, value: 'other' })).offset).toBe(1)
    await client.admin.quotas.set({ clientId: 'test' }, { producer_byte_rate: null })
    expect((await later).map(({ baseOffset }) => baseOffset)).toEqual([3, 4])
    const metrics = await fetch(`http://127.0.0.1:${server.port}/metrics`)
    expect(await metrics.text()).toContain('vltava_throttled_requests_total{usage="produce"} 1\n')
  })

  it('a muted producer with more than all the memory for requests -> another one still writes', async () => {
    const frameListeners = new TcpListenerFactory({ ...nodes.environment, requestsMaxBytes: 100_000 })
    const small = await nodes.start({}, { environment: { ...nodes.environment, frameListeners } })
    const owner = createClient({ bootstrap: small.url })
    await owner.admin.createTopic({ name: topic, partitions: 1, replicationFactor: 1 })
    await owner.admin.quotas.set({ clientId: 'test' }, { producer_byte_rate: 1 })
    const value = 'x'.repeat(200_000)
    const muted = await KafkaSocket.open(small.kafka!)
    for (let i = 0; i < 3; i++) muted.send(produceApi, 10, produceOf(topic, batchOf([record(value)]), 0))
    await untilOneWaits(small)
    const other = new kafkajs.Kafka({
      brokers: [small.kafka!],
      logLevel: 0,
      connectionTimeout: FOR_EVER_MS,
    }).producer()
    await other.connect()
    expect(await other.send({ topic, messages: [{ value }] })).toMatchObject([{ baseOffset: '1' }])
    muted.close()
    await Promise.all([other.disconnect(), owner.close()])
  })

  it('more throttled producers than their memory holds -> refused, but records with acks=0 go in', () => {
    const rig = new KeeperRig()
    rig.set([{ clientId: 'test' }, { producer_byte_rate: 1 }])
    const pacer = new KafkaThrottler(rig.keeper)
    const handler = vi.fn(() => null)
    const send = (acks: number): unknown => {
      const connection = { login: ANONYMOUS, isOpen: true } as KafkaClientConnection
      const call = { broker: server.broker!, request: { acks }, version: 10, clientId: 'test', connection }
      return pacer.serve({ quota: 'produce', call, handler, sizeBytes: HELD_MAX_BYTES })
    }
    for (const acks of [1, 1]) send(acks)
    expect(() => send(1)).toThrow('the memory for requests that wait is full')
    for (const acks of [0, 0]) send(acks)
    expect([handler.mock.calls.length, rig.keeper.delayedRequests.bytes]).toEqual([2, 2 * HELD_MAX_BYTES])
  })

  it('a consumer -> one batch, then empty answers with a throttle time; heartbeats pass', async () => {
    await Promise.all([produce(kafka, topic, BATCH), produce(kafka, topic, BATCH)])
    await client.admin.quotas.set({ clientId: 'test' }, { consumer_byte_rate: 1, request_percentage: 0.001 })
    expect((await fetchFrom(kafka, topic)).records).toHaveLength(BATCH.length)
    const topics = [{ topic, partitions: [{ partitionMaxBytes: 2 ** 30 }] }]
    expect(await kafka.call(fetchApi, 12, { topics })).toMatchObject({ responses: [], throttleTimeMs: 2_000 })
    expect(await kafka.call(heartbeatApi, 4, { groupId: 'g', memberId: 'm' })).toMatchObject({
      throttleTimeMs: 0,
    })
    await client.admin.quotas.set(
      { clientId: 'test' },
      { consumer_byte_rate: null, request_percentage: null },
    )
  })

  it('a consumer with a fetch session -> keeps it, and what it changed meanwhile takes effect', async () => {
    await Promise.all([0, 1, 2].map(() => produce(kafka, topic, BATCH)))
    await client.admin.quotas.set({ clientId: 'test' }, { consumer_byte_rate: 1 })
    const session = new SessionClient(kafka, 12)
    session.seek(topic, 0, 0)
    const { sessionId } = await session.fetch()
    session.seek(topic, 0, 2)
    expect(await session.fetch()).toMatchObject({ sessionId, responses: [], throttleTimeMs: 2_000 })
    await client.admin.quotas.set({ clientId: 'test' }, { consumer_byte_rate: null })
    const [fetched] = (await session.fetch()).responses[0]!.partitions
    expect(baseOffsetOf(fetched!.records, 0)).toBe(2)
  })

  it('SEC-39: the limit of an address -> holds for both ports together', async () => {
    const limited = await nodes.start({ 'max.connections.per.ip': 1 })
    const native = createClient({ bootstrap: limited.url })
    await native.admin.listTopics()
    await (await KafkaSocket.open(limited.kafka!)).closed
    expect(
      limited.broker!.guard.quotas.connectionLimits.rejections['max.connections.per.ip'],
    ).toBeGreaterThan(0)
    await native.close()
  })

  it('SEC-39: the limit of a user -> his second login fails on both ports, and the error names the setting', async () => {
    const { url, kafka: address } = await nodes.start({ 'max.connections.per.user': 1, login: 'optional' })
    const auth = { user: 'ann', password: 'a long password' }
    const anonymous = createClient({ bootstrap: url })
    await anonymous.admin.users.create({ name: auth.user, password: auth.password })
    const connect = async (): Promise<kafkajs.Admin> => {
      const sasl = { mechanism: 'scram-sha-256', username: auth.user, password: auth.password } as const
      const patience = { connectionTimeout: FOR_EVER_MS, authenticationTimeout: FOR_EVER_MS }
      const admin = new kafkajs.Kafka({
        brokers: [address!],
        sasl,
        logLevel: 0,
        retry: { retries: 0 },
        ...patience,
      }).admin()
      await admin.connect()
      return admin
    }
    const first = await connect()
    await expect(connect()).rejects.toThrow('Closed connection')
    const second = createClient({ bootstrap: url, auth, bootstrapTimeoutMs: 100, connectTimeoutMs: 60_000 })
    await expect(second.admin.listTopics()).rejects.toThrow('max.connections.per.user')
    await Promise.all([first.disconnect(), second.close(), anonymous.close()])
  })

  it('every API -> has a policy, and its quota class', async () => {
    const handle = vi.spyOn(Dispatcher.prototype, 'handle')
    const socket = await KafkaSocket.open((await nodes.start()).kafka!)
    // SASL's APIs are registered for each connection.
    await socket.call(apiVersionsApi, 0, {})
    socket.close()
    const classes = new Map(handle.mock.calls.map(([api, { action }]) => [api, action.quota]))
    handle.mockRestore()
    expect([...KAFKA_APIS.values()].filter((api) => !classes.has(api))).toEqual([])
    const special = [...classes].filter(([, quota]) => quota !== 'request')
    expect(Object.fromEntries(special.map(([api, quota]) => [api.name, quota]))).toEqual({
      Produce: 'produce',
      Fetch: 'fetch',
      SaslHandshake: 'exempt',
      SaslAuthenticate: 'exempt',
      ApiVersions: 'priority',
      FindCoordinator: 'priority',
      AddPartitionsToTxn: 'priority',
      AddOffsetsToTxn: 'priority',
      TxnOffsetCommit: 'priority',
      EndTxn: 'priority',
      JoinGroup: 'priority',
      SyncGroup: 'priority',
      Heartbeat: 'priority',
      LeaveGroup: 'priority',
      ConsumerGroupHeartbeat: 'priority',
      ShareGroupHeartbeat: 'priority',
      ShareFetch: 'fetch',
      ShareAcknowledge: 'priority',
      AlterShareGroupOffsets: 'priority',
      OffsetCommit: 'priority',
      OffsetFetch: 'priority',
      AlterClientQuotas: 'priority',
    })
  })
})
