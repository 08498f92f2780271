// Tells each append of a request whether its write has succeeded, without a promise and two closures for every partition.

export interface WriteListener {
  onWriteSucceeded?(): void
  onWriteFailed(error: unknown): void
}

interface WatchedWrite {
  readonly written: Promise<void>
  readonly listeners: WriteListener[]
  readonly notified: Promise<void>
}

/**
 * Reports the outcome of the appends of one request or fetch response. Appends to many logs can share one write, and so one
 * `written` promise. Consecutive appends that do also share one subscription to it.
 */
export class WriteWatcher {
  #latest: WatchedWrite | null = null

  /** Returns a promise that all listeners of the write share. It resolves once they are notified, and rejects if one throws. */
  watch(written: Promise<void>, listener: WriteListener): Promise<void> {
    const write = this.#latest?.written === written ? this.#latest : this.#subscribe(written)
    write.listeners.push(listener)
    return write.notified
  }

  #subscribe(written: Promise<void>): WatchedWrite {
    const listeners: WriteListener[] = []
    const notified = written.then(
      () => {
        this.#closeSubscription(written)
        for (const listener of listeners) listener.onWriteSucceeded?.()
      },
      (error: unknown) => {
        this.#closeSubscription(written)
        for (const listener of listeners) listener.onWriteFailed(error)
      },
    )
    this.#latest = { written, listeners, notified }
    return this.#latest
  }

  /** A listener that joined a subscription after its notification would never be called. */
  #closeSubscription(written: Promise<void>): void {
    if (this.#latest?.written === written) this.#latest = null
  }
}
