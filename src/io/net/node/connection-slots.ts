import type { Socket } from 'node:net'
import { MEMORY_BYTES_PER_ITEM, type MemoryUse } from '../../../model/memory-budgets.ts'

interface ConnectionSlotsOptions {
  readonly connectionsMax: number
  readonly reservedPeerSlots: number
}

/**
 * Limits the connections of a listener, and reserves part of the limit for peers, the other nodes of the cluster, so that idle clients
 * cannot lock them out. Only the handshake shows whether a socket is a peer's. So sockets with a pending handshake may use the reserve too;
 * when it runs out, the oldest of them is disconnected.
 */
export class ConnectionSlots {
  readonly #options: ConnectionSlotsOptions
  /** The sockets that have not completed a handshake, oldest first; includes plain HTTP sockets. */
  readonly #pendingHandshakes = new Set<Socket>()
  readonly #sockets = new Set<Socket>()
  #clientCount = 0

  constructor(options: ConnectionSlotsOptions) {
    this.#options = options
  }

  get memory(): MemoryUse {
    const { connectionsMax, reservedPeerSlots } = this.#options
    return {
      usedBytes: this.#clientCount * MEMORY_BYTES_PER_ITEM.connection,
      limitBytes: (connectionsMax - reservedPeerSlots) * MEMORY_BYTES_PER_ITEM.connection,
    }
  }

  add(socket: Socket): void {
    this.#sockets.add(socket)
    this.#pendingHandshakes.add(socket)
    socket.once('close', () => this.#remove(socket))
    const { connectionsMax, reservedPeerSlots } = this.#options
    // At the connection limit, evict the oldest socket without a handshake rather than the new one, which may be a peer.
    if (reservedPeerSlots === 0 || this.#sockets.size < connectionsMax || this.#pendingHandshakes.size === 1)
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
      if (this.#clientCount >= this.#options.connectionsMax - this.#options.reservedPeerSlots) return false
      this.#clientCount++
      socket.once('close', () => this.#clientCount--)
    }
    this.#pendingHandshakes.delete(socket)
    return true
  }
}
