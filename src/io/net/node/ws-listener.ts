// A node's port for the native protocol. It is an HTTP server, optionally with TLS, that upgrades requests to WebSockets and hands them on
// as channels. Plain HTTP requests, such as health checks, go to the listener's `httpHandler`.
import type { IncomingMessage, Server, ServerResponse } from 'node:http'
import type { Socket } from 'node:net'
import { networkInterfaces } from 'node:os'
import type { Duplex } from 'node:stream'
import type { WebSocket, WebSocketServer } from 'ws'
import { type Deferred, deferred } from '../../../base/async/deferred.ts'
import type { Clock } from '../../../base/clock.ts'
import type { Log } from '../../../base/log.ts'
import { RateLimitedLog } from '../../../base/rate-limited-log.ts'
import { GeneratedCodecs } from '../../../formats/protocol/wire/generated-codecs.ts'
import {
  CLOSE_TIMEOUT_MS,
  HTTP_HEADER_MAX_BYTES,
  HTTP_HEADERS_MAX,
  HTTP_KEEP_ALIVE_MS,
  HTTP_REQUEST_TIMEOUT_MS,
} from '../../../model/limits.ts'
import { nodeHttp } from '../../platform/node/node-modules.ts'
import { CLOSE_CODES } from '../close-codes.ts'
import { EARLY_HELLO_SUBPROTOCOL, earlyHelloIn } from '../early-hello.ts'
import { guessProtocol } from '../protocol-guess.ts'
import { type ListenerTls, TLS_PROBLEM_HEADER } from '../tls.ts'
import { type Listener, type ListenerFactory, type ListenOptions, SUBPROTOCOL } from '../transport.ts'
import type { ConnectionSlots } from './connection-slots.ts'
import { serveHttp } from './http-server.ts'
import { type ListenerSettings, listenOn, resolveCapacity } from './listening.ts'
import type { OutputBuffers } from './output-buffers.ts'
import type { ReceiveBufferPool } from './receive-buffer-pool.ts'
import type { RequestMemoryPool } from './request-memory-pool.ts'
import { type AcceptedSocket, TlsTerminator } from './tls-terminator.ts'
import {
  checkUpgrade,
  dialedUrlFromHeaders,
  offeredSubprotocols,
  requestPath,
  stripPathPrefix,
  type UpgradeRejection,
} from './upgrade-check.ts'
import { WsChannel } from './ws-channel.ts'
import { loadWs, WS_OPTIONS } from './ws-library.ts'

export class WsListenerFactory implements ListenerFactory {
  readonly #settings: ListenerSettings

  constructor(settings: ListenerSettings) {
    this.#settings = settings
  }

  listen(options: ListenOptions): Promise<Listener> {
    return new WsListener(this.#settings, options).open()
  }
}

class WsListener implements Listener {
  readonly #clock: Clock
  readonly #codecs = new GeneratedCodecs()
  readonly #log: Log
  readonly #rateLimitedLog: RateLimitedLog
  readonly #options: ListenOptions
  readonly #server: Server
  readonly #wss: WebSocketServer
  readonly #slots: ConnectionSlots
  readonly #memoryPool: RequestMemoryPool
  readonly #outputBuffers: OutputBuffers
  readonly #receiveBuffers: ReceiveBufferPool
  /** Tracked here because ws's clientTracking is off. Bounded by the connection limit. */
  readonly #channels = new Set<WsChannel>()
  /** The sockets of declined upgrades, which the HTTP server no longer tracks. Bounded by the connection limit. */
  readonly #declinedUpgrades = new Set<Socket>()
  readonly #tlsTerminator: TlsTerminator | null
  readonly #tlsSockets = new WeakMap<Duplex, AcceptedSocket>()
  #port = 0
  #fullyClosedDeferred: Deferred<void> | null = null
  #isServerClosed = false

  constructor(settings: ListenerSettings, options: ListenOptions) {
    this.#clock = settings.clock
    this.#log = settings.log
    this.#rateLimitedLog = new RateLimitedLog(settings)
    this.#options = options
    this.#wss = new (loadWs().WebSocketServer)({
      ...WS_OPTIONS,
      noServer: true,
      clientTracking: false,
      // A client can send its first message, the *early hello*, as a subprotocol of the upgrade request. The chosen subprotocol confirms
      // that.
      handleProtocols: (_, request) =>
        earlyHelloIn(offeredSubprotocols(request)) === undefined ? SUBPROTOCOL : EARLY_HELLO_SUBPROTOCOL,
    })
    const { httpRequestTimeoutMs = HTTP_REQUEST_TIMEOUT_MS } = settings
    this.#server = nodeHttp().createServer({
      maxHeaderSize: HTTP_HEADER_MAX_BYTES,
      headersTimeout: httpRequestTimeoutMs,
      requestTimeout: httpRequestTimeoutMs,
      keepAliveTimeout: HTTP_KEEP_ALIVE_MS,
      connectionsCheckingInterval: Math.min(TIMEOUT_CHECK_INTERVAL_MS, httpRequestTimeoutMs),
    })
    this.#tlsTerminator = options.tls === undefined ? null : this.#terminateTls(options.tls)
    this.#server.maxHeadersCount = HTTP_HEADERS_MAX
    const { connectionsMax, slots, memoryPool, outputBuffers, receiveBuffers } = resolveCapacity(settings)
    this.#slots = slots
    this.#memoryPool = memoryPool
    this.#outputBuffers = outputBuffers
    this.#receiveBuffers = receiveBuffers
    this.#server.maxConnections = connectionsMax
    this.#server.on('connection', (socket) => this.#slots.add(socket))
    this.#server.on('clientError', (error, socket) => this.#onClientError(error, socket))
    this.#server.on('drop', () => this.#warnConnectionsDropped())
    this.#server.on('request', (request, response) => this.#serve(request, response))
    this.#server.on('upgrade', (request, socket, head) => {
      if (/\bwebsocket\b/i.test(request.headers.upgrade ?? '')) this.#upgrade(request, socket, head)
      else this.#declineUpgrade(request)
    })
  }

  get port(): number {
    return this.#port
  }

  get reachableHost(): string {
    return reachableAddress()
  }

  async open(): Promise<Listener> {
    this.#port = await listenOn(this.#server, this.#options, this.#log)
    return this
  }

  close(): Promise<void> {
    if (this.#fullyClosedDeferred !== null) return this.#fullyClosedDeferred.promise
    this.#fullyClosedDeferred = deferred<void>()
    const timer = this.#clock.setTimer(CLOSE_TIMEOUT_MS, () => {
      this.#server.closeAllConnections()
      for (const socket of this.#declinedUpgrades) socket.destroy()
      for (const channel of [...this.#channels]) channel.abort()
    })
    // Called when the last socket has closed, including WebSockets; their channels close asynchronously afterwards.
    this.#server.close(() => {
      timer.cancel()
      this.#isServerClosed = true
      this.#resolveIfFullyClosed()
    })
    this.#tlsTerminator?.close()
    const { code, meaning } = CLOSE_CODES.SHUTTING_DOWN
    for (const channel of [...this.#channels]) channel.close(code, meaning)
    return this.#fullyClosedDeferred.promise
  }

  /**
   * Puts the TLS handshake in front of the HTTP server's 'connection' handlers. That server must itself listen, or its timeouts stop
   * working.
   */
  #terminateTls(tls: ListenerTls): TlsTerminator {
    const server = this.#server
    const handlers = server.listeners('connection')
    const terminator = new TlsTerminator({
      tls,
      clock: this.#clock,
      warnings: this.#rateLimitedLog,
      rejectionResponse: (problem) => rejectionResponse({ status: 403, problem, isAboutTls: true }),
      onAccepted: (accepted) => {
        if (accepted.tls !== null) this.#tlsSockets.set(accepted.socket, accepted)
        for (const handler of handlers) handler.call(server, accepted.socket)
      },
    })
    server.removeAllListeners('connection').on('connection', (tcp) => terminator.accept(tcp))
    return terminator
  }

  #checkPlaintext(socket: Socket): UpgradeRejection | null {
    if (this.#options.tls?.allowsPlain !== false || this.#tlsSockets.has(socket)) return null
    this.#rateLimitedLog.warn('tls-refused', {
      remoteAddress: socket.remoteAddress,
      reason: TLS_REQUIRED_REJECTION.problem,
    })
    return TLS_REQUIRED_REJECTION
  }

  #resolveIfFullyClosed(): void {
    if (this.#isServerClosed && this.#channels.size === 0) this.#fullyClosedDeferred?.resolve()
  }

  #warnConnectionsDropped(): void {
    this.#rateLimitedLog.warn('connections-dropped', {
      port: this.#port,
      connectionsMax: this.#server.maxConnections,
    })
  }

  /** Responds like Node's default handler, except to Kafka clients, which would read "HTTP" as a frame size of 1.2 GB. */
  #onClientError(error: NodeJS.ErrnoException & { readonly rawPacket?: Buffer }, socket: Duplex): void {
    const looksLike = error.rawPacket === undefined ? null : guessProtocol(error.rawPacket)
    if (looksLike === 'a Kafka client' || looksLike === 'TLS') {
      this.#rateLimitedLog.warn(
        'wrong-protocol',
        { port: this.#port, looksLike, reason: WRONG_PROTOCOL_HINTS[looksLike] },
        looksLike,
      )
    }
    if (looksLike !== 'a Kafka client' && socket.writable) {
      const status = CLIENT_ERROR_STATUS[error.code ?? ''] ?? 400
      socket.write(`HTTP/1.1 ${status} ${nodeHttp().STATUS_CODES[status]}\r\nConnection: close\r\n\r\n`)
    }
    socket.destroy()
  }

  #serve(request: IncomingMessage, response: ServerResponse): void {
    const { pathPrefixes, httpHandler: handler } = this.#options
    const barePrefix = stripPathPrefix(request, pathPrefixes)
    const rejection = HEALTH_CHECK_PATHS.has(requestPath(request))
      ? null
      : this.#checkPlaintext(request.socket)
    const tls = this.#tlsSockets.get(request.socket)?.tls ?? null
    if (rejection !== null)
      response.writeHead(rejection.status, { Connection: 'close' }).end(`${rejection.problem}\n`)
    else if (barePrefix !== null && request.headers['sec-websocket-key'] === undefined)
      // The path is just a proxy's prefix. Redirect to it with a trailing slash, which the console's relative links need.
      response.writeHead(302, { Location: `${barePrefix}/`, Connection: 'close' }).end()
    else serveHttp({ request, response, tls, handler, log: this.#log, outputBuffers: this.#outputBuffers })
  }

  /**
   * Serves a request as if it had not offered another protocol (RFC 9110, 7.8), as Java's HttpClient offers h2c. Node has already taken
   * its parser off the socket, so the connection ends with this response. Node 20 lacks `shouldUpgradeCallback`, which would avoid that.
   */
  #declineUpgrade(request: IncomingMessage): void {
    const { socket } = request
    this.#declinedUpgrades.add(socket)
    socket.on('error', () => socket.destroy()).on('close', () => this.#declinedUpgrades.delete(socket))
    // Unread bytes would make the close a reset, in which the client could lose the response.
    socket.resume()
    const response = new (nodeHttp().ServerResponse)(request)
    response.shouldKeepAlive = false
    response.on('finish', () => socket.destroySoon()).assignSocket(socket)
    this.#serve(request, response)
  }

  #upgrade(request: IncomingMessage, socket: Duplex, head: Buffer): void {
    stripPathPrefix(request, this.#options.pathPrefixes)
    const rejection =
      this.#checkPlaintext(request.socket) ??
      (this.#fullyClosedDeferred === null ? checkUpgrade(request, this.#options) : SHUTTING_DOWN_REJECTION)
    if (rejection !== null) {
      // Log the reason, because browsers hide it from the page.
      if (rejection.status === 403)
        this.#rateLimitedLog.warn('origin-refused', { port: this.#port, problem: rejection.problem })
      rejectUpgrade(socket, rejection)
      return
    }
    this.#wss.handleUpgrade(request, socket, head, (ws) => this.#accept(ws, request))
  }

  #accept(ws: WebSocket, request: IncomingMessage): void {
    const { socket } = request
    const { tcp, tls } = this.#tlsSockets.get(socket) ?? { tcp: socket, tls: null }
    // Pause the WebSocket, so that nothing is read before the channel is started.
    ws.pause()
    const channel = new WsChannel({
      ws,
      socket,
      tcp,
      tls,
      masking: 'none',
      corkMode: 'turn',
      codecs: this.#codecs,
      remoteAddress: `${socket.remoteAddress}:${socket.remotePort}`,
      dialedUrl: dialedUrlFromHeaders(request),
      earlyHello: earlyHelloIn(offeredSubprotocols(request)),
      clock: this.#clock,
      memoryPool: this.#memoryPool,
      outputBuffers: this.#outputBuffers,
      receiveBuffers: this.#receiveBuffers,
      admit: (caller) => {
        const isAdmitted = this.#slots.admit(tcp, caller)
        if (!isAdmitted) this.#warnConnectionsDropped()
        return isAdmitted
      },
      onClosed: (closed) => {
        this.#channels.delete(closed)
        this.#resolveIfFullyClosed()
      },
    })
    this.#channels.add(channel)
    this.#options.onChannel(channel)
  }
}

/** How often Node checks for HTTP requests that have timed out; its default is 30 s. */
const TIMEOUT_CHECK_INTERVAL_MS = 1_000

const CLIENT_ERROR_STATUS: Readonly<Record<string, number>> = {
  HPE_HEADER_OVERFLOW: 431,
  ERR_HTTP_REQUEST_TIMEOUT: 408,
}

const WRONG_PROTOCOL_HINTS = {
  TLS: 'This port has no TLS. Use ws:// or http://.',
  'a Kafka client':
    "This port speaks WebSocket and HTTP. Kafka's clients connect to kafka.listener.port or kafka.listeners.",
} as const

const SHUTTING_DOWN_REJECTION: UpgradeRejection = { status: 503, problem: 'this node is stopping' }

const TLS_REQUIRED_REJECTION: UpgradeRejection = {
  status: 400,
  problem:
    'this port requires TLS; use wss:// or https://, and name the authority of the cluster (tls.ca, --ca).',
  isAboutTls: true,
}

/** Served without TLS too, because health probes have no certificates. */
const HEALTH_CHECK_PATHS: ReadonlySet<string> = new Set(['/healthz', '/readyz', '/readyz/in-sync'])

function rejectionResponse({ status, problem, isAboutTls }: UpgradeRejection): string {
  const body = `${problem}\n`
  const lines = [
    `HTTP/1.1 ${status} ${nodeHttp().STATUS_CODES[status]}`,
    'Connection: close',
    'Content-Type: text/plain; charset=utf-8',
    `Content-Length: ${Buffer.byteLength(body)}`,
    ...(isAboutTls ? [`${TLS_PROBLEM_HEADER}: ${problem}`] : []),
  ]
  return `${lines.join('\r\n')}\r\n\r\n${body}`
}

function rejectUpgrade(socket: Duplex, rejection: UpgradeRejection): void {
  // After an upgrade, the HTTP server's error handler and timeouts no longer apply to the socket.
  socket.on('error', () => socket.destroy())
  socket.once('finish', () => socket.destroy())
  socket.end(rejectionResponse(rejection))
}

/** Guesses this machine's external address, IPv4 first. Skips link-local ones: a URL cannot carry their zone id. */
function reachableAddress(): string {
  const addresses = Object.values(networkInterfaces())
    .flatMap((found) => found ?? [])
    .filter(({ internal, address }) => !internal && !/^(fe80:|169\.254\.)/i.test(address))
  const found = addresses.find(({ family }) => family === 'IPv4') ?? addresses[0]
  return found?.address ?? '127.0.0.1'
}
