/** The part of Node's `AsyncLocalStorage` that a scope needs. */
export interface ContextStorage<Store> {
  run<Result>(store: Store, task: () => Result): Result
  getStore(): Store | undefined
  disable(): void
}

/** Reports which running tasks the calling code is a part of, across `await`. */
export class AsyncScope<Value> {
  readonly #storage: ContextStorage<readonly symbol[]> | null
  /** The storage holds only the keys, because a socket that a task opens keeps its store for good. */
  readonly #running = new Map<symbol, Value>()

  /** @param storage null if the platform has none. All code then counts as a part of every running task. */
  constructor(storage: ContextStorage<readonly symbol[]> | null) {
    this.#storage = storage
  }

  async run<Result>(value: Value, task: () => Promise<Result>): Promise<Result> {
    const key = Symbol()
    this.#running.set(key, value)
    try {
      return await (this.#storage?.run([...this.#enclosingKeys(), key], task) ?? task())
    } finally {
      this.#running.delete(key)
      // Before Node 24, an enabled storage slows down every promise of the process.
      if (this.#running.size === 0) this.#storage?.disable()
    }
  }

  enclosing(): Value[] {
    return this.#enclosingKeys().map((key) => this.#running.get(key)!)
  }

  #enclosingKeys(): symbol[] {
    if (this.#storage === null) return [...this.#running.keys()]
    return this.#storage.getStore()?.filter((key) => this.#running.has(key)) ?? []
  }
}
