import { once } from 'node:events'
import { createServer, type IncomingMessage } from 'node:http'
import { type AddressInfo, connect, type Socket } from 'node:net'
import type { Duplex } from 'node:stream'
import { describe, expect, it, vi } from 'vitest'
import { WebSocket } from 'ws'
import { createClient as createBrowserClient } from '../../../src/client/browser.ts'
import { createReader, text } from '../../../src/client/reader.ts'
import type { Environment } from '../../../src/server/node-environment.ts'
import { useNodes } from './listener-cluster.ts'

const fixture = useNodes()

/** Passes /broker-N/ on to the Nth port. Like nginx, it redirects /broker-N to /broker-N/. */
async function startProxy(ports: readonly number[], stripsPrefix: boolean): Promise<string> {
  const sockets: Duplex[] = []
  const forward = ({ method, url, rawHeaders }: IncomingMessage, client: Duplex): void => {
    const [, id, rest] = /^\/broker-(\d)(\/.*)?$/.exec(url!)!
    if (rest === undefined) return void client.end(`HTTP/1.1 301 Moved\r\nLocation: ${url}/\r\n\r\n`)
    const upstream = connect(ports[Number(id) - 1]!, '127.0.0.1')
    const headers = rawHeaders.map((part, i) => part + (i % 2 === 0 ? ': ' : '\r\n')).join('')
    upstream.write(`${method} ${stripsPrefix ? rest : url} HTTP/1.1\r\n${headers}\r\n`)
    upstream
      .on('error', () => client.destroy())
      .pipe(client)
      .pipe(upstream)
    sockets.push(upstream)
  }
  const server = createServer().on('upgrade', forward).listen(0, '127.0.0.1')
  server.on('connection', (socket: Socket) => sockets.push(socket.on('error', () => {})))
  await once(server, 'listening')
  fixture.deferPastNodes(() => {
    for (const socket of sockets) socket.destroy()
    server.close()
  })
  return `ws://127.0.0.1:${(server.address() as AddressInfo).port}`
}

/** A node connects to its voters before `start` resolves, so the proxy must learn each port as soon as it is open. */
function recordingPorts(ports: number[]): Environment {
  const { environment } = fixture.nodes
  const listen: Environment['listeners']['listen'] = async (options) => {
    const listener = await environment.listeners.listen(options)
    ports.push(listener.port)
    return listener
  }
  return { ...environment, listeners: { listen } }
}

describe('two brokers behind one proxy', () => {
  it.each([true, false])(
    'it strips the prefix: %s -> nodes and all clients work through it',
    async (strips) => {
      const ports: number[] = []
      const proxy = await startProxy(ports, strips)
      const urls = [`${proxy}/broker-1`, `${proxy}/broker-2/`]
      const voters = { 'controller.quorum.voters': `1@${urls[0]}` }
      const environment = recordingPorts(ports)
      await fixture.start({ ...voters, 'advertised.url': urls[0] }, { environment })
      const second = { 'node.id': 2, 'process.roles': 'broker', 'advertised.url': urls[1] }
      await fixture.start({ ...voters, ...second }, { environment })

      const client = fixture.client(urls[0]!)
      expect((await client.admin.describeCluster()).brokers.map(({ url }) => url)).toEqual(urls)
      await client.admin.createTopic({ name: 't', partitions: 2, replicationFactor: 2 })
      vi.stubGlobal('WebSocket', WebSocket)
      fixture.defer(() => vi.unstubAllGlobals())
      const browser = createBrowserClient({ bootstrap: urls[1]! })
      fixture.defer(() => browser.close())
      for (const partition of [0, 1]) {
        await client.producer().send({ topic: 't', partition, value: 'node' })
        await browser.producer().send({ topic: 't', partition, value: 'browser' })
      }
      const reader = createReader({ bootstrap: urls[0]! })
      fixture.defer(() => reader.close())
      const values: string[] = []
      for await (const { value } of reader.topic('t', { value: text() }).records({ from: 'beginning' }))
        if (values.push(String(value)) === 4) break
      expect(values.toSorted()).toEqual(['browser', 'browser', 'node', 'node'])
    },
  )
})

describe('HTTP below the path of the advertised URL', () => {
  it('is served with and without the prefix, and the bare prefix redirects', async () => {
    const { port } = await fixture.start({ 'advertised.url': 'wss://example.com/a/broker-1' })
    const responses: Record<string, unknown> = {}
    const expected = {
      '/readyz': 200,
      '//readyz': 200,
      '/a/broker-1/readyz?x': 200,
      '/a/broker-1': '/a/broker-1/',
      '/a/broker-10/readyz': 404,
      '/a/broker-2/readyz': 404,
    }
    for (const path of Object.keys(expected)) {
      const { status, headers } = await fetch(`http://127.0.0.1:${port}${path}`, { redirect: 'manual' })
      responses[path] = headers.get('location') ?? status
    }
    expect(responses).toEqual(expected)
  })
})
