// `vltava gateway`: runs the HTTP handler of src/http/ as a server of its own. The gateway decides no permissions. Each request reaches the
// brokers with its own token or password, or anonymously, and the brokers enforce their ACLs (token-routers.ts). The gateway's own
// credentials serve only to manage the expiry of streams, and to check that the cluster is reachable.
//
// A *stream* is a sequence of messages in the Durable Streams protocol, and can expire. A *live read* is a long poll or an event stream.
// The listener limits the requests in progress, and shares those *places* among the callers; a request without one is not `isAdmitted`.
import { InterruptibleSleep } from '../../base/async/waiting.ts'
import type { Clock } from '../../base/clock.ts'
import type { Caller } from '../../base/fair-set.ts'
import { type Log, RateLimitedLog } from '../../base/log.ts'
import { Client } from '../../client/client.ts'
import { showValue } from '../../client/common/options.ts'
import { createClient } from '../../client/node.ts'
import { REQUEST_TIMEOUT_MS } from '../../http/common/budgets.ts'
import { addBrowserHeaders, preflightReply } from '../../http/common/origins.ts'
import {
  failureReply,
  HttpError,
  hasCode,
  jsonReply,
  type Reply,
  toFailure,
  toLoggedFailure,
} from '../../http/common/reply.ts'
import { badRequest } from '../../http/common/request.ts'
import { withEventSourceRetry } from '../../http/reads/event-stream.ts'
import { createSharedState, Router, type RouterOptions } from '../../http/router.ts'
import { type HostPort, isLoopbackHost, withoutBrackets } from '../../io/net/server-address.ts'
import { toVltavaError, type VltavaError } from '../../model/errors.ts'
import { GatewayMetrics } from '../metrics/gateway-metrics.ts'
import type { NodeTls } from '../security/node-tls.ts'
import {
  CLIENT_ID,
  type ClusterConnection,
  type ConnectCaller,
  createCallerConnector,
  probeCluster,
} from './caller-clients.ts'
import { challengeFor, credentialsOf, requireIntendedPassword } from './credentials.ts'
import { type Arrival, HttpListener } from './http-listener.ts'
import { sourceOf } from './http-server.ts'
import type { Incoming } from './node-messages.ts'
import { type Sender, TokenRouters } from './token-routers.ts'

/** The pause between two checks of the cluster. It is longer after a refused login, because brokers audit each refusal. */
const CHECK_INTERVALS = { usualMs: 1_000, refusedMs: 10_000 } as const

const METRICS_CONNECTIONS_MAX = 32

const CLOSE_TIMEOUT_MS = 3_000

export interface GatewayOptions
  extends Pick<RouterOptions, 'streams' | 'allowedOrigins' | 'longPollMs' | 'storedHeaders' | 'idHeader'> {
  readonly connection: ClusterConnection
  readonly address: HostPort
  readonly metricsAddress: HostPort | null
  readonly tls: NodeTls | null
  readonly topics: readonly string[] | 'all'
  /** The names, besides those of loopback, for requests without a token. A public listener without any takes every name. */
  readonly allowedHosts: readonly string[]
  readonly limits: { readonly liveReaders: number; readonly tokens: number; readonly connections: number }
  readonly log: Log
}

export class Gateway {
  url = ''
  metricsUrl: string | null = null
  readonly #options: GatewayOptions
  readonly #client: Client
  readonly #clock: Clock
  readonly #connectCaller: ConnectCaller
  readonly #routerOptions: Omit<RouterOptions, 'client'> & { readonly log: RateLimitedLog }
  /**
   * The router with the gateway's own credentials. It serves no request, and erases the expired streams. Only the first call of its
   * `eraseExpiredStreams` starts that work; every call returns the state of the work by topic.
   */
  readonly #owner: Router
  /** One client and router for each token or password of the callers. */
  readonly #tokens: TokenRouters
  readonly #sleeper: InterruptibleSleep
  readonly #listeners: HttpListener[] = []
  #metrics: GatewayMetrics | null = null
  #watching: Promise<void> | null = null
  /** The error of the last check of the cluster; null if it succeeded, and undefined before the first. */
  #checkError: VltavaError | null | undefined

  private constructor(options: GatewayOptions) {
    const { connection, topics, streams, allowedOrigins, longPollMs, limits, log } = options
    this.#options = options
    this.#client = createClient({ ...connection, clientId: CLIENT_ID, tracing: false, log })
    this.#connectCaller = createCallerConnector(connection)
    const { clock } = Client.contextOf(this.#client).environment
    this.#clock = clock
    this.#sleeper = new InterruptibleSleep(clock)
    this.#routerOptions = {
      shared: createSharedState(limits.liveReaders),
      basePath: '',
      topics: topics === 'all' ? topics : new Map(topics.map((name) => [name, null])),
      streams,
      allowedOrigins,
      trustsOwnOrigin: false,
      authorize: () => true,
      storedHeaders: options.storedHeaders,
      idHeader: options.idHeader,
      longPollMs,
      log: new RateLimitedLog({ clock, log }),
    }
    this.#owner = new Router({ ...this.#routerOptions, client: this.#client })
    this.#tokens = new TokenRouters({
      clock,
      clientsMax: limits.tokens,
      connect: this.#connectCaller,
      createRouter: (client) => new Router({ ...this.#routerOptions, client, owner: this.#owner }),
    })
  }

  /** Resolves once the gateway listens. It does not wait for the cluster. */
  static async start(options: GatewayOptions): Promise<Gateway> {
    const gateway = new Gateway(options)
    await gateway.#start().catch(async (thrown: unknown) => {
      await gateway.stop()
      throw thrown
    })
    return gateway
  }

  /** Stops accepting, ends the live reads, and finishes the writes that it has accepted. */
  async stop(): Promise<void> {
    const [main, metrics] = this.#listeners
    this.#sleeper.stop()
    this.#options.tls?.stop()
    await main?.close(() => this.#tokens.close())
    // Closing the client ends a wait for an unreachable cluster. The queue repeats an erasure that is cut off.
    await Promise.all([
      this.#owner.close(),
      this.#client.close({ timeoutMs: CLOSE_TIMEOUT_MS }),
      this.#watching,
      metrics?.close(),
    ])
  }

  async #start(): Promise<void> {
    const { address, metricsAddress, tls, limits, longPollMs, log } = this.#options
    const common = { clock: this.#clock, log, idleTimeoutMs: longPollMs + 2 * REQUEST_TIMEOUT_MS }
    this.#listeners[0] = new HttpListener({
      ...common,
      address,
      connectionsMax: limits.connections,
      credentials: tls?.listener.credentials,
      callerOf: (req, source) => this.#callerOf(req, source),
      handle: (request, target, arrival) => this.#handle(request, target, arrival),
    })
    this.url = await this.#listeners[0].listen()
    if (metricsAddress !== null) {
      const metrics = new GatewayMetrics({
        budgets: this.#routerOptions.shared.budgets,
        tokens: this.#tokens,
        expiries: this.#owner.eraseExpiredStreams(),
        isReady: () => this.#unreadyReason() === null,
      })
      this.#metrics = metrics
      this.#listeners[1] = new HttpListener({
        ...common,
        address: metricsAddress,
        connectionsMax: METRICS_CONNECTIONS_MAX,
        handle: async (_, target, { isAdmitted }) =>
          this.#healthReply(target) ??
          (isAdmitted ? await metrics.reply(target) : failureReply(toFailure(noPlaceError(), false))),
      })
      this.metricsUrl = await this.#listeners[1].listen()
    }
    tls?.start()
    this.#owner.eraseExpiredStreams()
    this.#watching = this.#watchCluster()
  }

  async #handle(request: Request, target: string, arrival: Arrival): Promise<Reply> {
    const clock = this.#clock
    const startMs = clock.monotonicMs()
    const reply = await this.#route(request, target, arrival).catch((thrown: unknown) =>
      failureReply(toLoggedFailure(this.#routerOptions.log, thrown, false)),
    )
    if (reply.status === 401) reply.headers['www-authenticate'] = challengeFor(request, target)
    addBrowserHeaders(reply.headers, request, this.#routerOptions)
    this.#metrics?.observe(request.method, target, reply.status, clock.monotonicMs() - startMs)
    return withEventSourceRetry(request, reply)
  }

  async #route(request: Request, target: string, arrival: Arrival): Promise<Reply> {
    const { address, allowedHosts, allowedOrigins } = this.#options
    const health = this.#healthReply(target)
    if (health !== null) return health
    // A browser sends its preflight without the token.
    if (request.method === 'OPTIONS') return preflightReply()
    if (!arrival.isAdmitted) throw noPlaceError()
    const url = parseUrl(request, target)
    if (url.pathname === '/metrics')
      throw new HttpError('NOT_FOUND', 'The metrics are at the address of --metrics-listen.')
    const credentials = credentialsOf(request.headers.get('authorization'), request.method, url)
    if (credentials === null && (isLoopbackHost(address.host) || allowedHosts.length > 0))
      requireKnownHost(url, allowedHosts)
    if (credentials !== null && 'user' in credentials) requireIntendedPassword(request, allowedOrigins)
    const sender = senderOf(arrival.source, request.headers.get('x-forwarded-for'))
    const isLiveRead = url.searchParams.has('live')
    return await this.#tokens.handle(request, { credentials, sender, isLiveRead, onLogin: arrival.countFor })
  }

  /** Names the caller for whose share a request counts, by its credentials or else by its address. */
  #callerOf({ headers, method, url }: Incoming, source: string): Caller {
    const { authorization = null } = headers
    const sender = senderOf(source, headers['x-forwarded-for']?.toString() ?? null)
    if (authorization === null && !url!.includes('access_token')) return this.#tokens.callerOf(null, sender)
    try {
      return this.#tokens.callerOf(
        credentialsOf(authorization, method!, new URL(url!, 'http://localhost')),
        sender,
      )
    } catch {
      // The handler refuses this request.
      return this.#tokens.callerOf(null, sender)
    }
  }

  #healthReply(target: string): Reply | null {
    if (/^\/healthz(?:\?|$)/.test(target)) return jsonReply(200, { alive: true })
    if (!/^\/readyz(?:\?|$)/.test(target)) return null
    const reason = this.#unreadyReason()
    const warnings = [...(this.#options.tls?.warnings ?? [])]
    for (const [topic, { problem }] of this.#owner.eraseExpiredStreams()) {
      if (problem === undefined)
        warnings.push(`It is not known yet whether expired streams of "${topic}" are erased.`)
      else if (problem !== null)
        warnings.push(
          `Expired streams of "${topic}" are not erased (${problem.code}); see stream-expiry-failed in the log.`,
        )
    }
    return jsonReply(reason === null ? 200 : 503, {
      ready: reason === null,
      reason,
      warnings,
      isGateway: true,
    })
  }

  /**
   * Why the gateway is not ready; null if it is. A refusal of its own login does not count: that broker is reachable, and may well accept
   * the callers' tokens.
   */
  #unreadyReason(): string | null {
    const error = this.#checkError
    if (this.#sleeper.isStopped) return 'The gateway is stopping.'
    if (error === undefined) return 'The gateway has not reached the cluster yet.'
    if (error === null || error.code === 'SASL_AUTHENTICATION_FAILED') return null
    return `The cluster is not reachable (${error.code}); see cluster-check-failed in the log.`
  }

  /** Checks the cluster until the gateway stops, and logs each change of the outcome. */
  async #watchCluster(): Promise<void> {
    const { address, connection, log } = this.#options
    let needsExposureCheck = !isLoopbackHost(address.host)
    while (!this.#sleeper.isStopped) {
      const error = await probeCluster(this.#client).then(() => null, toVltavaError)
      if (this.#sleeper.isStopped) return
      const isRefused = hasCode(error, 'SASL_AUTHENTICATION_FAILED')
      const isNewOutcome = error?.code !== this.#checkError?.code || this.#checkError === undefined
      if (isNewOutcome) {
        if (error === null || (isRefused && !connection.auth)) log.info('cluster-reached')
        else log.warn('cluster-check-failed', { code: error.code, detail: error.message })
      }
      this.#checkError = error
      if (error === null && needsExposureCheck) needsExposureCheck = !(await this.#checkExposure())
      await this.#sleeper.sleep(isRefused ? CHECK_INTERVALS.refusedMs : CHECK_INTERVALS.usualMs)
    }
  }

  /**
   * Warns if the gateway is on a public address although the cluster accepts anonymous clients (SEC-06). Returns whether a broker has
   * answered.
   */
  async #checkExposure(): Promise<boolean> {
    const { address, log } = this.#options
    const error = await this.#connectCaller(null)
      .then((client) => client.close())
      .then(() => null, toVltavaError)
    const reason = `The gateway serves on ${address.host}, and the cluster takes requests without a token. Set login=required on the brokers.`
    if (error === null) log.warn('gateway-exposed', { reason })
    return error === null || !error.retriable
  }
}

function noPlaceError(): HttpError {
  return new HttpError('BUSY', 'The server has too many requests in progress. Try again.')
}

/**
 * The connection's address, and the last address in X-Forwarded-For. That header needs no trust here: a sender who forges it only divides
 * the share of its own address.
 */
function senderOf(source: string, forwardedFor: string | null): Sender {
  return [
    source,
    forwardedFor === null ? '' : sourceOf(forwardedFor.slice(forwardedFor.lastIndexOf(',') + 1).trim()),
  ]
}

/** URL parsers resolve dot segments and backslashes, and cut at "#". The key would then differ from the one that was sent (HTTP-10). */
const AMBIGUOUS_TARGET_PATTERN = /^[^?]*(?:\\|\/(?:\.|%2e){1,2}(?:[/?]|$))|#/i

function parseUrl(request: Request, target: string): URL {
  if (AMBIGUOUS_TARGET_PATTERN.test(target))
    throw badRequest('The path has a segment "." or "..", a backslash or "#". Percent-encode the whole key.')
  try {
    return new URL(request.url)
  } catch {
    throw badRequest('The Host header is not a host name or address.')
  }
}

/** A page that points its own name at this machine (DNS rebinding) sends no Origin with a GET, but it does send that name. */
function requireKnownHost({ hostname }: URL, allowedHosts: readonly string[]): void {
  if (isLoopbackHost(withoutBrackets(hostname)) || allowedHosts.includes(hostname)) return
  const message = `A request for the host ${showValue(hostname)} needs a token. If that is this gateway's name, as behind a proxy, start it with --allow-host.`
  throw new HttpError('FORBIDDEN', message)
}
