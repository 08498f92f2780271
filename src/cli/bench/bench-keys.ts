/** Cycles through `count` distinct keys. They are zero-padded numbers, so that all records have the same size. */
export class BenchKeys {
  readonly sizeBytes: number
  readonly #count: number | null
  #nextIndex = 0

  /** @param count null for records without a key */
  constructor(count: number | null) {
    this.#count = count
    this.sizeBytes = count === null ? 0 : String(count - 1).length
  }

  next(): string | null {
    return this.#count === null ? null : String(this.#nextIndex++ % this.#count).padStart(this.sizeBytes, '0')
  }
}
