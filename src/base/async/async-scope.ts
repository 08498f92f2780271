// Lets code find out which asynchronous tasks it was called from, without being passed a parameter. The client uses this to notice that a
// read was started inside one of its own transactions, and so must not wait for that transaction to end.

/** The part of Node's `AsyncLocalStorage` that a scope needs. */
interface ContextStorage<Store> {
  run<Result>(store: Store, task: () => Result): Result
  getStore(): Store | undefined
  disable(): void
}

/** `run` attaches a value to a task. Any code that the task calls, also after an `await`, gets that value from `enclosing`. */
export class AsyncScope<Value> {
  readonly #storage: ContextStorage<readonly symbol[]> | null
  /**
   * The value of each running task, by a unique key. The storage holds only these keys: a socket that a task opens keeps the task's store
   * for as long as it lives, and would keep the values in memory too.
   */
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

  /** The values of the tasks that are still running, and that the calling code is a part of. */
  enclosing(): Value[] {
    return this.#enclosingKeys().map((key) => this.#running.get(key)!)
  }

  #enclosingKeys(): symbol[] {
    if (this.#storage === null) return [...this.#running.keys()]
    return this.#storage.getStore()?.filter((key) => this.#running.has(key)) ?? []
  }
}
