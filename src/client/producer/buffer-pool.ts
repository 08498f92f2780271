// Reuses the buffers of acknowledged batches. V8 runs a full GC for every few megabytes of new buffers, and allocating a small
// one costs more than all other work for a batch of one record.

/** Holds a batch of a few small records, which is typical when keys spread the records over many partitions. */
const SMALL_BUFFER_BYTES = 512
/** 256 KiB in total. */
const FREE_SMALL_BUFFERS_MAX = 512

/** Holds small buffers and buffers for full batches, and never more of either than were in use at one time. */
export class BufferPool {
  readonly #fullBatchBytes: number
  readonly #freeFullBuffers: Uint8Array[] = []
  readonly #freeSmallBuffers: Uint8Array[] = []

  constructor(fullBatchBytes: number) {
    this.#fullBatchBytes = fullBatchBytes
  }

  /** Returns a pooled or new buffer; undefined unless the batch is small, or fills more than half of a full batch's buffer. */
  take(expectedBytes: number): Uint8Array | undefined {
    if (expectedBytes <= SMALL_BUFFER_BYTES)
      return this.#freeSmallBuffers.pop() ?? new Uint8Array(SMALL_BUFFER_BYTES)
    if (2 * expectedBytes <= this.#fullBatchBytes || expectedBytes > this.#fullBatchBytes) return undefined
    return this.#freeFullBuffers.pop() ?? new Uint8Array(this.#fullBatchBytes)
  }

  /** Returns a buffer obtained from `take` to the pool. No socket may still reference it. */
  release(buffer: Uint8Array): void {
    if (buffer.length > SMALL_BUFFER_BYTES) this.#freeFullBuffers.push(buffer)
    else if (this.#freeSmallBuffers.length < FREE_SMALL_BUFFERS_MAX) this.#freeSmallBuffers.push(buffer)
  }

  /** Call when the producer is idle. The small buffers stay, because a lightly loaded producer is idle after each response. */
  dropFullBuffers(): void {
    if (this.#freeFullBuffers.length > 0) this.#freeFullBuffers.length = 0
  }
}
