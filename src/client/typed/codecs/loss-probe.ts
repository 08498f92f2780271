// A lost part of a value matters only if the schema reads it or passes it on. Standard Schema cannot list its fields, and a
// transform can rename them, so the schema is run on a copy that has a getter in the place of each lost part.
import type { Loss } from './value-check.ts'

/**
 * Adds the getters to a parsed copy of the value.
 * @returns a function that takes the schema's output for that copy, and finds a loss that a consumer would notice
 */
export function probeLosses(copy: unknown, losses: readonly Loss[]): (output: unknown) => Loss | undefined {
  let noticed: Loss | undefined
  for (const loss of losses) {
    const parent = valueAt(copy, loss.path.slice(0, -1)) as Record<string, unknown>
    const key = loss.path.at(-1)
    if (key === undefined || Object(parent) !== parent) return () => loss
    const stored = parent[key]
    // The schema must accept the item as it was given too, not only as null.
    if (loss.kind === 'item') parent[key] = undefined
    else
      Object.defineProperty(parent, key, {
        configurable: true,
        // So a method is read only by a schema that names it.
        enumerable: loss.kind === 'contents',
        get: () => {
          noticed ??= loss
          return stored
        },
        set: () => {},
      })
  }
  return (output) => {
    // Calls the getters of objects that the schema has passed on unread, as `z.unknown()` does.
    const parts = new Set([output])
    for (const part of parts)
      if (typeof part === 'object' && part !== null)
        for (const child of part instanceof Map || part instanceof Set ? part : Object.values(part))
          parts.add(child)
    return noticed
  }
}

/** Follows only own properties, so that a key such as `__proto__` cannot lead to a prototype. */
export function valueAt(value: unknown, path: Loss['path']): unknown {
  return path.reduce((parent, key) => Object.getOwnPropertyDescriptor(parent ?? {}, key)?.value, value)
}
