/** The writes that typed topics have accepted, but not yet passed to an engine. The engine waits for them before it closes. */
export class AcceptedWrites {
  readonly #writes = new Set<Promise<unknown>>()

  get isEmpty(): boolean {
    return this.#writes.size === 0
  }

  /** @param write settles when the engine has all of its records, or it has failed */
  add(write: Promise<unknown>): void {
    const remove = (): boolean => this.#writes.delete(write)
    this.#writes.add(write)
    write.then(remove, remove)
  }

  /** Waits for those that are accepted now. Never rejects. */
  drained(): Promise<unknown> {
    return Promise.allSettled(this.#writes)
  }
}
