// A node's port for the native protocol. It is an HTTP server, optionally with TLS, that checks upgrade requests and hands their WebSockets
// on as channels. Plain HTTP requests, such as those for health checks, metrics and the console, go to the listener's `httpHandler`.
import type { IncomingMessage, Server, ServerResponse } from 'node:http'
import { isIP, type Socket } from 'node:net'
import { networkInterfaces } from 'node:os'
import type { Duplex } from 'node:stream'
import { TLSSocket } from 'node:tls'
import type { WebSocket, WebSocketServer } from 'ws'
import { andThen, type Deferred, deferred } from '../../../base/async/promises.ts'
import type { Clock } from '../../../base/clock.ts'
import { type Log, RateLimitedLog } from '../../../base/log.ts'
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
import { isWildcardUrl, parseServerAddress, withoutBrackets } from '../server-address.ts'
import { type ListenerTls, TLS_PROBLEM_HEADER, type TlsInfo } from '../tls.ts'
import {
  type AnyHttpResponse,
  type HttpHandler,
  type Listener,
  type ListenerFactory,
  type ListenOptions,
  SUBPROTOCOL,
} from '../transport.ts'
import {
  type ListenerCapacity,
  type ListenerSettings,
  listenOn,
  type OutputBuffers,
  resolveCapacity,
} from './listening.ts'
import { type AcceptedSocket, TlsTerminator } from './tls-terminator.ts'
import { loadWs, WS_OPTIONS, WsChannel } from './ws-channel.ts'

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
  readonly #capacity: ListenerCapacity
  /** Tracked here because ws's clientTracking is off. Bounded by the connection limit. */
  readonly #channels = new Set<WsChannel>()
  /** The sockets of declined upgrades, which the HTTP server no longer tracks. Bounded by the connection limit. */
  readonly #declinedUpgrades = new Set<Socket>()
  readonly #tlsTerminator: TlsTerminator | null
  readonly #tlsSockets = new WeakMap<Duplex, AcceptedSocket>()
  #port = 0
  /** null until `close` is called. */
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
    this.#capacity = resolveCapacity(settings)
    this.#server.maxConnections = this.#capacity.connectionsMax
    this.#server.on('connection', (socket) => this.#capacity.slots.add(socket))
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
    else
      serveHttp({
        request,
        response,
        tls,
        handler,
        log: this.#log,
        outputBuffers: this.#capacity.outputBuffers,
      })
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
    const { slots, memoryPool, outputBuffers, receiveBuffers } = this.#capacity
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
      memoryPool,
      outputBuffers,
      receiveBuffers,
      admit: (caller) => {
        const isAdmitted = slots.admit(tcp, caller)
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

const ORIGIN_IN_ERROR_MAX_CHARACTERS = 300

interface UpgradeRejection {
  readonly status: 400 | 403 | 404 | 503
  readonly problem: string
  readonly isAboutTls?: true
}

/**
 * Checks the request with which a client opens a WebSocket: its path, its subprotocol, and for a browser the page's origin. Returns null if
 * the upgrade is allowed. ws itself checks method, version and key.
 */
function checkUpgrade(request: IncomingMessage, options: ListenOptions): UpgradeRejection | null {
  if (requestPath(request) !== '/') {
    return { status: 404, problem: 'WebSockets are served at / and at the path of the advertised URL only' }
  }
  if (!offeredSubprotocols(request).includes(SUBPROTOCOL)) {
    return { status: 400, problem: `the WebSocket subprotocol must be ${SUBPROTOCOL}` }
  }
  const { host, origin } = request.headers
  // Node checks the Host header itself, except in upgrade requests.
  if (host === undefined) return { status: 400, problem: 'the Host header is missing' }
  if (origin === undefined) return null
  // On a TLS-only port, reject http:// console origins: such a page is forged, and could use the user's client certificate.
  const scheme = options.tls?.allowsPlain === false ? 'https:' : 'http'
  const allowedConsoleOrigins = options.consoleOrigins?.().filter((url) => url.startsWith(scheme)) ?? []
  const allowedOrigins = [...(options.allowedOrigins ?? []), ...allowedConsoleOrigins]
  if (!isAllowedOrigin(origin, host, allowedOrigins)) {
    return {
      status: 403,
      problem: `pages of ${origin.slice(0, ORIGIN_IN_ERROR_MAX_CHARACTERS)} may not connect; add this origin to the setting allowed.origins`,
    }
  }
  return null
}

/**
 * Browsers let any page open a WebSocket to any server and only report the page's origin (SEC-05). Same-origin pages are allowed
 * if the host is an IP address or localhost. Other host names must be listed, because of DNS rebinding.
 */
function isAllowedOrigin(origin: string, host: string, allowedOrigins: readonly string[]): boolean {
  if (allowedOrigins.includes(origin)) return true
  if (!URL.canParse(origin)) return false
  const page = new URL(origin)
  const hostname = withoutBrackets(page.hostname)
  return page.host === host && (hostname === 'localhost' || isIP(hostname) !== 0)
}

function requestPath(request: IncomingMessage): string {
  const url = request.url ?? '/'
  const query = url.indexOf('?')
  return query === -1 ? url : url.slice(0, query)
}

/** Removes a proxy's prefix from the request's URL. Returns the prefix if it was the whole path, without a trailing slash. */
function stripPathPrefix(request: IncomingMessage, prefixes: readonly string[] = []): string | null {
  if (prefixes.length === 0) return null
  const path = requestPath(request)
  const prefix = prefixes.find((known) => path === known || path.startsWith(`${known}/`)) ?? ''
  // A proxy that replaces /broker-1 with / turns /broker-1/ into //.
  request.url = (request.url ?? '/').slice(prefix.length).replace(/^\/*/, '/')
  return path === prefix ? prefix : null
}

/**
 * The URL that a client connected to, from its Host header and, behind a TLS proxy, X-Forwarded-Proto. With port mapping, the
 * port differs from the listener's. The URL affects only the responses to this client.
 * @returns null if the header is invalid or a wildcard address
 */
function dialedUrlFromHeaders({ headers, socket }: IncomingMessage): string | null {
  const { host = '' } = headers
  const isSecure =
    socket instanceof TLSSocket || /^(https|wss)$/i.test(String(headers['x-forwarded-proto'] ?? ''))
  const url = host.includes('/') ? null : parseServerAddress(`${isSecure ? 'wss' : 'ws'}://${host}`)
  return url === null || isWildcardUrl(url) ? null : url
}

function offeredSubprotocols(request: IncomingMessage): readonly string[] {
  const offered = request.headers['sec-websocket-protocol'] ?? ''
  return offered.split(',').map((name) => name.trim())
}

/** A weight of q=0 rejects the encoding (RFC 9110, 12.4.2). */
const ACCEPTED_ENCODINGS = /\b(br|gzip)\b(?! ?; ?q=0(?!\.0*[1-9]))/g

interface HttpExchange {
  readonly request: IncomingMessage
  readonly response: ServerResponse
  readonly handler: HttpHandler | undefined
  readonly tls: TlsInfo | null
  readonly log: Log
  /** Accounts for the memory of responses that wait in a socket. */
  readonly outputBuffers: OutputBuffers
}

/**
 * Serves a plain HTTP request with the node's `handler`, and responds itself to what that does not serve. Only GET and HEAD are supported,
 * and bodies are not read.
 */
function serveHttp(exchange: HttpExchange): void {
  const { request, response, log } = exchange
  const onError = (error: unknown): void => {
    log.error('http-request-failed', { path: requestPath(request), error })
    if (response.headersSent) response.destroy()
    else sendHttp(exchange, textResponse(500, 'the node hit an unexpected error; its log has the details'))
  }
  try {
    const result = httpResponseTo(exchange)
    if (result instanceof Promise) result.then((settled) => sendHttp(exchange, settled)).catch(onError)
    else sendHttp(exchange, result)
  } catch (error) {
    onError(error)
  }
}

function httpResponseTo(exchange: HttpExchange): AnyHttpResponse | Promise<AnyHttpResponse> {
  const { request, response, handler } = exchange
  const { method } = request
  if (method !== 'GET' && method !== 'HEAD') {
    response.setHeader('Allow', 'GET, HEAD')
    // The request may have a body, which stays unread.
    response.setHeader('Connection', 'close')
    return textResponse(405, 'only GET and HEAD are served')
  }
  const path = requestPath(request)
  const orDefault = (result: AnyHttpResponse | null): AnyHttpResponse => {
    if (result !== null) return result
    if (path !== '/') return textResponse(404, 'there is nothing at this path')
    response.setHeader('Upgrade', 'websocket')
    return textResponse(
      426,
      `this is a Vltava node: connect with a WebSocket of the subprotocol ${SUBPROTOCOL}`,
    )
  }
  // A WebSocket client whose Upgrade header a proxy has dropped needs an error, not the console page.
  if (request.headers['sec-websocket-key'] !== undefined) return orDefault(null)
  const encodings = String(request.headers['accept-encoding']).match(ACCEPTED_ENCODINGS) ?? []
  const caller = {
    tls: exchange.tls,
    host: request.socket.remoteAddress,
    authorization: request.headers.authorization,
  }
  const result = handler?.({ method, path, encodings, ...caller }) ?? null
  return andThen(result, orDefault)
}

function textResponse(status: number, body: string): AnyHttpResponse {
  return { status, body: `${body}\n`, contentType: 'text/plain; charset=utf-8' }
}

function sendHttp(exchange: HttpExchange, result: AnyHttpResponse): void {
  const { request, response, outputBuffers } = exchange
  const { socket } = request
  const body = request.method === 'HEAD' ? '' : result.body
  // Track the body's memory only at 'prefinish': a pipelined response reaches the socket only after the earlier ones.
  response.once('prefinish', () => outputBuffers.add(socket, [body]))
  response.writeHead(result.status, {
    'Content-Type': result.contentType,
    'Content-Length': Buffer.byteLength(result.body),
    'Cache-Control': 'no-store',
    'X-Content-Type-Options': 'nosniff',
    ...result.headers,
  })
  response.end(body)
}
