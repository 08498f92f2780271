/**
 * A cheap approximation of an LRU cache. Each use of an entry puts it into the new generation. When that is full, it becomes the old
 * generation, and the former old one is dropped. So an entry is evicted if it was not used while one generation filled up.
 */
export class TwoGenerationCache<Value> {
  readonly #generationEntriesMax: number
  #newGeneration = new Map<string, Value>()
  #oldGeneration = new Map<string, Value>()

  constructor(generationEntriesMax: number) {
    this.#generationEntriesMax = generationEntriesMax
  }

  get(key: string): Value | null {
    const value = this.#newGeneration.get(key) ?? this.#oldGeneration.get(key)
    return value === undefined ? null : this.set(key, value)
  }

  set(key: string, value: Value): Value {
    if (this.#newGeneration.size >= this.#generationEntriesMax) {
      this.#oldGeneration = this.#newGeneration
      this.#newGeneration = new Map()
    }
    this.#newGeneration.set(key, value)
    return value
  }
}
