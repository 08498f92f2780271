import { BATCH_ABSOLUTE_MAX_BYTES } from '../../model/limits.ts'
import type { PendingResponse } from '../../net/pending-response.ts'
import type { UnsentResponses } from './slow-readers.ts'

/** The overhead of a Uint8Array view and its entry in a socket's send queue. */
const VIEW_OVERHEAD_BYTES = 256

interface ResponseLeaseOptions {
  readonly maxBytes: number
  /** The memory that was available at this response's priority when the lease was granted. */
  readonly freeBytes: number
  readonly unsent: UnsentResponses
  readonly onResize: (moreBytes: number) => void
}

/** The part of the response budget that one response holds. It ends with `release` or `releaseWhenSent`. */
export class ResponseLease {
  /** The size limit of the response, which its first batch may exceed. 0 means that the reader must wait for memory. */
  readonly maxBytes: number
  readonly #options: ResponseLeaseOptions
  #heldBytes = 0

  constructor(options: ResponseLeaseOptions) {
    this.maxBytes = options.maxBytes
    this.#options = options
  }

  hold(bytes: number): void {
    const moreBytes = bytes - this.#heldBytes
    this.#heldBytes = bytes
    if (moreBytes !== 0) this.#options.onResize(moreBytes)
  }

  /**
   * Reserves memory for file reads in flight. The size of the first batch is not known yet, so this holds enough for the largest
   * batch, or all free memory. Otherwise many small leases could each return a large batch at once.
   */
  holdForRead(bytes: number): void {
    this.hold(Math.max(bytes, Math.min(BATCH_ABSOLUTE_MAX_BYTES, this.#options.freeBytes)))
  }

  release(): void {
    this.hold(0)
  }

  /** @param response null for a caller without a connection */
  releaseWhenSent(response: PendingResponse | null): void {
    if (response === null || this.#heldBytes === 0) {
      this.release()
      return
    }
    const { unsent } = this.#options
    if (response.output.sendQueue?.isEncrypted === true) this.hold(2 * this.#heldBytes)
    unsent.add(this.#heldBytes, response.output)
    response.whenSent(() => {
      unsent.remove(this.#heldBytes)
      this.release()
    })
  }
}

/** The memory that batches retain. A file read retains its whole buffer; the tail cache shares its buffers. */
export function retainedBytes(batches: readonly Uint8Array[], source: 'file' | 'cache'): number {
  let bytes = 0
  for (const view of batches)
    bytes += VIEW_OVERHEAD_BYTES + (source === 'file' ? view.buffer.byteLength : view.length)
  return bytes
}
