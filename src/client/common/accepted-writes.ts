// A typed topic accepts a write at once, but may hold it for a while, for example until an asynchronous codec has encoded it. Only then
// does the write reach its *engine*: the producer, or the key client for appends. This set lets the engine's `flush` or `close` wait for
// the writes that are still on their way to it.

/** Settles when all writes that one topic or update holds now have reached the engine, or have failed. */
type Drain = () => Promise<unknown>

export class AcceptedWrites {
  /** One entry for each topic or update that holds writes. An entry for each send would slow asynchronous codecs down. */
  readonly #drains = new Set<Drain>()

  get isEmpty(): boolean {
    return this.#drains.size === 0
  }

  add(drain: Drain): void {
    this.#drains.add(drain)
  }

  delete(drain: Drain): void {
    this.#drains.delete(drain)
  }

  /** Waits for the writes that have been accepted so far. Never rejects. */
  drained(): Promise<unknown> {
    return Promise.allSettled(Array.from(this.#drains, (drain) => drain()))
  }
}
