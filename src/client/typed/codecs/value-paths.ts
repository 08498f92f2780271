// Compares and edits values by the paths of their parts.
import { equalBytes } from '../../../base/bytes.ts'
import { isDate, isUint8Array, toStringTag } from '../../../base/type-checks.ts'

export type Path = readonly (string | number)[]

/** A place in which two values differ. `undefined` stands for an absent field. */
export interface Difference {
  readonly path: Path
  readonly before: unknown
  readonly after: unknown
}

export interface Leaf {
  readonly path: Path
  readonly value: unknown
}

/** Whether JSON and MessagePack both store the value as its own properties. */
export function isRecord(value: unknown): value is Readonly<Record<string, unknown>> {
  if (typeof value !== 'object' || value === null || hasToJson(value)) return false
  return Object.getPrototypeOf(value) === Object.prototype || toStringTag(value) === '[object Object]'
}

/** Whether the value is an instance of a class that may keep its data in private fields, where no comparison sees it. */
export function isOpaque(value: unknown): boolean {
  // A plain object of another realm, as under Jest, has another prototype. But that one has none in turn.
  return isRecord(value) && Object.getPrototypeOf(Object.getPrototypeOf(value) ?? Object.prototype) !== null
}

export function ownValue(container: unknown, key: string | number): unknown {
  const isPresent = typeof container === 'object' && container !== null && Object.hasOwn(container, key)
  return isPresent ? (container as Record<string, unknown>)[key] : undefined
}

/** The smallest parts in which two values differ. The order of fields does not count. */
export function differences(first: unknown, second: unknown): Difference[] {
  const found: Difference[] = []
  const path: (string | number)[] = []
  const ancestors: unknown[] = []
  const visit = (before: unknown, after: unknown, key?: string | number): void => {
    if (before === after || ancestors.includes(before)) return
    if (key !== undefined) path.push(key)
    ancestors.push(before)
    if (Array.isArray(before) && Array.isArray(after) && before.length === after.length)
      for (let i = 0; i < before.length; i++) visit(before[i], after[i], i)
    else if (isRecord(before) && isRecord(after)) {
      const [names, laterNames] = [Object.keys(before), Object.keys(after)]
      let isAligned = names.length === laterNames.length
      for (let i = 0; i < names.length; i++) {
        const name = names[i]!
        isAligned &&= name === laterNames[i]
        if (before[name] !== after[name]) visit(before[name], ownValue(after, name), name)
      }
      if (!isAligned)
        for (const name of laterNames) if (!Object.hasOwn(before, name)) visit(undefined, after[name], name)
    } else if (!isSameLeaf(before, after)) found.push({ path: [...path], before, after })
    ancestors.pop()
    if (key !== undefined) path.pop()
  }
  visit(first, second)
  return found
}

/** Compares two values that are not both records, or both arrays of one length. */
export function isSameLeaf(a: unknown, b: unknown): boolean {
  if (typeof a !== 'object' || typeof b !== 'object' || a === null || b === null)
    return Object.is(a, b) || (typeof a === 'function' && typeof b === 'function')
  if (isDate(a) && isDate(b)) return Object.is(a.getTime(), b.getTime())
  if (isUint8Array(a) && isUint8Array(b)) return equalBytes(a, b)
  if (toStringTag(a) !== toStringTag(b) || Array.isArray(a) || isRecord(a) || isRecord(b)) return false
  return differences(contentsOf(a), contentsOf(b)).length === 0
}

/** The parts of a value that have no parts of their own. A time and a byte array count as such. */
export function leavesOf(
  root: unknown,
  rootPath: Path = [],
  namesOf: (record: object) => string[] = Object.keys,
): Leaf[] {
  const leaves: Leaf[] = []
  const ancestors: unknown[] = []
  const visit = (value: unknown, path: Path): void => {
    if (typeof value !== 'object' || value === null) leaves.push({ path, value })
    else if (!ancestors.includes(value)) {
      ancestors.push(value)
      if (Array.isArray(value)) for (let i = 0; i < value.length; i++) visit(value[i], [...path, i])
      else if (isRecord(value)) for (const key of namesOf(value)) visit(value[key], [...path, key])
      else if (isDate(value) || isUint8Array(value)) leaves.push({ path, value })
      else visit(contentsOf(value), path)
      ancestors.pop()
    }
  }
  visit(root, rootPath)
  return leaves
}

/** A copy with other values at these paths, whose parents must exist. `undefined` removes a field. */
export function withValues(value: unknown, leaves: readonly Leaf[]): unknown {
  const root = { value }
  const copies = new Set<unknown>()
  for (const leaf of leaves) {
    let parent: object = root
    let key: string | number = 'value'
    for (const step of leaf.path) {
      const child = ownValue(parent, key) as object
      const copy: object = copies.has(child) ? child : Array.isArray(child) ? [...child] : { ...child }
      copies.add(copy)
      setValue(parent, key, copy)
      parent = copy
      key = step
    }
    setValue(parent, key, leaf.value)
  }
  return root.value
}

export function without(value: unknown, paths: readonly Path[]): unknown {
  const absent = paths.map((path) => ({ path, value: undefined }))
  return withValues(value, absent)
}

/** The texts of a path and of all paths that lead to it, the path's own last. Sets of them tell quickly which paths contain others. */
export function lineageOf(path: Path): string[] {
  return [...path.map((_, i) => path.slice(0, i)), path].map((one) => JSON.stringify(one))
}

/** Returns a test of whether a path is one of these, or inside one. */
export function isWithin(
  places: readonly { readonly path: Path }[],
): (place: { readonly path: Path }) => boolean {
  const texts = new Set(places.map(({ path }) => JSON.stringify(path)))
  return ({ path }) => texts.size > 0 && lineageOf(path).some((text) => texts.has(text))
}

function hasToJson(value: unknown): value is { toJSON(): unknown } {
  return typeof (value as { toJSON?: unknown } | null | undefined)?.toJSON === 'function'
}

function contentsOf(value: object): unknown {
  if (hasToJson(value)) return value.toJSON()
  return Symbol.iterator in value ? [...(value as Iterable<unknown>)] : (value as RegExp).toString()
}

/** Does not assign, because the key may be `__proto__`. */
function setValue(parent: object, key: string | number, value: unknown): void {
  if (value === undefined) Reflect.deleteProperty(parent, key)
  else Object.defineProperty(parent, key, { value, enumerable: true, writable: true, configurable: true })
}
