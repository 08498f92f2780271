// Immutable maps whose versions share their entries, so that neither a change nor a look at what has changed costs as much as the whole map.
// A large map is a base, which many versions share, and a layer with the changes since. Once the layer has outgrown the square root of the
// size, it is merged into a new base. The order of the entries is that of a Map. A small map is a plain Map.

/** A map of up to this size is copied whole, and a layer may always grow this large. */
const PLAIN_ENTRIES_MAX = 32

/** A null value deletes the key of the base. */
type Layer<Value> = ReadonlyMap<string, Value | null>

interface Base<Value> {
  readonly entries: ReadonlyMap<string, Value>
  /** What `valuesWhere` and `tally` have found in the entries, by the function that they were given. */
  readonly results: WeakMap<object, unknown>
}

interface Parts<Value> {
  readonly base: Base<Value>
  readonly layer: Layer<Value>
}

class LayeredMap<Value> implements ReadonlyMap<string, Value> {
  /** Private, so that two maps with the same entries compare as equal, whatever their history. */
  readonly #parts: Parts<Value>
  readonly size: number

  constructor(parts: Parts<Value>, size: number) {
    this.#parts = parts
    this.size = size
  }

  static partsOf<Value>(map: ReadonlyMap<string, Value>): Parts<Value> {
    if (map instanceof LayeredMap) return (map as LayeredMap<Value>).#parts
    return { base: { entries: map, results: new WeakMap() }, layer: new Map() }
  }

  get(key: string): Value | undefined {
    return lookUp(this.#parts, key)
  }

  has(key: string): boolean {
    return this.get(key) !== undefined
  }

  entries(): MapIterator<[string, Value]> {
    return entriesOf(this.#parts)
  }

  *keys(): MapIterator<string> {
    for (const [key] of this) yield key
  }

  *values(): MapIterator<Value> {
    for (const [, value] of this) yield value
  }

  forEach(visit: (value: Value, key: string, map: ReadonlyMap<string, Value>) => void): void {
    for (const [key, value] of this) visit(value, key, this)
  }

  [Symbol.iterator](): MapIterator<[string, Value]> {
    return this.entries()
  }
}

/** Collects the changes that make the next version of a map. It copies nothing before the first change. */
export class MapDraft<Value extends object | string | number> {
  readonly #original: ReadonlyMap<string, Value>
  /** The changes go either into a copy of the layer, or into a copy of the whole map. */
  #layered: { readonly base: Base<Value>; readonly layer: Map<string, Value | null> } | null = null
  #whole: Map<string, Value> | null = null
  #size: number

  constructor(original: ReadonlyMap<string, Value>) {
    this.#original = original
    this.#size = original.size
  }

  get size(): number {
    return this.#size
  }

  get(key: string): Value | undefined {
    return this.#layered === null ? (this.#whole ?? this.#original).get(key) : lookUp(this.#layered, key)
  }

  entries(): MapIterator<[string, Value]> {
    return this.#layered === null ? (this.#whole ?? this.#original).entries() : entriesOf(this.#layered)
  }

  /** A null value deletes the key. */
  set(key: string, value: Value | null): void {
    this.#size += Number(value !== null) - Number(this.get(key) !== undefined)
    if (this.#whole === null && this.#setInLayer(key, value)) return
    this.#whole ??= merged(this.#layered ?? LayeredMap.partsOf(this.#original))
    this.#layered = null
    setOrDelete(this.#whole, key, value)
  }

  /** Returns the original itself if nothing was set. The draft must not be used afterwards. */
  finish(): ReadonlyMap<string, Value> {
    if (this.#layered !== null) return new LayeredMap(this.#layered, this.#size)
    if (this.#whole === null) return this.#original
    if (this.#size <= PLAIN_ENTRIES_MAX) return this.#whole
    return new LayeredMap(LayeredMap.partsOf(this.#whole), this.#size)
  }

  /** Returns false if the change must go into a copy of the whole map: the map is small, the layer is full, or a deleted key returns. */
  #setInLayer(key: string, value: Value | null): boolean {
    if (this.#size <= PLAIN_ENTRIES_MAX || this.#original.size <= PLAIN_ENTRIES_MAX) return false
    if (this.#layered === null) {
      const { base, layer } = LayeredMap.partsOf(this.#original)
      this.#layered = { base, layer: new Map(layer) }
    }
    const { base, layer } = this.#layered
    if (layer.size >= Math.max(PLAIN_ENTRIES_MAX, Math.sqrt(this.#size))) return false
    // A key that returns belongs at the end, but the base has it in its old place.
    if (value !== null && layer.get(key) === null) return false
    if (value === null && !base.entries.has(key)) layer.delete(key)
    else layer.set(key, value)
    return true
  }
}

/** Returns a copy with the changes applied; a null value deletes its key. Returns `map` itself if there are no changes. */
export function copyMapWithChanges<Value extends object | string | number>(
  map: ReadonlyMap<string, Value>,
  changes: Iterable<readonly [string, Value | null]>,
): ReadonlyMap<string, Value> {
  const draft = new MapDraft(map)
  for (const [key, value] of changes) draft.set(key, value)
  return draft.finish()
}

/** The keys that were added, deleted or given another value. Between two close versions, it looks only at their layers. */
export function changedKeys<Value>(
  before: ReadonlyMap<string, Value>,
  after: ReadonlyMap<string, Value>,
): string[] {
  if (before === after) return []
  const [old, next] = [LayeredMap.partsOf(before), LayeredMap.partsOf(after)]
  const [from, to] = old.base.entries === next.base.entries ? [old.layer, next.layer] : [before, after]
  // The first loop finds the keys that `to` sets or deletes, and the second those that only `from` has.
  const changed: string[] = []
  for (const [key, value] of to) if (before.get(key) !== (value ?? undefined)) changed.push(key)
  for (const [key, value] of from)
    if (!to.has(key) && after.get(key) !== (value ?? undefined)) changed.push(key)
  return changed
}

/**
 * The values that match, in no particular order. The entries of a base are tested only once.
 * @param matches must be pure, and the same function in each call.
 */
export function valuesWhere<Value>(
  map: ReadonlyMap<string, Value>,
  matches: (value: Value) => boolean,
): Value[] {
  const { base, layer } = LayeredMap.partsOf(map)
  const inBase = remembered(base, matches, () => [...base.entries].filter(([, value]) => matches(value)))
  const values = inBase.filter(([key]) => !layer.has(key)).map(([, value]) => value)
  for (const value of layer.values()) if (value !== null && matches(value)) values.push(value)
  return values
}

/**
 * How often `itemsOf` gives each item, over all values. The entries of a base are counted only once.
 * @param itemsOf must be pure, and the same function in each call.
 */
export function tally<Value, Item>(
  map: ReadonlyMap<string, Value>,
  itemsOf: (value: Value) => Iterable<Item>,
): Map<Item, number> {
  const { base, layer } = LayeredMap.partsOf(map)
  const add = (counts: Map<Item, number>, values: Iterable<Value | null | undefined>, step: number) => {
    for (const value of values)
      for (const item of value === null || value === undefined ? [] : itemsOf(value)) {
        const count = (counts.get(item) ?? 0) + step
        if (count === 0) counts.delete(item)
        else counts.set(item, count)
      }
    return counts
  }
  const inBase = remembered(base, itemsOf, () => add(new Map(), base.entries.values(), 1))
  const replaced = Array.from(layer.keys(), (key) => base.entries.get(key))
  return add(add(new Map(inBase), layer.values(), 1), replaced, -1)
}

function merged<Value>({ base, layer }: Parts<Value>): Map<string, Value> {
  const whole = new Map(base.entries)
  for (const [key, value] of layer) setOrDelete(whole, key, value)
  return whole
}

function setOrDelete<Value>(map: Map<string, Value>, key: string, value: Value | null): void {
  if (value === null) map.delete(key)
  else map.set(key, value)
}

function remembered<Result>({ results }: Base<unknown>, key: object, compute: () => Result): Result {
  if (!results.has(key)) results.set(key, compute())
  return results.get(key) as Result
}

function lookUp<Value>({ base, layer }: Parts<Value>, key: string): Value | undefined {
  const changed = layer.get(key)
  return changed === undefined ? base.entries.get(key) : (changed ?? undefined)
}

function* entriesOf<Value>({ base, layer }: Parts<Value>): MapIterator<[string, Value]> {
  for (const entry of base.entries) {
    const changed = layer.get(entry[0])
    if (changed !== null) yield changed === undefined ? entry : [entry[0], changed]
  }
  for (const [key, value] of layer) if (value !== null && !base.entries.has(key)) yield [key, value]
}
