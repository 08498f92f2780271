import { subscribe, unsubscribe } from 'node:diagnostics_channel'
import { once } from 'node:events'
import { readdirSync, readFileSync } from 'node:fs'
import type { Socket } from 'node:net'
import { normalize } from 'node:path'
import { type ConnectionOptions, connect, type TLSSocket } from 'node:tls'
import { afterEach, beforeEach, describe, expect, it, vi } from 'vitest'
import type { FrameStream } from '../../../../src/io/net/frame-stream.ts'
import { TcpListenerFactory } from '../../../../src/io/net/node/frame-listener.ts'
import type { ListenerSettings } from '../../../../src/io/net/node/listening.ts'
import { WsListenerFactory } from '../../../../src/io/net/node/ws-listener.ts'
import { WsTransport } from '../../../../src/io/net/node/ws-transport.ts'
import { type ListenerTls, type TlsCredentials, tlsFailureCause } from '../../../../src/io/net/tls.ts'
import type { Listener } from '../../../../src/io/net/transport.ts'
import type { VltavaError } from '../../../../src/model/errors.ts'
import { KEEPALIVE_INTERVAL_MS, TLS_HANDSHAKE_TIMEOUT_MS } from '../../../../src/model/limits.ts'
import { ManualClock } from '../../../../src/testing/process/manual-clock.ts'
import { RecordingLog } from '../../../../src/testing/process/recording-log.ts'
import { ChannelProbe } from '../../../contracts/transport-contract.ts'
import { DAY_MS, testAuthority, testCertificate } from '../../../support/certificates.ts'
import { handshake, RawSocket } from './raw-socket.ts'

const host = '127.0.0.1'
const { ca, issue } = testAuthority()
const stranger = testAuthority('Stranger')
const PATIENTLY = { timeout: 60_000, interval: 2 }
const HALF_HELLO = Buffer.of(0x16, 3, 1, 2, 0, 1)
const FRAME = Buffer.of(0, 0, 0, 2, 7, 8)
const BAD_CERTIFICATES = [
  ['expired', issue({ untilMs: Date.now() - DAY_MS }), /has expired; renew/],
  ['early', issue({ fromMs: Date.now() + DAY_MS }), /not valid yet; check the clocks/],
  ['self-signed', testCertificate({}, null), /(self-signed|unknown authority).* name/],
  ['of another authority', stranger.issue(), /unknown authority; name that in/],
  ['of an authority with the same name', testAuthority().issue(), /unknown authority/],
] as const

let clock: ManualClock
let log: RecordingLog
let listener: Listener
let own: TlsCredentials
let accepted: ChannelProbe[]
let streams: FrameStream[]

beforeEach(() => {
  clock = new ManualClock()
  log = new RecordingLog()
  own = { ca, ...issue() }
  accepted = []
  streams = []
})

afterEach(async () => {
  vi.unstubAllEnvs()
  for (const { channel } of accepted) channel.abort()
  await listener?.close()
})

function tlsWith(given: Partial<ListenerTls>): ListenerTls {
  return { credentials: () => own, clientAuth: 'none', allowsPlain: false, ...given }
}

async function listenNative(
  given: Partial<ListenerTls> | null = {},
  settings: Partial<ListenerSettings> = {},
): Promise<void> {
  listener = await new WsListenerFactory({ clock, log, ...settings }).listen({
    host,
    port: 0,
    onChannel: (channel) => accepted.push(new ChannelProbe(channel).start()),
    httpHandler: ({ tls }) => ({ status: 200, body: `for ${tls?.subject}`, contentType: 'text/plain' }),
    ...(given !== null && { tls: tlsWith(given) }),
  })
}

/** Answers each frame with its content. */
async function listenKafka(
  given: Partial<ListenerTls> = {},
  settings: Partial<ListenerSettings> = {},
): Promise<void> {
  listener = await new TcpListenerFactory({ clock, log, ...settings }).listen({
    host,
    port: 0,
    frameMaxBytes: 100,
    tls: tlsWith(given),
    onStream(stream) {
      streams.push(stream)
      stream.start({ onFrame: (frame) => stream.send([frame]), onBadSize() {}, onDrain() {}, onClose() {} })
    },
  })
}

async function dial(credentials: TlsCredentials = { ca }, origin = `wss://${host}`): Promise<ChannelProbe> {
  const options = { timeoutMs: 1, isPeer: false, credentials }
  return new ChannelProbe(
    await new WsTransport(new ManualClock()).connect(`${origin}:${listener.port}`, options),
  ).start()
}

async function expectRefusal(dialling: Promise<unknown>, message: RegExp): Promise<void> {
  const error = (await dialling.catch((thrown: unknown) => thrown)) as VltavaError
  expect(error).toMatchObject({ code: 'CONNECTION_FAILED', message: expect.stringMatching(message) })
  expect(tlsFailureCause(error)).not.toBeNull()
  expect(accepted).toEqual([])
}

function open(options: ConnectionOptions = {}): TLSSocket {
  return connect({ host, port: listener.port, ca, ...options }).on('error', () => {})
}

async function answerTo(socket: TLSSocket, request: string | Buffer): Promise<Buffer> {
  socket.write(request)
  return (await once(socket, 'data'))[0] as Buffer
}

async function expectLogged(reason: RegExp): Promise<void> {
  await vi.waitUntil(() => log.named('tls-refused').length > 0, PATIENTLY)
  expect(log.named('tls-refused').map(({ fields }) => fields)).toEqual([
    { remoteAddress: host, reason: expect.stringMatching(reason) },
  ])
}

describe('the certificate of a node', () => {
  it.each([
    ...BAD_CERTIFICATES,
    ['for another host', issue({ hosts: ['other.test'] }), /is for DNS:other.test, not for 127.0.0.1; dial/],
    ['for localhost only', issue({ hosts: ['localhost'] }), /not for 127.0.0.1/],
    ['for clients only', issue({ use: ['clientAuth'] }), /extended key usage/],
  ] as const)(
    'SEC-06: %s -> refused with cause and remedy, whatever the environment says',
    async (_, bad, message) => {
      vi.stubEnv('NODE_TLS_REJECT_UNAUTHORIZED', '0')
      own = bad
      await listenNative()
      await expectRefusal(dial(), message)
    },
  )

  it('of another authority, for a caller that skips the verification -> accepted', async () => {
    own = stranger.issue()
    await listenNative()
    await dial({ skipsVerification: true })
    await vi.waitUntil(() => accepted.length === 1, PATIENTLY)
    expect(log.named('tls-refused')).toEqual([])
  })

  it('behind an intermediate, dialled by name -> trusted', async () => {
    const root = testCertificate({ commonName: 'Root', use: 'authority' }, null)
    const middle = testCertificate({ commonName: 'Middle', use: 'authority' }, root)
    const { cert, key } = testCertificate({}, middle)
    own = { cert: cert + middle.cert, key }
    await listenNative()
    await dial({ ca: ca + root.cert }, 'wss://localhost')
    expect(accepted[0]!.channel.dialedUrl).toBe(`wss://localhost:${listener.port}`)
  })

  it.each([
    ['broker.test', null],
    ['10.1.2.3', null],
    ['other.test', /not for other.test/],
    ['', /not for 127.0.0.1.*tls.servername/],
  ])('servername "%s" -> checked in place of the dialed host', async (servername, problem) => {
    own = issue({ hosts: ['broker.test', '10.1.2.3'] })
    await listenNative()
    if (problem !== null) return await expectRefusal(dial({ ca, servername }), problem)
    await dial({ ca, servername })
    expect(accepted).toHaveLength(1)
  })

  it('replaced -> new connections get the new one, open ones go on', async () => {
    await listenNative()
    const before = await dial()
    own = stranger.issue()
    await dial({ ca: stranger.ca })
    await expect(dial()).rejects.toThrow('unknown authority')
    before.channel.send([FRAME])
    await accepted[0]!.received(1)
  })

  it('SEC-06: the sources -> only the hello before a recovery turns the check off', () => {
    const files = readdirSync('src', { recursive: true, encoding: 'utf8' }).filter((path) =>
      path.endsWith('.ts'),
    )
    const unchecked = /rejectUnauthorized(?!: true)|checkServerIdentity/
    // The gate judges client certificates itself, as the tests below show.
    expect(files.filter((path) => unchecked.test(readFileSync(`src/${path}`, 'utf8')))).toEqual([
      normalize('io/net/node/tls-terminator.ts'),
      normalize('io/net/node/ws-transport.ts'),
    ])
    expect(
      files.filter((path) => readFileSync(`src/${path}`, 'utf8').includes('skipsVerification')).sort(),
    ).toEqual(
      ['io/net/node/ws-transport.ts', 'io/net/tls.ts', 'server/recovery/other-nodes.ts'].map((path) =>
        normalize(path),
      ),
    )
  })
})

describe.each(['requested', 'required'] as const)('a client certificate that is %s', (clientAuth) => {
  it.each(BAD_CERTIFICATES)(
    'SEC-06: %s -> the native client and the log get the reason',
    async (_, bad, message) => {
      await listenNative({ clientAuth })
      await expectRefusal(dial({ ca, ...bad }), message)
      await expectLogged(message)
    },
  )

  it.each(BAD_CERTIFICATES)(
    'SEC-06: %s -> the Kafka client is cut off, the log has the reason',
    async (_, bad, message) => {
      await listenKafka({ clientAuth })
      await new Promise((resolve) => open(bad).on('close', resolve).resume().write(FRAME))
      await expectLogged(message)
      expect(streams).toEqual([])
    },
  )

  it('valid -> channels, requests and streams have its subject as Kafka writes it', async () => {
    const untilMs = Date.UTC(2090, 0)
    const client = issue({ commonName: 'Jiří,O=x + y\nOU=z', organization: 'Shop', untilMs })
    const tls = { subject: 'CN=Jiří\\,O=x \\+ y\\0AOU=z,O=Shop', expiresAtMs: untilMs }
    await listenNative({ clientAuth })
    await dial({ ca, ...client })
    expect(accepted[0]!.channel.tls).toEqual(tls)
    expect(String(await answerTo(open(client), 'GET /metrics HTTP/1.0\r\n\r\n'))).toContain(tls.subject)
    await listener.close()
    await listenKafka({ clientAuth })
    await answerTo(open(client), FRAME)
    expect(streams[0]!.tls).toEqual(tls)
  })
})

describe('an intermediate CA as the trust anchor', () => {
  const root = testCertificate({ commonName: 'Root', use: 'authority' }, null)
  const middle = testCertificate({ commonName: 'Middle', use: 'authority' }, root)
  const sibling = testCertificate({ commonName: 'Sibling', use: 'authority' }, root)
  const expired = testCertificate({ commonName: 'Old', use: 'authority', untilMs: Date.now() - DAY_MS }, root)
  const signedBy = (issuer: typeof root): TlsCredentials => {
    const { cert, key } = testCertificate({}, issuer)
    return { ca: middle.cert + expired.cert, cert: cert + issuer.cert + root.cert, key }
  }

  it('both ends of both listeners -> trusted, also after a reload', async () => {
    own = signedBy(middle)
    await listenNative({ clientAuth: 'required' })
    await dial(signedBy(middle))
    own = signedBy(middle)
    await dial(signedBy(middle))
    expect(accepted.map(({ channel }) => channel.tls?.subject)).toEqual(['CN=node', 'CN=node'])
    await listener.close()
    await listenKafka({ clientAuth: 'required' })
    await answerTo(open({ ...signedBy(middle), ca: root.cert }), FRAME)
    expect(streams[0]!.tls?.subject).toBe('CN=node')
  })

  it.each([
    ['another CA of the same root', sibling, /unknown authority/],
    ['an anchor that has expired', expired, /has expired/],
  ])('SEC-06: %s -> refused at either end', async (_, issuer, problem) => {
    own = signedBy(middle)
    await listenNative({ clientAuth: 'required' })
    await expectRefusal(dial(signedBy(issuer)), problem)
    own = signedBy(issuer)
    await expectRefusal(dial(signedBy(middle)), problem)
  })
})

describe('no client certificate', () => {
  it('requested -> served without a subject', async () => {
    await listenNative({ clientAuth: 'requested' })
    await dial()
    expect(accepted[0]!.channel.tls).toEqual({ subject: null, expiresAtMs: null })
  })

  it('SEC-06: required -> both kinds of clients are told', async () => {
    await listenNative({ clientAuth: 'required' })
    await expectRefusal(dial(), /requires a client certificate; give one/)
    await listener.close()
    await listenKafka({ clientAuth: 'required' })
    await expect(once(open().resume(), 'data')).rejects.toThrow('certificate required')
    expect(streams).toEqual([])
  })
})

describe('plain and TLS', () => {
  it('SEC-06: a TLS client on a plain port -> told so', async () => {
    await listenNative(null)
    await expectRefusal(dial(), /this port has no TLS; use ws:/)
  })

  it('SEC-06: plain callers on a TLS port -> told so, logged once; only the probes answer', async () => {
    await listenNative()
    await expectRefusal(dial({}, `ws://${host}`), /requires TLS; use wss:/)
    for (const [path, answer] of [
      ['/metrics', /^HTTP\S+ 400.*requires TLS/s],
      ['/readyz', /^HTTP\S+ 200/],
      ['/readyz/in-sync', /^HTTP\S+ 200/],
    ] as const) {
      const raw = await RawSocket.open(listener.port)
      raw.write(`GET ${path} HTTP/1.0\r\nX-Forwarded-Proto: https\r\n\r\n`)
      await raw.closed()
      expect(raw.text).toMatch(answer)
    }
    await expectLogged(/requires TLS/)
  })

  it('SEC-06: a plain Kafka client on a TLS port -> closed, the log has the remedy', async () => {
    await listenKafka()
    const raw = await RawSocket.open(listener.port)
    raw.write(FRAME)
    await raw.closed()
    await expectLogged(/set security.protocol/)
    expect(streams).toEqual([])
  })

  it('plain allowed -> each port serves both, and knows which is which', async () => {
    await listenNative({ allowsPlain: true })
    for (const { channel } of [await dial(), await dial({}, `ws://${host}`)]) channel.send([FRAME])
    for (const probe of accepted) await probe.received(1)
    expect(accepted.map(({ channel }) => channel.tls !== null)).toEqual([true, false])
    await listener.close()
    await listenKafka({ allowsPlain: true })
    expect([...(await answerTo(open(), FRAME))]).toEqual([7, 8])
    const raw = await RawSocket.open(listener.port)
    raw.write(FRAME)
    await raw.until(() => raw.received.length === 2)
    expect(streams.map(({ tls }) => tls !== null)).toEqual([true, false])
  })
})

describe.each([
  ['native', listenNative, handshake()],
  ['Kafka', listenKafka, FRAME],
] as const)('handshakes of the %s listener', (_, listen, request) => {
  it('SEC-06: TLS 1.1 -> refused', async () => {
    await listen()
    const old = open({ minVersion: 'TLSv1', maxVersion: 'TLSv1.1', ciphers: 'DEFAULT@SECLEVEL=0' })
    await expect(once(old, 'secureConnect')).rejects.toThrow('alert protocol version')
    await expectLogged(/must speak TLS 1.2 or 1.3/)
  })

  it('SEC-06: TLS 1.2 -> served, but neither resumed nor renegotiated', async () => {
    await listen()
    const first = open({ maxVersion: 'TLSv1.2' })
    await answerTo(first, request)
    const second = open({ maxVersion: 'TLSv1.2', session: first.getSession() })
    await answerTo(second, request)
    expect(second.isSessionReused()).toBe(false)
    second.renegotiate({}, () => {})
    await expect(once(second, 'secure')).rejects.toThrow('no renegotiation')
  })

  it('bytes that are no TLS after the handshake -> that connection ends', async () => {
    await listen()
    const raw = await RawSocket.open(listener.port)
    const socket = open({ socket: raw.socket })
    await answerTo(socket, request)
    raw.write(Buffer.concat([Buffer.of(0x17, 3, 3, 0, 32), Buffer.alloc(32)]))
    await raw.closed()
    expect((await answerTo(open(), request)).length).toBeGreaterThan(0)
  })

  it('SEC-07: silence, a hello that drips -> closed at the deadline; a finished handshake stays', async () => {
    await listen()
    const [silent, dripping] = [await RawSocket.open(listener.port), await RawSocket.open(listener.port)]
    dripping.write(HALF_HELLO)
    await answerTo(open(), request)
    clock.advance(TLS_HANDSHAKE_TIMEOUT_MS - 1)
    dripping.write(Buffer.of(0))
    const good = open()
    await answerTo(good, request)
    expect([silent.isClosed, dripping.isClosed]).toEqual([false, false])
    clock.advance(TLS_HANDSHAKE_TIMEOUT_MS + 10)
    await Promise.all([silent.closed(), dripping.closed()])
    await expectLogged(/no handshake within/)
    await answerTo(open(), request)
    expect(good.destroyed).toBe(false)
  })

  it('SEC-07: more stalled handshakes than places -> a good client gets in, and the listener closes at once', async () => {
    await listen({}, { connectionsMax: 8, peerConnectionsMin: 2 })
    const stalled: RawSocket[] = []
    for (let i = 0; i < 40; i++) {
      stalled.push(await RawSocket.open(listener.port))
      stalled[i]!.write(HALF_HELLO)
    }
    expect((await answerTo(open(), request)).length).toBeGreaterThan(0)
    for (const { channel } of accepted) channel.abort()
    await listener.close()
    await Promise.all(stalled.map((raw) => raw.closed()))
  })
})

describe('the work on the raw socket', () => {
  it('only pings and pongs -> alive: the bytes of TLS itself are no unfinished message', async () => {
    await listenNative()
    await dial()
    const pulse = accepted[0]!.channel.liveness!
    const { receivedBytes, sentBytes } = pulse
    for (let pongs = 1; pongs <= 6; pongs++) {
      clock.advance(KEEPALIVE_INTERVAL_MS + 10)
      await vi.waitUntil(() => pulse.pongs === pongs, PATIENTLY)
    }
    expect([pulse.receivedBytes - receivedBytes, pulse.sentBytes - sentBytes]).toEqual([6 * 6, 6 * 2])
  })

  it('abort -> a reset, so that TCP delivers nothing later', async () => {
    await listenNative()
    const socket = open()
    await answerTo(socket, handshake())
    accepted[0]!.channel.abort()
    await expect(once(socket, 'end')).rejects.toMatchObject({ code: 'ECONNRESET' })
  })

  it('abort while the end of the stream is being sent -> the channel still closes', async () => {
    await listenNative({ allowsPlain: true })
    const sockets: Socket[] = []
    const onSocket = (message: unknown): void => void sockets.push((message as { socket: Socket }).socket)
    subscribe('net.server.socket', onSocket)
    await dial({}, `ws://${host}`)
    unsubscribe('net.server.socket', onSocket)
    sockets[0]!.end()
    process.nextTick(() => accepted[0]!.channel.abort())
    await accepted[0]!.closed()
    expect(accepted[0]!.closes).toEqual([{ code: 1006, reason: '' }])
  })

  it('the memory for requests is full -> a large message waits, and arrives whole when room is free', async () => {
    await listenNative({}, { requestsMaxBytes: 10 })
    const { channel } = await dial()
    const server = accepted[0]!
    server.channel.admit!('client')
    server.channel.requestBytes!.hold(10)
    const message = Buffer.alloc(1_000_000, 'abc')
    channel.send([message])
    // Only a client that waits gets these signs of life.
    await vi.waitUntil(() => server.channel.liveness!.receivedBytes > 1_000, PATIENTLY)
    clock.advance(300)
    await vi.waitUntil(() => channel.liveness!.pongs > 0, PATIENTLY)
    expect(server.messages).toEqual([])
    server.channel.requestBytes!.free(10)
    await server.received(1)
    expect(message.equals(server.messages[0]!)).toBe(true)
  })
})
