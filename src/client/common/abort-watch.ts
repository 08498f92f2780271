/** Shares one listener per AbortSignal among all consumers, because Node warns when a signal has more than ten. */
export class AbortWatch {
  readonly #watched = new Map<
    AbortSignal,
    { readonly callbacks: Set<() => void>; readonly listener: () => void }
  >()

  add(signal: AbortSignal, callback: () => void): () => void {
    const { callbacks } = this.#watched.get(signal) ?? this.#watch(signal)
    callbacks.add(callback)
    return () => {
      callbacks.delete(callback)
      if (callbacks.size === 0) this.#unwatch(signal)
    }
  }

  #watch(signal: AbortSignal): { readonly callbacks: Set<() => void> } {
    const callbacks = new Set<() => void>()
    const listener = (): void => {
      this.#unwatch(signal)
      for (const callback of [...callbacks]) callback()
    }
    signal.addEventListener('abort', listener)
    const watched = { callbacks, listener }
    this.#watched.set(signal, watched)
    return watched
  }

  #unwatch(signal: AbortSignal): void {
    const watched = this.#watched.get(signal)
    if (watched === undefined) return
    signal.removeEventListener('abort', watched.listener)
    this.#watched.delete(signal)
  }
}
