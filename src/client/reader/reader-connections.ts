// The connection pool of the `Reader`, the small read-only client for browsers: one connection per broker address. Its callers back off
// between attempts.

import { hello } from '../../formats/protocol/hello.ts'
import { checkServerRelease } from '../../io/net/release-check.ts'
import { toVltavaError, VltavaError } from '../../model/errors.ts'
import type { NodeId } from '../../model/ids.ts'
import { type BrokerAddress, withAddressHint } from '../cluster/any-broker.ts'
import { CLIENT_SOFTWARE } from '../cluster/bootstrap.ts'
import { ClientLogin } from '../cluster/client-login.ts'
import type { ClusterView, MetadataChange } from '../cluster/cluster-view.ts'
import { LongPolls } from '../cluster/long-polls.ts'
import type { ResolvedClientSettings } from '../common/client-options.ts'
import type { ClientEnvironment } from '../common/environment.ts'
import { closedError } from '../common/options.ts'
import { ReaderConnection } from './reader-connection.ts'

interface PoolEntry {
  /** Set during the handshake already, so that `close` ends it. */
  connection?: ReaderConnection
  /** Set once the handshake is complete. */
  nodeId?: NodeId
  opening?: Promise<ReaderConnection>
  hasFailed?: boolean
  /**
   * The node that an earlier connection found at this address. If it is the wanted broker, the address is known to be right, so an error
   * gets no hint about wrong addresses.
   */
  readonly lastNodeId?: NodeId | undefined
}

export class ReaderConnections {
  readonly longPolls = new LongPolls()
  /** Each is called with the metadata notifications of all connected brokers. */
  readonly metadataListeners = new Set<(change: MetadataChange) => void>()
  readonly #environment: ClientEnvironment
  readonly #settings: ResolvedClientSettings
  readonly #view: ClusterView
  readonly #login: ClientLogin | null
  readonly #entries = new Map<string, PoolEntry>()
  readonly #abort = new AbortController()

  constructor(environment: ClientEnvironment, settings: ResolvedClientSettings, view: ClusterView) {
    const { auth, connectTimeoutMs: timeoutMs } = settings
    this.#environment = environment
    this.#settings = settings
    this.#view = view
    this.#login = auth === null ? null : new ClientLogin(auth, { environment, timeoutMs })
  }

  /** Like the full client, it also finds a broker by its id, since a bootstrap address may differ from the advertised one. */
  connectedTo({ url, brokerId }: BrokerAddress): ReaderConnection | null {
    for (const [entryUrl, { connection, nodeId }] of this.#entries) {
      const isMatch = brokerId === null ? entryUrl === url : nodeId === brokerId
      if (isMatch && nodeId !== undefined && connection!.isOpen) return connection!
    }
    return null
  }

  /** Whether the last attempt to connect to this address failed. */
  isBackingOff({ url }: BrokerAddress): boolean {
    return this.#entries.get(url)?.hasFailed === true
  }

  /** Returns the connection to this broker. Concurrent calls share one attempt to connect. */
  async dial(address: BrokerAddress): Promise<ReaderConnection> {
    this.#checkOpen()
    const open = this.connectedTo(address)
    if (open !== null) return open
    const { url, brokerId } = address
    let entry = this.#entries.get(url)
    if (entry?.opening === undefined || entry.hasFailed || entry.connection?.isOpen === false) {
      entry = { lastNodeId: entry?.nodeId ?? entry?.lastNodeId }
      entry.opening = this.#open(url, entry)
      this.#entries.set(url, entry)
    }
    try {
      const connection = await entry.opening!
      if (brokerId === null || entry.nodeId === brokerId) return connection
      const detail = `${url} should be broker ${brokerId}, but node ${entry.nodeId} answered.`
      throw new VltavaError('CONNECTION_FAILED', detail)
    } catch (error) {
      const wasReached = [...this.#entries.values()].some(
        (one) => (one.nodeId ?? one.lastNodeId) === brokerId,
      )
      throw entry.lastNodeId === brokerId ? error : withAddressHint(error, address, wasReached)
    }
  }

  async close(): Promise<void> {
    this.#abort.abort()
    this.#login?.close()
    const connections = [...this.#entries.values()].flatMap(({ connection }) => connection ?? [])
    for (const connection of connections) connection.close()
    await Promise.all(connections.map(({ closed }) => closed))
  }

  async #open(url: string, entry: PoolEntry): Promise<ReaderConnection> {
    const { clock, transport } = this.#environment
    const { clientId, connectTimeoutMs: timeoutMs } = this.#settings
    try {
      const logIn = await this.#login?.prepare()
      const channel = await transport.connect(url, { timeoutMs, isPeer: false, signal: this.#abort.signal })
      const connection = new ReaderConnection(channel, clock, (change) => {
        for (const listener of this.metadataListeners) listener(change)
      })
      entry.connection = connection
      this.#checkOpen()
      // A node of another cluster refuses the hello because of the cluster id.
      const { clusterId } = this.#view
      const request = { software: CLIENT_SOFTWARE, clusterId, peer: null, logsIn: !!logIn, clientId }
      const { body: server } = await connection.request(hello, request, { timeoutMs })
      checkServerRelease(server, url, 'Upgrade the cluster.')
      if (!server.isBroker) {
        const detail = `Node ${server.nodeId} at ${url} is a controller only; give the addresses of brokers.`
        throw new VltavaError('CONNECTION_FAILED', detail)
      }
      await logIn?.(connection, () => timeoutMs)
      connection.remoteVersions = new Map(server.apiVersions.map(({ key, version }) => [key, version]))
      entry.nodeId = server.nodeId
      return connection
    } catch (thrown) {
      entry.hasFailed = true
      entry.connection?.close()
      // As in the full client, a broken handshake counts as a failure to connect, which is retriable.
      const { code, message } = toVltavaError(thrown)
      if (!['REQUEST_TIMED_OUT', 'CONNECTION_LOST', 'PROTOCOL_VIOLATION'].includes(code)) throw thrown
      throw new VltavaError('CONNECTION_FAILED', message, { cause: thrown })
    }
  }

  #checkOpen(): void {
    if (this.#abort.signal.aborted) throw closedError('reader')
  }
}
