// A fault-injecting TCP proxy between two nodes, or between the clients and a node.
import { connect, createServer, type Server, type Socket } from 'node:net'
import { ChaosPipe, dropSocket, type PipeConditions } from './chaos-pipe.ts'

const HOST = '127.0.0.1'
/**
 * How many new connections may queue during a network partition. Beyond that the oldest is reset; its client has retried by then.
 */
const QUEUED_SOCKETS_MAX = 64

/** The faults that a proxy applies. "Forward" means from the connecting side to the listening side. */
export interface LinkConditions {
  readonly holdsForward: boolean
  readonly holdsBackward: boolean
  readonly refuses: boolean
  readonly delayMs: number
  readonly bytesPerSecond: number | null
}

export const HEALTHY_LINK: LinkConditions = {
  holdsForward: false,
  holdsBackward: false,
  refuses: false,
  delayMs: 0,
  bytesPerSecond: null,
}

interface SocketPair {
  readonly inbound: Socket
  readonly outbound: Socket
}

interface ProxiedConnection extends SocketPair {
  readonly forward: ChaosPipe
  readonly backward: ChaosPipe
}

export class ChaosProxy {
  readonly port: number
  readonly #server: Server
  readonly #targetPort: number
  readonly #queuedSockets = new Set<Socket>()
  readonly #dialling = new Set<SocketPair>()
  readonly #established = new Set<ProxiedConnection>()
  #conditions = HEALTHY_LINK
  /** How many more bytes are forwarded before a connection is broken; null if no break is pending. */
  #bytesToBreak: number | null = null

  private constructor(server: Server, ports: { readonly own: number; readonly target: number }) {
    this.#server = server
    this.port = ports.own
    this.#targetPort = ports.target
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
        else resolve(new ChaosProxy(server, { own: address.port, target: targetPort }))
      })
    })
  }

  get conditions(): LinkConditions {
    return this.#conditions
  }

  get establishedCount(): number {
    return this.#established.size
  }

  /** The number of new connections that are queued until the network partition ends. */
  get waitingCount(): number {
    return this.#queuedSockets.size
  }

  setConditions(conditions: LinkConditions): void {
    this.#conditions = conditions
    for (const { forward, backward } of this.#established) {
      forward.setConditions(this.#pipeConditions(conditions.holdsForward))
      backward.setConditions(this.#pipeConditions(conditions.holdsBackward))
    }
    if (this.#isCut()) return
    for (const socket of this.#queuedSockets) this.#dial(socket)
    this.#queuedSockets.clear()
  }

  /** Resets all connections, including queued ones, and returns how many there were. */
  reset(): number {
    const count = this.#established.size + this.#dialling.size + this.#queuedSockets.size
    for (const { inbound, outbound } of this.#established) {
      dropSocket(inbound)
      dropSocket(outbound)
    }
    for (const { inbound, outbound } of this.#dialling) {
      dropSocket(inbound)
      // Destroy the socket instead of resetting it, because Node defers a TCP reset until the socket has connected.
      outbound.destroy()
    }
    for (const socket of this.#queuedSockets) dropSocket(socket)
    this.#established.clear()
    this.#dialling.clear()
    this.#queuedSockets.clear()
    return count
  }

  /** After this many more bytes in either direction, breaks the connection that carries the next byte. */
  breakAfter(bytes: number): void {
    this.#bytesToBreak = bytes
  }

  cancelBreak(): void {
    this.#bytesToBreak = null
  }

  async close(): Promise<void> {
    const closed = new Promise((resolve) => this.#server.close(resolve))
    this.reset()
    await closed
  }

  #isCut(): boolean {
    return this.#conditions.holdsForward || this.#conditions.holdsBackward
  }

  #accept(inbound: Socket): void {
    // Ignore socket errors until the proxy starts forwarding this connection.
    inbound.on('error', () => {})
    if (this.#conditions.refuses) dropSocket(inbound)
    else if (!this.#isCut()) this.#dial(inbound)
    else {
      // A TCP handshake needs both directions, so queue the connection while either is blocked.
      this.#queuedSockets.add(inbound)
      inbound.once('close', () => this.#queuedSockets.delete(inbound))
      if (this.#queuedSockets.size > QUEUED_SOCKETS_MAX) dropSocket([...this.#queuedSockets][0]!)
    }
  }

  #dial(inbound: Socket): void {
    const outbound = connect({
      port: this.#targetPort,
      host: HOST,
      allowHalfOpen: true,
      noDelay: true,
    })
    const pair = { inbound, outbound }
    this.#dialling.add(pair)
    const refused = (): void => {
      this.#dialling.delete(pair)
      dropSocket(inbound)
    }
    outbound.once('error', refused)
    outbound.once('connect', () => {
      this.#dialling.delete(pair)
      outbound.off('error', refused)
      this.#startForwarding(pair)
    })
  }

  #startForwarding({ inbound, outbound }: SocketPair): void {
    const passable = (bytes: number): number => this.#bytesBeforeBreak(bytes)
    const { holdsForward, holdsBackward } = this.#conditions
    const joined: ProxiedConnection = {
      inbound,
      outbound,
      forward: new ChaosPipe({
        from: inbound,
        to: outbound,
        conditions: this.#pipeConditions(holdsForward),
        forwardableBytes: passable,
      }),
      backward: new ChaosPipe({
        from: outbound,
        to: inbound,
        conditions: this.#pipeConditions(holdsBackward),
        forwardableBytes: passable,
      }),
    }
    this.#established.add(joined)
    const closed = (): void => {
      if (inbound.destroyed && outbound.destroyed) this.#established.delete(joined)
    }
    inbound.once('close', closed)
    outbound.once('close', closed)
  }

  #pipeConditions(isHeld: boolean): PipeConditions {
    const { delayMs, bytesPerSecond } = this.#conditions
    return { isHeld, delayMs, bytesPerSecond }
  }

  #bytesBeforeBreak(bytes: number): number {
    if (this.#bytesToBreak === null) return bytes
    const passed = Math.min(bytes, this.#bytesToBreak)
    this.#bytesToBreak = passed < bytes ? null : this.#bytesToBreak - passed
    return passed
  }
}
