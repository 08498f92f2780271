// The programs that answer at the ports of a local cluster.

import { once } from 'node:events'
import { createServer as createHttpServer } from 'node:http'
import { type AddressInfo, createServer, type Server, type Socket } from 'node:net'
import { afterEach, describe, expect, it } from 'vitest'
import { expectFreePorts, freePorts, wouldShadowListener } from '../../../src/cli/local/ports.ts'

const servers: Server[] = []
const sockets = new Set<Socket>()

afterEach(async () => {
  for (const socket of sockets) socket.destroy()
  await Promise.all(servers.splice(0).map((server) => new Promise((closed) => server.close(closed))))
})

async function listen(server: Server): Promise<number> {
  servers.push(server)
  server.on('connection', (socket: Socket) => sockets.add(socket))
  await new Promise<void>((listening) => server.listen(0, '127.0.0.1', listening))
  return (server.address() as AddressInfo).port
}

const answering = (body: string): Server => createHttpServer((_request, response) => response.end(body))
const endless = (): Server =>
  createHttpServer((_request, response) => {
    const timer = setInterval(() => response.write(' '), 50)
    response.on('close', () => clearInterval(timer))
  })

describe('ports of a local cluster', () => {
  it('all free -> nothing is said', async () => {
    await expect(expectFreePorts(await freePorts(3))).resolves.toBeUndefined()
  })

  it.each([
    [
      'a node of another cluster',
      () => answering('{"ready":true,"nodeId":2,"clusterId":"other","runId":"x"}'),
      'Vltava node 2 of cluster other, which was not started from here, answers there',
    ],
    [
      'a node that does not give its id',
      () => answering('{"ready":true,"broker":{}}'),
      'a Vltava node that was not started from here',
    ],
    ['an HTTP server', () => answering('<html>'), 'another HTTP server answers there'],
    ['one that answers with null', () => answering('null'), 'another HTTP server answers there'],
    ['one that never ends its answer', endless, 'another HTTP server answers there'],
    ['a server that says nothing', () => createServer(), 'a program that does not speak HTTP listens there'],
    [
      'a server that speaks first',
      () => createServer((socket) => socket.on('error', () => {}).end('220 mail\r\n')),
      'a program that does not speak HTTP listens there',
    ],
  ] as const)('%s -> refused with the port, what is there, and what to do', async (_what, make, told) => {
    const [free] = await freePorts(1)
    const port = await listen(make())
    const refusal = expect(expectFreePorts([free!, port])).rejects
    await refusal.toMatchObject({
      code: 'CONNECTION_FAILED',
      message: expect.stringMatching(new RegExp(`^Port ${port} is in use: ${told}.*--base-port`)) as string,
    })
  })
})

describe('wouldShadowListener', () => {
  it('on macOS -> true while a server accepts connections at the port', async () => {
    const [port] = (await freePorts(1)) as [number]
    expect(await wouldShadowListener(port, 'darwin')).toBe(false)
    const server = createServer().listen(port, '127.0.0.1')
    await once(server, 'listening')
    expect(await wouldShadowListener(port, 'darwin').finally(() => server.close())).toBe(true)
  })
})
