import { describe, expect, it } from 'vitest'
import { seededRandom } from '../../../src/base/random.ts'
import { Client } from '../../../src/client/client.ts'
import { resolveBootstrap } from '../../../src/client/cluster/bootstrap.ts'
import { Reader } from '../../../src/client/reader/reader.ts'
import { text } from '../../../src/client/typed/codecs/schema-codecs.ts'
import type { Transport } from '../../../src/io/net/transport.ts'
import { createWebCpu } from '../../../src/io/platform/web/web-cpu.ts'
import { VltavaError } from '../../../src/model/errors.ts'
import { resolveClientSettings } from '../client-settings.ts'
import { makeHarness, watch } from '../harness.ts'

const TOO_OLD = new VltavaError('UNSUPPORTED_VERSION', 'The broker is too old.')
const UNREACHABLE = new VltavaError('CONNECTION_FAILED', 'No WebSocket was opened.')
const codecs = { value: text() }

/** A client and a reader of the topic "orders", which broker 2 leads. `route` gives an address's real target, or its error. */
async function setUp(bootstrap: string, route: (url: string) => string | VltavaError) {
  const { clock, log, network, cluster } = await makeHarness()
  cluster.addTopic('orders', [2])
  const dialed: string[] = []
  const transport: Transport = {
    connect: (url, options) => {
      dialed.push(url)
      const target = route(url)
      return typeof target === 'string'
        ? network.endpoint('app').connect(target, options)
        : Promise.reject(target)
    },
  }
  const environment = { clock, log, transport, random: seededRandom(1), cpu: createWebCpu(), hashing: null }
  const init = { bootstrap, environment, settings: resolveClientSettings({}) }
  return {
    clock,
    cluster,
    dialed,
    init,
    client: new Client(init),
    reader: new Reader({ ...init, loadCodec: () => null }),
  }
}

type Setup = Awaited<ReturnType<typeof setUp>>
type Case = readonly [string, (setup: Setup) => Promise<unknown>]

const orders = ({ client }: Setup) => client.topic('orders', codecs)
const first = (records: AsyncIterable<unknown>) => records[Symbol.asyncIterator]().next()

const CALLS_TO_LEADER: readonly Case[] = [
  ['send', (setup) => orders(setup).send('a')],
  ['append', (setup) => orders(setup).append(null, ['a'], { ifEndOffset: 0 })],
  ['records', (setup) => first(orders(setup).records())],
  ['read', ({ client }) => client.read({ topic: 'orders', partition: 0 })],
  ['table', (setup) => orders(setup).table()],
  ['the records of a reader', ({ reader }) => first(reader.topic('orders', codecs).records())],
]

const OTHER_CALLS: readonly Case[] = [
  ['listTopics', ({ client }) => client.admin.listTopics()],
  ['create', (setup) => orders(setup).create()],
  ['get', (setup) => orders(setup).get('k')],
  ['a delayed send', (setup) => orders(setup).send('a', { delay: '1m' })],
  ['transaction', ({ client }) => client.transaction((tx) => tx.send({ topic: 'orders', value: 'a' }))],
  ['consume', (setup) => orders(setup).consume('g', () => {}).done],
  ['consume with dead letters', (setup) => orders(setup).consume('g', () => {}, { deadLetter: true }).done],
  ['consume with exactlyOnce', (setup) => orders(setup).consume('g', () => {}, { exactlyOnce: true }).done],
  ['a consumer of a pattern', ({ client }) => first(client.consumer({ group: 'g', topics: [/^o/] }))],
  ['work', (setup) => orders(setup).work('q', () => {}).done],
  ['job.status', (setup) => orders(setup).job({ queue: 'q', id: 'a' }).status()],
  ['waitForGroup', (setup) => orders(setup).waitForGroup('g')],
]

async function outcomeOf(setup: Setup, call: Case[1]) {
  const outcome = watch(call(setup))
  await setup.clock.run(500)
  return outcome
}

describe('a broker that is too old', () => {
  const refusal = { code: 'UNSUPPORTED_VERSION', message: expect.stringContaining(TOO_OLD.message) }

  it.each([...CALLS_TO_LEADER, ...OTHER_CALLS])(
    'the other address is down, %s -> refused at once',
    async (_, call) => {
      const setup = await setUp('old:1,down:1', (url) => (url.includes('old') ? TOO_OLD : UNREACHABLE))
      expect((await outcomeOf(setup, call)).error).toMatchObject(refusal)
    },
  )

  it.each(CALLS_TO_LEADER)('it is the leader, %s -> refused at once', async (_, call) => {
    const setup = await setUp('broker-1:9092', (url) => (url.includes('broker-2') ? TOO_OLD : url))
    expect((await outcomeOf(setup, call)).error).toMatchObject(refusal)
  })

  it('another bootstrap broker is fine -> the client works', async () => {
    const setup = await setUp('old:1,old:2,old:3,broker-1:9092', (url) =>
      url.includes('old') ? TOO_OLD : url,
    )
    expect((await outcomeOf(setup, () => orders(setup).send('a'))).state).toBe('done')
    expect(setup.dialed[0]).toContain('old')
  })
})

describe('a wss:// bootstrap', () => {
  /** Only the proxy has TLS. */
  const proxyTo = (id: number) => (url: string) =>
    url.includes('proxy') ? `ws://broker-${id}:9092` : url.startsWith('wss:') ? UNREACHABLE : url

  it.each([
    ['WSS://a', undefined, ['wss://a:443']],
    ['wss://a:1,b:2,ws://c:3', undefined, ['wss://a:1', 'wss://b:2', 'wss://c:3']],
    ['wss://a:1,b:2', false, ['wss://a:1', 'ws://b:2']],
    ['ws://a:1,b:2', undefined, ['ws://a:1', 'ws://b:2']],
  ])('%s with tls: %s -> dials %j', async (bootstrap, requiresTls, urls) => {
    const { init } = await setUp(bootstrap, (url) => url)
    expect(resolveBootstrap({ ...init, requiresTls }).bootstrapUrls).toEqual(urls)
  })

  it.each(CALLS_TO_LEADER)(
    'the leader has no TLS, %s -> fails at once, and sends no plaintext',
    async (_, call) => {
      const setup = await setUp('wss://proxy', proxyTo(1))
      expect((await outcomeOf(setup, call)).error).toMatchObject({
        code: 'TLS_FAILED',
        message: expect.stringMatching(/ws:\/\/broker-2:9092.*tls: false/),
      })
      expect(setup.dialed.filter((url) => !url.startsWith('wss:'))).toEqual([])
    },
  )

  it('the ws:// ports serve TLS too -> the client uses it', async () => {
    const setup = await setUp('wss://broker-1:9092', (url) => url)
    expect((await outcomeOf(setup, () => orders(setup).send('a'))).state).toBe('done')
    expect(setup.dialed).toEqual(['wss://broker-1:9092', 'wss://broker-2:9092'])
  })

  it('the proxy leads to the leader, and the connection breaks -> the client returns through the proxy', async () => {
    const setup = await setUp('wss://proxy', proxyTo(2))
    await outcomeOf(setup, () => orders(setup).send('a'))
    setup.cluster.broker(2).breakConnections()
    const sent = watch(orders(setup).send('b'))
    await setup.clock.run(10_000)
    expect(sent.state).toBe('done')
  })
})
