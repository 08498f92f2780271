import { EventSource } from 'eventsource'
import { serve } from 'srvx'
import { expect, onTestFinished } from 'vitest'
import type { Client } from '../../../src/client/node.ts'
import { createHandler, type Handler } from '../../../src/http/index.ts'
import type { Claims } from '../samples/claims.ts'
import { stored } from '../samples/fixtures.ts'

/** Returns the URL of an indexed topic, which is served on loopback. */
async function served(client: Client, topic: string, as: 'topics' | 'streams'): Promise<string> {
  await client.admin.createTopic({ name: topic, keyIndex: true })
  const handler = createHandler({ client, [as]: [topic], authorize: () => true, eraseExpired: false })
  const server = serve({
    fetch: handler,
    hostname: '127.0.0.1',
    port: 0,
    silent: true,
    gracefulShutdown: false,
  })
  onTestFinished(async () => {
    await handler.close()
    await server.close(true)
  })
  return `${(await server.ready()).url}v1/topics/${topic}`
}

const post = (url: string, method: string, word: string, headers = {}) =>
  fetch(url, {
    method,
    body: JSON.stringify(word),
    headers: { 'content-type': 'application/json', ...headers },
  })

export const CLAIMS: Claims = {
  'docs/guides/http.md': {
    'Read and change a key': async ({ client, run }) => {
      const url = `${await served(client, 'counters', 'topics')}/keys/home`
      const sample = await run({ globals: { fetch } })
      await Promise.all([1, 2, 3].map(() => sample.call('addVisit', url)))
      expect(await stored(client, 'counters')).toEqual(['1', '2', '3'])
    },
    'Stream an answer that survives a reload': async ({ client, run }) => {
      const url = `${await served(client, 'streams', 'streams')}/streams/ada/answer-1`
      await (await run({ globals: { fetch } })).call('streamAnswer', url, ['Dobrý', ' den'])
      const response = await fetch(url)
      expect([await response.json(), response.headers.get('stream-closed')]).toEqual([
        ['Dobrý', ' den'],
        'true',
      ])
    },
    'Stream an answer that survives a reload (2)': async ({ client, run }) => {
      const url = `${await served(client, 'streams', 'streams')}/streams/ada/answer-1`
      const sources: EventSource[] = []
      const construct = (_: unknown, [address]: string[]) =>
        sources[sources.push(new EventSource(address!)) - 1]!
      await post(url, 'PUT', 'Dobrý')
      let shown = ''
      const append = (...words: string[]): void => {
        shown += words.join('')
      }
      const globals = { EventSource: new Proxy(EventSource, { construct }), document: { body: { append } } }
      await (await run({ globals })).call('showAnswer', url)
      await expect.poll(() => shown, { timeout: 60_000 }).toBe('Dobrý')
      await post(url, 'POST', ' den', { 'stream-closed': 'true' })
      await expect.poll(() => sources[0]!.readyState, { timeout: 60_000 }).toBe(EventSource.CLOSED)
      expect(shown).toBe('Dobrý den')
    },
    'Add it to your server': async ({ client, run }) => {
      for (const name of ['orders', 'chats']) await client.admin.createTopic({ name, keyIndex: true })
      const sample = await run({ globals: { userOf: ({ headers }: Request) => headers.get('x-user') } })
      await using handler = sample.exports['handler'] as Handler
      const status = async (method: string, path: string, body: string | null = null) => {
        const url = `http://localhost/api/v1/topics/${path}`
        return (await handler(new Request(url, { method, body, headers: { 'x-user': 'ada' } }))).status
      }
      expect([
        await status('POST', 'orders/records?key=ada', '{"cents":1}'),
        await status('POST', 'orders/records?key=ada', '{"cents":"1"}'),
        await status('POST', 'orders/records?key=bob', '{"cents":1}'),
        await status('GET', 'orders/records'),
        await status('PUT', 'chats/streams/ada/1'),
        await status('PUT', 'chats/streams/adam/1'),
      ]).toEqual([200, 400, 403, 403, 201, 403])
    },
  },
  'docs/reference/durable-streams-clients.md': {
    'Write and read a stream': async ({ client, run }) => {
      const url = `${await served(client, 'streams', 'streams')}/streams/export`
      const rows = Array.from({ length: 3_000 }, (_, row) => ({ row, text: 'x'.repeat(1_000) }))
      const sample = await run({ globals: { fetch } })
      await sample.call('writeRows', url, rows)
      expect(await sample.call('readRows', url)).toEqual(rows)
    },
  },
  'docs/reference/http-frameworks.md': {
    Express: { runBy: 'test/http/frameworks.slow.test.ts' },
    Fastify: { runBy: 'test/http/frameworks.slow.test.ts' },
  },
  'src/http/handler.ts': {
    '@example': async ({ client, run }) => {
      await client.admin.createTopic({ name: 'orders' })
      await client.producer().send({ topic: 'orders', key: 'ada', value: 'paid' })
      expect((await run()).lines).toEqual([expect.stringMatching(/^200 .*paid/s)])
    },
  },
}
