// Finds the fields of a value that its schema hides from readers. A field that the output lacks counts as hidden, unless it is proven
// that a transform passes it on: one to one, into a place of the output that no other field affects. For example, a schema that
// renames `user_id` to `userId` passes that field on, and one that turns `password` into its hash does not.
//
// A *place* is the path of one leaf of the output. The proof comes from *trials*, which run the schema on changed copies of the value: each
// `yield` of a value returns the schema's result for it (schema-trial.ts).

import { identityOf, isDigest, isMasked, isParsed } from './masking.ts'
import { type Format, valueAt } from './schema-codecs.ts'
import {
  changedPlaces,
  type Effect,
  fieldsOf,
  findEffects,
  type Places,
  placesOf,
  readStored,
  type Trials,
} from './schema-trial.ts'
import {
  differences,
  isRecord,
  isSameLeaf,
  isWithin,
  type Leaf,
  leavesOf,
  type Path,
  without,
  withValues,
} from './value-paths.ts'

interface HiddenFields {
  /** Readers get the same without these. */
  readonly needless: readonly Path[]
  /** The schema needs these, or may put a default in their place, and is not known to pass them on. */
  readonly required: readonly Path[]
}

/** A field, and what other values in it do to the output. */
interface Tried {
  readonly leaves: readonly Leaf[]
  readonly effects: readonly Effect[]
  readonly changed: readonly string[]
}

/** What the trials have shown about the places of the output. */
interface Evidence {
  readonly output: unknown
  readonly places: Places
  /** The output when all fields have other values at once, if the schema accepts that. */
  readonly jointPlaces: Places | undefined
  /** How many fields affect each place. */
  readonly sources: ReadonlyMap<string, number>
  /** The new places that no field accounts for yet. */
  readonly free: Map<string, unknown>
}

/**
 * Finds the hidden fields of `encoded`, which must be valid for the schema.
 * 1. Getters show which fields the schema never reads. Those are needless.
 * 2. Of the rest, the *suspects* are those that the output does not have at the same path.
 * 3. Each field gets other values, to see which places of the output change with it.
 * 4. A suspect that is not proven to be passed on is hidden. It is needless if the output is the same without it, and otherwise required.
 * @param isSuspect whether a field that the schema changes in its place must be proven to be passed on too
 */
export function* findHiddenFields<Encoded>(
  format: Format<Encoded>,
  encoded: Encoded,
  isSuspect?: (before: unknown, after: unknown) => boolean,
): Trials<HiddenFields> {
  const watched = format.parse(encoded)
  const findUnread = watchFields(watched)
  const result = yield watched
  // A schema that has just accepted a value may refuse it now, as with an async check. Then nothing is known about any field,
  // so the whole value, whose path is empty, counts as required.
  if (result.issues) return { needless: [], required: [[]] }
  // This also calls the getters of objects that the schema has passed on unread, as `z.unknown()` does.
  const places = placesOf(result.value)
  const needless = findUnread()
  const rest = without(format.parse(encoded), needless)
  const moves = differences(rest, result.value).filter(
    ({ before, after }) =>
      before === undefined ||
      after === undefined ||
      Array.isArray(before) ||
      isRecord(before) ||
      isSuspect?.(before, after),
  )
  const isMoved = isWithin(moves)
  const all = leavesOf(rest).filter(({ value }) => value !== undefined)
  // `isMoved` is true for a leaf at or below one of the `moves`. A field is a list of leaves, such as the `id` of every item of an array.
  const suspectFields = fieldsOf(all.filter(isMoved))
  if (suspectFields.length === 0) return { needless, required: [] }

  // Generated fields differ in every trial, so they tell nothing.
  const again = yield format.parse(encoded)
  const generated = new Set(again.issues ? [] : changedPlaces(places, placesOf(again.value)))
  const changedIn = (other: Places): string[] =>
    changedPlaces(places, other).filter((one) => !generated.has(one))
  function* tryFields(fields: readonly Leaf[][], count: number): Trials<Tried[]> {
    const tried: Tried[] = []
    for (const leaves of fields) {
      // An *effect* is one other value for the field that the schema accepts, with the places of the output for that value.
      const effects = yield* findEffects(format, rest, leaves, count)
      tried.push({ leaves, effects, changed: [...new Set(effects.flatMap((one) => changedIn(one.places)))] })
    }
    return tried
  }
  // A suspect gets up to two other values, to test that it is passed on one to one. Any other field gets one, to find its places.
  const suspects = yield* tryFields(suspectFields, 2)
  const fields = [...suspects, ...(yield* tryFields(fieldsOf(all.filter((leaf) => !isMoved(leaf))), 1))]
  const sources = new Map<string, number>()
  for (const place of fields.flatMap(({ changed }) => changed))
    sources.set(place, (sources.get(place) ?? 0) + 1)
  // A factor of 0 hides that another field affects a product. That shows when all fields have other values at once.
  const otherLeaves = fields.flatMap(({ effects }) => effects[0]?.leaves ?? [])
  const joint = yield* readStored(format, withValues(rest, otherLeaves))
  const jointPlaces = joint.issues ? undefined : placesOf(joint.value)

  const isNew = (place: string): boolean => isMoved({ path: JSON.parse(place) as Path })
  const free = new Map([...places].filter(([place, value]) => value !== undefined && isNew(place)))
  const hidden = findUnproven(suspects, { output: result.value, places, jointPlaces, sources, free })

  // What remains of the output may come from a hidden field, and then from its default once the field is left out.
  const isExplained = [...free.keys()].every((place) => sources.has(place))
  const required: Path[] = []
  for (const { leaves, changed } of hidden) {
    const paths = leaves.map(({ path }) => path)
    const trial = isExplained && changed.length === 0 ? yield* readStored(format, without(rest, paths)) : null
    const isNeedless = trial !== null && !trial.issues && changedIn(placesOf(trial.value)).length === 0
    for (const path of paths) (isNeedless ? needless : required).push(path)
  }
  return { needless, required }
}

/** Puts a getter on the field, which need not exist. */
export function onRead(root: unknown, path: Path, listener: (field: unknown) => unknown): void {
  const parent = valueAt(root, path.slice(0, -1))
  if (path.length === 0 || typeof parent !== 'object' || parent === null) return
  let field = valueAt(root, path)
  const get = (): unknown => {
    listener(field)
    return field
  }
  const set = (next: unknown): unknown => (field = next)
  Object.defineProperty(parent, path.at(-1)!, { get, set, configurable: true })
}

/** Puts a getter on every field, and returns a function that lists the outermost fields whose getter was not called. */
function watchFields(root: unknown): () => Path[] {
  const unread = new Set<Path>()
  const watch = (value: unknown, path: Path): void => {
    if (Array.isArray(value)) for (const [i, item] of value.entries()) watch(item, [...path, i])
    if (!isRecord(value)) return
    for (const key of Object.keys(value)) {
      const fieldPath = [...path, key]
      unread.add(fieldPath)
      onRead(value, [key], (field) => unread.delete(fieldPath) && watch(field, fieldPath))
    }
  }
  watch(root, [])
  return () => [...unread]
}

/** Returns the fields that the output is not proven to pass on, and takes the places of the others from `free`. */
function findUnproven(suspects: readonly Tried[], evidence: Evidence): Tried[] {
  const { output, places, jointPlaces, sources, free } = evidence
  const unproven = suspects.filter((field) => {
    const own = field.changed.filter(
      (place) =>
        sources.get(place) === 1 &&
        (jointPlaces === undefined ||
          isSameLeaf(jointPlaces.get(place), field.effects[0]!.places.get(place))),
    )
    if (!isOneToOne(field, own, places)) return true
    for (const place of own) free.delete(place)
    return false
  })
  // A sorted list moves all its items when one changes, so a change in a list does not tell its source.
  for (const place of sources.keys())
    if (!(JSON.parse(place) as Path).some((step) => typeof step === 'number')) free.delete(place)
  // No trial tells about a field that accepts none of the other values, such as an enum. So the output must show its very value.
  return unproven.filter(({ leaves, effects, changed }) =>
    effects.length === 0
      ? leaves[0]!.value !== null && !takeEqual(leaves, free) && !isMappedEnum(leaves, output)
      : changed.length === 0 || !takeEqual(leaves, free),
  )
}

/** Whether each value of the field has given another output in the places that only this field affects. */
function isOneToOne({ leaves, effects }: Tried, own: readonly string[], places: Places): boolean {
  if (own.length < leaves.length) return false
  if (leaves[0]!.value === null) return true
  const outputs = [places, ...effects.map((effect) => effect.places)]
  const differ = (a: Places, b: Places): boolean =>
    own.filter((place) => !isSameLeaf(a.get(place), b.get(place))).length >= leaves.length
  if (!outputs.every((a, i) => outputs.slice(0, i).every((b) => differ(a, b)))) return false
  const shown = new Map(own.map((place) => [place, places.get(place)]))
  // Other texts have given other numbers or times, so those were parsed from it.
  const areParsed = [...shown.values()].every(isParsed)
  // A value is *masked* if the output depends on it but no longer shows it, as with a hash, or '**** 4242' for a card number.
  return leaves.every(({ value }) => (areParsed && /\d/.test(String(value))) || !isMasked(value, shown))
}

/** Whether the field is an enum that the schema maps in its place. A secret that accepts no similar value has a check digit, or a confirmation. */
function isMappedEnum(leaves: readonly Leaf[], output: unknown): boolean {
  return leaves.every(({ path, value }) => {
    const shown = leavesOf(valueAt(output, path)).map((leaf) => leaf.value ?? null)
    return !/\d{4}|.{33}/.test(String(value)) && !shown.includes(null) && !shown.some(isDigest)
  })
}

/** Takes the places that have the values of these leaves, if all are there. So one place never accounts for two fields. */
function takeEqual(leaves: readonly Leaf[], free: Map<string, unknown>): boolean {
  // `identityOf` ignores case and surrounding spaces, and equates a number with its text, and a Date with its ISO text or Unix time.
  const counts = new Map<unknown, number>()
  for (const identity of leaves.map(({ value }) => identityOf(value)))
    counts.set(identity, (counts.get(identity) ?? 0) + 1)
  const found = new Set<unknown>()
  const taken: string[] = []
  for (const [place, value] of free) {
    const identity = identityOf(value)
    const count = counts.get(identity) ?? 0
    if (count === 0) continue
    counts.set(identity, count - 1)
    found.add(identity)
    taken.push(place)
  }
  if (found.size < counts.size) return false
  for (const place of taken) free.delete(place)
  return true
}
