import type { PendingResponse } from '../../io/net/pending-response.ts'
import { BATCH_ABSOLUTE_MAX_BYTES } from '../../model/limits.ts'
import type { UnsentResponses } from './slow-readers.ts'

/** The overhead of a Uint8Array view and its entry in a socket's send queue. */
const BUFFER_VIEW_OVERHEAD_BYTES = 256

interface ResponseReservationOptions {
  readonly maxBytes: number
  /** The free memory at this response's priority when the reservation was granted. */
  readonly freeBytes: number
  readonly unsentResponses: UnsentResponses
  readonly onResize: (moreBytes: number) => void
}

/** The part of the broker's memory budget for fetch responses that one response holds, until `release` or `releaseWhenSent`. */
export class ResponseMemoryReservation {
  /** The size limit of the response, which its first batch may exceed. 0 means that the reader must wait for memory. */
  readonly maxBytes: number
  readonly #options: ResponseReservationOptions
  #reservedBytes = 0

  constructor(options: ResponseReservationOptions) {
    this.maxBytes = options.maxBytes
    this.#options = options
  }

  resize(bytes: number): void {
    const moreBytes = bytes - this.#reservedBytes
    this.#reservedBytes = bytes
    if (moreBytes !== 0) this.#options.onResize(moreBytes)
  }

  /**
   * The size of a file read's first batch is not known yet, so this holds enough for the largest batch, or all free memory.
   * Otherwise many small reservations could each return a large batch at once.
   */
  resizeForFileRead(bytes: number): void {
    this.resize(Math.max(bytes, Math.min(BATCH_ABSOLUTE_MAX_BYTES, this.#options.freeBytes)))
  }

  release(): void {
    this.resize(0)
  }

  /**
   * Holds the memory until the response is sent, and twice as much with TLS, which keeps an encrypted copy. Releases it at once if
   * `response` is null, as for a caller without a connection.
   */
  releaseWhenSent(response: PendingResponse | null): void {
    if (response === null || this.#reservedBytes === 0) {
      this.release()
      return
    }
    const { unsentResponses } = this.#options
    if (response.output.sendQueue?.isEncrypted === true) this.resize(2 * this.#reservedBytes)
    unsentResponses.add(this.#reservedBytes, response.output)
    response.whenSent(() => {
      unsentResponses.remove(this.#reservedBytes)
      this.release()
    })
  }
}

/** The memory that batches retain. A file read retains its whole buffer; the tail cache shares its buffers. */
export function retainedBytes(batches: readonly Uint8Array[], source: 'file' | 'cache'): number {
  let bytes = 0
  let previous: ArrayBufferLike | null = null
  for (let i = 0; i < batches.length; i++) {
    const view = batches[i]!
    bytes += BUFFER_VIEW_OVERHEAD_BYTES
    if (source === 'cache') bytes += view.length
    else if (view.buffer !== previous) {
      previous = view.buffer
      bytes += previous.byteLength
    }
  }
  return bytes
}
