// A client in a Cloudflare Worker that a second request uses. scripts/web-runtimes.mjs repeats this on workerd.
import { afterAll, afterEach, beforeAll, describe, expect, it, vi } from 'vitest'
import { Client } from '../../../src/client/client.ts'
import { json } from '../../../src/client/node.ts'
import { createHandler } from '../../../src/http/index.ts'
import { createRequestCheck } from '../../../src/io/net/web/worker-request.ts'
import { startCluster, type TestCluster } from '../../../src/testing/index.ts'
import { CHANGES, READS } from '../admin/admin-methods.ts'

/** The request that is running; null at the top level of a module. */
let request: number | null = null

function checkInWorker(): NonNullable<ReturnType<typeof createRequestCheck>> {
  vi.stubGlobal('WebSocketPair', function WebSocketPair() {
    const owner = request
    if (owner === null) throw new Error('Disallowed operation called within global scope.')
    return [
      {
        get readyState() {
          if (request !== owner) throw new Error('Cannot perform I/O on behalf of a different request.')
          return 1
        },
      },
    ]
  })
  return createRequestCheck()!
}

afterEach(() => vi.unstubAllGlobals())

const REFUSAL = {
  code: 'CROSS_REQUEST_IO',
  definite: true,
  message: expect.stringMatching(/another request.*one client for each request/),
}

describe('the check of the request', () => {
  it('outside a Worker -> none', () => expect(createRequestCheck()).toBeUndefined())

  it('the top level, then two requests -> it belongs to the first request', () => {
    const check = checkInWorker()
    const codes = [null, 1, 2, 1].map((current) => {
      request = current
      return check()?.code
    })
    expect(codes).toEqual([undefined, undefined, 'CROSS_REQUEST_IO', undefined])
  })
})

describe('a client of another request', () => {
  let cluster: TestCluster
  beforeAll(async () => {
    cluster = await startCluster({ brokers: 1 })
  })
  afterAll(() => cluster.stop())

  it('every kind of call -> CROSS_REQUEST_IO before any timer or I/O, and the first request goes on', async () => {
    const client = cluster.client()
    const { environment } = Client.contextOf(client)
    request = 1
    Object.assign(environment, { crossRequestError: checkInWorker() })
    const producer = client.producer()
    const topic = client.topic('t', { value: json<number>() })
    await topic.create({ partitions: 1, keyIndex: true, queue: true })
    const receipt = await topic.send(1, { key: 'k' })
    await topic.update('k', () => 2)
    const consumer = client.consumer({ topic: 't' })
    const session = client.session()
    const handler = createHandler({ client, topics: ['t'], authorize: () => true })
    const record = { topic: 't', value: '0' }
    const results = client.topic('results', { value: json() })
    const calls: Record<string, () => unknown> = {
      ...Object.fromEntries(
        Object.entries({ ...READS, ...CHANGES }).map(([name, call]) => [
          `admin.${name}`,
          () => call(client.admin, {}),
        ]),
      ),
      send: () => topic.send(0),
      'send with an id': () => topic.send(0, { id: 'a' }),
      'send with a delay': () => topic.send(0, { delay: '1h' }),
      sendAll: () => topic.sendAll([{ value: 0 }]),
      schedule: () => topic.schedule('s', 0, { every: '1h' }),
      cancelTimer: () => topic.cancelTimer('s'),
      append: () => topic.append('k', [0]),
      get: () => topic.get('k'),
      update: () => topic.update('k', () => 0),
      erase: () => topic.erase('k'),
      erasureStatus: () => topic.erasureStatus('k'),
      records: () => topic.records(),
      table: () => topic.table(),
      consume: () => topic.consume('g', () => {}).done,
      work: () => topic.work('q', () => {}).done,
      waitForGroup: () => topic.waitForGroup('g'),
      'job.status': () => topic.job({ queue: 'q', receipt }).status(),
      result: () => topic.result(receipt, { queue: 'q', results }),
      transaction: () => client.transaction(() => {}),
      read: () => client.read({ topic: 't', partition: 0, from: 'beginning' }),
      'session.send': () => session.send(record),
      'producer.send': () => producer.send(record),
      'producer.send with a signal': () => producer.send(record, { signal: new AbortController().signal }),
      'producer.writable': () => producer.writable(),
      'producer.flush': () => producer.flush(),
      'producer.close': () => producer.close(),
      'consumer.ready': () => consumer.ready(),
      'consumer.batches': () => consumer.batches().next(),
      close: () => client.close(),
      handler: async () => {
        const response = await handler(
          new Request('http://h/v1/topics/t/records', { method: 'POST', body: '0' }),
        )
        expect(response.status).toBe(500)
        throw await response.json()
      },
    }

    request = 2
    const outcomes: Record<string, unknown> = {}
    for (const [name, call] of Object.entries(calls))
      void (async () => await call())().catch((error: unknown) => {
        outcomes[name] = error
      })
    // In a Worker, nothing that waits for the first request's timers or sockets would ever settle.
    for (let turn = 0; turn < 1_000; turn++) await Promise.resolve()
    request = 1
    expect(Object.keys(calls).filter((name) => !(name in outcomes))).toEqual([])
    for (const [name, outcome] of Object.entries(outcomes)) expect(outcome, name).toMatchObject(REFUSAL)
    expect((await topic.send(3, { key: 'k' })).offset).toBe(2)
  })
})
