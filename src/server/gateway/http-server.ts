// What lies below a listener of the gateway: Node's server, with the timeouts and limits that a public port needs, and its connections.
import { createServer, type Server } from 'node:http'
import { createSecureServer, type Http2SecureServer, type ServerHttp2Session } from 'node:http2'
import { createServer as createHttpsServer, type Server as HttpsServer } from 'node:https'
import type { Socket } from 'node:net'
import type { SecureContextOptions } from 'node:tls'
import type { Clock, Timer } from '../../base/clock.ts'
import { FairSet } from '../../base/fair-set.ts'
import type { Log } from '../../base/log.ts'
import { secureContextOptions } from '../../io/net/node/tls-credentials.ts'
import type { TlsCredentials } from '../../io/net/tls.ts'
import { describeUnsafeHttp2, hasSafeHttp2 } from '../../io/platform/node/http2-safety.ts'
import { canonicalIp, networkBits } from '../../model/ip-address.ts'
import { HTTP_KEEP_ALIVE_MS } from '../../model/limits.ts'

const TIMEOUTS = {
  handshakeTimeout: 10_000,
  headersTimeout: 10_000,
  requestTimeout: 60_000,
  connectionsCheckingInterval: 2_000,
  keepAliveTimeout: HTTP_KEEP_ALIVE_MS,
} as const

/** A browser has one connection for all its tabs, and Chromium opens no more streams than this on it. */
const STREAMS_PER_CONNECTION_MAX = 256

const HTTP2_OPTIONS = {
  /** Beyond this size, Node resets the stream. It is above the limit for headers, so that most senders get a 431 instead. */
  settings: { maxConcurrentStreams: STREAMS_PER_CONNECTION_MAX, maxHeaderListSize: 64 * 1024 },
  /** Browsers send each cookie as a header of its own. */
  maxHeaderListPairs: 1_000,
  /**
   * In megabytes. Node refuses new streams while a connection has more unsent data. A stalled stream holds less than 200 kB, so even
   * if all others stall, the last stream is served.
   */
  maxSessionMemory: STREAMS_PER_CONNECTION_MAX / 4,
  /**
   * Node's strict mode silently drops a header whose value begins or ends with whitespace, so a write could lose its If-Match.
   * `refuseHttp2Headers` refuses such a request instead.
   */
  strictFieldWhitespaceValidation: false,
  allowHTTP1: true,
} as const

export type NodeServer = Server | Http2SecureServer

/**
 * Every server serves HTTP/1.1. One with TLS also serves HTTP/2, if this version of Node does that safely. `credentials` is called for each
 * connection, so that changed files apply.
 */
export function createNodeServer(credentials: (() => TlsCredentials) | undefined, log: Log): NodeServer {
  if (credentials === undefined) return createServer(TIMEOUTS)
  let applied = credentials()
  const server = createTlsServer(secureContextOptions(applied), log)
  server.prependListener('connection', () => {
    if (applied === credentials()) return
    applied = credentials()
    server.setSecureContext(secureContextOptions(applied))
  })
  return server
}

function createTlsServer(context: SecureContextOptions, log: Log): HttpsServer | Http2SecureServer {
  if (!hasSafeHttp2()) {
    log.warn('http2-disabled', { reason: `The gateway serves only HTTP/1.1. ${describeUnsafeHttp2()}` })
    return createHttpsServer({ ...TIMEOUTS, ...context })
  }
  const { handshakeTimeout, ...http1Timeouts } = TIMEOUTS
  const server = createSecureServer({ ...HTTP2_OPTIONS, ...context, noDelay: true, handshakeTimeout })
  // Node 22 ignores the options of HTTP/1.1 here, and lacks some of their defaults. All versions read these properties.
  return Object.assign(server, http1Timeouts, { requireHostHeader: true })
}

/** The bytes of request bodies that may be on their way on one HTTP/2 connection. Each stream has 64 KiB of them. */
const SESSION_WINDOW_BYTES = 1024 * 1024

/** How long a client has to close its HTTP/2 connection after a GOAWAY. */
const GOAWAY_TIMEOUT_MS = 2_000

/** One connection of an HTTP client to the gateway, the process that serves topics over HTTP. */
export interface HttpConnection {
  /** The TCP socket, also with TLS. */
  readonly socket: Socket
  /** The client's IP address, or its /64 network for IPv6. */
  readonly source: string
  /** The requests on this connection that count toward the listener's limit. */
  readonly requests: Set<{ onClose(): void }>
  /** null unless the connection speaks HTTP/2. */
  session: ServerHttp2Session | null
  idleTimer: Timer | null
}

/** An IP address as the name of a caller. One IPv6 host can use any address of its /64 network. Some proxies add a port. */
export function sourceOf(address: string): string {
  const host = /^\[(.*)\]/.exec(address)?.[1] ?? address.replace(/^([\d.]+):\d+$/, '$1')
  const ip = canonicalIp(host) ?? host
  return ip.includes(':') ? networkBits(`${ip}/64`) : ip
}

/** Node does not tell which TCP socket is below a TLS socket, but both have the same endpoints. */
const endpointsOf = (socket: Socket): string =>
  `${socket.remoteAddress} ${socket.remotePort} ${socket.localAddress}`

/**
 * Tracks and limits the connections of a gateway listener. At the limit, a new connection closes the oldest idle one of the address that
 * has the most idle ones, so that no address can lock the others out (HTTP-12). The brokers' ConnectionSlots does not fit here: it knows no
 * addresses, and never replaces a connection that has completed its handshake.
 */
export class HttpConnections {
  readonly #clock: Clock
  readonly #countMax: number
  readonly #idleTimeoutMs: number
  readonly #all = new Map<string, HttpConnection>()
  /**
   * The connections without a request in progress. They are in the TLS handshake, send headers, wait for the next request, or leave a
   * complete response unread.
   */
  readonly #idle = new FairSet<HttpConnection>()

  constructor(clock: Clock, countMax: number, idleTimeoutMs: number) {
    this.#clock = clock
    this.#countMax = countMax
    this.#idleTimeoutMs = idleTimeoutMs
  }

  /** undefined if the connection has closed. */
  of(socket: Socket): HttpConnection | undefined {
    return this.#all.get(endpointsOf(socket))
  }

  /** Tracks a new connection. Returns whether that exceeded the limit, so that a connection was closed. */
  add(socket: Socket): boolean {
    const endpoints = endpointsOf(socket)
    const source = sourceOf(socket.remoteAddress ?? '')
    const connection: HttpConnection = { socket, source, requests: new Set(), session: null, idleTimer: null }
    this.#all.set(endpoints, connection)
    this.#idle.add(connection, [source])
    socket.on('close', () => {
      if (this.#all.get(endpoints) === connection) this.#all.delete(endpoints)
      this.#idle.delete(connection)
      connection.idleTimer?.cancel()
      for (const request of connection.requests) request.onClose()
    })
    if (this.#all.size <= this.#countMax) return false
    const [oldest] = this.#idle.largestShare()
    this.#all.delete(endpointsOf(oldest!.socket))
    this.#idle.delete(oldest!)
    oldest!.socket.destroy()
    return true
  }

  addSession(session: ServerHttp2Session): void {
    const connection = this.of(session.socket)
    if (connection === undefined) {
      session.destroy()
      return
    }
    connection.session = session
    session.setLocalWindowSize(SESSION_WINDOW_BYTES)
    this.#closeSessionAfter(connection, TIMEOUTS.headersTimeout)
  }

  addRequest(connection: HttpConnection, request: { onClose(): void }): void {
    if (connection.requests.size === 0) connection.session?.setTimeout(this.#idleTimeoutMs)
    connection.requests.add(request)
    connection.idleTimer?.cancel()
    connection.idleTimer = null
    this.#idle.delete(connection)
  }

  deleteRequest(connection: HttpConnection, request: { onClose(): void }): void {
    const { requests, socket, source, session } = connection
    if (!requests.delete(request) || requests.size > 0 || socket.destroyed) return
    this.#idle.add(connection, [source])
    if (session === null) return
    // Node applies the server's timeout also between the requests of a session, where it would end the keep-alive early.
    session.setTimeout(0)
    this.#closeSessionAfter(connection, TIMEOUTS.keepAliveTimeout)
  }

  /** Sends GOAWAY on each HTTP/2 connection, which then closes after its last stream. */
  closeSessions(): void {
    for (const { session } of this.#all.values()) session?.close()
  }

  destroyAll(): void {
    for (const { socket } of this.#all.values()) socket.destroy()
  }

  /** Node has no timeout for the headers of HTTP/2, and its idle timeout starts again with any traffic. */
  #closeSessionAfter(connection: HttpConnection, delayMs: number): void {
    connection.idleTimer = this.#clock.setTimer(delayMs, () => {
      connection.session!.close()
      connection.idleTimer = this.#clock.setTimer(GOAWAY_TIMEOUT_MS, () => connection.socket.destroy())
    })
  }
}
