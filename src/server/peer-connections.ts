import type { Connection } from '../io/net/connection.ts'
import { PeerFailureLog } from '../io/net/handshake.ts'
import type { HistoryGate } from '../io/net/history-gate.ts'
import { openConnection } from '../io/net/open-connection.ts'
import { Relays } from '../io/net/relays.ts'
import type { Router } from '../io/net/router.ts'
import { StuckConnectionReplacer } from '../io/net/stuck-connection-replacer.ts'
import type { Channel, Transport } from '../io/net/transport.ts'
import { VltavaError } from '../model/errors.ts'
import type { ClusterId, NodeId } from '../model/ids.ts'
import type { Environment } from './node-environment.ts'

type Dial = (signal: AbortSignal) => Promise<Connection>

interface PeerConnectionsOptions {
  readonly environment: Environment
  readonly router: Router
  readonly nodeId: NodeId
  readonly incarnationId: string
  readonly secret: Uint8Array
  readonly connectTimeoutMs: number
  readonly software: string
  readonly clusterId: () => ClusterId | null
  /** Compares forced recoveries in the handshake, so that nodes with different histories of the metadata do not connect. */
  readonly history?: HistoryGate
  /** An in-memory transport through which a combined node reaches its own controller. */
  readonly loopback: { readonly transport: Transport; readonly url: string }
  readonly configuredUrl: (nodeId: NodeId) => string | null
}

/** Keeps one shared, authenticated connection to each other node, opened on first use. Also relays connections between nodes. */
export class PeerConnections {
  readonly #options: PeerConnectionsOptions
  readonly #connections = new Map<NodeId, Connection>()
  readonly #pendingDials = new Map<NodeId, Promise<Connection>>()
  readonly #dialFailureLog: PeerFailureLog
  /** Aborted on close to cancel pending connection attempts, whose timers would keep the process alive. */
  readonly #closeAbortController = new AbortController()
  readonly #stuckConnectionReplacer: StuckConnectionReplacer
  /** Tunnels a connection through a third node, for a node that cannot reach its peer directly. */
  readonly #relays: Relays
  readonly #urlByConnection = new WeakMap<Connection, string>()

  constructor(options: PeerConnectionsOptions) {
    this.#options = options
    this.#dialFailureLog = new PeerFailureLog(options.environment.log)
    this.#stuckConnectionReplacer = new StuckConnectionReplacer(options.environment)
    const { environment, router } = options
    this.#relays = new Relays({
      clock: environment.clock,
      router,
      dial: (nodeId) => this.#dialForRelay(nodeId),
    })
  }

  /**
   * Returns the shared connection to the node, and opens it if needed. `url` is the advertised address, used if none is configured. Rejects
   * with CONNECTION_FAILED or a handshake error.
   */
  connect(nodeId: NodeId, url: string | null = null): Promise<Connection> {
    if (this.#closeAbortController.signal.aborted)
      return Promise.reject(new VltavaError('SHUTTING_DOWN', 'The node is stopping.'))
    const open = this.#connections.get(nodeId)
    if (open?.isOpen === true) return Promise.resolve(open)
    let dialling = this.#pendingDials.get(nodeId)
    if (dialling === undefined) {
      const dial: Dial = (signal) => this.#dial(nodeId, url, signal)
      dialling = dial(this.#closeAbortController.signal)
        .then((connection) => this.#register(nodeId, connection, dial))
        .finally(() => this.#pendingDials.delete(nodeId))
      this.#pendingDials.set(nodeId, dialling)
    }
    return dialling
  }

  /** Opens a connection that is relayed through another, already connected node. It is not shared; the caller closes it. */
  async connectVia(nodeId: NodeId, viaNodeId: NodeId): Promise<Connection> {
    const carrier = this.#connections.get(viaNodeId)
    if (carrier === undefined || [nodeId, viaNodeId].includes(this.#options.nodeId))
      throw new VltavaError('CONNECTION_FAILED', `Node ${viaNodeId} cannot relay to node ${nodeId}.`)
    const transport = this.#relays.transportTo(nodeId, carrier)
    const url = `node ${nodeId} through node ${viaNodeId}`
    return await this.#handshake(nodeId, transport, url, this.#closeAbortController.signal)
  }

  close(): void {
    this.#closeAbortController.abort()
    this.#relays.close()
    this.#stuckConnectionReplacer.stop()
    for (const connection of this.#connections.values()) connection.close('SHUTTING_DOWN')
    this.#connections.clear()
  }

  async #dial(nodeId: NodeId, advertisedUrl: string | null, signal: AbortSignal): Promise<Connection> {
    const { environment, nodeId: ownId, loopback } = this.#options
    const isSelf = nodeId === ownId
    // Prefer the configured address: the advertised one may suit only clients (a proxy, another network).
    const url = isSelf ? loopback.url : (this.#options.configuredUrl(nodeId) ?? advertisedUrl)
    if (url === null)
      throw new VltavaError('CONNECTION_FAILED', `The address of node ${nodeId} is not known yet.`)
    const transport = isSelf ? loopback.transport : environment.transport
    const connection = await this.#handshake(nodeId, transport, url, signal).catch((error: unknown) => {
      this.#dialFailureLog.onHandshakeFailed(nodeId, error, { peerId: nodeId, url })
      throw error
    })
    this.#dialFailureLog.onHandshakeSucceeded(nodeId)
    if (!isSelf) this.#urlByConnection.set(connection, url)
    return connection
  }

  async #handshake(
    expectedNodeId: NodeId,
    transport: Transport,
    url: string,
    signal: AbortSignal,
  ): Promise<Connection> {
    const { environment, router, nodeId, incarnationId, secret, software, history } = this.#options
    const { clock, random, log, mac } = environment
    const { connection } = await openConnection({
      transport,
      url,
      signal,
      router,
      clock,
      log,
      software,
      clusterId: this.#options.clusterId(),
      asPeer: { nodeId, incarnationId, expectedNodeId, secret, mac, random, history },
      timeoutMs: this.#options.connectTimeoutMs,
    })
    return connection
  }

  /**
   * Opens the second leg of a connection that this node relays. It dials only the addresses of authenticated cluster nodes, so a caller
   * cannot use this node as an open proxy.
   */
  async #dialForRelay(nodeId: NodeId): Promise<Channel> {
    const open = this.#connections.get(nodeId)
    const url = open === undefined ? undefined : this.#urlByConnection.get(open)
    if (open === undefined || url === undefined)
      throw new VltavaError(
        'CONNECTION_FAILED',
        `Node ${this.#options.nodeId} has no link to node ${nodeId}.`,
      )
    const { signal } = this.#closeAbortController
    return await this.#options.environment.transport.connect(url, {
      timeoutMs: this.#options.connectTimeoutMs,
      isPeer: true,
      signal,
    })
  }

  #register(nodeId: NodeId, connection: Connection, dial: Dial): Connection {
    if (this.#closeAbortController.signal.aborted) {
      connection.close('SHUTTING_DOWN')
      throw new VltavaError('SHUTTING_DOWN', 'The node is stopping.')
    }
    this.#connections.set(nodeId, connection)
    connection.onClose(() => {
      if (this.#connections.get(nodeId) === connection) this.#connections.delete(nodeId)
    })
    const onReplaced = (successor: Connection): void => void this.#register(nodeId, successor, dial)
    this.#stuckConnectionReplacer.add({ connection, dial, onReplaced })
    return connection
  }
}
