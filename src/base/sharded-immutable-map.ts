// An immutable map with structural sharing, so that a change does not copy all entries. Iteration order is the same on every
// node, also after the entries are reinserted in that order.

/** The map is split into shards, so that a change copies only a few hundred references at 100,000 entries. */
const SHARDS = 512

type Shards<Value> = readonly (ReadonlyMap<string, Value> | undefined)[]

class ShardedImmutableMap<Value> implements ReadonlyMap<string, Value> {
  readonly shards: Shards<Value>
  readonly size: number

  constructor(shards: Shards<Value>, size: number) {
    this.shards = shards
    this.size = size
  }

  get(key: string): Value | undefined {
    return this.shards[shardIndex(key)]?.get(key)
  }

  has(key: string): boolean {
    return this.get(key) !== undefined
  }

  *entries(): MapIterator<[string, Value]> {
    for (const shard of this.shards) if (shard !== undefined) yield* shard
  }

  *keys(): MapIterator<string> {
    for (const [key] of this) yield key
  }

  *values(): MapIterator<Value> {
    for (const shard of this.shards) if (shard !== undefined) yield* shard.values()
  }

  forEach(visit: (value: Value, key: string, map: ReadonlyMap<string, Value>) => void): void {
    for (const [key, value] of this) visit(value, key, this)
  }

  [Symbol.iterator](): MapIterator<[string, Value]> {
    return this.entries()
  }
}

/** Returns a copy with the changes applied; a null value deletes its key. Returns `base` itself if there are no changes. */
export function copyMapWithChanges<Value extends object>(
  base: ReadonlyMap<string, Value>,
  changes: readonly (readonly [string, Value | null])[],
): ReadonlyMap<string, Value> {
  if (changes.length === 0) return base
  const shared: ShardedImmutableMap<Value> | null = base instanceof ShardedImmutableMap ? base : null
  const shards = shared?.shards.slice() ?? Array.from<undefined>({ length: SHARDS })
  const copies = new Map<number, Map<string, Value>>()
  for (const [key, value] of shared === null ? [...base, ...changes] : changes) {
    const index = shardIndex(key)
    const copy = copies.get(index) ?? new Map(shards[index])
    copies.set(index, copy)
    if (value === null) copy.delete(key)
    else copy.set(key, value)
  }
  let size = shared?.size ?? 0
  for (const [index, copy] of copies) {
    size += copy.size - (shards[index]?.size ?? 0)
    shards[index] = copy.size === 0 ? undefined : copy
  }
  return size === 0 ? new Map() : new ShardedImmutableMap(shards, size)
}

/** Hashes a key to its shard with FNV-1a, mixing in the upper bits, which are better distributed. */
function shardIndex(key: string): number {
  let hash = 0x811c9dc5
  for (let i = 0; i < key.length; i++) hash = Math.imul(hash ^ key.charCodeAt(i), 0x01000193)
  return ((hash ^ (hash >>> 16)) >>> 0) % SHARDS
}
