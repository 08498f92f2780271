// Opens WebSocket channels from Node, with or without TLS. In this folder, ws-*.ts carry the native protocol over WebSocket, frame-*.ts
// carry Kafka's size-prefixed frames, and tls-*.ts serve both.

import type { IncomingMessage } from 'node:http'
import type { Socket } from 'node:net'
import type { SecureContext } from 'node:tls'
import type { ClientOptions } from 'ws'
import { connectWithDirectReads } from '../../../base/async/direct-reads.ts'
import type { Clock } from '../../../base/clock.ts'
import { GeneratedCodecs } from '../../../formats/protocol/wire/generated-codecs.ts'
import { VltavaError } from '../../../model/errors.ts'
import { nodeNet, nodeTls } from '../../platform/node/node-modules.ts'
import { formatHostPort, isLoopbackHost, parseServerUrl, type ServerUrl } from '../server-address.ts'
import { TLS_PROBLEM_HEADER, type TlsCredentials } from '../tls.ts'
import { type Channel, type ConnectOptions, SUBPROTOCOL, type Transport } from '../transport.ts'
import type { ReceiveBufferPool } from './receive-buffer-pool.ts'
import { secureContextOptions } from './tls-credentials.ts'
import { describeClientHandshakeError } from './tls-problems.ts'
import { loadWs, WS_OPTIONS, WsChannel } from './ws-channel.ts'
import { FrameReadBuffers } from './ws-payloads.ts'

const TLS_ERROR_MAX_CHARACTERS = 300

export class WsTransport implements Transport {
  readonly #clock: Clock
  /** Generated code that encodes and decodes the most frequent messages quickly. All channels of this transport share it. */
  readonly #codecs = new GeneratedCodecs()
  readonly #ws = loadWs()
  readonly #receiveBuffers: ReceiveBufferPool | undefined
  #cachedContext: { readonly from: TlsCredentials | undefined; readonly context: SecureContext } | null = null

  constructor(clock: Clock, receiveBuffers?: ReceiveBufferPool) {
    this.#receiveBuffers = receiveBuffers
    this.#clock = clock
  }

  connect(url: string, options: ConnectOptions): Promise<Channel> {
    return new Promise((resolve, reject) => {
      const address = parseServerUrl(url)
      const { signal, timeoutMs, subprotocols = SUBPROTOCOL } = options
      const deadlineMs = this.#clock.monotonicMs() + timeoutMs
      // `isPeer` means that both ends are nodes of one cluster.
      const masking = options.isPeer || isZeroMaskSafe(address) ? 'zero-key' : 'random-key'
      const receiveBuffers = this.#receiveBuffers
      // With these buffers, the kernel writes the payload of a large frame directly into one reusable buffer. That does not work with TLS.
      const readBuffers = address.isSecure ? null : new FrameReadBuffers(receiveBuffers)
      let sockets: { readonly socket: Socket; readonly tcp: Socket }
      const dial = (): Socket => {
        const plain = readBuffers === null ? null : dialPlain(readBuffers, address)
        sockets = plain === null ? this.#dialTls(address, options.credentials) : { socket: plain, tcp: plain }
        return sockets.socket
      }
      const ws = new this.#ws.WebSocket(url, subprotocols, clientOptions(masking === 'zero-key', dial))
      const settle = (): void => {
        timer.cancel()
        signal?.removeEventListener('abort', onAbort)
        ws.off('error', onError)
        ws.off('unexpected-response', onResponse)
      }
      const fail = (problem: string, cause?: unknown): void => {
        settle()
        // Ignore later errors; an 'error' event without a listener would crash the process.
        ws.on('error', () => {})
        ws.terminate()
        reject(new VltavaError('CONNECTION_FAILED', `${url}: ${problem}`, { cause }))
      }
      const failTls = (problem: string, cause?: Error): void =>
        fail(problem, new VltavaError('TLS_FAILED', `${url}: ${problem}`, { cause }))
      const onError = (error: Error): void => {
        const problem = describeClientHandshakeError(error, options.isPeer)
        if (problem === null) fail(describeConnectError(error), error)
        else failTls(problem, error)
      }
      const onResponse = (_request: unknown, response: IncomingMessage): void => {
        // In this header, a node explains a TLS misconfiguration to its client.
        const reason = response.headers[TLS_PROBLEM_HEADER]
        if (typeof reason === 'string')
          failTls(reason.slice(0, TLS_ERROR_MAX_CHARACTERS).replace(/[^ -~]/g, '?'))
        else if (isRedirectToSlash(url, response)) {
          // nginx redirects /broker-1 to /broker-1/ if that is its location, so connect there. After `resolve`, `fail` only cleans up.
          const remainingMs = Math.max(1, Math.ceil(deadlineMs - this.#clock.monotonicMs()))
          resolve(this.connect(`${url}/`, { ...options, timeoutMs: remainingMs }))
          fail('redirected.')
        } else
          fail(`answered HTTP ${response.statusCode} instead of opening a WebSocket; is it a Vltava node?`)
      }
      const onAbort = (): void => fail('the caller gave up.')
      // ws's handshake timeout restarts with every received byte, so a slow server could extend it indefinitely.
      const timer = this.#clock.setTimer(timeoutMs, () =>
        fail(`no WebSocket was opened within ${timeoutMs} ms.`),
      )
      ws.on('error', onError)
      ws.on('unexpected-response', onResponse)
      ws.on('open', () => {
        settle()
        // Nothing is read before the channel is started.
        ws.pause()
        // The buffers follow the frame boundaries from here on, starting with the bytes that arrived together with the HTTP response.
        readBuffers?.startParsingFrames(sockets.socket.readableLength)
        // Frames are batched into one system call: by a node until the next `setImmediate`, and by a client until the running code returns.
        const corkMode = options.isPeer ? 'turn' : 'microtask'
        const framing = { masking, corkMode, readBuffers, receiveBuffers, codecs: this.#codecs } as const
        const remoteAddress = formatHostPort(address)
        resolve(new WsChannel({ ws, ...sockets, ...framing, remoteAddress, clock: this.#clock }))
      })
      signal?.addEventListener('abort', onAbort)
      if (signal?.aborted === true) onAbort()
    })
  }

  /**
   * Node verifies the chain and the host name before it sends any application data. Also returns the underlying TCP socket, since only that
   * can be reset.
   */
  #dialTls({ host, port }: ServerUrl, credentials?: TlsCredentials): { socket: Socket; tcp: Socket } {
    if (this.#cachedContext === null || this.#cachedContext.from !== credentials)
      this.#cachedContext = {
        from: credentials,
        context: nodeTls().createSecureContext(secureContextOptions(credentials ?? {})),
      }
    const tcp = nodeNet().connect({ host, port, noDelay: true })
    // Node verifies the certificate against this name. As in tls.connect, an empty `servername` only disables SNI.
    const name = credentials?.servername || host
    const socket = nodeTls().connect({
      socket: tcp,
      host: name,
      secureContext: this.#cachedContext.context,
      // RFC 6066 does not allow an IP address in SNI.
      ...(nodeNet().isIP(name) === 0 && credentials?.servername !== '' ? { servername: name } : {}),
      // NODE_TLS_REJECT_UNAUTHORIZED=0 affects only clients without TLS options.
      ...(credentials === undefined ? {} : { rejectUnauthorized: credentials.skipsVerification !== true }),
    })
    return { socket, tcp }
  }
}

function dialPlain(buffers: FrameReadBuffers, { host, port }: ServerUrl): Socket {
  return connectWithDirectReads(buffers, (reads) => nodeNet().connect({ host, port, ...reads }))
}

function isRedirectToSlash(url: string, { statusCode = 0, headers }: IncomingMessage): boolean {
  const { pathname } = new URL(url)
  const isRedirect = statusCode >= 300 && statusCode < 400
  return isRedirect && !pathname.endsWith('/') && headers.location?.endsWith(`${pathname}/`) === true
}

function clientOptions(hasZeroMask: boolean, dial: () => Socket): ClientOptions {
  return { ...WS_OPTIONS, ...(hasZeroMask && { generateMask: generateZeroMask }), createConnection: dial }
}

function generateZeroMask(mask: Buffer): void {
  mask.fill(0)
}

/**
 * Masking stops web pages from sending bytes that a proxy mistakes for requests. On loopback and under TLS no proxy reads the
 * bytes, so a zero key is safe and saves the XOR on both sides.
 */
function isZeroMaskSafe(address: ServerUrl): boolean {
  return address.isSecure || isLoopbackHost(address.host)
}

const CONNECT_ERROR_TEXTS: Readonly<Record<string, string>> = {
  ECONNREFUSED: 'connection refused; nothing listens there.',
  ECONNRESET:
    "the connection was reset before a WebSocket was opened; it may be the port for Kafka's clients.",
  ENOTFOUND: 'the host name is not known.',
  EHOSTUNREACH: 'the host cannot be reached.',
  ENETUNREACH: 'the network cannot be reached.',
  ETIMEDOUT: 'the host does not answer.',
}

function describeConnectError(error: Error): string {
  const code = 'code' in error ? String(error.code) : ''
  const known = CONNECT_ERROR_TEXTS[code]
  if (known !== undefined) return known
  if (code.startsWith('HPE_')) return `what listens there does not speak HTTP (${code}).`
  return `${error.message === '' ? code : error.message}.`
}
