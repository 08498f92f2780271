// Bodies without a length, through srvx and Node's own server.
import { once } from 'node:events'
import { Agent, createServer, type IncomingMessage, request } from 'node:http'
import type { AddressInfo } from 'node:net'
import { toNodeHandler } from 'srvx/node'
import { expect, it, onTestFinished } from 'vitest'
import { deferred } from '../../src/base/async/promises.ts'
import { createHandler, type HandlerOptions } from '../../src/http/index.ts'
import { startCluster } from '../../src/testing/index.ts'

const PATH = '/v1/topics/notes/keys/a'

async function startServer(
  authorize: HandlerOptions['authorize'] = () => true,
  middleware = (_: IncomingMessage, next: () => void) => next(),
) {
  const cluster = await startCluster({ brokers: 1 })
  const client = cluster.client()
  await client.admin.createTopic({ name: 'notes', partitions: 1, keyIndex: true })
  const handler = createHandler({ client, topics: ['notes'], authorize })
  const serve = toNodeHandler(handler)
  const server = createServer((req, res) => middleware(req, () => void serve(req, res)))
  await once(server.listen(0, '127.0.0.1'), 'listening')
  const agent = new Agent({ keepAlive: true, maxSockets: 1 })
  onTestFinished(async () => {
    agent.destroy()
    server.close()
    await handler.close()
    await cluster.stop()
  })
  const { port } = server.address() as AddressInfo
  const headers = { 'content-type': 'text/plain', 'transfer-encoding': 'chunked' }
  /** The rest follows once `whenReady` has resolved. */
  const put = async (first: string, rest = '', whenReady?: Promise<void>) => {
    const req = request({ agent, host: '127.0.0.1', port, method: 'PUT', path: PATH, headers })
    const responding = once(req, 'response')
    req.write(first)
    await whenReady
    req.end(rest)
    const [response] = (await responding) as [IncomingMessage]
    await once(response.resume(), 'end')
    return response.statusCode
  }
  const get = () => handler(new Request(`http://localhost${PATH}`))
  return { server, put, get }
}

it('a body is refused halfway -> the next requests on that connection are served, also an empty one', async () => {
  const { server, put } = await startServer()
  let connectionCount = 0
  server.on('connection', () => connectionCount++)
  expect([await put('x'.repeat(4_500_000)), await put('x'), await put(''), connectionCount]).toEqual([
    413, 200, 200, 1,
  ])
})

it('a middleware has listened to the first part -> the rest is not stored as the whole', async () => {
  const tapped = deferred<void>()
  const reading = deferred<void>()
  const authorize = async () => {
    await tapped.promise
    return true
  }
  const { put, get } = await startServer(authorize, (req, next) => {
    req.on('data', () => tapped.resolve())
    req.on('newListener', (event) => event === 'data' && reading.resolve())
    next()
  })
  expect([await put('half', 'rest', reading.promise), (await get()).status]).toEqual([500, 404])
})

it('authorize has read a clone -> the whole body is stored', async () => {
  const { put, get } = await startServer(async ({ request: own }) => (await own.clone().text()) !== 'forged')
  expect([await put('half', 'rest'), await (await get()).text()]).toEqual([200, 'halfrest'])
})
