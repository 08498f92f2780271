// The client's connection pool: one connection per broker, shared by producers, consumers and admin calls. It refuses the nodes that have
// missed a *forced recovery*, in which an operator rebuilds the cluster from one surviving node.

import { InterruptibleSleep } from '../../base/async/waiting.ts'
import { messageWithCauses } from '../../base/errors.ts'
import type { Connection } from '../../io/net/connection.ts'
import { type HelloResponse, type OpenedConnection, openConnection } from '../../io/net/open-connection.ts'
import type { Router } from '../../io/net/router.ts'
import { StuckConnectionReplacer } from '../../io/net/stuck-connection-replacer.ts'
import { toVltavaError, VltavaError } from '../../model/errors.ts'
import type { ClusterId, NodeId } from '../../model/ids.ts'
import type { ResolvedClientSettings } from '../common/client-options.ts'
import type { ClientEnvironment } from '../common/environment.ts'
import { closedError } from '../common/options.ts'
import { type BrokerAddress, withAddressHint } from './any-broker.ts'
import { CLIENT_SOFTWARE } from './bootstrap.ts'
import { ClientLogin } from './client-login.ts'
import type { ClusterView } from './cluster-view.ts'
import { LongPolls } from './long-polls.ts'
import { retryDelayMs } from './retry.ts'

/** The connection state of one broker address. It is never removed from the pool. */
interface PoolEntry {
  readonly url: string
  connection: Connection | null
  /** The node that was last found at this address; it stays set after the connection has closed. */
  nodeId: NodeId | null
  /** The cluster id and the number of forced recoveries that the last node at this address reported. */
  history: Pick<HelloResponse, 'clusterId' | 'recoveryCount'> | null
  dialInProgress: Promise<Connection> | null
  /** Consecutive failures: failed connection attempts, and connections that closed early without serving a request. */
  failures: number
  backoffUntilMs: number
}

export class Connections {
  readonly longPolls = new LongPolls()
  readonly #environment: ClientEnvironment
  readonly #settings: ResolvedClientSettings
  readonly #view: ClusterView
  readonly #router: Router
  readonly #entries = new Map<string, PoolEntry>()
  readonly #backoffSleeper: InterruptibleSleep
  readonly #abort = new AbortController()
  readonly #stuckConnectionReplacer: StuckConnectionReplacer
  readonly #login: ClientLogin | null
  /**
   * For each cluster, the highest number of forced recoveries that a node has reported. Bootstrap addresses can lead to several clusters.
   */
  readonly #recoveryCounts = new Map<ClusterId | null, number>()

  /** @param router handles the notifications that brokers push */
  constructor(
    environment: ClientEnvironment,
    settings: ResolvedClientSettings,
    view: ClusterView,
    router: Router,
  ) {
    const { auth, connectTimeoutMs: timeoutMs } = settings
    this.#environment = environment
    this.#settings = settings
    this.#view = view
    this.#router = router
    this.#login = auth === null ? null : new ClientLogin(auth, environment, timeoutMs)
    this.#stuckConnectionReplacer = new StuckConnectionReplacer(environment)
    this.#backoffSleeper = new InterruptibleSleep(environment.clock)
  }

  /** An open connection to the broker, even one made at another address, such as a bootstrap server's; otherwise null. */
  connectedTo(address: BrokerAddress): Connection | null {
    const { url, brokerId } = address
    const direct = this.#entries.get(url)
    if (direct !== undefined && isOpen(direct) && (brokerId === null || direct.nodeId === brokerId)) {
      return direct.connection
    }
    if (brokerId === null) return null
    for (const entry of this.#entries.values()) {
      if (entry.nodeId === brokerId && isOpen(entry)) return entry.connection
    }
    return null
  }

  isBackingOff(address: BrokerAddress): boolean {
    const notBeforeMs = this.#entries.get(address.url)?.backoffUntilMs ?? Number.NEGATIVE_INFINITY
    return notBeforeMs > this.#environment.clock.monotonicMs()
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
    const entry = this.#entryFor(url)
    if (!isOpen(entry)) {
      entry.dialInProgress ??= this.#dial(entry).finally(() => {
        entry.dialInProgress = null
      })
      try {
        await entry.dialInProgress
      } catch (error) {
        throw entry.nodeId === brokerId ? error : withAddressHint(error, address, this.#wasReached(brokerId))
      }
    }
    const { connection, nodeId } = entry
    if (connection !== null && (brokerId === null || nodeId === brokerId)) return connection
    const reason = connection === null ? 'it closed the connection at once' : `node ${nodeId} answered`
    const error = new VltavaError('CONNECTION_FAILED', `${url} should be broker ${brokerId}, but ${reason}.`)
    throw nodeId === brokerId ? error : withAddressHint(error, address, this.#wasReached(brokerId))
  }

  /** Resolves once all connections are closed; requests in flight fail. */
  async close(): Promise<void> {
    this.#backoffSleeper.stop()
    this.#abort.abort()
    this.#stuckConnectionReplacer.stop()
    this.#login?.close()
    const closing: Promise<unknown>[] = []
    for (const { connection, dialInProgress } of this.#entries.values()) {
      if (dialInProgress !== null) closing.push(dialInProgress)
      if (connection === null) continue
      connection.close()
      closing.push(connection.closed)
    }
    await Promise.allSettled(closing)
  }

  #wasReached(brokerId: NodeId | null): boolean {
    return [...this.#entries.values()].some(({ nodeId }) => nodeId === brokerId)
  }

  #entryFor(url: string): PoolEntry {
    let entry = this.#entries.get(url)
    if (entry === undefined) {
      entry = {
        url,
        connection: null,
        nodeId: null,
        history: null,
        dialInProgress: null,
        failures: 0,
        backoffUntilMs: 0,
      }
      this.#entries.set(url, entry)
    }
    return entry
  }

  async #dial(entry: PoolEntry): Promise<Connection> {
    const { clock, log } = this.#environment
    const waitMs = entry.backoffUntilMs - clock.monotonicMs()
    if (waitMs > 0) await this.#backoffSleeper.sleep(waitMs)
    if (this.#backoffSleeper.isStopped) throw closedError('client')
    try {
      const { connection, helloResponse } = await this.#open(entry, this.#abort.signal)
      this.#onConnectionOpened(entry, connection, helloResponse.nodeId)
      return connection
    } catch (thrown) {
      const error = toVltavaError(thrown)
      this.#backOff(entry)
      if (!this.#backoffSleeper.isStopped) {
        log.debug('dial-failed', {
          url: entry.url,
          failures: entry.failures,
          detail: messageWithCauses(error),
        })
      }
      throw error
    }
  }

  /**
   * Connects and logs in, and refuses an unusable node. If the node reports a new forced recovery, the connections to the nodes that have
   * missed it are closed.
   */
  async #open(entry: PoolEntry, signal: AbortSignal): Promise<OpenedConnection> {
    const { clock, log, transport } = this.#environment
    const logIn = this.#login === null ? undefined : await this.#login.prepare()
    const opened = await openConnection({
      transport,
      url: entry.url,
      router: this.#router,
      clock,
      log,
      software: CLIENT_SOFTWARE,
      clientId: this.#settings.clientId,
      clusterId: this.#view.clusterId,
      asPeer: null,
      logIn,
      timeoutMs: this.#settings.connectTimeoutMs,
      signal,
    })
    const error = this.#unusableBrokerError(entry, opened.helloResponse)
    if (error !== null) {
      opened.connection.close()
      throw error
    }
    const { clusterId: reached, recoveryCount = 0 } = opened.helloResponse
    entry.history = opened.helloResponse
    if (reached !== null && recoveryCount > (this.#recoveryCounts.get(reached) ?? 0)) {
      this.#recoveryCounts.set(reached, recoveryCount)
      for (const other of this.#entries.values())
        if (other !== entry && this.#isSuperseded(other.history)) other.connection?.close()
    }
    return opened
  }

  /** How often the cluster has been recovered, as far as this client has learned. */
  recoveryCountOf(clusterId: ClusterId | null): number {
    return this.#recoveryCounts.get(clusterId) ?? 0
  }

  /**
   * Whether the node has missed a forced recovery of its cluster. Such nodes may still run as a cluster of their own, and would accept
   * changes that are then lost.
   */
  #isSuperseded(node: PoolEntry['history']): boolean {
    return (
      node?.recoveryCount !== undefined &&
      node.recoveryCount < (this.#recoveryCounts.get(node.clusterId) ?? 0)
    )
  }

  async #openReplacementConnection(entry: PoolEntry, signal: AbortSignal): Promise<Connection> {
    const { connection, helloResponse } = await this.#open(entry, signal)
    if (helloResponse.nodeId === entry.nodeId) return connection
    connection.close()
    throw new VltavaError('CONNECTION_FAILED', `${entry.url} leads to node ${helloResponse.nodeId} by now.`)
  }

  #onConnectionOpened(entry: PoolEntry, connection: Connection, nodeId: NodeId): void {
    const { clock, log } = this.#environment
    const openedAtMs = clock.monotonicMs()
    const handshakeResponses = connection.responseCount
    entry.connection = connection
    entry.nodeId = nodeId
    log.debug('connected', { url: entry.url, nodeId })
    this.#stuckConnectionReplacer.add({
      connection,
      dial: (signal) => this.#openReplacementConnection(entry, signal),
      onReplaced: (successor) => this.#onConnectionOpened(entry, successor, nodeId),
    })
    connection.onClose(({ code, reason }) => {
      // A connection that served requests resets the backoff, however short-lived it was.
      if (connection.responseCount > handshakeResponses) entry.failures = 0
      if (entry.connection !== connection) return
      entry.connection = null
      // Reconnect immediately after a long-lived connection, but back off in a connect-and-close loop.
      const lastedMs = clock.monotonicMs() - openedAtMs
      if (lastedMs >= this.#settings.retryBackoffMaxMs) entry.failures = 0
      else this.#backOff(entry)
      log.debug('disconnected', { url: entry.url, nodeId, code, reason })
    })
  }

  #unusableBrokerError(entry: PoolEntry, server: HelloResponse): VltavaError | null {
    if (this.#backoffSleeper.isStopped) return closedError('client')
    if (this.#isSuperseded(server))
      return new VltavaError(
        'CONNECTION_FAILED',
        `Node ${server.nodeId} at ${entry.url} is from before the recovery of its cluster. Stop it.`,
      )
    if (server.isBroker) return null
    const detail = `Node ${server.nodeId} at ${entry.url} is a controller only; give the addresses of brokers.`
    return new VltavaError('CONNECTION_FAILED', detail)
  }

  #backOff(entry: PoolEntry): void {
    const { clock, random } = this.#environment
    entry.failures++
    const pauseMs = retryDelayMs(entry.failures, this.#settings, random)
    entry.backoffUntilMs = clock.monotonicMs() + pauseMs
  }
}

function isOpen(entry: PoolEntry): boolean {
  return entry.connection?.isOpen ?? false
}
