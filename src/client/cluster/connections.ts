// The client's connection pool: one connection per broker, shared by producers, consumers and admin calls.

import { InterruptibleSleep } from '../../base/async/interruptible-sleep.ts'
import { messageWithCauses } from '../../base/error-causes.ts'
import { toVltavaError, VltavaError } from '../../model/errors.ts'
import type { ClusterId, NodeId } from '../../model/ids.ts'
import type { Connection } from '../../net/connection.ts'
import { type HelloResponse, type OpenedConnection, openConnection } from '../../net/open-connection.ts'
import { Router } from '../../net/router.ts'
import { StuckConnectionReplacer } from '../../net/stuck-connection-replacer.ts'
import type { RequestOf } from '../../protocol/api.ts'
import { metadataChanged } from '../../protocol/cluster-metadata.ts'
import { groupChanged } from '../../protocol/groups/membership.ts'
import type { ClientEnvironment, ResolvedClientSettings } from '../common/client-options.ts'
import { closedError } from '../common/options.ts'
import { ClientLogin } from './client-login.ts'
import { retryDelayMs } from './retry.ts'

export interface BrokerAddress {
  readonly url: string
  /** The broker expected at the URL; null for a bootstrap server, which may be any broker. */
  readonly brokerId: NodeId | null
}

export interface ConnectionsOptions {
  readonly environment: ClientEnvironment
  readonly settings: ResolvedClientSettings
  readonly software: string
  /** Returns null until the first metadata response. */
  readonly clusterId: () => ClusterId | null
  readonly onMetadataChange: (change: RequestOf<typeof metadataChanged>) => void
  readonly onGroupChanged: (memberId: string) => void
}

/** The connection state of one broker address. It is never removed from the pool. */
interface PoolEntry {
  readonly url: string
  connection: Connection | null
  nodeId: NodeId | null
  dialing: Promise<Connection> | null
  /** Consecutive failures: failed connection attempts, and connections that closed soon and unused. */
  failures: number
  notBeforeMs: number
}

export class Connections {
  readonly #options: ConnectionsOptions
  readonly #router: Router
  readonly #entries = new Map<string, PoolEntry>()
  readonly #backoffSleeper: InterruptibleSleep
  readonly #abort = new AbortController()
  readonly #stuckConnectionWatch: StuckConnectionReplacer
  readonly #login: ClientLogin | null

  constructor(options: ConnectionsOptions) {
    this.#options = options
    const { auth, connectTimeoutMs: timeoutMs } = options.settings
    this.#login =
      auth === null ? null : new ClientLogin(auth, { environment: options.environment, timeoutMs })
    this.#stuckConnectionWatch = new StuckConnectionReplacer(options.environment)
    this.#backoffSleeper = new InterruptibleSleep(options.environment.clock)
    this.#router = new Router(options.environment.log)
    this.#router.handle(metadataChanged, ({ body }) => {
      options.onMetadataChange(body)
      return null
    })
    this.#router.handle(groupChanged, ({ body }) => {
      options.onGroupChanged(body.memberId)
      return null
    })
  }

  connectedTo(address: BrokerAddress): Connection | null {
    const { url, brokerId } = address
    const direct = this.#entries.get(url)
    if (direct !== undefined && isOpen(direct) && (brokerId === null || direct.nodeId === brokerId)) {
      return direct.connection
    }
    if (brokerId === null) return null
    for (const link of this.#entries.values()) {
      if (link.nodeId === brokerId && isOpen(link)) return link.connection
    }
    return null
  }

  isBackingOff(address: BrokerAddress): boolean {
    const notBeforeMs = this.#entries.get(address.url)?.notBeforeMs ?? Number.NEGATIVE_INFINITY
    return notBeforeMs > this.#options.environment.clock.monotonicMs()
  }

  /**
   * Returns the connection to this broker, connecting if needed. Concurrent calls share one attempt, and attempts after a failure
   * wait for the backoff, so frequent calls are harmless.
   * @throws VltavaError CONNECTION_FAILED, CLOSED, and the errors of `openConnection`
   */
  async dial(address: BrokerAddress): Promise<Connection> {
    if (this.#backoffSleeper.isStopped) throw closedError('client')
    const open = this.connectedTo(address)
    if (open !== null) return open
    const { url, brokerId } = address
    const link = this.#entryFor(url)
    if (!isOpen(link)) {
      link.dialing ??= this.#dial(link).finally(() => {
        link.dialing = null
      })
      await link.dialing
    }
    const { connection, nodeId } = link
    if (connection !== null && (brokerId === null || nodeId === brokerId)) return connection
    const who = connection === null ? 'it closed the connection at once' : `node ${nodeId} answered`
    throw new VltavaError('CONNECTION_FAILED', `${url} should be broker ${brokerId}, but ${who}.`)
  }

  /** Resolves once all connections are closed; requests in flight fail. */
  async close(): Promise<void> {
    this.#backoffSleeper.stop()
    this.#abort.abort()
    this.#stuckConnectionWatch.stop()
    this.#login?.close()
    const closing: Promise<unknown>[] = []
    for (const { connection, dialing } of this.#entries.values()) {
      if (dialing !== null) closing.push(dialing)
      if (connection === null) continue
      connection.close()
      closing.push(connection.closed)
    }
    await Promise.allSettled(closing)
  }

  #entryFor(url: string): PoolEntry {
    let link = this.#entries.get(url)
    if (link === undefined) {
      link = { url, connection: null, nodeId: null, dialing: null, failures: 0, notBeforeMs: 0 }
      this.#entries.set(url, link)
    }
    return link
  }

  async #dial(link: PoolEntry): Promise<Connection> {
    const { clock, log } = this.#options.environment
    const waitMs = link.notBeforeMs - clock.monotonicMs()
    if (waitMs > 0) await this.#backoffSleeper.sleep(waitMs)
    if (this.#backoffSleeper.isStopped) throw closedError('client')
    try {
      const { connection, server } = await this.#open(link, this.#abort.signal)
      this.#onConnectionOpened(link, connection, server.nodeId)
      return connection
    } catch (thrown) {
      const error = toVltavaError(thrown)
      this.#backOff(link)
      if (!this.#backoffSleeper.isStopped) {
        log.debug('dial-failed', { url: link.url, failures: link.failures, detail: messageWithCauses(error) })
      }
      throw error
    }
  }

  async #open(link: PoolEntry, signal: AbortSignal): Promise<OpenedConnection> {
    const { environment, settings, software, clusterId } = this.#options
    const { clock, log, transport } = environment
    const logIn = this.#login === null ? undefined : await this.#login.prepare()
    const opened = await openConnection({
      transport,
      url: link.url,
      router: this.#router,
      clock,
      log,
      software,
      clientId: settings.clientId,
      clusterId: clusterId(),
      asPeer: null,
      logIn,
      timeoutMs: settings.connectTimeoutMs,
      signal,
    })
    const error = this.#unusableBrokerError(link, opened.server)
    if (error === null) return opened
    opened.connection.close()
    throw error
  }

  async #openReplacement(link: PoolEntry, signal: AbortSignal): Promise<Connection> {
    const { connection, server } = await this.#open(link, signal)
    if (server.nodeId === link.nodeId) return connection
    connection.close()
    throw new VltavaError('CONNECTION_FAILED', `${link.url} leads to node ${server.nodeId} by now.`)
  }

  #onConnectionOpened(link: PoolEntry, connection: Connection, nodeId: NodeId): void {
    const { clock, log } = this.#options.environment
    const openedAtMs = clock.monotonicMs()
    const handshakeResponses = connection.responseCount
    link.connection = connection
    link.nodeId = nodeId
    log.debug('connected', { url: link.url, nodeId })
    this.#stuckConnectionWatch.add({
      connection,
      dial: (signal) => this.#openReplacement(link, signal),
      onReplaced: (successor) => this.#onConnectionOpened(link, successor, nodeId),
    })
    connection.onClose(({ code, reason }) => {
      // A connection that served requests resets the backoff, however short-lived it was.
      if (connection.responseCount > handshakeResponses) link.failures = 0
      if (link.connection !== connection) return
      link.connection = null
      // Reconnect immediately after a long-lived connection, but back off in a connect-and-close loop.
      const lastedMs = clock.monotonicMs() - openedAtMs
      if (lastedMs >= this.#options.settings.retryBackoffMaxMs) link.failures = 0
      else this.#backOff(link)
      log.debug('disconnected', { url: link.url, nodeId, code, reason })
    })
  }

  #unusableBrokerError(link: PoolEntry, server: HelloResponse): VltavaError | null {
    if (this.#backoffSleeper.isStopped) return closedError('client')
    if (server.isBroker) return null
    const detail = `Node ${server.nodeId} at ${link.url} is a controller only; give the addresses of brokers.`
    return new VltavaError('CONNECTION_FAILED', detail)
  }

  #backOff(link: PoolEntry): void {
    const { environment, settings } = this.#options
    link.failures++
    const pauseMs = retryDelayMs(link.failures, settings, environment.random)
    link.notBeforeMs = environment.clock.monotonicMs() + pauseMs
  }
}

function isOpen(link: PoolEntry): boolean {
  return link.connection?.isOpen ?? false
}
