import { toByteString } from '../../base/byte-string.ts'
import { isUint8Array } from '../../base/type-checks.ts'
import { VltavaError } from '../../model/errors.ts'
import { find, itemsOf, type SortedMap } from './sorted-map.ts'
import type { Row } from './table-rows.ts'
import type { TableSource } from './table-source.ts'

/**
 * The contents of a table at one moment, from `table.snapshot()`. It never changes.
 * @example
 * ```ts
 * import { createClient, text } from 'vltava/client'
 *
 * await using client = createClient({ bootstrap: '127.0.0.1:7101' })
 * await using table = await client.topic('names', { value: text() }).table()
 * const before = table.snapshot()
 * await table.set('ada', 'Ada Lovelace')
 * console.log(before.get('ada'), table.get('ada'))
 * ```
 */
export class TableSnapshot<Value, Key = string, KeyInput = Key> implements Iterable<[Key, Value]> {
  readonly #rows: SortedMap<Row>
  readonly #source: TableSource

  /** Internal; use `table.snapshot()`. */
  constructor(rows: SortedMap<Row>, source: TableSource) {
    this.#rows = rows
    this.#source = source
  }

  /** The number of keys. */
  get size(): number {
    return this.#rows?.size ?? 0
  }

  /** The value of the key; undefined if it is absent. Do not modify it. */
  get(key: KeyInput): Value | undefined {
    return find(this.#rows, encodeRowId(this.#source, key))?.value as Value | undefined
  }

  /** Whether the key has a value. */
  has(key: KeyInput): boolean {
    return this.get(key) !== undefined
  }

  /** The keys, in the order of their encoded bytes. */
  *keys(): IterableIterator<Key> {
    for (const { key } of itemsOf(this.#rows)) yield key as Key
  }

  /** The values, in the order of `keys`. */
  *values(): IterableIterator<Value> {
    for (const { value } of itemsOf(this.#rows)) yield value as Value
  }

  /** The keys with their values, in the order of `keys`. */
  *entries(): IterableIterator<[Key, Value]> {
    for (const { key, value } of itemsOf(this.#rows)) yield [key as Key, value as Value]
  }

  /** The same as `entries`. */
  [Symbol.iterator](): IterableIterator<[Key, Value]> {
    return this.entries()
  }
}

/** @throws VltavaError INVALID_VALUE; INVALID_ARGUMENT if the key codec is async */
export function encodeRowId(source: TableSource, key: unknown): string {
  const encoded = source.encodeKey(key)
  if (typeof encoded === 'string')
    return /^[ -~]*$/.test(encoded) ? encoded : toByteString(source.environment.cpu.encodeUtf8(encoded))
  if (isUint8Array(encoded)) return toByteString(encoded)
  encoded.then(undefined, () => {})
  throw new VltavaError(
    'INVALID_ARGUMENT',
    `Topic "${source.topic}" has an async key codec, so its table cannot look up a key. Iterate over the table, or use a synchronous key codec.`,
  )
}
