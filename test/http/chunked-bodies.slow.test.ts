import { once } from 'node:events'
import { Agent, createServer, type IncomingMessage, request } from 'node:http'
import type { AddressInfo } from 'node:net'
import { toNodeHandler } from 'srvx/node'
import { expect, it, onTestFinished } from 'vitest'
import { createHandler } from '../../src/http/index.ts'
import { startCluster } from '../../src/testing/index.ts'

it('through srvx: a body is refused halfway -> the next requests on that connection are served, also an empty one', async () => {
  const cluster = await startCluster({ brokers: 1 })
  onTestFinished(() => cluster.stop())
  const client = cluster.client()
  await client.admin.createTopic({ name: 'notes', partitions: 1, keyIndex: true })
  await using handler = createHandler({ client, topics: ['notes'], authorize: () => true })
  const serve = toNodeHandler(handler)
  let connectionCount = 0
  const server = createServer((req, res) => void serve(req, res)).on('connection', () => connectionCount++)
  await once(server.listen(0, '127.0.0.1'), 'listening')
  const agent = new Agent({ keepAlive: true, maxSockets: 1 })
  onTestFinished(() => {
    agent.destroy()
    server.close()
  })
  const put = async (bytes: number) => {
    const { port } = server.address() as AddressInfo
    const headers = { 'content-type': 'text/plain', 'transfer-encoding': 'chunked' }
    const req = request({
      agent,
      host: '127.0.0.1',
      port,
      method: 'PUT',
      path: '/v1/topics/notes/keys/a',
      headers,
    })
    req.write(Buffer.alloc(bytes))
    const [response] = (await once(req.end(), 'response')) as [IncomingMessage]
    await once(response.resume(), 'end')
    return response.statusCode
  }
  expect([await put(4_500_000), await put(1), await put(0), connectionCount]).toEqual([413, 200, 200, 1])
})
