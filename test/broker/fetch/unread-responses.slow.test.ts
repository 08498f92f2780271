// The response budget of a node with real sockets, in both protocols.
import { afterAll, beforeAll, describe, expect, it, onTestFinished, vi } from 'vitest'
import {
  type ResponseMemoryBudget,
  UnsentResponses,
} from '../../../src/broker/fetch/response-memory-budget.ts'
import type { Client } from '../../../src/client/client.ts'
import { createClient } from '../../../src/client/node.ts'
import { fetchApi } from '../../../src/formats/kafka-wire/apis/fetch.ts'
import { fetch, read } from '../../../src/formats/protocol/fetch.ts'
import type { Connection } from '../../../src/io/net/connection.ts'
import { openConnection } from '../../../src/io/net/open-connection.ts'
import { Router } from '../../../src/io/net/router.ts'
import type { NodeServer } from '../../../src/server/node-server.ts'
import { KafkaSocket } from '../../kafka/kafka-socket.ts'
import { Nodes } from '../../kafka/nodes.ts'

const MIB = 1024 * 1024
const RECORDS = 24
const REQUESTS = 6
const PATIENTLY = { timeout: 60_000, interval: 5 }

const nodes = new Nodes()
let server: NodeServer
let budget: ResponseMemoryBudget
let client: Client
let topicId: string

beforeAll(async () => {
  server = await nodes.start({ 'queued.max.response.bytes': 64 * MIB })
  budget = server.broker!.responseBudget
  client = createClient({ bootstrap: `127.0.0.1:${server.port}` })
  topicId = (await client.admin.createTopic({ name: 't', partitions: 1 })).topicId
  const producer = client.producer()
  for (let i = 0; i < RECORDS; i++) await producer.send({ topic: 't', value: new Uint8Array(1_000_000) })
})
afterAll(async () => {
  await client.close()
  await nodes.stop()
})

/** A client that has asked for more than the buffers of the operating system take, and does not read. */
interface StalledReader {
  resume(): void
  close(): void
}

async function stalledKafkaReader(): Promise<StalledReader> {
  const kafka = await KafkaSocket.open(server.kafka!)
  kafka.socket.pause().removeAllListeners('data')
  const topics = [{ topic: 't', partitions: [{ partitionMaxBytes: 16 * MIB }] }]
  for (let i = 0; i < REQUESTS; i++) kafka.send(fetchApi, 12, { minBytes: 1, maxWaitMs: 500, topics })
  return { resume: () => kafka.socket.resume(), close: () => kafka.close() }
}

async function stalledNativeReader(
  ask: (connection: Connection) => Promise<unknown>,
): Promise<StalledReader> {
  const { transport, clock, log } = nodes.environment
  const url = `ws://127.0.0.1:${server.port}`
  const anonymous = { software: 'test', clusterId: null, asPeer: null, timeoutMs: PATIENTLY.timeout }
  const { connection } = await openConnection({
    transport,
    url,
    router: new Router(log),
    clock,
    log,
    ...anonymous,
  })
  connection.inboundRequests.setPaused(true)
  // The requests fail when the test ends the connection.
  for (let i = 0; i < REQUESTS; i++) ask(connection).catch(() => {})
  return { resume: () => connection.inboundRequests.setPaused(false), close: () => connection.abort() }
}

function nativeFetch(connection: Connection): Promise<unknown> {
  const position = { topicId, partition: 0, currentLeaderEpoch: -1, lastFetchedEpoch: -1, fromReplica: false }
  const partitions = [{ ...position, fetchOffset: 0, maxBytes: 16 * MIB }]
  const request = {
    maxWaitMs: 500,
    minBytes: 1,
    maxBytes: 16 * MIB,
    partitions,
    session: null,
    forgotten: [],
  }
  return connection.request(fetch, request, { timeoutMs: PATIENTLY.timeout })
}

function pointRead(connection: Connection): Promise<unknown> {
  const position = {
    topicId,
    partition: 0,
    currentLeaderEpoch: -1,
    after: [],
    from: { type: 'beginning' },
  } as const
  const request = { ...position, maxWaitMs: 0, limit: RECORDS, maxBytes: 8 * MIB }
  return connection.request(read, request, { timeoutMs: PATIENTLY.timeout })
}

describe.each([
  ['Kafka fetches', stalledKafkaReader],
  ['native fetches', () => stalledNativeReader(nativeFetch)],
  ['point reads', () => stalledNativeReader(pointRead)],
])('responses to %s that wait in a socket', (_name, stalledReader) => {
  it.each(['reads them', 'goes away', 'is disconnected'])(
    'count until their client %s, and another consumer goes on',
    async (end) => {
      const added = vi.spyOn(UnsentResponses.prototype, 'add')
      onTestFinished(() => added.mockRestore())
      const reader = await stalledReader()
      onTestFinished(() => reader.close())
      await vi.waitUntil(() => added.mock.calls.length > 0, PATIENTLY)
      const [, output] = added.mock.calls[0]!
      for await (const { offset } of client.consumer({ topic: 't', from: 'beginning' }))
        if (offset === RECORDS - 1) break
      await vi.waitUntil(() => budget.usedBytes > 4 * MIB, PATIENTLY)
      expect(budget.usedBytes).toBeLessThan(64 * MIB)
      if (end === 'reads them') reader.resume()
      else if (end === 'goes away') reader.close()
      else output.disconnect('too slow')
      await vi.waitUntil(() => budget.usedBytes === 0 && budget.waitingRequestCount === 0, PATIENTLY)
    },
  )
})
