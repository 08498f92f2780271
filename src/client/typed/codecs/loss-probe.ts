// Decides whether it matters that a format cannot store some part of a value, such as a Map or a method in JSON. Such a part is a "loss".
// A loss matters only if the schema reads that part, or passes it on to consumers. Standard Schema cannot list a schema's fields, and a
// transform can rename them. So the schema is run on a copy that has a getter in the place of each lost part, and the getter notes whether
// it is called.
//
// A loss has one of three kinds. With `contents`, data is lost, such as the entries of a Map. With `method`, a function is left out. With
// `item`, an undefined item of an array becomes null.
import { andThen } from '../../../base/async/maybe-async.ts'
import { type LossCheck, refuse } from './standard-schema.ts'
import type { Loss } from './value-check.ts'

export const checkLosses: LossCheck = (losses, { parse }, encoded, { '~standard': standard }, next) => {
  const copy = parse(encoded)
  const findNoticed = probeLosses(copy, losses)
  return andThen(standard.validate(copy), (probed) => {
    refuse(findNoticed(probed.issues ? null : probed.value))
    const accept = (): typeof encoded => next(encoded) as typeof encoded
    if (!probed.issues && !losses.some(({ kind }) => kind === 'item')) return accept()
    return andThen(standard.validate(parse(encoded)), (stored) => {
      // If the stored form is valid, the schema may still treat it differently from the original. If the schema refuses the probed copy, any
      // loss but a method is to blame. Otherwise an item is to blame if its two outputs differ, as when the schema coerces the stored null
      // to 0.
      if (!stored.issues)
        refuse(
          losses.find(({ kind, path }) =>
            probed.issues
              ? kind !== 'method'
              : kind === 'item' &&
                (valueAt(stored.value, path) ?? null) !== (valueAt(probed.value, path) ?? null),
          ),
        )
      return accept()
    })
  })
}

/**
 * Adds the getters to a parsed copy of the value.
 * @returns a function that takes the schema's output for that copy, and finds a loss that a consumer would notice
 */
function probeLosses(copy: unknown, losses: readonly Loss[]): (output: unknown) => Loss | undefined {
  let noticed: Loss | undefined
  for (const loss of losses) {
    const parent = valueAt(copy, loss.path.slice(0, -1)) as Record<string, unknown>
    const key = loss.path.at(-1)
    // The lost part is the whole value, or its parent is no object in the copy. No getter can watch it, so the loss counts as noticed.
    if (key === undefined || Object(parent) !== parent) return () => loss
    const stored = parent[key]
    // The format has stored null for an undefined item of an array. Test that the schema accepts the undefined too.
    if (loss.kind === 'item') parent[key] = undefined
    else
      Object.defineProperty(parent, key, {
        configurable: true,
        // A lost method is not enumerable, so only a schema that names it reads it.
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
export function valueAt(value: unknown, path: Readonly<Loss['path']>): unknown {
  return path.reduce((parent, key) => Object.getOwnPropertyDescriptor(parent ?? {}, key)?.value, value)
}
