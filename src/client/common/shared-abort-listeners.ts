/** Shares one listener per AbortSignal among all calls and consumers of a client, because Node warns when a signal has more than ten. */
export class SharedAbortListeners {
  readonly #listenersBySignal = new Map<
    AbortSignal,
    { readonly callbacks: Set<() => void>; readonly listener: () => void }
  >()

  add(signal: AbortSignal, callback: () => void): () => void {
    const { callbacks } = this.#listenersBySignal.get(signal) ?? this.#addSharedListener(signal)
    callbacks.add(callback)
    return () => {
      // A repeated call must not remove the listener that later callbacks of this signal share.
      if (callbacks.delete(callback) && callbacks.size === 0) this.#removeSharedListener(signal)
    }
  }

  #addSharedListener(signal: AbortSignal): { readonly callbacks: Set<() => void> } {
    const callbacks = new Set<() => void>()
    const listener = (): void => {
      this.#removeSharedListener(signal)
      for (const callback of [...callbacks]) callback()
    }
    signal.addEventListener('abort', listener)
    const shared = { callbacks, listener }
    this.#listenersBySignal.set(signal, shared)
    return shared
  }

  #removeSharedListener(signal: AbortSignal): void {
    const shared = this.#listenersBySignal.get(signal)
    if (shared === undefined) return
    signal.removeEventListener('abort', shared.listener)
    this.#listenersBySignal.delete(signal)
  }
}
