/** Settles when the writes that its owner has now are with an engine, or have failed. */
type Drain = () => Promise<unknown>

/** The writes that typed topics have accepted, but not yet passed to an engine. The engine waits for them before it closes. */
export class AcceptedWrites {
  /** One for each busy topic or update, because an entry for each send would slow async codecs down. */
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

  /** Waits for those that are accepted now. Never rejects. */
  drained(): Promise<unknown> {
    return Promise.allSettled(Array.from(this.#drains, (drain) => drain()))
  }
}
