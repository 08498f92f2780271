import type { Socket } from 'node:net'
import { ITEM_BYTES, type MemoryUse } from '../../model/memory-budgets.ts'

export interface PlacesOptions {
  /** The limit of open sockets. */
  readonly total: number
  /** Places that clients never take. */
  readonly forPeers: number
}

/**
 * Shares the places of a listener so that idle clients cannot lock other nodes out: some places are for peers. Newcomers, which have
 * not said hello yet, may use them too. When no place is left, the oldest newcomer is disconnected.
 */
export class Places {
  readonly #options: PlacesOptions
  /** In the order of arrival. Sockets of HTTP requests stay newcomers. */
  readonly #newcomers = new Set<Socket>()
  readonly #sockets = new Set<Socket>()
  #clients = 0

  constructor(options: PlacesOptions) {
    this.#options = options
  }

  /** Of the connections of clients. */
  get memory(): MemoryUse {
    const { total, forPeers } = this.#options
    return {
      usedBytes: this.#clients * ITEM_BYTES.connection,
      limitBytes: (total - forPeers) * ITEM_BYTES.connection,
    }
  }

  enter(socket: Socket): void {
    this.#sockets.add(socket)
    this.#newcomers.add(socket)
    socket.once('close', () => this.#leave(socket))
    const { total, forPeers } = this.#options
    // The newest one may be a peer.
    if (forPeers === 0 || this.#sockets.size < total || this.#newcomers.size === 1) return
    const [oldest] = this.#newcomers
    this.#leave(oldest!)
    oldest!.destroy()
  }

  #leave(socket: Socket): void {
    this.#sockets.delete(socket)
    this.#newcomers.delete(socket)
  }

  /** A newcomer has said hello. @returns false when no place is free for another client */
  admit(socket: Socket, caller: 'client' | 'peer'): boolean {
    if (caller === 'client') {
      if (this.#clients >= this.#options.total - this.#options.forPeers) return false
      this.#clients++
      socket.once('close', () => this.#clients--)
    }
    this.#newcomers.delete(socket)
    return true
  }
}
