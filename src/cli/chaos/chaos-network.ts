// The network of `vltava chaos`, which injects faults into a local cluster. All traffic passes through TCP proxies that can block, slow or
// break it: one for each ordered pair of nodes, and one between the clients and each node.

import { connect, createServer, type Server, type Socket } from 'node:net'

export type Endpoint = number | 'clients'

export interface TrafficDirection {
  readonly from: Endpoint
  readonly to: Endpoint
}

/** Who connects to whom: `from` (a node or the clients) opens TCP connections to the node `to`. */
export interface TcpConnectDirection extends TrafficDirection {
  readonly to: number
}

/** Pairs of endpoints with high latency and low bandwidth in both directions. */
export interface SlowLinks extends LinkSpeed {
  readonly between: readonly TrafficDirection[]
}

/** A network fault. Several can be active at once, and their effects add up. */
export interface NetworkFault {
  /** No bytes get through in these directions. */
  readonly cut?: readonly TrafficDirection[]
  /** New connections in these directions are refused with a TCP reset. */
  readonly refuse?: readonly TcpConnectDirection[]
  readonly slow?: SlowLinks
}

interface ProxiedRoute extends TcpConnectDirection {
  readonly proxy: ChaosProxy
}

export class ChaosNetwork {
  readonly #proxiedRoutes: readonly ProxiedRoute[]
  readonly #faults = new Set<NetworkFault>()

  private constructor(proxiedRoutes: readonly ProxiedRoute[]) {
    this.#proxiedRoutes = proxiedRoutes
  }

  static async open(nodes: readonly { readonly id: number; readonly port: number }[]): Promise<ChaosNetwork> {
    const endpoints: readonly Endpoint[] = ['clients', ...nodes.map(({ id }) => id)]
    const directions = nodes.flatMap(({ id, port }) =>
      endpoints.filter((source) => source !== id).map((source) => ({ from: source, to: id, port })),
    )
    const routes: ProxiedRoute[] = []
    try {
      for (const { from, to, port } of directions) {
        routes.push({ from, to, proxy: await ChaosProxy.open(port) })
      }
    } catch (error) {
      await Promise.all(routes.map(({ proxy }) => proxy.close()))
      throw error
    }
    return new ChaosNetwork(routes)
  }

  port(source: Endpoint, target: number): number {
    return this.#findProxiedRoute(source, target).proxy.port
  }

  /** Applies a fault until the returned function or `heal` is called. */
  applyFault(fault: NetworkFault): () => void {
    this.#faults.add(fault)
    this.#applyFaultsToProxies()
    return () => {
      if (this.#faults.delete(fault)) this.#applyFaultsToProxies()
    }
  }

  /** Breaks connections: all at once if `afterBytes` is null, otherwise one per direction after that many more bytes. */
  reset(directions: readonly TcpConnectDirection[], afterBytes: number | null): void {
    const proxies = directions.map(({ from, to }) => this.#findProxiedRoute(from, to).proxy)
    for (const proxy of proxies) {
      if (afterBytes === null) proxy.resetConnections()
      else proxy.disconnectAfterBytes(afterBytes)
    }
  }

  heal(): void {
    this.#faults.clear()
    for (const { proxy } of this.#proxiedRoutes) proxy.cancelPendingDisconnect()
    this.#applyFaultsToProxies()
  }

  async close(): Promise<void> {
    await Promise.all(this.#proxiedRoutes.map(({ proxy }) => proxy.close()))
  }

  #findProxiedRoute(source: Endpoint, target: number): ProxiedRoute {
    const route = this.#proxiedRoutes.find(
      (candidate) => candidate.from === source && candidate.to === target,
    )
    if (route === undefined) throw new Error(`there is no link from ${source} to ${target}`)
    return route
  }

  #applyFaultsToProxies(): void {
    const faults = [...this.#faults]
    for (const { from, to, proxy } of this.#proxiedRoutes) {
      const conditions = networkConditionsFor({ from, to }, faults)
      if (!sameConditions(conditions, proxy.conditions)) proxy.setConditions(conditions)
    }
  }
}

/** Combines the faults on one network link: any fault can block it, delays add up, and the lowest bandwidth wins. */
export function networkConditionsFor(
  link: TrafficDirection,
  faults: readonly NetworkFault[],
): NetworkConditions {
  const back = { from: link.to, to: link.from }
  let { blocksClientToServer, blocksServerToClient, refusesConnections, delayMs, bytesPerSecond } =
    HEALTHY_NETWORK
  for (const { cut = [], refuse = [], slow } of faults) {
    blocksClientToServer ||= includesDirection(cut, link)
    blocksServerToClient ||= includesDirection(cut, back)
    refusesConnections ||= includesDirection(refuse, link)
    if (
      slow === undefined ||
      !(includesDirection(slow.between, link) || includesDirection(slow.between, back))
    )
      continue
    delayMs += slow.delayMs
    const narrowest = Math.min(bytesPerSecond ?? Infinity, slow.bytesPerSecond ?? Infinity)
    bytesPerSecond = Number.isFinite(narrowest) ? narrowest : null
  }
  return { blocksClientToServer, blocksServerToClient, refusesConnections, delayMs, bytesPerSecond }
}

function includesDirection(directions: readonly TrafficDirection[], wanted: TrafficDirection): boolean {
  return directions.some(({ from, to }) => from === wanted.from && to === wanted.to)
}

function sameConditions(a: NetworkConditions, b: NetworkConditions): boolean {
  return (Object.keys(a) as (keyof NetworkConditions)[]).every((name) => a[name] === b[name])
}

const HOST = '127.0.0.1'
/** New connections queued during a network partition. Beyond this the oldest is reset; its client has retried by then. */
const QUEUED_SOCKETS_MAX = 64

/** The faults that a proxy applies. The "client" is the side that opened the connection, which may be a node. */
interface NetworkConditions extends LinkSpeed {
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

/** A fault-injecting TCP proxy between two nodes, or between the clients and a node. */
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
    const pipe = (from: Socket, to: Socket, isPartitioned: boolean): ChaosPipe =>
      new ChaosPipe(from, to, this.#pipeConditions(isPartitioned), (bytes) =>
        this.#takeForwardableBytes(bytes),
      )
    const connection: ProxiedConnection = {
      inbound,
      outbound,
      clientToServer: pipe(inbound, outbound, this.#conditions.blocksClientToServer),
      serverToClient: pipe(outbound, inbound, this.#conditions.blocksServerToClient),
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

/** With this many bytes queued, stop reading from the sender, so that it feels backpressure as on a slow network. */
const QUEUE_MAX_BYTES = 256 * 1024
/** Under a bandwidth limit, each write forwards this many milliseconds' worth of bytes, to avoid bursts. */
const THROTTLED_CHUNK_DURATION_MS = 20

interface LinkSpeed {
  readonly delayMs: number
  readonly bytesPerSecond: number | null
}

interface PipeConditions extends LinkSpeed {
  /** Simulates a network partition: data and the connection's close are held back until this is false again. */
  readonly isPartitioned: boolean
}

type QueuedEvent =
  | { readonly kind: 'bytes'; readonly bytes: Uint8Array; readonly arrivedMs: number }
  | { readonly kind: 'end' | 'reset'; readonly arrivedMs: number }

/** One direction of a proxied connection. It can delay, throttle or temporarily block the bytes. */
class ChaosPipe {
  readonly #from: Socket
  readonly #to: Socket
  /** Returns how many of the next bytes may be forwarded. If fewer than all, the connection is closed after them. */
  readonly #forwardableBytes: (bytes: number) => number
  readonly #queue: QueuedEvent[] = []
  #conditions: PipeConditions
  #queuedBytes = 0
  #isAwaitingDrain = false
  #isReceiverClosed = false
  /** Under a bandwidth limit, the time at which the previous chunk counts as fully transmitted. */
  #transmittingUntilMs = 0
  #timer: NodeJS.Timeout | null = null

  constructor(
    from: Socket,
    to: Socket,
    conditions: PipeConditions,
    forwardableBytes: (bytes: number) => number,
  ) {
    this.#from = from
    this.#to = to
    this.#forwardableBytes = forwardableBytes
    this.#conditions = conditions
    from.on('data', (bytes: Uint8Array) => this.#add({ kind: 'bytes', bytes, arrivedMs: performance.now() }))
    from.on('end', () => this.#add({ kind: 'end', arrivedMs: performance.now() }))
    from.on('error', () => this.#add({ kind: 'reset', arrivedMs: performance.now() }))
    to.on('drain', () => {
      this.#isAwaitingDrain = false
      this.#forwardDueEvents()
    })
    to.on('close', () => this.#onReceiverClosed())
    this.#updateBackpressure()
  }

  setConditions(conditions: PipeConditions): void {
    this.#conditions = conditions
    this.#updateBackpressure()
    this.#forwardDueEvents()
  }

  #add(item: QueuedEvent): void {
    if (this.#isReceiverClosed) return
    this.#queue.push(item)
    if (item.kind === 'bytes') this.#queuedBytes += item.bytes.length
    this.#updateBackpressure()
    this.#forwardDueEvents()
  }

  /** Pausing the socket fills the kernel's buffers and hides its close, just like a real network partition. */
  #updateBackpressure(): void {
    if (this.#conditions.isPartitioned || this.#queuedBytes >= QUEUE_MAX_BYTES) this.#from.pause()
    else this.#from.resume()
  }

  #forwardDueEvents(): void {
    if (this.#timer !== null) clearTimeout(this.#timer)
    this.#timer = null
    for (let item = this.#queue[0]; item !== undefined; item = this.#queue[0]) {
      if (this.#conditions.isPartitioned || this.#isAwaitingDrain) return
      const dueMs = Math.max(item.arrivedMs + this.#conditions.delayMs, this.#transmittingUntilMs)
      const waitMs = dueMs - performance.now()
      if (waitMs > 0) {
        this.#timer = setTimeout(() => this.#forwardDueEvents(), Math.ceil(waitMs))
        return
      }
      this.#queue.shift()
      if (item.kind === 'bytes') this.#forwardBytes(item)
      else if (item.kind === 'end') this.#to.end()
      else dropSocket(this.#to)
    }
  }

  #forwardBytes({ bytes, arrivedMs }: Extract<QueuedEvent, { kind: 'bytes' }>): void {
    const { bytesPerSecond } = this.#conditions
    let piece = bytes
    if (bytesPerSecond !== null) {
      piece = bytes.subarray(
        0,
        Math.max(1, Math.floor((bytesPerSecond * THROTTLED_CHUNK_DURATION_MS) / 1_000)),
      )
      this.#transmittingUntilMs = performance.now() + (piece.length / bytesPerSecond) * 1_000
      if (piece.length < bytes.length) {
        this.#queue.unshift({ kind: 'bytes', bytes: bytes.subarray(piece.length), arrivedMs })
      }
    }
    this.#queuedBytes -= piece.length
    const passed = this.#forwardableBytes(piece.length)
    // Close with a FIN, because a reset could discard the preceding bytes at the receiver.
    if (passed < piece.length) {
      this.#to.end(piece.subarray(0, passed), () => dropSocket(this.#from))
      return
    }
    this.#isAwaitingDrain = !this.#to.write(piece)
    this.#updateBackpressure()
  }

  /** Discards the queued data once the receiver has closed. The ChaosPipe of the opposite direction notifies the sender. */
  #onReceiverClosed(): void {
    if (this.#timer !== null) clearTimeout(this.#timer)
    this.#timer = null
    this.#isReceiverClosed = true
    this.#queue.length = 0
    this.#queuedBytes = 0
    this.#updateBackpressure()
  }
}

/** Resets a connection, or closes one that is ending: libuv refuses that reset, and the socket would keep Node running. */
export function dropSocket(socket: Socket): void {
  if (socket.writableEnded) socket.destroy()
  else socket.resetAndDestroy()
}
