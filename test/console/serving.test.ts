import { once } from 'node:events'
import { readdirSync } from 'node:fs'
import { get, type IncomingMessage } from 'node:http'
import { buffer } from 'node:stream/consumers'
import { brotliDecompressSync, gunzipSync } from 'node:zlib'
import { afterAll, beforeAll, describe, expect, it, onTestFinished } from 'vitest'
import { WebSocket } from 'ws'
import { consoleOriginsOf } from '../../src/io/net/server-address.ts'
import { SUBPROTOCOL } from '../../src/io/net/transport.ts'
import { startCluster, type TestCluster } from '../../src/testing/cluster/test-cluster.ts'

async function ask(cluster: TestCluster, path: string, headers: Record<string, string> = {}) {
  const request = get({ host: '127.0.0.1', port: cluster.server(1).port, path, headers, agent: false })
  const [response] = (await once(request, 'response')) as [IncomingMessage]
  return { status: response.statusCode, headers: response.headers, body: await buffer(response) }
}

/** Connects to the first broker as a page of this origin. */
async function connect(
  cluster: TestCluster,
  origin: string,
  headers: Record<string, string> = {},
): Promise<string> {
  const socket = new WebSocket(cluster.server(1).url, SUBPROTOCOL, { origin, headers })
  const outcome = await once(socket, 'open').then(
    () => 'open',
    (error: Error) => error.message.slice(-3),
  )
  socket.terminate()
  return outcome
}

describe('serving the console', () => {
  let cluster: TestCluster
  beforeAll(async () => {
    cluster = await startCluster({ brokers: 2, sockets: true })
    // Both brokers know each other after this.
    await cluster.client().admin.createTopic({ name: 'orders' })
  })
  afterAll(() => cluster.stop())

  it('SEC-25: the page -> a strict policy, no cookie, no CORS; its script is compressed on request and cached', async () => {
    const { status, headers, body } = await ask(cluster, '/')
    expect([status, headers['cache-control']]).toEqual([200, 'no-store'])
    expect(headers['content-security-policy']).toMatch(
      /^default-src 'none'; script-src 'self';.*frame-ancestors 'none'/,
    )
    expect(JSON.stringify(headers)).not.toMatch(/unsafe|cookie|access-control/)
    const [script] = /\/assets\/[^"]+\.js/.exec(body.toString())!
    const plain = await ask(cluster, script, { 'accept-encoding': 'gzip;q=0' })
    const packed = await ask(cluster, script, { 'accept-encoding': 'deflate, gzip;q=0.5' })
    expect(gunzipSync(packed.body).equals(plain.body)).toBe(true)
    expect(packed.headers['cache-control']).toContain('immutable')
    const smallest = await ask(cluster, script, { 'accept-encoding': 'gzip, br' })
    expect(brotliDecompressSync(smallest.body).equals(plain.body)).toBe(true)
  })

  it('all views and charts together -> below 335 KB', async () => {
    const names = readdirSync(new URL('../../dist/console/assets', import.meta.url))
    const paths = ['/', ...names.filter((name) => !name.endsWith('.br')).map((name) => `/assets/${name}`)]
    const answers = await Promise.all(
      paths.map((path) => ask(cluster, path, { 'accept-encoding': 'gzip, br' })),
    )
    expect(answers.filter(({ status }) => status !== 200)).toEqual([])
    expect(answers.reduce((sum, { body }) => sum + body.length, 0)).toBeLessThan(335_000)
  })

  it('the first view with its charts, in gzip as over plain HTTP -> below 335 KB', async () => {
    const names = readdirSync(new URL('../../dist/console/assets', import.meta.url))
    const first = names.filter((name) => /^(index|logo|plot)-.*\.(js|css|svg)$/.test(name))
    const answers = await Promise.all(
      ['/', ...first.map((name) => `/assets/${name}`)].map((path) =>
        ask(cluster, path, { 'accept-encoding': 'gzip' }),
      ),
    )
    expect(answers.map(({ status }) => status)).toEqual(Array(6).fill(200))
    expect(answers.reduce((sum, { body }) => sum + body.length, 0)).toBeLessThan(335_000)
  })

  it.each([
    '/assets/',
    '/assets/../index.html',
    '/assets/..%2f..%2findex.js',
    '/assets/../../index.js',
    '/assets/%00',
  ])('SEC-25: %s -> 404', async (path) => {
    expect((await ask(cluster, path)).status).toBe(404)
  })

  it('a WebSocket whose upgrade a proxy has dropped -> 426, not the page', async () => {
    expect((await ask(cluster, '/', { 'sec-websocket-key': 'a' })).status).toBe(426)
  })

  it('SEC-05: the page of another broker -> connects; other ports and names, also as the Host -> 403', async () => {
    const { port } = cluster.server(2)
    for (const host of ['127.0.0.1', 'localhost'])
      expect(await connect(cluster, `http://${host}:${port}`)).toBe('open')
    for (const origin of ['http://127.0.0.1:1', `http://localhost.example:${port}`, 'null'])
      expect(await connect(cluster, origin)).toBe('403')
    const host = `rebound.example:${cluster.server(1).port}`
    expect(await connect(cluster, `http://${host}`, { host })).toBe('403')
  })

  it.each([
    ['wss://Broker.example:443/path', ['https://broker.example']],
    ['ws://broker.example:80', ['http://broker.example', 'https://broker.example:80']],
    ['wss://[2001:db8::1]:7101', ['https://[2001:db8::1]:7101']],
    ['no address', []],
  ])('SEC-05: a broker at %s -> the origins %j', (url, origins) => {
    expect(consoleOriginsOf(url)).toEqual(origins)
  })

  it('console.enable=false -> no page and no further origin; the probes stay', async () => {
    const off = await startCluster({ brokers: 1, sockets: true, settings: { 'console.enable': 'false' } })
    onTestFinished(() => off.stop())
    expect([(await ask(off, '/')).status, (await ask(off, '/healthz')).status]).toEqual([426, 200])
    expect(await connect(off, `http://localhost:${off.server(1).port}`)).toBe('403')
  })
})
