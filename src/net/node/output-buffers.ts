// Limits the unsent responses to all clients together. OUTPUT_BUFFER_MAX_BYTES limits only one connection, so a few clients that
// request metadata and stop reading would fill a small container. Record batches do not count here: they belong to the budget of
// fetch responses, and many connections may share one.

import type { LimitedLog } from '../../base/limited-log.ts'
import type { MemoryUse } from '../../model/memory-budgets.ts'

/** The objects with which Node queues a write. */
const WRITE_OVERHEAD_BYTES = 256
/** Connections are closed until this part of the limit is left in use, so that the next check is many writes away. */
const SHRINK_TO = 0.75
/** One response counts at most as this part of the limit, or a very large one could never be sent. */
const RESPONSE_PART_MAX = 0.5

export interface SendingSocket {
  readonly writableLength: number
  readonly destroyed: boolean
  readonly remoteAddress?: string | undefined
  uncork(): void
  destroy(): void
  once(event: 'close', listener: () => void): unknown
}

interface UnsentBytes {
  /** Counted bytes, and all bytes, that were written and not yet found to be sent. */
  countedBytes: number
  totalBytes: number
}

/** A write only adds to a counter. The sockets are checked when the sum passes the limit. */
export class OutputBuffers {
  readonly #limitBytes: number
  readonly #warnings: Pick<LimitedLog, 'warn'>
  readonly #queues = new Map<SendingSocket, UnsentBytes>()
  #countedBytes = 0

  constructor(limitBytes: number, warnings: Pick<LimitedLog, 'warn'>) {
    this.#limitBytes = limitBytes
    this.#warnings = warnings
  }

  get memory(): MemoryUse {
    this.#subtractSent()
    return { usedBytes: this.#countedBytes, limitBytes: this.#limitBytes }
  }

  /**
   * Counts a response that was written to the socket. It may close any socket, also this one.
   * @param parts the first one is the encoded response; the others are record batches and their headers
   */
  add(socket: SendingSocket, parts: readonly { readonly length: number }[]): void {
    if (socket.destroyed) return
    const queue = this.#queues.get(socket) ?? this.#open(socket)
    const bytes = WRITE_OVERHEAD_BYTES + Math.min(parts[0]?.length ?? 0, this.#limitBytes * RESPONSE_PART_MAX)
    queue.countedBytes += bytes
    for (const { length } of parts) queue.totalBytes += length
    this.#countedBytes += bytes
    if (this.#countedBytes > this.#limitBytes) this.#shrink()
  }

  #open(socket: SendingSocket): UnsentBytes {
    const queue = { countedBytes: 0, totalBytes: 0 }
    this.#queues.set(socket, queue)
    socket.once('close', () => this.#remove(socket))
    return queue
  }

  #remove(socket: SendingSocket): void {
    this.#countedBytes -= this.#queues.get(socket)?.countedBytes ?? 0
    this.#queues.delete(socket)
  }

  /** A socket reports only how many bytes are left, so the counted bytes shrink in proportion. */
  #subtractSent(): void {
    this.#countedBytes = 0
    for (const [{ writableLength }, queue] of this.#queues) {
      if (writableLength < queue.totalBytes) {
        queue.countedBytes = Math.ceil((queue.countedBytes * writableLength) / queue.totalBytes)
        queue.totalBytes = writableLength
      }
      this.#countedBytes += queue.countedBytes
    }
  }

  #shrink(): void {
    // Writes of this turn are corked, and the kernel may take them all.
    for (const socket of this.#queues.keys()) socket.uncork()
    this.#subtractSent()
    const targetBytes = this.#limitBytes * SHRINK_TO
    if (this.#countedBytes <= targetBytes) return
    const largestFirst = [...this.#queues].toSorted(([, a], [, b]) => b.countedBytes - a.countedBytes)
    for (const [socket] of largestFirst) {
      if (this.#countedBytes <= targetBytes) return
      this.#warnings.warn('connection-output-overflow', {
        remoteAddress: socket.remoteAddress,
        detail: `${socket.writableLength} bytes wait for this client, and the memory budget output_buffers (${this.#limitBytes} bytes) is used up`,
      })
      this.#remove(socket)
      socket.destroy()
    }
  }
}
