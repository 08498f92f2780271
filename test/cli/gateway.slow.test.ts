// The gateway's listener, health and options, in front of a broker without logins.
import { writeFileSync } from 'node:fs'
import { get } from 'node:https'
import { connect, type Socket } from 'node:net'
import { join } from 'node:path'
import { text as readText } from 'node:stream/consumers'
import { afterAll, beforeAll, describe, expect, it, onTestFinished } from 'vitest'
import { createLog, silentLog } from '../../src/base/log.ts'
import { runCommand } from '../../src/cli/main.ts'
import { type Client, text } from '../../src/client/node.ts'
import { createNodeClock } from '../../src/io/platform/node/node-clock.ts'
import type { Gateway } from '../../src/server/gateway/gateway.ts'
import { NodeTls } from '../../src/server/security/node-tls.ts'
import { type EmbeddedBroker, startBroker } from '../../src/server/start-broker.ts'
import { makeDirectory, removeDirectory } from '../end-to-end/command.ts'
import { testAuthority } from '../support/certificates.ts'
import { capture } from './capture.ts'
import { expectToBecome, metric, startGateway, statusOf } from './gateway-support.ts'

const RECORDS = '/v1/topics/orders/records'
let directory: string
let broker: EmbeddedBroker
let client: Client
let gateway: Gateway

beforeAll(async () => {
  directory = makeDirectory('gateway')
  broker = await startBroker({ dataDir: join(directory, 'data'), log: null })
  client = broker.client()
  await client.admin.createTopic({ name: 'orders', keyIndex: true })
  gateway = await startGateway({
    connection: { bootstrap: broker.url },
    allowedHosts: ['events.example.com'],
  })
})

afterAll(async () => {
  await gateway?.stop()
  await broker?.stop()
  removeDirectory(directory)
})

async function ownGateway(options: Partial<Parameters<typeof startGateway>[0]> = {}): Promise<Gateway> {
  const own = await startGateway({ connection: { bootstrap: broker.url }, ...options })
  onTestFinished(() => own.stop())
  return own
}

/** Sends bytes as they are, because fetch would correct the path and the Host header. */
function send(
  { url }: Gateway,
  head: string,
): { readonly socket: Socket; readonly received: Promise<string> } {
  const socket = connect(Number(new URL(url).port), '127.0.0.1').setEncoding('latin1')
  let received = ''
  socket.on('data', (part: string) => {
    received += part
  })
  socket.on('error', () => {}).write(head)
  return { socket, received: new Promise((resolve) => socket.on('close', () => resolve(received))) }
}

const headOf = (line: string, ...headers: string[]): string =>
  [`${line} HTTP/1.1`, 'host: localhost', ...headers, '\r\n'].join('\r\n')

describe('gateway: requests', () => {
  it.each([
    ['127.0.0.1:1', RECORDS, '200 OK'],
    ['[::1]', RECORDS, '200 OK'],
    ['Events.example.com', RECORDS, '200 OK'],
    ['rebound.example.com', RECORDS, '403 .*--allow-host'],
    ['127.0.0.1.example.com', RECORDS, '403 '],
    ['rebound.example.com', '/healthz', '200 OK'],
    ['300.1.1.1', RECORDS, '40[03] .*"definite":true'],
    ['localhost', '/v1/topics/orders/keys/a/%2E%2e/b', '400 .*BAD_REQUEST'],
    ['localhost', '/v1/topics/orders/keys/a\\b', '400 .*BAD_REQUEST'],
    ['localhost', '/v1/topics/orders/keys/a%2F..%2Fb', '404 .*has no key'],
    ['localhost', '/metrics', '404 .*--metrics-listen'],
  ])('HTTP-11: no token, Host %s, GET %s -> %s', async (host, path, expected) => {
    const { received } = send(gateway, `GET ${path} HTTP/1.1\r\nhost: ${host}\r\nconnection: close\r\n\r\n`)
    expect(await received).toMatch(new RegExp(`^HTTP/1.1 ${expected}`, 's'))
  })

  it("HTTP-11: a page with the gateway's own origin writes -> 403", async () => {
    const init = { method: 'POST', body: 'x', headers: { origin: gateway.url } }
    expect(await statusOf(fetch(`${gateway.url}${RECORDS}`, init))).toBe(403)
  })

  it.each(['transfer-encoding: chunked', `content-length: ${2 ** 40}`])(
    'an endless body with %s -> the sender gets a 413, and the connection is closed',
    async (header) => {
      const { socket, received } = send(gateway, headOf(`POST ${RECORDS}?key=endless`, header))
      const chunk = `10000\r\n${'x'.repeat(0x10000)}\r\n`
      const sending = setInterval(() => socket.writableNeedDrain || socket.write(chunk.repeat(4)), 5)
      expect(await received.finally(() => clearInterval(sending))).toMatch(/^HTTP\/1.1 413 .*BODY_TOO_LARGE/s)
      expect(await client.topic('orders', { value: text() }).get('endless')).toBeNull()
    },
  )

  it('a body that is cut off -> nothing is stored, and its memory is free again', async () => {
    const { socket } = send(gateway, `${headOf(`POST ${RECORDS}?key=cut`, 'content-length: 100')}half`)
    await expectToBecome(async () => (await metric(gateway, 'budget_used_bytes{budget="bodies"}'))! > 0, true)
    socket.destroy()
    await expectToBecome(() => metric(gateway, 'budget_used_bytes{budget="bodies"}'), 0)
    expect(await client.topic('orders', { value: text() }).get('cut')).toBeNull()
  })

  it('HTTP-12: a reader stalls, and a request never ends its headers -> both are disconnected, and writes go on', async () => {
    const own = await ownGateway()
    const silent = send(own, 'GET / HTTP/1.1\r\n')
    const stalled = send(own, headOf(`GET ${RECORDS}?key=big&offset=-1&live=sse`))
    stalled.socket.pause()
    await expectToBecome(() => metric(own, 'live_readers'), 1)
    const init = { method: 'POST', body: 'x'.repeat(1_000_000) }
    for (let i = 0; i < 24; i++) expect(await statusOf(fetch(`${own.url}${RECORDS}?key=big`, init))).toBe(200)
    await expectToBecome(() => metric(own, 'live_readers'), 0)
    expect(await metric(own, 'budget_used_bytes{budget="pages"}')).toBe(0)
    stalled.socket.resume()
    expect((await stalled.received).endsWith('\r\n0\r\n\r\n')).toBe(false)
    expect(await silent.received).toMatch(/^HTTP\/1.1 408 /)
    expect(await metric(own, 'requests_total{resource="records",method="POST",status="200"}')).toBe(24)
  })

  it('too many live readers -> 503, but an EventSource that reconnects gets a 200 with a retry delay', async () => {
    const own = await ownGateway({ limits: { liveReaders: 1, tokens: 2, connections: 10 } })
    const url = `${own.url}${RECORDS}?key=idle&offset=-1&live=sse`
    const open = await fetch(url)
    onTestFinished(() => open.body!.cancel())
    const [accept, resumed] = [{ accept: 'text/event-stream' }, { 'last-event-id': '-1' }]
    for (const headers of [accept, resumed]) expect(await statusOf(fetch(url, { headers }))).toBe(503)
    const response = await fetch(url, { headers: { ...accept, ...resumed } })
    expect([response.status, response.headers.get('content-type'), await response.text()]).toEqual([
      200,
      'text/event-stream',
      expect.stringMatching(/^retry:1000\n:\{"code":"BUSY".*\}\n$/),
    ])
    expect(await metric(own, 'requests_total{resource="records",method="GET",status="503"}')).toBe(3)
  })
})

describe('gateway: operation', () => {
  it('a stop during a write and live reads -> the write is stored, and the reads end in order', async () => {
    const own = await ownGateway()
    const live = `${own.url}${RECORDS}?key=idle&offset=-1&live=`
    const [events, poll] = [await fetch(`${live}sse`), fetch(`${live}long-poll`)]
    const write = send(own, `${headOf(`POST ${RECORDS}?key=late`, 'content-length: 4')}la`)
    await expectToBecome(() => metric(own, 'live_readers'), 2)
    await expectToBecome(async () => (await metric(own, 'budget_used_bytes{budget="bodies"}'))! > 0, true)
    const stopped = own.stop()
    expect(await events.text()).not.toContain('event: error')
    expect(await statusOf(poll)).toBe(204)
    expect(await (await fetch(`${own.metricsUrl}/readyz`)).json()).toMatchObject({ ready: false })
    write.socket.write('te')
    expect(await write.received).toMatch(/^HTTP\/1.1 200 .*connection: close/s)
    await stopped
    expect(await client.topic('orders', { value: text() }).get('late')).toMatchObject({ value: 'late' })
  })

  it('the cluster stops -> alive but not ready, and a write is a definite 503', async () => {
    const brief = await startBroker({ dataDir: join(directory, 'brief'), log: null })
    onTestFinished(() => brief.stop())
    const own = await ownGateway({ connection: { bootstrap: brief.url } })
    await expectToBecome(() => statusOf(fetch(`${own.url}/readyz`)), 200)
    await brief.stop()
    await expectToBecome(() => statusOf(fetch(`${own.url}/readyz`)), 503)
    expect([await statusOf(fetch(`${own.url}/healthz`)), await metric(own, 'ready')]).toEqual([200, 0])
    const response = await fetch(`${own.url}${RECORDS}`, { method: 'POST', body: 'x' })
    expect([response.status, await response.json()]).toMatchObject([503, { definite: true }])
  })

  it('SEC-06: an address not known as loopback, and a cluster without logins -> a warning', async () => {
    const events: string[] = []
    const log = createLog((_, event) => void events.push(event))
    await ownGateway({ address: { host: 'LOCALHOST', port: 0 }, log })
    await expectToBecome(() => events.includes('gateway-exposed'), true)
  })

  it('the certificate files change -> new connections get the new certificate', async () => {
    const paths = { cert: join(directory, 'gateway.pem'), key: join(directory, 'gateway.key'), ca: null }
    const renew = (name: string): string => {
      const { ca, issue } = testAuthority(name)
      const { cert, key } = issue()
      writeFileSync(paths.cert, cert)
      writeFileSync(paths.key, key)
      return ca
    }
    const first = renew('first')
    const config = { paths, clientAuth: 'none', dialsPeersInPlaintext: false } as const
    const { url } = await ownGateway({
      tls: await NodeTls.open({ config, hasPeers: false, clock: createNodeClock(), log: silentLog }),
    })
    const trusts = (ca: string): Promise<boolean> =>
      new Promise((resolve) => {
        get(`${url}/healthz`, { ca, agent: false }, (response) =>
          resolve(readText(response).then(Boolean)),
        ).on('error', () => resolve(false))
      })
    expect(await trusts(first)).toBe(true)
    const second = renew('second')
    await expectToBecome(() => trusts(second), true)
  })

  it.each([
    // The refused --password comes later than that check, and keeps these two from listening.
    ['--listen 0.0.0.0:0 --password x', 'without TLS.*--allow-plaintext'],
    ['--listen 0.0.0.0:0 --allow-plaintext --log-level silent --password x', '--password: '],
    ['--listen 7180', '--listen: must be host:port'],
    ['--metrics-listen 127.0.0.1:70000', '--metrics-listen: must be host:port'],
    ['--allow-origin https://shop.example.com/', '--allow-origin: must be an origin'],
    ['--allow-host example.com:443', '--allow-host: must be a host name'],
    ['--topic a --streams a', 'given twice'],
    ['--https-cert a.pem', 'together'],
    ['--https-cert missing.pem --https-key missing.key', '--https-cert \\(missing.pem\\): cannot be read'],
    ['--long-poll 1h', '--long-poll: must be a time'],
    ['--listen BUSY', 'is in use'],
    ['--listen 127.0.0.1:0 --metrics-listen BUSY', 'is in use'],
  ])('vltava gateway %s -> a usage error: %s', async (flags, expected) => {
    const args = ['gateway', '-b', broker.url, ...flags.replace('BUSY', new URL(gateway.url).host).split(' ')]
    const result = await capture((terminal) => runCommand(args, terminal))
    expect(result).toEqual({ code: 2, text: expect.stringMatching(expected) })
  })
})
