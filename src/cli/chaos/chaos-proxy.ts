// A fault-injecting TCP proxy between two nodes, or between the clients and a node.
import { connect, createServer, type Server, type Socket } from 'node:net'
import { ChaosPipe, dropSocket, type LinkSpeed, type PipeConditions } from './chaos-pipe.ts'

const HOST = '127.0.0.1'
/** New connections queued during a network partition. Beyond this the oldest is reset; its client has retried by then. */
const QUEUED_SOCKETS_MAX = 64

/** The faults that a proxy applies. The "client" is the side that opened the connection, which may be a node. */
export interface NetworkConditions extends LinkSpeed {
  readonly blocksClientToServer: boolean
  readonly blocksServerToClient: boolean
  readonly refusesConnections: boolean
}

export const HEALTHY_NETWORK: NetworkConditions = {
  blocksClientToServer: false,
  blocksServerToClient: false,
  refusesConnections: false,
  delayMs: 0,
  bytesPerSecond: null,
}

interface SocketPair {
  readonly inbound: Socket
  readonly outbound: Socket
}

interface ProxiedConnection extends SocketPair {
  readonly clientToServer: ChaosPipe
  readonly serverToClient: ChaosPipe
}

export class ChaosProxy {
  readonly port: number
  readonly #server: Server
  readonly #targetPort: number
  readonly #queuedSockets = new Set<Socket>()
  readonly #connectingSocketPairs = new Set<SocketPair>()
  readonly #establishedConnections = new Set<ProxiedConnection>()
  #conditions = HEALTHY_NETWORK
  /** How many more bytes are forwarded before a connection is broken; null if no break is pending. */
  #bytesUntilDisconnect: number | null = null

  private constructor(server: Server, port: number, targetPort: number) {
    this.#server = server
    this.port = port
    this.#targetPort = targetPort
    server.on('connection', (socket) => this.#accept(socket))
  }

  static open(targetPort: number): Promise<ChaosProxy> {
    // Half-open connections are allowed, because one side may end while the other still sends.
    const server = createServer({ allowHalfOpen: true, pauseOnConnect: true, noDelay: true })
    return new Promise((resolve, reject) => {
      server.once('error', reject)
      server.listen(0, HOST, () => {
        const address = server.address()
        if (address === null || typeof address === 'string') reject(new Error('no port'))
        else resolve(new ChaosProxy(server, address.port, targetPort))
      })
    })
  }

  get conditions(): NetworkConditions {
    return this.#conditions
  }

  get establishedConnectionCount(): number {
    return this.#establishedConnections.size
  }

  get queuedConnectionCount(): number {
    return this.#queuedSockets.size
  }

  setConditions(conditions: NetworkConditions): void {
    this.#conditions = conditions
    for (const { clientToServer, serverToClient } of this.#establishedConnections) {
      clientToServer.setConditions(this.#pipeConditions(conditions.blocksClientToServer))
      serverToClient.setConditions(this.#pipeConditions(conditions.blocksServerToClient))
    }
    if (this.#isPartitioned()) return
    for (const socket of this.#queuedSockets) this.#dial(socket)
    this.#queuedSockets.clear()
  }

  /** Resets all connections, including queued ones, and returns how many there were. */
  resetConnections(): number {
    const count =
      this.#establishedConnections.size + this.#connectingSocketPairs.size + this.#queuedSockets.size
    for (const { inbound, outbound } of this.#establishedConnections) {
      dropSocket(inbound)
      dropSocket(outbound)
    }
    for (const { inbound, outbound } of this.#connectingSocketPairs) {
      dropSocket(inbound)
      // Destroy the socket instead of resetting it, because Node defers a TCP reset until the socket has connected.
      outbound.destroy()
    }
    for (const socket of this.#queuedSockets) dropSocket(socket)
    this.#establishedConnections.clear()
    this.#connectingSocketPairs.clear()
    this.#queuedSockets.clear()
    return count
  }

  /** After this many more bytes in either direction, breaks the connection that carries the next byte. */
  disconnectAfterBytes(bytes: number): void {
    this.#bytesUntilDisconnect = bytes
  }

  cancelPendingDisconnect(): void {
    this.#bytesUntilDisconnect = null
  }

  async close(): Promise<void> {
    const closed = new Promise((resolve) => this.#server.close(resolve))
    this.resetConnections()
    await closed
  }

  #isPartitioned(): boolean {
    return this.#conditions.blocksClientToServer || this.#conditions.blocksServerToClient
  }

  #accept(inbound: Socket): void {
    // Ignore socket errors until the proxy starts forwarding this connection.
    inbound.on('error', () => {})
    if (this.#conditions.refusesConnections) dropSocket(inbound)
    else if (!this.#isPartitioned()) this.#dial(inbound)
    else {
      // A TCP handshake needs both directions, so queue the connection while either is blocked.
      this.#queuedSockets.add(inbound)
      inbound.once('close', () => this.#queuedSockets.delete(inbound))
      if (this.#queuedSockets.size > QUEUED_SOCKETS_MAX) dropSocket([...this.#queuedSockets][0]!)
    }
  }

  #dial(inbound: Socket): void {
    const outbound = connect({ port: this.#targetPort, host: HOST, allowHalfOpen: true, noDelay: true })
    const pair = { inbound, outbound }
    this.#connectingSocketPairs.add(pair)
    const refused = (): void => {
      this.#connectingSocketPairs.delete(pair)
      dropSocket(inbound)
    }
    outbound.once('error', refused)
    outbound.once('connect', () => {
      this.#connectingSocketPairs.delete(pair)
      outbound.off('error', refused)
      this.#startForwarding(pair)
    })
  }

  #startForwarding({ inbound, outbound }: SocketPair): void {
    const forwardableBytes = (bytes: number): number => this.#takeForwardableBytes(bytes)
    const { blocksClientToServer, blocksServerToClient } = this.#conditions
    const connection: ProxiedConnection = {
      inbound,
      outbound,
      clientToServer: new ChaosPipe({
        from: inbound,
        to: outbound,
        conditions: this.#pipeConditions(blocksClientToServer),
        forwardableBytes,
      }),
      serverToClient: new ChaosPipe({
        from: outbound,
        to: inbound,
        conditions: this.#pipeConditions(blocksServerToClient),
        forwardableBytes,
      }),
    }
    this.#establishedConnections.add(connection)
    const closed = (): void => {
      if (inbound.destroyed && outbound.destroyed) this.#establishedConnections.delete(connection)
    }
    inbound.once('close', closed)
    outbound.once('close', closed)
  }

  #pipeConditions(isPartitioned: boolean): PipeConditions {
    const { delayMs, bytesPerSecond } = this.#conditions
    return { isPartitioned, delayMs, bytesPerSecond }
  }

  #takeForwardableBytes(bytes: number): number {
    if (this.#bytesUntilDisconnect === null) return bytes
    const passed = Math.min(bytes, this.#bytesUntilDisconnect)
    this.#bytesUntilDisconnect = passed < bytes ? null : this.#bytesUntilDisconnect - passed
    return passed
  }
}
