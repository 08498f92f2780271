/**
 * Lets any number of callers share one lookup at a time for each key. A caller never gets the result of a lookup that began before
 * its call, which could miss the caller's own write.
 */
export class SharedLookups<T> {
  readonly #lookUp: (key: string) => Promise<T>
  readonly #running = new Map<string, Promise<T>>()
  readonly #queued = new Map<string, Promise<T>>()

  constructor(lookUp: (key: string) => Promise<T>) {
    this.#lookUp = lookUp
  }

  get(key: string): Promise<T> {
    const queued = this.#queued.get(key)
    if (queued !== undefined) return queued
    const start = (): Promise<T> => {
      const running = this.#lookUp(key).finally(() => this.#running.delete(key))
      this.#queued.delete(key)
      this.#running.set(key, running)
      return running
    }
    const next = Promise.resolve(this.#running.get(key)).then(start, start)
    this.#queued.set(key, next)
    return next
  }
}
