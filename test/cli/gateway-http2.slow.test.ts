// The gateway's listener with TLS: HTTP/1.1, and HTTP/2 on the versions of Node on which it is safe.
import { once } from 'node:events'
import { type ClientHttp2Session, constants, type OutgoingHttpHeaders } from 'node:http2'
import { join } from 'node:path'
import { afterAll, beforeAll, describe, expect, it, onTestFinished, vi } from 'vitest'
import { silentLog } from '../../src/base/log.ts'
import { type Client, text } from '../../src/client/node.ts'
import type { BodySink } from '../../src/http/common/reply.ts'
import { hasSafeHttp2 } from '../../src/io/platform/node/http2-safety.ts'
import { createNodeClock } from '../../src/io/platform/node/node-clock.ts'
import type { Gateway } from '../../src/server/gateway/gateway.ts'
import { NodeTls } from '../../src/server/security/node-tls.ts'
import { type EmbeddedBroker, startBroker } from '../../src/server/start-broker.ts'
import { RecordingLog } from '../../src/testing/process/recording-log.ts'
import { describeInChromium, expectSoon } from '../console/harness.ts'
import { makeDirectory, removeDirectory } from '../end-to-end/command.ts'
import { type WrittenCertificates, writeCertificates } from '../support/certificates.ts'
import { expectToBecome, metric, startGateway } from './gateway-support.ts'
import { headOf, heldClock, ok, openSession, outcomeOf, sendRaw, startListener } from './gateway-wire.ts'

const RECORDS = '/v1/topics/orders/records'
let directory: string
let broker: EmbeddedBroker
let client: Client
let certificates: WrittenCertificates
let ca: string
let gateway: Gateway

async function startSecureGateway(allowedOrigins: string[] = []): Promise<Gateway> {
  const { 'ssl.certificate.location': cert, 'ssl.key.location': key } = certificates.settings
  const config = { paths: { cert, key, ca: null }, clientAuth: 'none', dialsPeersInPlaintext: false } as const
  const tls = await NodeTls.open({ config, hasPeers: false, clock: createNodeClock(), log: silentLog })
  return await startGateway({ connection: { bootstrap: broker.url }, tls, allowedOrigins })
}

beforeAll(async () => {
  directory = makeDirectory('gateway-http2')
  certificates = writeCertificates(join(directory, 'tls'))
  ca = certificates.ca
  broker = await startBroker({ dataDir: join(directory, 'data'), log: null })
  client = broker.client()
  await client.admin.createTopic({ name: 'orders', keyIndex: true })
  gateway = await startSecureGateway()
})

afterAll(async () => {
  await gateway?.stop()
  await broker?.stop()
  removeDirectory(directory)
})

const stored = (key: string) => client.topic('orders', { value: text() }).get(key)
const get = (session: ClientHttp2Session, path: string, headers: OutgoingHttpHeaders = {}) =>
  outcomeOf(session.request({ ':path': path, ...headers }))
const upload = (session: ClientHttp2Session, key: string) =>
  session.request({ ':method': 'POST', ':path': `${RECORDS}?key=${key}` })
const bodyBytes = async (one: Gateway) => (await metric(one, 'budget_used_bytes{budget="bodies"}'))!

function startSecureListener(options: Parameters<typeof startListener>[0]) {
  const credentials = certificates.issue()
  return startListener({ credentials: () => credentials, ...options })
}

describe('gateway: the version of Node', () => {
  it.each([
    [true, '22.23.2 22.100.0 24.18.1 24.19.0 26.5.1 26.10.0 27.0.0 100.0.0'],
    [false, '20.20.2 21.7.3 22.9.0 22.23.1 23.11.1 24.2.0 24.18.0 25.9.0 26.5.0'],
  ])('HTTP/2 is safe: %s -> on %s', (isSafe, versions) => {
    expect(versions.split(' ').filter((version) => hasSafeHttp2(version) !== isSafe)).toEqual([])
  })

  it('one whose HTTP/2 is not safe -> a client that prefers HTTP/2 gets HTTP/1.1, and the log says why', async () => {
    const log = new RecordingLog()
    const version = vi.spyOn(process.versions, 'node', 'get').mockReturnValue('22.19.0')
    const { url } = await startSecureListener({ log }).finally(() => version.mockRestore())
    const request = headOf('GET /') + headOf('GET /', 'connection: close')
    const { closed } = sendRaw(url, request, { ca, ALPNProtocols: ['h2', 'http/1.1'] })
    expect(await closed).toMatch(/^HTTP\/1.1 200 .*timeout=620\r.*HTTP\/1.1 200 /s)
    expect(log.events).toMatchObject([
      { event: 'http2-disabled', fields: { reason: expect.stringMatching(/Node 22.19.0.* 22.23.2/) } },
    ])
  })
})

describe('gateway: HTTP/1.1 over TLS', () => {
  const close = 'connection: close'
  it.each([
    ['a request', headOf('GET /healthz') + headOf('GET /healthz', close), /^HTTP\/1.1 200 .*timeout=620\r/s],
    ['no Host', 'GET /healthz HTTP/1.1\r\n\r\n', /^HTTP\/1.1 400 /],
    ['large headers', headOf('GET /healthz', `large: ${'x'.repeat(17_000)}`), /^HTTP\/1.1 431 /],
    ['an offer to upgrade', headOf('GET /healthz', 'upgrade: h2c', `${close}, upgrade`), /^HTTP\/1.1 200 /],
    [
      'a refused body that never ends',
      `${headOf(`POST ${RECORDS}`, `content-length: ${2 ** 40}`)}x`,
      /^HTTP\/1.1 413 /,
    ],
  ])('%s -> the response of plain HTTP', async (_, bytes, expected) => {
    for (const options of [{ ca }, { ca, ALPNProtocols: ['http/1.1'] }])
      expect(await sendRaw(gateway.url, bytes, options).closed).toMatch(expected)
  })

  it('HTTP-12: a handshake, or the headers of either protocol, never end -> each connection is closed', async () => {
    const preface = 'PRI * HTTP/2.0\r\n\r\nSM\r\n\r\n\0\0\0\x04\0\0\0\0\0'
    const unfinishedHeaders = '\0\0\x01\x01\0\0\0\0\x01\x82'
    const [handshake, http1, http2] = await Promise.all([
      sendRaw(gateway.url, '').closed,
      sendRaw(gateway.url, 'GET / HTTP/1.1\r\n', { ca }).closed,
      sendRaw(gateway.url, preface + unfinishedHeaders, { ca, ALPNProtocols: ['h2'] }).closed,
    ])
    const goaway = '\0\0\x08\x07\0\0\0\0\0'
    expect([handshake, http1.slice(0, 12), http2.includes(goaway)]).toEqual([
      '',
      'HTTP/1.1 408',
      hasSafeHttp2(),
    ])
  }, 50_000)

  it('a handler never responds -> the connection is closed after the idle timeout', async () => {
    const { url } = await startSecureListener({ idleTimeoutMs: 100, handle: () => new Promise(() => {}) })
    expect(await sendRaw(url, headOf('GET /'), { ca }).closed).toBe('')
  })
})

describe.runIf(hasSafeHttp2())('gateway: HTTP/2', () => {
  it('a write of many frames, a read, HEAD and a preflight -> as over HTTP/1.1, and no warning of Node', async () => {
    const warnings: Error[] = []
    const onWarning = (warning: Error): number => warnings.push(warning)
    process.on('warning', onWarning)
    onTestFinished(() => void process.off('warning', onWarning))
    const session = await openSession(gateway.url, { ca })
    const value = 'é'.repeat(300_000)
    expect(await outcomeOf(upload(session, 'large').end(value))).toMatchObject({ status: 200 })
    const path = '/v1/topics/orders/keys/large'
    expect(await get(session, path)).toEqual({ status: 200, body: value, rstCode: 0 })
    expect(await get(session, path, { ':method': 'HEAD' })).toEqual({ status: 200, body: '', rstCode: 0 })
    const preflight = session.request({ ':path': path, ':method': 'OPTIONS' }).end()
    expect([(await outcomeOf(preflight)).status, warnings]).toEqual([204, []])
  })

  it.each<[OutgoingHttpHeaders, number]>([
    [{ ':authority': 'localhost' }, 200],
    [{ ':authority': 'rebound.example.com' }, 403],
    [{ ':authority': 'rebound.example.com', host: 'localhost' }, 400],
    [{ ':path': '/v1/topics/orders/keys/a/../b' }, 400],
    [{ cookie: Array.from({ length: 200 }, (_, i) => `c${i}=1`) }, 200],
    [{ large: ['x'.repeat(17_000)] }, 431],
  ])('HTTP-11: headers, case %# -> the status of HTTP/1.1', async (headers, status) => {
    const session = await openSession(gateway.url, { ca })
    expect(await get(session, `${RECORDS}?key=none`, headers)).toMatchObject({ status })
  })

  it.each(['%s ', ' %s', '%s\t'])(
    'an outdated If-Match of the form %j -> refused, and the newer value stays',
    async (form) => {
      const session = await openSession(gateway.url, { ca })
      const path = '/v1/topics/orders/keys/cart'
      const orders = client.topic('orders', { value: text() })
      await orders.send('older', { key: 'cart' })
      const [{ etag }] = await once(session.request({ ':path': path }).resume(), 'response')
      await orders.send('newer', { key: 'cart' })
      const put = session.request({ ':method': 'PUT', ':path': path, 'if-match': form.replace('%s', etag) })
      expect(await outcomeOf(put.end('outdated'))).toMatchObject({
        status: 400,
        body: expect.stringMatching(/whitespace .*if-match/),
      })
      expect(await stored('cart')).toMatchObject({ value: 'newer' })
    },
  )

  it('a connection without a request -> it outlasts the timeout that closes one with a stalled request', async () => {
    const { url } = await startSecureListener({
      idleTimeoutMs: 1_000,
      handle: (_, target) => (target === '/' ? Promise.resolve(ok()) : new Promise(() => {})),
    })
    const [idle, stalled] = [await openSession(url, { ca }), await openSession(url, { ca })]
    for (const session of [idle, stalled]) expect(await get(session, '/')).toMatchObject({ status: 200 })
    expect(await get(stalled, '/never')).toMatchObject({ status: undefined })
    expect(await get(idle, '/')).toMatchObject({ status: 200 })
  })

  it.each(['with an error', 'without an error', 'with its connection'])(
    'an upload without a length is reset %s -> nothing is stored, and its memory is free again',
    async (how) => {
      const session = await openSession(gateway.url, { ca })
      const stream = upload(session, 'cut').on('error', () => {})
      stream.write('half')
      await expectToBecome(async () => (await bodyBytes(gateway)) > 0, true)
      if (how === 'with its connection') session.destroy()
      else stream.destroy(how === 'with an error' ? new Error('reset') : undefined)
      await expectToBecome(() => bodyBytes(gateway), 0)
      expect(await stored('cut')).toBeNull()
    },
  )

  it('a refused body goes on -> its sender gets the 413 and a reset without an error, and the connection stays', async () => {
    const session = await openSession(gateway.url, { ca })
    const stream = upload(session, 'endless')
    const sending = setInterval(() => stream.writable && stream.write('x'.repeat(65_536)), 5)
    const outcome = await outcomeOf(stream.on('aborted', () => stream.destroy())).finally(() =>
      clearInterval(sending),
    )
    expect(outcome).toEqual({ status: 413, body: expect.stringContaining('BODY_TOO_LARGE'), rstCode: 0 })
    expect(await get(session, '/healthz')).toMatchObject({ status: 200 })
    expect(await stored('endless')).toBeNull()
  })

  it.each(['sse', 'long-poll'])('a read with live=%s is reset -> its place is free at once', async (live) => {
    const session = await openSession(gateway.url, { ca })
    const stream = session.request({ ':path': `${RECORDS}?key=idle&offset=-1&live=${live}` })
    await expectToBecome(() => metric(gateway, 'live_readers'), 1)
    stream.close(constants.NGHTTP2_CANCEL)
    // The read would end by itself after a minute.
    await expect.poll(() => metric(gateway, 'live_readers'), { timeout: 30_000 }).toBe(0)
  })

  it('HTTP-12: all streams of a connection but one stall -> that one is served, and a cut response has an error code', async () => {
    const sinks: BodySink[] = []
    const chunk = new Uint8Array(65_536)
    const endless = (): ReturnType<typeof ok> => {
      let sink: BodySink
      const resume = (): void => {
        for (let i = 0; i < 8 && sink.write(chunk); i++);
      }
      const start = (given: BodySink): void => {
        sink = given
        sinks.push(sink)
        resume()
      }
      return ok({ start, resume, cancel() {} })
    }
    const { url } = await startSecureListener({
      handle: async (_, target) => (target === '/' ? ok() : endless()),
    })
    const session = await openSession(url, { ca, maxSessionMemory: 200 })
    expect(session.remoteSettings.maxConcurrentStreams).toBe(256)
    const stalled = Array.from({ length: 255 }, () =>
      session.request({ ':path': '/endless' }).on('error', () => {}),
    )
    await expectToBecome(() => stalled.every((stream) => stream.readableLength > 0), true)
    expect(await get(session, '/')).toEqual({ status: 200, body: 'ok', rstCode: 0 })
    sinks[0]!.fail(new Error('stalled'))
    await expectToBecome(() => stalled[0]!.rstCode, constants.NGHTTP2_INTERNAL_ERROR)
    expect(await get(session, '/')).toMatchObject({ status: 200 })
  })

  it('a small response stays unread, and then the connection is idle -> a reset, and later GOAWAY', async () => {
    const clock = heldClock(80_000, 620_000)
    const { url } = await startSecureListener({ clock })
    const session = await openSession(url, { ca, settings: { initialWindowSize: 0 } })
    const unread = get(session, '/')
    await expectToBecome(() => clock.pending(80_000), 1)
    expect(clock.pending(620_000)).toBe(0)
    clock.fire(80_000)
    expect(await unread).toMatchObject({ body: '', rstCode: constants.NGHTTP2_INTERNAL_ERROR })
    await expectToBecome(() => clock.pending(620_000), 1)
    clock.fire(620_000)
    expect((await once(session, 'goaway'))[0]).toBe(constants.NGHTTP2_NO_ERROR)
  })

  it('a stop during a write and live reads -> GOAWAY, the write is stored, and the reads end in order', async () => {
    const own = await startSecureGateway()
    onTestFinished(() => own.stop())
    const [session, idle] = [await openSession(own.url, { ca }), await openSession(own.url, { ca })]
    const idleHttp1 = sendRaw(own.url, headOf('GET /healthz'), { ca })
    const live = `${RECORDS}?key=idle&offset=-1&live=`
    const [events, poll] = [get(session, `${live}sse`), get(session, `${live}long-poll`)]
    const write = upload(session, 'late')
    write.write('la')
    await expectToBecome(
      async () => [await metric(own, 'live_readers'), (await bodyBytes(own)) > 0],
      [2, true],
    )
    const goaways = Promise.all([once(session, 'goaway'), once(idle, 'goaway')])
    const stopped = own.stop()
    expect((await goaways).map(([code]) => code)).toEqual([0, 0])
    expect(await events).toEqual({
      status: 200,
      body: expect.not.stringContaining('event: error'),
      rstCode: 0,
    })
    expect(await poll).toMatchObject({ status: 204 })
    expect(await outcomeOf(write.end('te'))).toMatchObject({ status: 200 })
    await Promise.all([stopped, idleHttp1.closed])
    expect(await stored('late')).toMatchObject({ value: 'late' })
  })
})

describeInChromium('gateway: HTTP/2 in a browser', (open) => {
  it.runIf(hasSafeHttp2())(
    'ten tabs with an event stream each, and a write with a header of its own -> every tab shows it',
    async () => {
      const page = { status: 200, headers: { 'content-type': 'text/html' }, body: '<p></p>' }
      const { url: origin } = await startListener({ handle: async () => page })
      const own = await startSecureGateway([origin])
      onTestFinished(() => own.stop())
      const context = (await open(origin, { ignoreHTTPSErrors: true })).context()
      const url = `${own.url}${RECORDS}?key=tabs`
      const tabs = await Promise.all(Array.from({ length: 10 }, () => context.newPage()))
      for (const tab of tabs) {
        await tab.goto(origin)
        await tab.evaluate(`new EventSource('${url}&offset=-1&live=sse').addEventListener('data',
        ({ data }) => document.querySelector('p').append(JSON.parse(data)[0].value))`)
      }
      await expectToBecome(() => metric(own, 'live_readers'), 10)
      const write = `fetch('${url}', { method: 'POST', body: 'hello', headers: { traceparent: '00' } })`
      expect(await tabs[9]!.evaluate(`${write}.then(({ status }) => status)`)).toBe(200)
      for (const tab of tabs) await expectSoon(() => tab.locator('p').textContent()).toBe('hello')
    },
  )
})
