import type { Clock, Timer } from '../../../base/clock.ts'

interface Entry<Value> {
  readonly value: Value
  readonly weight: number
  readonly timer: Timer
}

/** Keeps the outcomes of reads from the store for a fixed time. Above the weight limit the oldest go early, but never the newest. */
export class LoadOutcomes<Value> {
  readonly #clock: Clock
  readonly #limits: { readonly keepMs: number; readonly maxWeight: number }
  readonly #entries = new Map<string, Entry<Value>>()
  #weight = 0

  constructor(clock: Clock, limits: { readonly keepMs: number; readonly maxWeight: number }) {
    this.#clock = clock
    this.#limits = limits
  }

  get(key: string): Value | undefined {
    return this.#entries.get(key)?.value
  }

  set(key: string, value: Value, { weight = 1, onExpired = (): void => {} } = {}): void {
    this.delete(key)
    for (const oldest of this.#entries.keys()) {
      if (this.#weight + weight <= this.#limits.maxWeight) break
      this.delete(oldest)
    }
    const timer = this.#clock.setTimer(this.#limits.keepMs, () => {
      this.delete(key)
      onExpired()
    })
    this.#entries.set(key, { value, weight, timer })
    this.#weight += weight
  }

  delete(key: string): void {
    const entry = this.#entries.get(key)
    if (entry === undefined) return
    entry.timer.cancel()
    this.#entries.delete(key)
    this.#weight -= entry.weight
  }

  clear(): void {
    for (const key of this.#entries.keys()) this.delete(key)
  }
}
