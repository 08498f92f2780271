// Limits unsent responses across all clients. OUTPUT_BUFFER_MAX_BYTES is per connection, so a few clients that request metadata
// and stop reading could still exhaust a small container. Record batches are excluded: they count against the fetch response
// budget, and many connections may share one.

import type { RateLimitedLog } from '../../../base/rate-limited-log.ts'
import type { MemoryUse } from '../../../model/memory-budgets.ts'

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

/** A write only increments a counter; sockets are inspected only when the total exceeds the limit. */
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
