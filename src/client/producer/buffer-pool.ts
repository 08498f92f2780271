// Reuses the buffers of acknowledged batches, because V8 runs a full GC for every few megabytes of new buffers.

/** Holds buffers of one size, and never more than were in use at one time. */
export class BufferPool {
  readonly #sizeBytes: number
  readonly #freeBuffers: Uint8Array[] = []

  constructor(sizeBytes: number) {
    this.#sizeBytes = sizeBytes
  }

  /** Returns a pooled or new buffer; undefined if the batch would not fit, or would leave at least half of the buffer empty. */
  take(expectedBytes: number): Uint8Array | undefined {
    if (2 * expectedBytes <= this.#sizeBytes || expectedBytes > this.#sizeBytes) return undefined
    return this.#freeBuffers.pop() ?? new Uint8Array(this.#sizeBytes)
  }

  /** Returns a buffer obtained from `take` to the pool. No socket may still reference it. */
  release(buffer: Uint8Array): void {
    this.#freeBuffers.push(buffer)
  }

  clear(): void {
    this.#freeBuffers.length = 0
  }
}
