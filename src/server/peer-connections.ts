// A node's outgoing connections to the other nodes, which its broker and its controller share. The connection to the node itself runs in
// memory. One that is stuck is replaced by a new dial (io/net/stuck-connection-replacer.ts).
import type { Connection } from '../io/net/connection.ts'
import { PeerFailureLog } from '../io/net/handshake.ts'
import type { HistoryGate } from '../io/net/history-gate.ts'
import { openConnection } from '../io/net/open-connection.ts'
import { Relays } from '../io/net/relays.ts'
import type { Router } from '../io/net/router.ts'
import { StuckConnectionReplacer } from '../io/net/stuck-connection-replacer.ts'
import type { Channel, Transport } from '../io/net/transport.ts'
import { VltavaError } from '../model/errors.ts'
import type { NodeId } from '../model/ids.ts'
import type { NodeAddress } from '../model/recovery.ts'
import { LOOPBACK_URL, type NodeContext } from './node-context.ts'

type Dial = (signal: AbortSignal) => Promise<Connection>

/** Keeps one shared, authenticated connection to each other node, opened on first use. Also relays connections between nodes. */
export class PeerConnections {
  readonly #context: NodeContext
  readonly #router: Router
  readonly #configuredAddresses: readonly NodeAddress[]
  readonly #history: HistoryGate | undefined
  readonly #connections = new Map<NodeId, Connection>()
  readonly #pendingDials = new Map<NodeId, Promise<Connection>>()
  readonly #dialFailureLog: PeerFailureLog
  /** Aborted on close to cancel pending connection attempts, whose timers would keep the process alive. */
  readonly #closeAbortController = new AbortController()
  readonly #stuckConnectionReplacer: StuckConnectionReplacer
  /** Tunnels a connection through a third node, for a node that cannot reach its peer directly. */
  readonly #relays: Relays
  readonly #urlByConnection = new WeakMap<Connection, string>()

  /** @param history compares forced recoveries in the handshake, so that nodes with different histories of the metadata do not connect */
  constructor(
    context: NodeContext,
    router: Router,
    configuredAddresses: readonly NodeAddress[],
    history?: HistoryGate,
  ) {
    const { environment } = context
    this.#context = context
    this.#router = router
    this.#configuredAddresses = configuredAddresses
    this.#history = history
    this.#dialFailureLog = new PeerFailureLog(environment.log)
    this.#stuckConnectionReplacer = new StuckConnectionReplacer(environment)
    this.#relays = new Relays(environment.clock, router, (nodeId) => this.#dialForRelay(nodeId))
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
    if (carrier === undefined || [nodeId, viaNodeId].includes(this.#context.nodeId))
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
    const { environment, nodeId: ownId, loopback } = this.#context
    const isSelf = nodeId === ownId
    // Prefer the configured address: the advertised one may suit only clients (a proxy, another network).
    const configured = this.#configuredAddresses.find((address) => address.nodeId === nodeId)
    const url = isSelf ? LOOPBACK_URL : (configured?.url ?? advertisedUrl)
    if (url === null)
      throw new VltavaError('CONNECTION_FAILED', `The address of node ${nodeId} is not known yet.`)
    const transport = isSelf ? loopback : environment.transport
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
    const { environment, directory, nodeId, incarnationId, secret, software } = this.#context
    const { clock, random, log, mac } = environment
    const { connection } = await openConnection({
      transport,
      url,
      signal,
      router: this.#router,
      clock,
      log,
      software,
      clusterId: directory.clusterId,
      asPeer: { nodeId, incarnationId, expectedNodeId, secret, mac, random, history: this.#history },
      timeoutMs: this.#context.connectTimeoutMs,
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
        `Node ${this.#context.nodeId} has no link to node ${nodeId}.`,
      )
    const { signal } = this.#closeAbortController
    return await this.#context.environment.transport.connect(url, {
      timeoutMs: this.#context.connectTimeoutMs,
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
