// One HTTP or HTTPS port of the gateway. It turns each of Node's requests into a `Request`, and sends the `Reply` of a handler function.
//
// The requests in progress are limited, and each holds one place. Each also counts for a caller, which is a user or an address. At the
// limit, a new request displaces a request of the caller that holds the most places, so that no caller can lock the others out (HTTP-12).
//
// A request goes through `#accept`, `#admit` and `#serve`; an event stream first waits in `#openings`. `#release` frees its place. A
// request that gets no place is served too, so that the handler (gateway.ts) can refuse it or answer a health check.
import { type Server, setMaxIdleHTTPParsers } from 'node:http'
import { Http2ServerRequest, type ServerHttp2Session } from 'node:http2'
import type { Socket } from 'node:net'
import { settledWithin } from '../../base/async/waiting.ts'
import type { Clock, Timer } from '../../base/clock.ts'
import { type Caller, FairSet } from '../../base/fair-set.ts'
import { type Log, RateLimitedLog } from '../../base/log.ts'
import { isStreamed, type Reply, type StreamedBody } from '../../http/common/reply.ts'
import { listenOn } from '../../io/net/node/listening.ts'
import { type HostPort, hostInUrl } from '../../io/net/server-address.ts'
import type { TlsCredentials } from '../../io/net/tls.ts'
import { FairTurns } from './fair-turns.ts'
import { createNodeServer, type HttpConnection, HttpConnections, type NodeServer } from './http-server.ts'
import {
  breakOff,
  discardUnreadBody,
  type Incoming,
  LINGER_MS,
  type Outgoing,
  refuseHttp2Headers,
  sendReply,
  toRequest,
} from './node-messages.ts'

/** How long a stop waits for readers to take their last bytes. */
const FLUSH_TIMEOUT_MS = 3_000
const FLUSH_POLL_MS = 25

/** The most turns of the event loop for which `#gather` delays requests while new connections keep arriving. */
const GATHER_STEPS_MAX = 256

/**
 * The most event streams that are being opened at once, and how long each counts at most. The time limit keeps the readers of an offline
 * partition from blocking the others.
 */
const OPENING = { countMax: 128, turnMs: 1_000 } as const

/** Connections beyond the limit on requests, so that a new caller can say who it is while all places for requests are taken. */
const SPARE_CONNECTIONS = { share: 1 / 16, countMax: 256 } as const

/** What the handler knows of a request besides its content. */
export interface Arrival {
  /** The client's address, as the name of a caller. */
  readonly source: string
  /** false if the request has got no place. The handler must then respond at once. */
  readonly isAdmitted: boolean
  /** Moves the request to the share of another caller, as after a login. */
  readonly countFor: (caller: Caller) => void
}

export interface HttpListenerOptions {
  readonly address: HostPort
  readonly clock: Clock
  readonly log: Log
  /** The most requests in progress, live reads included. A few more connections are accepted. */
  readonly connectionsMax: number
  /** A connection that moves no byte of its requests for this long is closed, and so is an HTTP/2 stream whose response stays unread. */
  readonly idleTimeoutMs: number
  /** Called for each connection, so that changed files apply. */
  readonly credentials?: (() => TlsCredentials) | undefined
  /** Never throws. Default: each connection of an address is a caller. */
  readonly callerOf?: (req: Incoming, source: string) => Caller
  /** Never rejects. `target` is the path and query as they were sent. */
  readonly handle: (request: Request, target: string, arrival: Arrival) => Promise<Reply>
}

/** A request and its response. It keeps its place until the handler has returned, even if its client has left. */
class Exchange {
  readonly req: Incoming
  readonly res: Outgoing
  readonly connection: HttpConnection
  readonly #release: (exchange: Exchange) => void
  /** `none` if it has got no place or has released it; `lost` from its displacement until its handler has returned. */
  place: 'none' | 'held' | 'lost' = 'none'
  isHandled = false
  isClosed = false
  body: StreamedBody | null = null
  unreadTimer: Timer | null = null

  constructor(
    req: Incoming,
    res: Outgoing,
    connection: HttpConnection,
    release: (exchange: Exchange) => void,
  ) {
    this.req = req
    this.res = res
    this.connection = connection
    this.#release = release
  }

  onClose(): void {
    this.isClosed = true
    this.unreadTimer?.cancel()
    this.body?.cancel()
    if (this.isHandled) this.#release(this)
  }
}

export class HttpListener {
  readonly #options: HttpListenerOptions
  readonly #log: RateLimitedLog
  readonly #server: NodeServer
  readonly #connections: HttpConnections
  readonly #requests = new FairSet<Exchange>()
  /**
   * Limits the event streams that open at once, as when many pages reload. Each takes much more memory until its first event than after it.
   */
  readonly #openings: FairTurns<Exchange>
  /** Requests that have lost their place to another caller, and whose handler has not returned yet. */
  #displacedCount = 0
  #gathering: Promise<void> | null = null
  /** Whether a connection has arrived since `#gather` last looked. */
  #hasAccepted = false

  constructor(options: HttpListenerOptions) {
    const { clock, credentials, connectionsMax } = options
    const spareCount = Math.min(
      Math.ceil(connectionsMax * SPARE_CONNECTIONS.share),
      SPARE_CONNECTIONS.countMax,
    )
    this.#options = options
    this.#log = new RateLimitedLog(options)
    this.#connections = new HttpConnections(clock, connectionsMax + spareCount, options.idleTimeoutMs)
    this.#openings = new FairTurns(OPENING.countMax, (exchange) =>
      settledWithin(clock, [this.#serve(exchange)], OPENING.turnMs),
    )
    // Node reuses only 1,000 parsers, of 10 kB each. Allocating the others again when all readers reload fragments the memory.
    if (connectionsMax > 1_000) setMaxIdleHTTPParsers(connectionsMax)
    this.#server = createNodeServer(credentials, options.log)
    const server = this.#server as Server
    server.timeout = options.idleTimeoutMs
    server.on('connection', (socket: Socket) => {
      this.#hasAccepted = true
      if (this.#connections.add(socket)) this.#log.warn('connection-refused', { connectionsMax })
    })
    server.on('session', (session: ServerHttp2Session) => {
      this.#connections.addSession(session)
      if (!server.listening) session.close()
    })
    server.on('request', (req: Incoming, res: Outgoing) => this.#accept(req, res))
  }

  /** Resolves to the URL. */
  async listen(): Promise<string> {
    const { address, log, connectionsMax, credentials } = this.#options
    const port = await listenOn(this.#server, { ...address, backlog: connectionsMax }, log)
    return `${credentials === undefined ? 'http' : 'https'}://${hostInUrl(address.host)}:${port}`
  }

  /** Stops accepting at once, and closes the connections after `finishRequests`. */
  async close(finishRequests?: () => Promise<unknown>): Promise<void> {
    const { clock } = this.#options
    // The HTTP/2 server has closeIdleConnections too, for its HTTP/1.1 connections.
    const server = this.#server as Server
    const closed = new Promise((resolve) => server.close(resolve))
    this.#connections.closeSessions()
    await finishRequests?.()
    // An event stream that began before the stop leaves its connection open.
    const closeIdle = (): void => {
      server.closeIdleConnections()
      poll = clock.setTimer(FLUSH_POLL_MS, closeIdle)
    }
    let poll = clock.setTimer(FLUSH_POLL_MS, closeIdle)
    const timer = clock.setTimer(FLUSH_TIMEOUT_MS, () => this.#connections.destroyAll())
    await closed
    poll.cancel()
    timer.cancel()
  }

  #accept(req: Incoming, res: Outgoing): void {
    const connection = this.#connections.of(req.socket)
    if (connection === undefined) {
      breakOff(res)
      return
    }
    const { source, socket } = connection
    const caller = this.#options.callerOf?.(req, source) ?? [source, String(socket.remotePort)]
    const exchange = new Exchange(req, res, connection, this.#release)
    const closing = req instanceof Http2ServerRequest ? req.stream : res
    closing.on('close', () => exchange.onClose())
    this.#admit(exchange, caller)
    if (exchange.place === 'held' && req.method === 'GET' && req.url!.includes('live=sse'))
      this.#openings.add(exchange, caller)
    else this.#serve(exchange).catch(() => {})
  }

  /**
   * Gives the request a place. At the limit it displaces a request of the caller that holds the most. It gets no place if that is its own
   * caller, or if too many displaced requests are still in their handlers.
   */
  #admit(exchange: Exchange, caller: Caller): void {
    const { connectionsMax } = this.#options
    this.#requests.add(exchange, caller)
    if (this.#requests.size > connectionsMax) {
      const largest = this.#requests.largestShare(caller)
      if (largest.has(exchange) || this.#displacedCount >= connectionsMax) {
        this.#requests.delete(exchange)
        return
      }
      this.#displace(largest)
    }
    exchange.place = 'held'
    this.#connections.addRequest(exchange.connection, exchange)
  }

  /** Breaks off one of these requests. It prefers a read, because the sender of a write would not learn its outcome. */
  #displace(share: ReadonlySet<Exchange>): void {
    let victim = share.values().next().value!
    for (const exchange of share) {
      if (exchange.req.method !== 'GET') continue
      victim = exchange
      break
    }
    this.#log.warn('http-request-displaced', { requestsMax: this.#options.connectionsMax })
    this.#requests.delete(victim)
    victim.place = 'lost'
    this.#displacedCount++
    if (this.#openings.waiting.delete(victim)) victim.isHandled = true
    // A pipelined response has no socket yet that it could close.
    if (victim.connection.session === null) victim.connection.socket.destroy()
    else breakOff(victim.res)
    victim.onClose()
  }

  readonly #release = (exchange: Exchange): void => {
    if (exchange.place === 'lost') this.#displacedCount--
    exchange.place = 'none'
    this.#requests.delete(exchange)
    this.#connections.deleteRequest(exchange.connection, exchange)
  }

  /**
   * Waits until the event loop has no more connections to accept, so that the requests that are ready start together. The Vltava client
   * sends in a microtask, so each would otherwise get its own request to a broker. Node also accepts only one connection in each turn of
   * the event loop, so busy turns would keep new readers out (HTTP-12).
   */
  async #gather(): Promise<void> {
    for (let step = 0; step < GATHER_STEPS_MAX; step++) {
      await new Promise<void>((resolve) => this.#options.clock.afterPendingIo(resolve))
      if (!this.#hasAccepted) break
      this.#hasAccepted = false
    }
    this.#gathering = null
  }

  async #serve(exchange: Exchange): Promise<void> {
    const { req, res, connection } = exchange
    const fail = (error: unknown): void => {
      this.#log.warn('http-response-failed', { error })
      breakOff(res)
    }
    try {
      // A request without a place is not counted, so it must not wait.
      if (exchange.place === 'held') {
        this.#gathering ??= this.#gather()
        await this.#gathering
      }
      const reply = await this.#replyTo(exchange)
      if (reply === null) return
      if (isStreamed(reply.body)) exchange.body = reply.body
      if (exchange.isClosed) return
      if (!this.#server.listening && connection.session === null) reply.headers['connection'] = 'close'
      discardUnreadBody(req, this.#options.clock)
      sendReply(res, reply, () => this.#onResponseEnd(exchange), fail)
    } catch (error) {
      fail(error)
    } finally {
      exchange.isHandled = true
      if (exchange.isClosed) exchange.onClose()
    }
  }

  /** null for a read whose client has left. A write that has arrived in full is stored even then. */
  #replyTo(exchange: Exchange): Promise<Reply> | Reply | null {
    const { req, res, connection, place } = exchange
    if (exchange.isClosed && req.method === 'GET') return null
    const refusal = refuseHttp2Headers(req)
    if (refusal !== null) return refusal
    return this.#options.handle(toRequest(req, res), req.url!, {
      source: connection.source,
      isAdmitted: place === 'held',
      countFor: (caller) => {
        if (exchange.place === 'held') this.#requests.add(exchange, caller)
      },
    })
  }

  /** Node stops reading an HTTP/1.1 connection whose responses pile up. An unread HTTP/2 stream needs its place and a timeout instead. */
  #onResponseEnd(exchange: Exchange): void {
    const { clock, idleTimeoutMs } = this.#options
    if (exchange.connection.session === null) this.#release(exchange)
    else if (!exchange.isClosed) {
      const timeoutMs = exchange.place === 'held' ? idleTimeoutMs : LINGER_MS
      exchange.unreadTimer = clock.setTimer(timeoutMs, () => breakOff(exchange.res))
    }
  }
}
