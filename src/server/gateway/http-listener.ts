// A Node HTTP server for a function from `Request` to `Reply`, with the timeouts and limits that a public listener needs.
import { createServer, type IncomingMessage, type Server, type ServerResponse, STATUS_CODES } from 'node:http'
import { createServer as createSecureServer } from 'node:https'
import { ReadableStream } from 'node:stream/web'
import { FastResponse, NodeRequest, sendNodeResponse } from 'srvx/node'
import { settledWithin } from '../../base/async/settled-within.ts'
import type { Clock } from '../../base/clock.ts'
import type { Log } from '../../base/log.ts'
import { RateLimitedLog } from '../../base/rate-limited-log.ts'
import { isStreamed, type Reply, type StreamedBody } from '../../http/common/reply.ts'
import type { BodyReader } from '../../http/common/request-body.ts'
import { listenOn } from '../../io/net/node/listening.ts'
import { secureContextOptions } from '../../io/net/node/tls-credentials.ts'
import { type HostPort, hostInUrl } from '../../io/net/server-address.ts'
import type { TlsCredentials } from '../../io/net/tls.ts'

const TIMEOUTS = {
  handshakeTimeout: 10_000,
  headersTimeout: 10_000,
  requestTimeout: 60_000,
  connectionsCheckingInterval: 2_000,
  /** Longer than that of load balancers, which would otherwise send a request into a connection that is closing. */
  keepAliveTimeout: 65_000,
} as const

/** How long the rest of a refused body is discarded. Closing at once would reset the connection, and the sender could lose the response. */
const LINGER_MS = 2_000

/** How long a stop waits for readers to take their last bytes. */
const FLUSH_TIMEOUT_MS = 3_000
const FLUSH_POLL_MS = 25

/** Bounds how long a request waits while connections are accepted. Each step accepts two. */
const GATHER_STEPS_MAX = 256

/** Event streams that are being opened. A turn ends in time, so that the readers of an offline partition cannot keep the others out. */
const OPENING = { countMax: 128, turnMs: 1_000 } as const

export interface HttpListenerOptions {
  readonly address: HostPort
  readonly clock: Clock
  readonly log: Log
  readonly connectionsMax: number
  /** A connection that moves no byte for this long is closed. */
  readonly idleTimeoutMs: number
  /** Called for each connection, so that changed files apply. */
  readonly credentials?: (() => TlsCredentials) | undefined
  /** Never rejects. `target` is the path and query as they were sent. */
  readonly handle: (request: Request, target: string) => Promise<Reply>
}

export class HttpListener {
  readonly #options: HttpListenerOptions
  readonly #server: Server
  #gathering: Promise<void> | null = null
  #hasAccepted = false
  readonly #unopenedStreams: (() => Promise<void>)[] = []
  #openingCount = 0

  constructor(options: HttpListenerOptions) {
    const { credentials, connectionsMax } = options
    const log = new RateLimitedLog(options)
    this.#options = options
    this.#server = credentials === undefined ? createServer(TIMEOUTS) : createReloadingServer(credentials)
    this.#server.maxConnections = connectionsMax
    this.#server.timeout = options.idleTimeoutMs
    this.#server.on('connection', () => (this.#hasAccepted = true))
    this.#server.on('drop', () => log.warn('connection-refused', { connectionsMax }))
    this.#server.on('request', (req, res) => {
      const serve = (): Promise<void> =>
        this.#serve(req, res).catch((error: unknown) => {
          log.warn('http-response-failed', { error })
          res.destroy()
        })
      if (req.method !== 'GET' || !req.url!.includes('live=sse')) serve().catch(() => {})
      else {
        this.#unopenedStreams.push(serve)
        this.#openStreams()
      }
    })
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
    const server = this.#server
    const closed = new Promise((resolve) => server.close(resolve))
    await finishRequests?.()
    // An event stream that began before the stop leaves its connection open.
    const closeIdle = (): void => {
      server.closeIdleConnections()
      poll = clock.setTimer(FLUSH_POLL_MS, closeIdle)
    }
    let poll = clock.setTimer(FLUSH_POLL_MS, closeIdle)
    const timer = clock.setTimer(FLUSH_TIMEOUT_MS, () => server.closeAllConnections())
    await closed
    poll.cancel()
    timer.cancel()
  }

  /**
   * Lets the requests that are ready start together. The client sends in a microtask, so each would otherwise get its own request to a
   * broker. Node also accepts only one connection in each turn of the event loop, so busy turns would keep new readers out (HTTP-12).
   */
  async #gather(): Promise<void> {
    for (let step = 0; step < GATHER_STEPS_MAX; step++) {
      await new Promise<void>((resolve) => this.#options.clock.afterPendingIo(resolve))
      if (!this.#hasAccepted) break
      this.#hasAccepted = false
    }
    this.#gathering = null
  }

  /** A request takes much more memory until its first event than after it, so readers that reload together take turns (HTTP-12). */
  #openStreams(): void {
    const { clock, connectionsMax } = this.#options
    const waiting = this.#unopenedStreams
    // Pipelining can make the queue longer than there are connections. The handler refuses those requests.
    while (waiting.length > (this.#openingCount < OPENING.countMax ? 0 : connectionsMax)) {
      this.#openingCount++
      const release = (): void => {
        this.#openingCount--
        this.#openStreams()
      }
      settledWithin(clock, [waiting.shift()!()], OPENING.turnMs).then(release, release)
    }
  }

  async #serve(req: IncomingMessage, res: ServerResponse): Promise<void> {
    const { socket } = req
    this.#gathering ??= this.#gather()
    await this.#gathering
    const request = new NodeRequest({ req, res })
    if (req.method === 'POST' || req.method === 'PUT')
      Object.defineProperty(request, 'body', { value: bodyOf(req) })
    const { status, headers, body } = await this.#options.handle(request, req.url!)
    if (!this.#server.listening) headers['connection'] = 'close'
    if (!req.complete) {
      req.resume()
      const timer = this.#options.clock.setTimer(LINGER_MS, () => {
        if (!req.complete) socket.destroy()
      })
      req.once('end', () => timer.cancel())
    }
    const init = { status, statusText: STATUS_CODES[status] ?? '', headers }
    if (isStreamed(body)) pipeBody(body, res.writeHead(status, headers))
    else await sendNodeResponse(res, new FastResponse(body, init))
  }
}

function pipeBody(body: StreamedBody, res: ServerResponse): void {
  res.on('drain', () => body.resume()).on('close', () => body.cancel())
  if (res.destroyed) body.cancel()
  else body.start({ write: (chunk) => res.write(chunk), end: () => res.end(), fail: () => res.destroy() })
}

/** Cancelling the adapter's own stream would destroy `req`, whose rest could then not be discarded. */
function bodyOf(req: IncomingMessage): { getReader(): BodyReader } {
  if (!req.complete || req.destroyed) return ReadableStream.from(req.iterator({ destroyOnReturn: false }))
  // A body that has arrived needs no web stream, which is costly beside a small write.
  const chunks: Uint8Array[] = []
  for (let chunk = req.read(); chunk !== null; chunk = req.read()) chunks.push(chunk)
  const read: BodyReader['read'] = () => {
    const value = chunks.shift()
    return Promise.resolve(value === undefined ? { done: true, value } : { done: false, value })
  }
  return { getReader: () => ({ read, cancel: () => Promise.resolve() }) }
}

function createReloadingServer(credentials: () => TlsCredentials): Server {
  let applied = credentials()
  const server = createSecureServer({ ...TIMEOUTS, ...secureContextOptions(applied) })
  return server.prependListener('connection', () => {
    if (applied === credentials()) return
    applied = credentials()
    server.setSecureContext(secureContextOptions(applied))
  })
}
