// A small append is made durable in the journal, and written to its segment file only later. Until then, its bytes wait in the write buffer
// of the log's active segment, which is a growable array.

const MIN_CAPACITY_BYTES = 512
/** Small buffers grow by a factor of four, because allocating one costs more than filling it. */
const DOUBLING_MIN_BYTES = 8 * 1024
const NO_BYTES = new Uint8Array(0)

/** The memory of all write buffers of a data directory. */
export interface WriteBufferUsage {
  usedBytes: number
}

export class WriteBuffer {
  readonly #usage: WriteBufferUsage
  /** Bytes below `length` never change, because a write in flight may reference them. */
  #buffer = NO_BYTES
  #length = 0

  constructor(usage: WriteBufferUsage) {
    this.#usage = usage
  }

  get length(): number {
    return this.#length
  }

  get bytes(): Uint8Array {
    return this.#buffer.subarray(0, this.#length)
  }

  /** The additional memory that appending this many bytes would take. */
  growthFor(addedBytes: number): number {
    const neededBytes = this.#length + addedBytes
    const { length: capacity } = this.#buffer
    if (neededBytes <= capacity) return 0
    const grownBytes = (capacity < DOUBLING_MIN_BYTES ? 4 : 2) * capacity
    return Math.max(neededBytes, grownBytes, MIN_CAPACITY_BYTES) - capacity
  }

  append(bytes: Uint8Array): void {
    const growthBytes = this.growthFor(bytes.length)
    if (growthBytes > 0) this.#reallocate(this.bytes, this.#buffer.length + growthBytes)
    this.#buffer.set(bytes, this.#length)
    this.#length += bytes.length
  }

  /** Drops the first bytes, and frees their memory. */
  consume(count: number): void {
    if (count > 0) this.#reallocate(this.#buffer.subarray(count, this.#length), this.#length - count)
  }

  #reallocate(kept: Uint8Array, capacity: number): void {
    this.#usage.usedBytes += capacity - this.#buffer.length
    this.#buffer = capacity === 0 ? NO_BYTES : new Uint8Array(capacity)
    if (kept.length > 0) this.#buffer.set(kept)
    this.#length = kept.length
  }
}
