// Divides places and turns among callers (HTTP-12). One caller may take all of them while no other asks for any.

/**
 * Names a caller from the outside in, such as a user and then one of that user's end users. Shares are equal at each level, so a caller
 * who invents names at an inner level only divides its own share. No caller's name may be the beginning of another's.
 */
export type Caller = readonly string[]

interface Share<T> {
  count: number
  /** The inner shares, or at the last level the items. */
  inner: Map<string, Share<T>> | null
  items: Set<T> | null
}

const emptyShare = <T>(): Share<T> => ({ count: 0, inner: null, items: null })

/** A set that knows which caller holds each item. */
export class FairSet<T> {
  readonly #root = emptyShare<T>()
  readonly #callers = new Map<T, Caller>()

  get size(): number {
    return this.#root.count
  }

  add(item: T, caller: Caller): void {
    this.delete(item)
    this.#callers.set(item, caller)
    let share = this.#root
    share.count++
    for (const name of caller) {
      const inner = share.inner ?? new Map<string, Share<T>>()
      share.inner = inner
      share = inner.get(name) ?? emptyShare()
      if (share.count++ === 0) inner.set(name, share)
    }
    share.items ??= new Set()
    share.items.add(item)
  }

  delete(item: T): boolean {
    const caller = this.#callers.get(item)
    if (caller === undefined) return false
    this.#callers.delete(item)
    let share = this.#root
    share.count--
    for (const name of caller) {
      const inner = share.inner!
      share = inner.get(name)!
      if (--share.count === 0) inner.delete(name)
    }
    return share.items!.delete(item)
  }

  /** How many of the caller's names, counted from the inside, hold nothing. 0 means that the caller itself holds an item. */
  unknownLevels(caller: Caller): number {
    let share: Share<T> | undefined = this.#root
    for (const [level, name] of caller.entries()) {
      share = share.inner?.get(name)
      if (share === undefined) return caller.length - level
    }
    return 0
  }

  /** How many different names hold items directly below this beginning of a name. */
  namesBelow(outer: Caller): number {
    let share: Share<T> | undefined = this.#root
    for (const name of outer) share = share?.inner?.get(name)
    return share?.inner?.size ?? 0
  }

  /**
   * The items of the caller who holds the most, oldest first. If `asking` holds as much as any other, the result is its own items, so
   * that two callers never take a place from each other in turn.
   */
  largestShare(asking: Caller = []): ReadonlySet<T> {
    let share = this.#root
    let isOwn = true
    for (let level = 0; share.inner !== null && share.count > 0; level++) {
      const own: Share<T> | undefined = isOwn ? share.inner.get(asking[level]!) : undefined
      let largest = own
      for (const other of share.inner.values()) if (other.count > (largest?.count ?? 0)) largest = other
      isOwn = largest === own
      share = largest!
    }
    return share.items ?? new Set()
  }

  /** Removes the oldest item of the caller whose turn it is, and returns it with that caller. The set must not be empty. */
  takeNext(): readonly [T, Caller] {
    let share = this.#root
    while (share.inner !== null) {
      const { inner } = share
      const [name, first] = inner.entries().next().value!
      inner.delete(name)
      inner.set(name, first)
      share = first
    }
    const item = share.items!.values().next().value!
    const caller = this.#callers.get(item)!
    this.delete(item)
    return [item, caller]
  }
}

/** Runs a limited number of tasks at a time. The callers who wait take turns. */
export class FairTurns<T> {
  readonly waiting = new FairSet<T>()
  readonly #running = new FairSet<T>()
  readonly #countMax: number
  readonly #run: (task: T) => Promise<unknown>

  constructor(countMax: number, run: (task: T) => Promise<unknown>) {
    this.#countMax = countMax
    this.#run = run
  }

  /** Slow tasks can hold all turns. So a caller who has none gets a spare one, and each level of names has an eighth more of those. */
  add(task: T, caller: Caller): void {
    const spareCount = this.#running.unknownLevels(caller) * Math.ceil(this.#countMax / 8)
    if (this.#running.size < this.#countMax + spareCount) this.#start(task, caller)
    else this.waiting.add(task, caller)
  }

  #start(task: T, caller: Caller): void {
    this.#running.add(task, caller)
    const end = (): void => {
      this.#running.delete(task)
      if (this.waiting.size > 0 && this.#running.size < this.#countMax)
        this.#start(...this.waiting.takeNext())
    }
    this.#run(task).then(end, end)
  }
}
