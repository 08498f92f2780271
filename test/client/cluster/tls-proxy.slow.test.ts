import { expect, it, onTestFinished, vi } from 'vitest'
import { WebSocket } from 'ws'
import { createClient as createBrowserClient } from '../../../src/client/browser.ts'
import { createClient, text } from '../../../src/client/node.ts'
import { createReader } from '../../../src/client/reader.ts'
import { WsTransport } from '../../../src/io/net/node/ws-transport.ts'
import { startCluster } from '../../../src/testing/index.ts'
import { toArray } from '../../support/promises.ts'

const PROXY = 'wss://127.0.0.1:1'

/** Makes the address `PROXY` lead to a broker without TLS, in both transports. */
function routeProxyTo(target: string): void {
  const route = (url: string): string => (url === PROXY ? target : url)
  const connect = Reflect.get(WsTransport.prototype, 'connect')
  const spy = vi.spyOn(WsTransport.prototype, 'connect').mockImplementation(function (
    this: WsTransport,
    url,
    options,
  ) {
    return connect.call(this, route(url), options)
  })
  vi.stubGlobal(
    'WebSocket',
    new Proxy(WebSocket, { construct: (_, [url, protocols]) => new WebSocket(route(url), protocols) }),
  )
  onTestFinished(() => {
    spy.mockRestore()
    vi.unstubAllGlobals()
  })
}

it.each([
  ['the client of Node', createClient],
  ['the client of browsers', createBrowserClient],
  ['the reader', createReader],
])('%s behind a TLS proxy -> it reads in plaintext only with tls: false', async (_, create) => {
  await using cluster = await startCluster({ brokers: 2, sockets: true })
  const topic = cluster.client().topic('t', { value: text() })
  await topic.create({ partitions: 2, replicationFactor: 1 })
  await topic.sendAll([0, 1].map((partition) => ({ value: 'a', partition })))
  routeProxyTo((await cluster.client().admin.describeCluster()).brokers[0]!.url)
  const read = async (tls?: false): Promise<unknown[]> => {
    await using client = (create as typeof createReader)({ bootstrap: PROXY, tls, log: null })
    return await toArray(client.topic('t', { value: text() }).records({ follow: false }))
  }
  await expect(read()).rejects.toMatchObject({
    code: 'TLS_FAILED',
    message: expect.stringContaining('tls: false'),
  })
  expect(await read(false)).toHaveLength(2)
})
