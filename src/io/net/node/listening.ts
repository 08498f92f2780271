// What a node's listeners have in common: their *capacity*, the limits on connections and memory that several of them can share, and the
// binding of a port.
import type { AddressInfo, Server, Socket } from 'node:net'
import type { Clock } from '../../../base/clock.ts'
import { type Log, RateLimitedLog } from '../../../base/log.ts'
import { VltavaError } from '../../../model/errors.ts'
import { CONNECTIONS_MAX } from '../../../model/limits.ts'
import { MEMORY_BYTES_PER_ITEM, type MemoryUse } from '../../../model/memory-budgets.ts'
import type { HostPort } from '../server-address.ts'
import { ReceiveBufferPool } from './receive-buffer-pool.ts'
import { RequestMemoryPool } from './request-memory-pool.ts'

export interface ListenerSettings {
  readonly clock: Clock
  readonly log: Log
  /** Maximum open sockets, including HTTP ones; further connections are dropped. Default CONNECTIONS_MAX. */
  readonly connectionsMax?: number
  /** Connection slots reserved for other nodes of the cluster. Default 0. */
  readonly peerConnectionsMin?: number
  /** Maximum request bytes in memory; beyond it clients are paused. Default: no limit. */
  readonly requestsMaxBytes?: number
  /** Maximum unsent response bytes, excluding record batches; beyond it connections are closed. Default: no limit. */
  readonly outputBuffersMaxBytes?: number
  /** Maximum bytes of spare receive buffers. Default 0: none is reused. */
  readonly receiveBuffersMaxBytes?: number
  /** How long a client has to send an HTTP request. Default HTTP_REQUEST_TIMEOUT_MS. Node times it, not `clock`. */
  readonly httpRequestTimeoutMs?: number
  /** Connection and memory limits shared by several listeners; overrides the individual limit settings. */
  readonly capacity?: ListenerCapacity
}

export interface ListenerCapacity {
  readonly connectionsMax: number
  readonly slots: ConnectionSlots
  readonly memoryPool: RequestMemoryPool
  readonly outputBuffers: OutputBuffers
  readonly receiveBuffers: ReceiveBufferPool
}

export function resolveCapacity(settings: ListenerSettings): ListenerCapacity {
  if (settings.capacity !== undefined) return settings.capacity
  const { clock, connectionsMax = CONNECTIONS_MAX, peerConnectionsMin = 0 } = settings
  return {
    connectionsMax,
    slots: new ConnectionSlots(connectionsMax, peerConnectionsMin),
    memoryPool: new RequestMemoryPool(clock, settings.requestsMaxBytes ?? Number.POSITIVE_INFINITY),
    receiveBuffers: new ReceiveBufferPool(settings.receiveBuffersMaxBytes ?? 0),
    outputBuffers: new OutputBuffers(
      settings.outputBuffersMaxBytes ?? Number.POSITIVE_INFINITY,
      new RateLimitedLog(settings),
    ),
  }
}

/** Resolves to the bound port; rejects with INVALID_ARGUMENT if listening fails. */
export function listenOn(
  server: Server,
  { host, port, backlog }: HostPort & { readonly backlog?: number },
  log: Log,
): Promise<number> {
  return new Promise((resolve, reject) => {
    const onError = (error: Error): void => reject(listenError(error, { host, port }))
    server.once('error', onError)
    server.listen({ host, port, backlog }, () => {
      server.off('error', onError)
      server.on('error', (error) => log.error('listener-failed', { error }))
      resolve((server.address() as AddressInfo).port)
    })
  })
}

function listenError(error: Error, { host, port }: HostPort): VltavaError {
  const problem = LISTEN_ERROR_MESSAGES['code' in error ? String(error.code) : ''] ?? error.message
  return new VltavaError('INVALID_ARGUMENT', `port ${port} on ${host} ${problem}`, { cause: error })
}

const LISTEN_ERROR_MESSAGES: Readonly<Record<string, string>> = {
  EADDRINUSE: 'is in use; choose another one, or stop what listens there.',
  EACCES: 'is reserved by the system, or needs more privileges; choose another port, from 1024 on.',
  EADDRNOTAVAIL: 'cannot be listened on: the address is none of this machine.',
  ENOTFOUND: 'cannot be listened on: the host name is not known.',
}

/**
 * Limits the connections of a listener, and reserves part of the limit for peers, the other nodes of the cluster, so that idle clients
 * cannot lock them out. Only the handshake shows whether a socket is a peer's. So sockets with a pending handshake may use the reserve too;
 * when it runs out, the oldest of them is disconnected.
 */
class ConnectionSlots {
  readonly #connectionsMax: number
  readonly #reservedPeerSlots: number
  /** The sockets that have not completed a handshake, oldest first; includes plain HTTP sockets. */
  readonly #pendingHandshakes = new Set<Socket>()
  readonly #sockets = new Set<Socket>()
  #clientCount = 0

  constructor(connectionsMax: number, reservedPeerSlots: number) {
    this.#connectionsMax = connectionsMax
    this.#reservedPeerSlots = reservedPeerSlots
  }

  get memory(): MemoryUse {
    return {
      usedBytes: this.#clientCount * MEMORY_BYTES_PER_ITEM.connection,
      limitBytes: (this.#connectionsMax - this.#reservedPeerSlots) * MEMORY_BYTES_PER_ITEM.connection,
    }
  }

  add(socket: Socket): void {
    this.#sockets.add(socket)
    this.#pendingHandshakes.add(socket)
    socket.once('close', () => this.#remove(socket))
    // At the connection limit, evict the oldest socket without a handshake rather than the new one, which may be a peer.
    if (
      this.#reservedPeerSlots === 0 ||
      this.#sockets.size < this.#connectionsMax ||
      this.#pendingHandshakes.size === 1
    )
      return
    const [oldest] = this.#pendingHandshakes
    this.#remove(oldest!)
    oldest!.destroy()
  }

  #remove(socket: Socket): void {
    this.#sockets.delete(socket)
    this.#pendingHandshakes.delete(socket)
  }

  /** Called when a socket completes its handshake. Returns false at the limit of client connections. */
  admit(socket: Socket, caller: 'client' | 'peer'): boolean {
    if (caller === 'client') {
      if (this.#clientCount >= this.#connectionsMax - this.#reservedPeerSlots) return false
      this.#clientCount++
      socket.once('close', () => this.#clientCount--)
    }
    this.#pendingHandshakes.delete(socket)
    return true
  }
}

/** Approximate size of the objects that Node allocates per queued write. */
const WRITE_OVERHEAD_BYTES = 256
/** On overflow, connections are closed until usage falls to this fraction of the limit, to keep such checks rare. */
const SHRINK_TARGET_FRACTION = 0.75
/** One response counts as at most this fraction of the limit; otherwise a very large one could never be sent. */
const RESPONSE_FRACTION_MAX = 0.5

export interface SendingSocket {
  readonly writableLength: number
  readonly destroyed: boolean
  readonly remoteAddress?: string | undefined
  uncork(): void
  destroy(): void
  once(event: 'close', listener: () => void): unknown
}

interface UnsentBytes {
  /** Unsent bytes that count against the limit; `totalBytes` also includes record batches. */
  bytesAgainstLimit: number
  totalBytes: number
}

/**
 * Limits unsent responses across all clients. OUTPUT_BUFFER_MAX_BYTES is per connection, so a few clients that request metadata
 * and stop reading could still exhaust a small container. Record batches are excluded: they count against the fetch response
 * budget, and many connections may share one.
 *
 * A write only increments a counter; sockets are inspected only when the total exceeds the limit.
 */
export class OutputBuffers {
  readonly #limitBytes: number
  readonly #warnings: Pick<RateLimitedLog, 'warn'>
  readonly #unsentBySocket = new Map<SendingSocket, UnsentBytes>()
  #usedBytes = 0

  constructor(limitBytes: number, warnings: Pick<RateLimitedLog, 'warn'>) {
    this.#limitBytes = limitBytes
    this.#warnings = warnings
  }

  get memory(): MemoryUse {
    this.#subtractSentBytes()
    return { usedBytes: this.#usedBytes, limitBytes: this.#limitBytes }
  }

  /**
   * Counts a response that was written to the socket. It may close any socket, also this one.
   * @param parts the first one is the encoded response; the others are record batches and their headers
   */
  add(socket: SendingSocket, parts: readonly { readonly length: number }[]): void {
    if (socket.destroyed) return
    const unsent = this.#unsentBySocket.get(socket) ?? this.#trackSocket(socket)
    const bytes =
      WRITE_OVERHEAD_BYTES + Math.min(parts[0]?.length ?? 0, this.#limitBytes * RESPONSE_FRACTION_MAX)
    unsent.bytesAgainstLimit += bytes
    for (const { length } of parts) unsent.totalBytes += length
    this.#usedBytes += bytes
    if (this.#usedBytes > this.#limitBytes) this.#closeLargestBacklogs()
  }

  #trackSocket(socket: SendingSocket): UnsentBytes {
    const unsent = { bytesAgainstLimit: 0, totalBytes: 0 }
    this.#unsentBySocket.set(socket, unsent)
    socket.once('close', () => this.#remove(socket))
    return unsent
  }

  #remove(socket: SendingSocket): void {
    this.#usedBytes -= this.#unsentBySocket.get(socket)?.bytesAgainstLimit ?? 0
    this.#unsentBySocket.delete(socket)
  }

  /** A socket reports only its total unsent bytes, record batches included, so `bytesAgainstLimit` shrinks in proportion. */
  #subtractSentBytes(): void {
    this.#usedBytes = 0
    for (const [{ writableLength }, unsent] of this.#unsentBySocket) {
      if (writableLength < unsent.totalBytes) {
        unsent.bytesAgainstLimit = Math.ceil((unsent.bytesAgainstLimit * writableLength) / unsent.totalBytes)
        unsent.totalBytes = writableLength
      }
      this.#usedBytes += unsent.bytesAgainstLimit
    }
  }

  #closeLargestBacklogs(): void {
    // Flush corked writes first; the kernel may accept them all.
    for (const socket of this.#unsentBySocket.keys()) socket.uncork()
    this.#subtractSentBytes()
    const targetBytes = this.#limitBytes * SHRINK_TARGET_FRACTION
    if (this.#usedBytes <= targetBytes) return
    const largestFirst = [...this.#unsentBySocket].toSorted(
      ([, a], [, b]) => b.bytesAgainstLimit - a.bytesAgainstLimit,
    )
    for (const [socket] of largestFirst) {
      if (this.#usedBytes <= targetBytes) return
      this.#warnings.warn('connection-output-overflow', {
        remoteAddress: socket.remoteAddress,
        detail: `${socket.writableLength} bytes wait for this client, and the memory budget output_buffers (${this.#limitBytes} bytes) is used up`,
      })
      this.#remove(socket)
      socket.destroy()
    }
  }
}
