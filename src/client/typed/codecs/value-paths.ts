// Compares and edits values by the paths of their parts.
import { hasToJson, isInstance, isRecord, isSameValue, ownValue } from './value-fingerprint.ts'

export type Path = (string | number)[]

/** The smallest parts in which two values differ. */
export function differences(a: unknown, b: unknown, path: Path = [], ancestors: unknown[] = []): Path[] {
  if (a === b || ancestors.includes(a)) return []
  const within = (keys: Path): Path[] => {
    const lineage = [...ancestors, a]
    return keys.flatMap((key) => differences(ownValue(a, key), ownValue(b, key), [...path, key], lineage))
  }
  if (Array.isArray(a) && Array.isArray(b) && a.length === b.length) return within([...a.keys()])
  if (isRecord(a) && isRecord(b)) return within(Object.keys({ ...a, ...b }))
  return isSameValue(a, b) ? [] : [path]
}

/** Returns a test of whether a path is one of these, or inside one. */
export function isWithin(paths: readonly Path[]): (path: Path) => boolean {
  const texts = new Set(paths.map((path) => JSON.stringify(path)))
  return (path) => texts.has('[]') || path.some((_, i) => texts.has(JSON.stringify(path.slice(0, i + 1))))
}

/** A copy with other values at these paths, whose parents must exist. `undefined` removes a field. */
export function withValues(value: unknown, edits: readonly (readonly [Path, unknown])[]): unknown {
  const root = { value }
  const copies = new Set<unknown>()
  for (const [path, replacement] of edits) {
    let parent: object = root
    let key: string | number = 'value'
    for (const step of path) {
      const child = ownValue(parent, key)
      const copy = copies.has(child) ? (child as object) : copyOf(child)
      copies.add(copy)
      setValue(parent, key, copy)
      parent = copy
      key = step
    }
    setValue(parent, key, replacement)
  }
  return root.value
}

/** Returns a shallow copy with only the data that a format would store: after `toJSON`, and without the methods of an instance. */
function copyOf(container: unknown): object {
  const data = (hasToJson(container) ? container.toJSON() : container) as object
  if (Array.isArray(data)) return [...data]
  if (!isInstance(data)) return { ...data }
  return Object.fromEntries(Object.entries(data).filter(([, field]) => typeof field !== 'function'))
}

/** Does not assign, because the key may be `__proto__`. */
function setValue(parent: object, key: string | number, value: unknown): void {
  if (value === undefined) Reflect.deleteProperty(parent, key)
  else Object.defineProperty(parent, key, { value, enumerable: true, writable: true, configurable: true })
}
