// Shares a limited resource of the HTTP gateway, such as connections or requests in progress, fairly among its callers (HTTP-12). A FairSet
// records which caller holds each item, and a caller's share is the set of its items. The set has no limit of its own. Its user asks it
// whose item to evict when the resource is used up (`largestShare`), or whose item to serve next (`takeNext`). So one caller may use the
// whole resource while no other caller needs any.

/**
 * A caller's name is a path, such as a user and then one of that user's end users. Shares are compared level by level, so a caller who
 * invents names at an inner level only divides its own share. No caller's path may be a prefix of another caller's path.
 */
export type Caller = readonly string[]

interface Share<T> {
  count: number
  /** The shares of the next level, by name. A share at the last level has `items` instead. */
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

  /** The first level of the caller's path under which no item is held yet; null if the caller itself holds an item. */
  firstNewLevel(caller: Caller): number | null {
    let share: Share<T> | undefined = this.#root
    for (const [level, name] of caller.entries()) {
      share = share.inner?.get(name)
      if (share === undefined) return level
    }
    return null
  }

  /**
   * The items of the caller who holds the most, oldest first. If the caller `asking` holds as many as any other, the result is its own
   * items, so that two callers do not keep evicting each other's.
   */
  largestShare(asking: Caller = []): ReadonlySet<T> {
    let share = this.#root
    let isOwn = true
    for (let level = 0; share.inner !== null && share.count > 0; level++) {
      const own: Share<T> | undefined = isOwn ? share.inner.get(asking[level]!) : undefined
      let largest: Share<T> | undefined = own
      for (const other of share.inner.values()) if (other.count > (largest?.count ?? 0)) largest = other
      isOwn = largest === own
      share = largest!
    }
    return share.items ?? new Set()
  }

  /** Picks the next caller round-robin, removes its oldest item, and returns both. The set must not be empty. */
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
