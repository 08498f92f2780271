// The memory budget for the producer state of all logs of a broker. When it is exceeded, the largest states evict their least
// recently seen producers, so a flood of short-lived producers on one topic does not displace the few producers of another.

export interface EvictableProducerState {
  readonly sizeBytes: number
  /** Evicts some of the least recently seen producers, never the last one. Returns whether it evicted any. */
  evict(): boolean
}

/** An eviction pass scans every log, so it frees at least this fraction of the budget. */
const EVICTION_MIN_FRACTION = 1 / 64

export class ProducerBudget {
  readonly limitBytes: number
  /** The number of producers evicted before they expired, because of this memory budget or the per-partition producer limit. */
  evictedProducerCount = 0
  readonly #bytesByProducerState = new Map<EvictableProducerState, number>()
  #usedBytes = 0
  /** Eviction starts above this usage. It exceeds `limitBytes` while nothing is evictable, so that appends do not all retry. */
  #evictAboveBytes: number

  constructor(limitBytes: number) {
    this.limitBytes = limitBytes
    this.#evictAboveBytes = limitBytes
  }

  get usedBytes(): number {
    return this.#usedBytes
  }

  /** Whether the limit is exceeded by state that cannot be evicted. */
  get isExhausted(): boolean {
    return this.#usedBytes > this.limitBytes
  }

  /** Call after a log's producer state has changed in size. May evict producers from any log, including this one. */
  onStateResized(state: EvictableProducerState): void {
    this.#recordStateSize(state, state.sizeBytes)
    if (this.#usedBytes > this.#evictAboveBytes) this.#evict()
    else if (this.#usedBytes <= this.limitBytes) this.#evictAboveBytes = this.limitBytes
  }

  release(state: EvictableProducerState): void {
    this.#recordStateSize(state, 0)
  }

  #recordStateSize(state: EvictableProducerState, bytes: number): void {
    const before = this.#bytesByProducerState.get(state) ?? 0
    if (bytes === before) return
    this.#usedBytes += bytes - before
    if (bytes === 0) this.#bytesByProducerState.delete(state)
    else this.#bytesByProducerState.set(state, bytes)
  }

  #evict(): void {
    const targetBytes = this.limitBytes * (1 - EVICTION_MIN_FRACTION)
    let candidates = [...this.#bytesByProducerState.keys()]
    while (this.#usedBytes > targetBytes && candidates.length > 0) {
      const meanBytes = candidates.reduce((sum, { sizeBytes }) => sum + sizeBytes, 0) / candidates.length
      candidates = candidates.filter((state) => {
        if (this.#usedBytes <= targetBytes || state.sizeBytes < meanBytes) return true
        const hasEvicted = state.evict()
        this.#recordStateSize(state, state.sizeBytes)
        return hasEvicted
      })
    }
    this.#evictAboveBytes = this.isExhausted ? this.#usedBytes * (1 + EVICTION_MIN_FRACTION) : this.limitBytes
  }
}
