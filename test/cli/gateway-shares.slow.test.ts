// One caller drives a limit of the gateway's listeners to its end, while a second caller is served.
import { once } from 'node:events'
import { join } from 'node:path'
import { describe, expect, it, onTestFinished } from 'vitest'
import { deferred } from '../../src/base/async/promises.ts'
import { hasSafeHttp2 } from '../../src/io/platform/node/http2-safety.ts'
import type { HttpListenerOptions } from '../../src/server/gateway/http-listener.ts'
import { startBroker } from '../../src/server/start-broker.ts'
import { makeDirectory, removeDirectory } from '../end-to-end/command.ts'
import { testAuthority } from '../support/certificates.ts'
import { expectToBecome, metric, startGateway, statusOf } from './gateway-support.ts'
import {
  headOf,
  heldClock,
  ok,
  openSession,
  outcomeOf,
  type RawClient,
  sendRaw,
  startListener,
} from './gateway-wire.ts'

const CLOSE = 'connection: close'
const closedCount = (clients: readonly RawClient[]): number =>
  clients.filter(({ socket }) => socket.closed).length

/** A request for /slow waits until the test ends. The header "caller" names the caller. */
async function startSlowListener(options: Partial<HttpListenerOptions>) {
  const end = deferred<void>()
  const counts = { waiting: 0, refused: 0 }
  const { url } = await startListener({
    callerOf: ({ headers }) => [String(headers['caller'])],
    async handle(_, target, { isAdmitted }) {
      if (!isAdmitted && ++counts.refused > 0) return { ...ok(), status: 503 }
      if (target.startsWith('/slow') && ++counts.waiting > 0) await end.promise
      return ok(target === '/large' ? new Uint8Array(16 * 1024 * 1024) : 'ok')
    },
    ...options,
  })
  onTestFinished(() => end.resolve())
  return { url, counts }
}

function secure(): { readonly ca: string; readonly credentials: HttpListenerOptions['credentials'] } {
  const { ca, issue } = testAuthority()
  const issued = issue()
  return { ca, credentials: () => issued }
}

describe('gateway: connections', () => {
  it.each([
    ['send nothing', '', false],
    ['never end their headers', 'GET / HTTP/1.1\r\n', false],
    ['stay open after a request', headOf('GET /'), false],
    ['never end their TLS handshake', '\x16\x03\x01', true],
  ])(
    'HTTP-12: connections that %s take all places -> a request from the same address is served',
    async (_, bytes, hasTls) => {
      const { ca, credentials } = secure()
      const { url, counts } = await startSlowListener({ connectionsMax: 16, ...(hasTls && { credentials }) })
      const busy = sendRaw(url, headOf('GET /slow'), hasTls ? { ca } : {})
      await expectToBecome(() => counts.waiting, 1)
      const flood: RawClient[] = []
      for (let i = 0; i < 30; i++) {
        flood.push(sendRaw(url, bytes))
        await once(flood[i]!.socket, bytes.endsWith('\r\n\r\n') ? 'data' : 'connect')
      }
      await expectToBecome(() => closedCount(flood) >= 14, true)
      expect(await sendRaw(url, headOf('GET /', CLOSE), hasTls ? { ca } : {}).closed).toMatch(
        /^HTTP\/1.1 200 /,
      )
      expect(busy.socket.closed).toBe(false)
    },
  )

  it('HTTP-12: connections that leave their response unread take all places -> a request is served', async () => {
    const { url } = await startSlowListener({ connectionsMax: 2 })
    for (let i = 0; i < 3; i++) {
      const { socket } = sendRaw(url, headOf('GET /large'))
      await once(socket, 'data')
      socket.pause()
    }
    expect(await sendRaw(url, headOf('GET /', CLOSE)).closed).toMatch(/^HTTP\/1.1 200 /)
  })

  it.runIf(process.platform === 'linux')(
    "HTTP-12: one address opens too many -> another address's idle connection stays",
    async () => {
      const { url } = await startSlowListener({ connectionsMax: 16 })
      const other = sendRaw(url, headOf('GET /'), { localAddress: '127.0.0.2' })
      await once(other.socket, 'data')
      const flood: RawClient[] = []
      for (let i = 0; i < 40; i++) await once(flood[flood.push(sendRaw(url, '')) - 1]!.socket, 'connect')
      await expectToBecome(() => closedCount(flood) >= 24, true)
      other.socket.write(headOf('GET /', CLOSE))
      expect((await other.closed).match(/HTTP\/1.1 200 /g)).toHaveLength(2)
    },
  )
})

describe('gateway: requests in progress', () => {
  it('HTTP-12: one caller pipelines too many -> it gets all places until another caller needs one', async () => {
    const { url, counts } = await startSlowListener({ connectionsMax: 16 })
    const greedy = sendRaw(url, headOf('GET /slow', 'caller: greedy').repeat(20))
    await expectToBecome(() => counts, { waiting: 16, refused: 4 })
    expect(await statusOf(fetch(url, { headers: { caller: 'greedy' } }))).toBe(503)
    expect(await statusOf(fetch(url, { headers: { caller: 'other' } }))).toBe(200)
    expect(await greedy.closed).toBe('')
  })

  it.runIf(hasSafeHttp2())(
    'HTTP-12: one caller takes all places with HTTP/2 streams -> it loses a read, not its write, to a caller on the same connection',
    async () => {
      const { ca, credentials } = secure()
      const { url, counts } = await startSlowListener({ connectionsMax: 4, credentials })
      const session = await openSession(url, { ca })
      const streams = ['POST', 'GET', 'GET', 'GET'].map((method) =>
        session.request({ ':method': method, ':path': '/slow', caller: 'greedy' }).on('error', () => {}),
      )
      await expectToBecome(() => counts.waiting, 4)
      expect(await outcomeOf(session.request({ caller: 'other' }))).toMatchObject({ status: 200 })
      await expectToBecome(() => streams.map(({ closed }) => closed), [false, true, false, false])
    },
  )

  it.runIf(hasSafeHttp2())(
    'HTTP-12: one caller resets each stream while its work goes on -> that work still counts, and another caller is served',
    async () => {
      const { ca, credentials } = secure()
      const { url, counts } = await startSlowListener({ connectionsMax: 4, credentials })
      const session = await openSession(url, { ca })
      for (let i = 1; i <= 10; i++) {
        const stream = session.request({ ':path': '/slow', caller: 'greedy' }).on('error', () => {})
        await expectToBecome(() => counts.waiting + counts.refused, i)
        stream.destroy()
      }
      expect(counts).toEqual({ waiting: 4, refused: 6 })
      expect(await outcomeOf(session.request({ caller: 'other' }))).toMatchObject({ status: 200 })
    },
  )

  it("HTTP-12: one caller's event streams hold all turns for opening -> another caller's opens at once", async () => {
    const { url, counts } = await startSlowListener({ clock: heldClock(1_000) })
    sendRaw(url, headOf('GET /slow?live=sse', 'caller: greedy').repeat(300))
    await expectToBecome(() => counts.waiting, 128)
    expect(await statusOf(fetch(`${url}/?live=sse`, { headers: { caller: 'other' } }))).toBe(200)
    expect(counts.waiting).toBe(128)
  })
})

describe('gateway: anonymous callers', () => {
  async function startWithBroker() {
    const directory = makeDirectory('gateway-shares')
    onTestFinished(() => removeDirectory(directory))
    const broker = await startBroker({ dataDir: join(directory, 'data'), log: null })
    onTestFinished(() => broker.stop())
    await broker.client().admin.createTopic({ name: 'orders' })
    const gateway = await startGateway({
      connection: { bootstrap: broker.url },
      limits: { liveReaders: 100, tokens: 2, connections: 8 },
    })
    onTestFinished(() => gateway.stop())
    return gateway
  }

  it('HTTP-12: behind a proxy, one sender takes all places -> another writes through the same client', async () => {
    const gateway = await startWithBroker()
    const path = '/v1/topics/orders/records?key=a'
    for (let i = 0; i < 8; i++)
      sendRaw(
        gateway.url,
        headOf(`GET ${path}&offset=now&live=sse`, `x-forwarded-for: forged-${i}, 192.0.2.1`),
      )
    await expectToBecome(() => metric(gateway, 'live_readers'), 8)
    const post = (sender: string) =>
      sendRaw(
        gateway.url,
        `${headOf(`POST ${path}`, `x-forwarded-for: ${sender}`, 'content-length: 1', CLOSE)}x`,
      ).closed
    expect(await post('192.0.2.1')).toMatch(/^HTTP\/1.1 503 .*too many requests in progress/s)
    expect(await post('192.0.2.2')).toMatch(/^HTTP\/1.1 200 /)
  })

  it('HTTP-12: idle connections and pipelined scrapes fill the metrics port -> a scrape is served', async () => {
    const url = (await startWithBroker()).metricsUrl!
    const flood: RawClient[] = []
    for (let i = 0; i < 50; i++) await once(flood[flood.push(sendRaw(url, '')) - 1]!.socket, 'connect')
    await expectToBecome(() => closedCount(flood) >= 16, true)
    sendRaw(url, headOf('GET /metrics').repeat(500)).socket.pause()
    expect(await sendRaw(url, headOf('GET /metrics', CLOSE)).closed).toContain('vltava_gateway_ready')
  })
})
