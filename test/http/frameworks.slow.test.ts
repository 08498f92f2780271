// Runs the documented recipes for Express and Fastify with the real frameworks, which it installs into a cache.
import { once } from 'node:events'
import type { IncomingMessage, Server, ServerResponse } from 'node:http'
import { createRequire } from 'node:module'
import type { AddressInfo } from 'node:net'
import { join } from 'node:path'
import { Readable } from 'node:stream'
import { toNodeHandler } from 'srvx/node'
import { describe, expect, it, onTestFinished } from 'vitest'
import { createHandler, type Handler } from '../../src/http/index.ts'
import { packageFile } from '../../src/server/package-files.ts'
import { nodePackages } from '../clients/installs.ts'
import { readDocument } from '../docs/documents.ts'
import { programsOf } from '../docs/samples/claims.ts'
import { POLL } from '../docs/samples/running-sample.ts'
import { runCheck } from '../docs/samples/sandbox.ts'

const PAGE = 'docs/reference/http-frameworks.md'

const isSkipped = process.env['REQUIRE_FRAMEWORKS'] === undefined
if (isSkipped)
  process.stderr.write(
    'Skipped Express and Fastify, which need the npm registry. Set REQUIRE_FRAMEWORKS=1.\n',
  )

type Adapter = (req: IncomingMessage, res: ServerResponse) => unknown

/** As applications write it by hand. It cannot tell a body that a parser has read from an empty one. */
const plainAdapter =
  (handler: Handler): Adapter =>
  async (req, res) => {
    const init = {
      method: req.method!,
      headers: req.headers as Record<string, string>,
      duplex: 'half',
    } as const
    const body = Readable.toWeb(req) as ReadableStream<Uint8Array>
    const response = await handler(new Request(`http://localhost${req.url}`, { ...init, body }))
    res.writeHead(response.status).end(await response.text())
  }

/** Adds two routes behind the parsers: one of the application's own, and one for a handler that is mounted wrongly. */
const OTHER_ROUTES = {
  Express: `app.post('/own', (req, res) => res.json({ parsed: req.body }))
    app.put('/wrong/*path', misplaced)
    export const server = app.listen(0, '127.0.0.1')
    export const stop = () => handler.close()`,
  Fastify: `app.post('/own', async (request) => ({ parsed: request.body }))
    app.put('/wrong/*', async (request, reply) => void (await misplaced(request.raw, reply.hijack().raw)))
    await app.listen({ port: 0, host: '127.0.0.1' })
    export const server = app.server
    export const stop = () => app.close()`,
}

/** Parsing and serializing it again would change it. */
const EXACT_JSON = ' {"n": 18446744073709551616, "f": 1.0} '

function send(url: string, method: string, body: string, isChunked = false, type = 'application/json') {
  const init = { method, headers: { 'content-type': type }, duplex: 'half' } as const
  return fetch(url, { ...init, body: isChunked ? new Blob([body]).stream() : body })
}

describe.skipIf(isSkipped).each(['Express', 'Fastify'] as const)('the recipe for %s', (framework) => {
  async function withApp(
    scene: (app: { origin: string; topics: string; stop: () => Promise<unknown> }) => Promise<void>,
    adapter: (handler: Handler) => Adapter = toNodeHandler,
  ): Promise<void> {
    const require = createRequire(join(await nodePackages(packageFile('test/http/frameworks')), 'index.js'))
    await runCheck(programsOf(PAGE, readDocument(PAGE)), framework, {
      check: async ({ client, run }) => {
        for (const name of ['notes', 'chats'])
          await client.admin.createTopic({ name, partitions: 1, keyIndex: true })
        const options = {
          client,
          topics: ['notes'],
          streams: ['chats'],
          authorize: () => true,
          eraseExpired: false,
        }
        await using handler = createHandler({
          ...options,
          basePath: '/api',
          maxLiveReaders: 1,
          longPoll: '5m',
        })
        await using wrong = createHandler({ ...options, basePath: '/wrong' })
        const name = framework.toLowerCase()
        const { exports } = await run({
          globals: { handler, misplaced: adapter(wrong) },
          modules: { [name]: { default: require(name) } },
          append: OTHER_ROUTES[framework],
        })
        const server = exports['server'] as Server
        onTestFinished(() => server.close().closeAllConnections())
        if (!server.listening) await once(server, 'listening')
        const origin = `http://127.0.0.1:${(server.address() as AddressInfo).port}`
        await scene({
          origin,
          topics: `${origin}/api/v1/topics`,
          stop: exports['stop'] as () => Promise<unknown>,
        })
      },
    })
  }

  it("writes -> stored byte for byte, while the application's own route gets a parsed body", () =>
    withApp(async ({ origin, topics }) => {
      const key = `${topics}/notes/keys/${'a%2Fb%25'.repeat(50)}`
      for (const [body, type] of [
        [EXACT_JSON, 'application/json'],
        ['x'.repeat(500_000), 'text/plain'],
        ['a=%41+b', 'application/x-www-form-urlencoded'],
        ['', 'text/plain'],
      ] as const)
        for (const isChunked of body === '' ? [false] : [false, true]) {
          expect((await fetch(key, { method: 'DELETE' })).status).toBe(204)
          expect((await send(key, 'PUT', body, isChunked, type)).status).toBe(200)
          expect(await (await fetch(key)).text()).toBe(body)
        }
      const lines = await send(`${topics}/notes/records?key=b`, 'POST', '1\n2', false, 'application/x-ndjson')
      expect(await lines.json()).toHaveLength(2)
      expect(await (await send(`${origin}/own`, 'POST', '{"a":1.0}')).json()).toEqual({ parsed: { a: 1 } })
    }))

  it('events -> each arrives while the stream is open, and closing the server ends them', () =>
    withApp(async ({ topics, stop }) => {
      const stream = `${topics}/chats/streams/ada`
      await send(stream, 'PUT', '[]')
      const reader = (await fetch(`${stream}?offset=-1&live=sse`))
        .body!.pipeThrough(new TextDecoderStream())
        .getReader()
      for (const word of ['"one"', '"two"']) {
        await send(stream, 'POST', word)
        for (let events = ''; !events.includes(word); ) {
          const { done, value } = await reader.read()
          expect(done).toBe(false)
          events += value
        }
      }
      await stop()
      while (!(await reader.read()).done);
    }))

  it.each(['sse', 'long-poll'])('a reader with live=%s leaves -> its place is free for the next', (mode) =>
    withApp(async ({ topics }) => {
      const stream = `${topics}/chats/streams/ada`
      await send(stream, 'PUT', '[1]')
      // Two readers compete for the one place, so the refusal of one shows that the other has it.
      const leave = new AbortController()
      const read = async (): Promise<void> => {
        const response = await fetch(`${stream}?offset=now&live=${mode}`, { signal: leave.signal })
        expect([await response.text(), response.status]).toEqual([expect.stringContaining('BUSY'), 503])
      }
      await Promise.any([read(), read()])
      leave.abort()
      // The event stream would end by itself after 50 seconds.
      const next = async () => (await fetch(`${stream}?offset=-1&live=long-poll`)).status
      await expect.poll(next, { ...POLL, timeout: 30_000 }).toBe(200)
    }),
  )

  it.each([
    ['srvx', toNodeHandler],
    ['a plain adapter', plainAdapter],
  ])('the handler behind the parser, with %s -> refused with the remedy, and the value stays', (_, adapter) =>
    withApp(async ({ origin, topics }) => {
      await send(`${topics}/notes/keys/a`, 'PUT', '"first"')
      for (const isChunked of [false, true]) {
        const response = await send(`${origin}/wrong/v1/topics/notes/keys/a`, 'PUT', EXACT_JSON, isChunked)
        expect([isChunked, await response.json()]).toMatchObject([
          isChunked,
          { definite: true, message: expect.stringContaining('parser') },
        ])
      }
      expect(await (await fetch(`${topics}/notes/keys/a`)).text()).toBe('"first"')
    }, adapter),
  )
})
