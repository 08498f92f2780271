// Paginates users, ACLs and quotas by key, so that changes between requests do not cause other entries to be skipped.
import { countWhile } from '../../../base/count-while.ts'
import { SECURITY_ENTRIES_PER_PAGE_MAX } from '../../../model/limits.ts'

export interface Page<Value> {
  readonly entries: readonly Value[]
  /** The last key of this page; null on the last page. */
  readonly next: string | null
}

export class Paginator {
  readonly #sortedKeys = new WeakMap<object, readonly string[]>()

  page<Value>(
    map: ReadonlyMap<string, Value>,
    after: string | null,
    matches: (value: Value) => boolean = () => true,
  ): Page<Value> {
    const keys = this.#sortedKeys.get(map) ?? [...map.keys()].sort()
    this.#sortedKeys.set(map, keys)
    const entries: Value[] = []
    let at = after === null ? 0 : indexAfterKey(keys, after)
    for (; at < keys.length && entries.length < SECURITY_ENTRIES_PER_PAGE_MAX; at++) {
      const value = map.get(keys[at]!)!
      if (matches(value)) entries.push(value)
    }
    return { entries, next: at < keys.length ? keys[at - 1]! : null }
  }
}

function indexAfterKey(keys: readonly string[], key: string): number {
  return countWhile(keys.length, (i) => keys[i]! <= key)
}
