// Finds the value that a typed topic stores when its schema's output is not the same as the input. Readers run the schema on the stored
// value, so that must give the output again. The output itself is stored where it does. Otherwise each part in which the two differ is
// stored as the output if it can be, and as the input if not. Fields that the schema hides are never stored, and generated defaults always
// are.
//
// The search costs further validations, so it is skipped where its result is known: if the output has the same contents as the input, apart
// from conversions and new names that the search has met before. A *conversion* is a change of one field's value, such as from an ISO text
// to a Date. The search is a generator of *trials*: each `yield` of a value returns the schema's result for it (schema-trial.ts).
//
// A value is *masked* if the output no longer shows it, as with a hash or '**** 4242'. A field is *hidden* if it is masked or missing in
// the output, unless trials prove that the schema passes it on, as a renaming does. In a `Difference`, `before` is from the first value and
// `after` from the second, and undefined means absent. `placesOf` maps the JSON of each leaf's path to the leaf's value.
import type { Clock } from '../../../base/clock.ts'
import type { AnyCodec } from './codec.ts'
import { findHiddenFields, onRead } from './hidden-fields.ts'
import { isMasked, isParsed } from './masking.ts'
import {
  checkLosses,
  type Format,
  type SchemaIssue,
  type Store,
  ValidationError,
  valueAt,
  withSchema,
} from './schema-codecs.ts'
import {
  changedPlaces,
  definitionOf,
  fieldsOf,
  findEffects,
  placesOf,
  readStored,
  runTrials,
  TIME_INPUTS,
  type Trials,
  timeMsOf,
  trySerialize,
} from './schema-trial.ts'
import type { TopicFormat } from './topic-codecs.ts'
import {
  type Difference,
  differences,
  isOpaque,
  isRecord,
  isSameLeaf,
  isWithin,
  type Leaf,
  leavesOf,
  lineageOf,
  ownValue,
  type Path,
  without,
  withValues,
} from './value-paths.ts'

/** The most places and computed fields that a codec remembers, the most conversions in each place, and the longest input of one. */
const REMEMBERED_MAX = 256

/**
 * Bounds the validations of one value. A round settles all parts at once, so a search needs about as many as one part has candidates. It
 * also bounds the parts that `findIgnored` tries.
 */
const ROUNDS_MAX = 32

/** A default with few values, such as a random flag, passes a few trials by chance. */
const REPEATS_MAX = 200
const REPEATED_BYTES_MAX = 1e6

/** A time this close to the clock may come from it, and then no trial shows that later readers get another one. */
const NOW_WITHIN_MS = 5_000

const REMOVED =
  'the schema reads this field and then removes it, or hashes, masks or rounds it, or does not provably pass it on one to one, so the record could hold what readers never get. Keep the field unchanged in the output of the schema. Or remove or convert it before you send the value, and give the topic a schema for what remains'
const GENERATED =
  'the schema generates this anew for each reader, and accepts no stored form of it. Set the field before you send the value, or compute it outside the schema'

type Encoded = string | Uint8Array
type Fields = Readonly<Record<string, unknown>>

/** What earlier searches have learned about one field, as a node in a tree of fields. The items of an array share the array's node. */
interface FieldMemory {
  readonly fields: Map<string, FieldMemory>
  /** The kinds of conversion for which the search has stored the input here. */
  readonly conversions: Set<string | number>
  /** The name under which the output had this field when the search last stored it under its old name. */
  newName?: string | undefined
}

/** A part in which input and output differ. */
interface Part extends Difference {
  /** What may be stored there, the best first. The last one is the input. */
  readonly candidates: unknown[]
  /** Whether the schema has refused a candidate, which shows that it reads this place. */
  isRefused: boolean
}

/** A valid value on its way into a record. */
interface Sending<Encoded> {
  readonly format: Format<Encoded>
  /** The serialized input. */
  readonly encoded: Encoded
  readonly input: unknown
  readonly output: unknown
  readonly nowMs: number
}

/**
 * Adds this search to the topic's value codec, if that is a built-in one with a schema. `store` takes the first of these that works: the
 * input, if `isKnown`; the output with the inputs that were stored before (`withKnownInputs`); the result of `searchParts`.
 */
export function withStoredForm(topicFormat: TopicFormat, clock: Clock): TopicFormat {
  const definition = definitionOf(topicFormat.value)
  if (definition?.schema === undefined) return topicFormat
  const root = newFieldMemory()
  const steady = new Set<string>()
  let placesCount = 0
  const placeAt = (path: Path): FieldMemory | undefined => {
    let place = root
    for (const step of path) {
      if (typeof step === 'number') continue
      if (!place.fields.has(step)) {
        if (++placesCount > REMEMBERED_MAX) return undefined
        place.fields.set(step, newFieldMemory())
      }
      place = place.fields.get(step)!
    }
    return place
  }
  // Notes the conversions and the new names for which the search has stored the input, so that `isKnown` accepts them from now on.
  const remember = ({ format, encoded, input, output }: Sending<Encoded>, stored: Encoded): void => {
    const parsed = format.parse(stored)
    for (const { path, before, after } of differences(input, output)) {
      const conversion = valueAt(parsed, path) === before ? conversionOf(before, after) : null
      const known = conversion === null ? undefined : placeAt(path)?.conversions
      if (known !== undefined && known.size < REMEMBERED_MAX) known.add(conversion!)
      if (stored !== encoded || after !== undefined || path.length === 0) continue
      const [from, to] = [input, output].map((one) => valueAt(one, path.slice(0, -1))) as [Fields, Fields]
      const [name, rival] = Object.keys(to).filter(
        (key) => !(key in from) && isKnown(before, to[key], undefined),
      )
      // Equal values do not tell which field went where, and one new name must never vouch for two fields.
      const place = name === undefined || rival !== undefined ? undefined : placeAt(path)
      if (place === undefined) continue
      for (const sibling of placeAt(path.slice(0, -1))!.fields.values())
        if (sibling.newName === name) sibling.newName = undefined
      place.newName = name
    }
  }
  function* search(sending: Sending<Encoded>): Trials<Encoded> {
    const found = yield* tryCandidate(sending, withKnownInputs(sending.input, sending.output, root))
    if (found !== null && found !== sending.encoded) return found
    const stored = found ?? (yield* searchParts(sending, steady))
    remember(sending, stored)
    return stored
  }
  const store: Store<Encoded> = (format, encoded, input, output, read) =>
    isKnown(input, output, root)
      ? encoded
      : runTrials(search({ format, encoded, input, output, nowMs: clock.wallMs() }), read)
  return {
    ...topicFormat,
    value: withSchema(definition.format, definition.schema, checkLosses, store) as AnyCodec,
  }
}

/** Whether the input can be stored as it is. It runs for every record, so it allocates nothing. */
function isKnown(input: unknown, output: unknown, place: FieldMemory | undefined): boolean {
  if (input === output) return true
  if (typeof input !== 'object') return place?.conversions.has(conversionOf(input, output)!) === true
  if (input === null || typeof output !== 'object' || output === null) return false
  if (Array.isArray(input)) {
    if (!Array.isArray(output) || input.length !== output.length) return false
    for (let i = 0; i < input.length; i++) if (!isKnown(input[i], output[i], place)) return false
    return true
  }
  if (isTime(input) || ArrayBuffer.isView(input)) return isSameLeaf(input, output)
  // The output's fields less the input's. A field that the schema has added, such as a default, needs the search.
  let surplus = 0
  for (const key in input) {
    const field = (input as Fields)[key]
    const result = (output as Fields)[key]
    if (field !== result) {
      const inner = place?.fields.get(key)
      const name = result === undefined ? inner?.newName : undefined
      if (
        name === undefined
          ? !isKnown(field, result, inner)
          : name in input || !isKnown(field, (output as Fields)[name], undefined)
      )
        return false
    }
    surplus--
  }
  for (const key in output) if ((output as Fields)[key] !== undefined) surplus++
  return surplus === 0
}

/** The output, with the input in the places where the search has stored that before. */
function withKnownInputs(input: unknown, output: unknown, place: FieldMemory): unknown {
  if (typeof input !== 'object') return place.conversions.has(conversionOf(input, output)!) ? input : output
  if (Array.isArray(input) && Array.isArray(output) && input.length === output.length)
    return output.map((item, i) => withKnownInputs(input[i], item, place))
  if (place.fields.size === 0 || !isRecord(output) || isOpaque(output)) return output
  const copy: Record<string, unknown> = { ...output }
  for (const key in copy) {
    const inner = place.fields.get(key)
    if (inner !== undefined) copy[key] = withKnownInputs(ownValue(input, key), copy[key], inner)
  }
  return copy
}

/**
 * Names the kind of a conversion, or returns null if it must be searched each time. An output that may leave out some of its input, as a
 * masked text or a mapped enum does, is known only for the same input. A number or a time is parsed alike from any digits.
 * The name is only compared for equality: a type for a number, a length for a time, `longer` or `shown` if the output keeps the input,
 * and otherwise `=` with the input itself.
 */
function conversionOf(input: unknown, output: unknown): string | number | null {
  if (input === undefined || typeof input === 'object' || output === undefined || output === null) return null
  if (typeof input !== 'string' ? typeof output === 'number' : Number(input) === output) return typeof input
  if (typeof input === 'string') {
    if (typeof output === 'string' && input !== '' && output.includes(input)) return 'longer'
    // The length tells one spelling of a time from another.
    if (isTime(output) && new Date(input).getTime() === output.getTime()) return input.length
    if (/^\s*[[{]/.test(input)) return null
  }
  if (!isMasked(input, placesOf(output))) return 'shown'
  const text = `${input as string | number | boolean}`
  return text.length > REMEMBERED_MAX ? null : `=${isParsed(output) ? text.replace(/\d/g, '0') : text}`
}

/** Faster than `isDate`, which matters because it runs for every object of a record. */
function isTime(value: NonNullable<unknown>): value is Date {
  return typeof (value as Partial<Date>).getTime === 'function'
}

function newFieldMemory(): FieldMemory {
  return { fields: new Map(), conversions: new Set() }
}

/** Serializes the candidate if readers get the output from it, and returns null otherwise. It must have only fields of the output. */
function* tryCandidate<Encoded>(
  { format, encoded, input, output, nowMs }: Sending<Encoded>,
  candidate: unknown,
): Trials<Encoded | null> {
  const stored = trySerialize(format, candidate, hasOpaque)
  if (stored === null || stored === encoded) return stored
  const copy = format.parse(stored)
  // A default can make a wrong candidate give the right output. So the schema must read each field that the candidate adds, and must not
  // look for one that it leaves out.
  const unread = new Set<Path>()
  let isMissed = false
  for (const { path, before, after } of differences(input, candidate)) {
    if (after === undefined) onRead(copy, path, () => (isMissed = true))
    if (before !== undefined) continue
    // A time inside a default must come from the record too, and not from a clock that has not moved yet.
    const times = leavesOf(after, path).filter(
      (leaf) => leaf.path.length > path.length && isNear(leaf, nowMs),
    )
    for (const added of [...times.map((leaf) => leaf.path), path]) {
      unread.add(added)
      onRead(copy, added, () => unread.delete(added))
    }
  }
  const result = yield copy
  const isRight = !result.issues && differences(output, result.value).length === 0
  return isRight && unread.size === 0 && !isMissed ? stored : null
}

/**
 * Searches part by part. Returns `encoded` itself if the input is stored as it came.
 * 1. Each round stores every part as its best candidate. The parts that are blamed for a wrong output move on to their next one.
 * 2. Added parts that the schema ignores are removed, and so are the fields that it hides. If it needs a hidden one, the value is refused.
 * 3. Readers compute the parts that are not stored. The value is refused if those vary between trials, or may come from the clock.
 * @param steady the names of the fields that readers have been seen to compute alike
 * @throws ValidationError if no stored value is right
 */
function* searchParts<Encoded extends { readonly length: number }>(
  { format, encoded, output, nowMs }: Sending<Encoded>,
  steady: Set<string>,
): Trials<Encoded> {
  // The schema may have modified `input`.
  const given = format.parse(encoded)
  const givenLeaves = leavesOf(given)
  const parts = differences(given, output)
    .filter(({ after }) => after !== undefined)
    .map((difference) => toPart(format, difference))
  // A field that is computed from a stored time, such as an age, may change between two trials. It is the reader's own, and no default.
  const hasTime = givenLeaves.some(({ value }) => !Number.isNaN(timeMsOf(value)))
  const isAge = (value: unknown, { path, before, after }: Difference): boolean =>
    hasTime &&
    valueAt(value, path) === undefined &&
    typeof before === 'number' &&
    typeof after === 'number' &&
    Number.isNaN(timeMsOf(before))
  function* mismatchesOf(value: unknown): Trials<{ paths: Path[]; isRefused: boolean }> {
    const result = yield* readStored(format, value)
    if (result.issues)
      return { paths: result.issues.length > 0 ? result.issues.map(pathOf) : [[]], isRefused: true }
    const paths = differences(output, result.value).flatMap((one) => (isAge(value, one) ? [] : [one.path]))
    return { paths, isRefused: false }
  }

  const serialize = (value: unknown): Encoded => format.serialize(value, { isConverted: false, losses: [] })
  let stored: unknown
  for (let round = 1; ; round++) {
    const best = parts.map(({ path, candidates }) => ({ path, value: candidates[0] }))
    stored = withValues(given, best)
    const { paths, isRefused } = yield* mismatchesOf(stored)
    if (paths.length === 0) break
    const blamed = round < ROUNDS_MAX ? blame(parts, paths) : []
    if (blamed.length === 0) throw refusal(paths, GENERATED)
    for (const part of blamed) {
      part.candidates.shift()
      part.isRefused ||= isRefused
    }
  }

  if (differences(given, output).some(({ after }) => after === undefined))
    for (const path of yield* findIgnored(format, stored, output, parts)) {
      const rest = without(stored, [path])
      if ((yield* mismatchesOf(rest)).paths.length === 0) stored = rest
    }

  const { needless, required } = yield* findHiddenFields(format, serialize(stored), suspicionOf(parts))
  if (required.length > 0) throw refusal(required, REMOVED)
  if (needless.length > 0) {
    stored = without(format.parse(serialize(stored)), needless)
    const isGiven = needless.some((path) => valueAt(given, path) !== undefined)
    if ((yield* mismatchesOf(stored)).paths.length > 0) throw refusal(needless, isGiven ? REMOVED : GENERATED)
  }
  const computed = parts.filter(({ path }) => valueAt(stored, path) === undefined)
  const names = computed.map(({ path }) => String(path.at(-1)))
  if (!names.every((name) => steady.has(name))) {
    for (let i = 0; i < Math.min(REPEATS_MAX, REPEATED_BYTES_MAX / encoded.length); i++) {
      const { paths } = yield* mismatchesOf(stored)
      if (paths.length > 0) throw refusal(paths, GENERATED)
    }
    for (const name of names) if (steady.size < REMEMBERED_MAX) steady.add(name)
  }
  const fromClock = findClockTimes(computed, givenLeaves, nowMs)
  if (fromClock.length > 0) throw refusal(fromClock, GENERATED)
  return differences(given, stored).length === 0 ? encoded : serialize(stored)
}

/**
 * Finds the added parts whose stored value does not reach the output. A loose schema reads a field under its new name too, and then
 * overwrites it. That copy would hide where the field has gone.
 */
function* findIgnored<Encoded>(
  format: Format<Encoded>,
  stored: unknown,
  output: unknown,
  parts: readonly Part[],
): Trials<Path[]> {
  const added = parts.filter(
    ({ path, before }) => before === undefined && (valueAt(stored, path) ?? null) !== null,
  )
  const places = placesOf(output)
  const ignored: Path[] = []
  for (const { path } of added.slice(0, ROUNDS_MAX)) {
    const [field] = fieldsOf(leavesOf(valueAt(stored, path), path).filter(({ value }) => value !== undefined))
    if (field === undefined) continue
    // An *effect* is the schema's output after the field has been given another value.
    const [effect] = yield* findEffects(format, stored, field, 1)
    const place = JSON.stringify(field[0]!.path)
    if (effect !== undefined && places.has(place) && !changedPlaces(places, effect.places).includes(place))
      ignored.push(path)
  }
  return ignored
}

/** Tells whether a stored value may be masked in its place. A candidate that was made from the output hides nothing. */
function suspicionOf(parts: readonly Part[]): (before: unknown, after: unknown) => boolean {
  const made = new Set(parts.flatMap(({ candidates }) => candidates.slice(0, -1)))
  return (before, after) => !made.has(before) && isMasked(before, placesOf(after))
}

/** The times in these unstored parts that each reader may take from its own clock. */
function findClockTimes(parts: readonly Part[], given: readonly Leaf[], nowMs: number): Path[] {
  const hasNow = given.some((leaf) => isNear(leaf, nowMs))
  return parts.flatMap(({ path, after, isRefused }) =>
    leavesOf(after, path)
      .filter((leaf) =>
        isRefused ? timeMsOf(leaf.value) > nowMs - NOW_WITHIN_MS : !hasNow && isNear(leaf, nowMs),
      )
      .map((leaf) => leaf.path),
  )
}

function isNear({ value }: Leaf, nowMs: number): boolean {
  return Math.abs(timeMsOf(value) - nowMs) < NOW_WITHIN_MS
}

function toPart<Encoded>(format: Format<Encoded>, difference: Difference): Part {
  const { before, after } = difference
  const timeMs = timeMsOf(after)
  // A time that was passed in has an input already.
  const times = Number.isNaN(timeMs) || (before ?? null) !== null ? [] : TIME_INPUTS.map((to) => to(timeMs))
  const outputs = [after, ...times].filter((one) => trySerialize(format, one, hasOpaque) !== null)
  // A text may hold JSON, from which the schema strips fields in turn.
  if (typeof before === 'string' && /^\s*[[{]/.test(before) && outputs.length > 0)
    outputs.push(
      isJsonOf(before, after)
        ? before
        : JSON.stringify(after, (_, part: unknown) => (typeof part === 'bigint' ? String(part) : part)),
    )
  return { ...difference, candidates: [...outputs, before], isRefused: false }
}

/** Such a text is stored as it came, because writing it again would round long numbers and break a signature. */
function isJsonOf(text: string, value: unknown): boolean {
  try {
    return differences(JSON.parse(text), value).length === 0
  } catch {
    return false
  }
}

/**
 * Chooses the parts that move on to their next candidate: those that hold a mismatch. A union reports its issue further out, and a
 * transform can move a mismatch anywhere. Then the defaults are given up last, because they may be generated.
 */
function blame(parts: readonly Part[], mismatches: readonly Path[]): Part[] {
  const open = parts.filter(({ candidates }) => candidates.length > 1)
  const holders = new Set(mismatches.flatMap(lineageOf))
  const inside = open.filter(isWithin(mismatches.map((path) => ({ path }))))
  const isGiven = ({ before }: Part): boolean => before !== undefined
  const choices = [
    open.filter(({ path }) => holders.has(JSON.stringify(path))),
    inside.filter(isGiven),
    inside,
    open.filter(isGiven),
    open,
  ]
  return choices.find((choice) => choice.length > 0) ?? []
}

/** Storing an instance may lose its private fields unnoticed. The value must have no cycle. */
function hasOpaque(value: unknown): boolean {
  return (
    isOpaque(value) || ((Array.isArray(value) || isRecord(value)) && Object.values(value).some(hasOpaque))
  )
}

function pathOf({ path = [] }: SchemaIssue): Path {
  return Array.from(path, (step) => (typeof step === 'object' ? step.key : step) as string | number)
}

function refusal(paths: readonly Path[], message: string): ValidationError {
  return new ValidationError(
    paths.map((path) => ({ path, message: 'cannot be stored' })),
    `, because ${message}`,
  )
}
