// Standard Schema cannot list a schema's fields or undo its transforms. So the client learns about a schema from *trials*: it runs the
// schema on a changed copy of a value. A series of trials is a generator, so that one text serves synchronous and async schemas. Other
// values in one field show the *effects* of that field on the output. A *leaf* is a part of a value without parts of its own, and a
// *place* is the path of a leaf in the output.
//
// With trials, the client finds the fields that a schema hides from readers (hidden-fields.ts), and a value to store from which readers get
// the same output again (stored-form.ts). A `Format` serializes and parses values, and a `Read` runs the schema on one without throwing.
import { isPromiseLike, type MaybeAsync } from '../../../base/async/promises.ts'
import { groupBy } from '../../../base/collections.ts'
import { isDate } from '../../../base/type-checks.ts'
import type { AnyCodec } from './codec.ts'
import type { CodecDefinition, Format, Read, ValidationResult, ValueCheck } from './schema-codecs.ts'
import { isOpaque, isSameLeaf, type Leaf, leavesOf, withValues } from './value-paths.ts'

/** The most fields that get trials of their own. Each costs validations of the whole value, so further fields share theirs. */
const FIELDS_MAX = 64

/** The nearest come first, so that a threshold shows. The others suit ranges and multiples. */
const NUMBER_STEPS: readonly number[] = [1, -1, 2, -2, 0.01, -0.01, 100, -100, 1_000, -1_000]
const DAY_MS = 86_400_000

/** Yields each value to run the schema on, and gets the schema's result back. */
export type Trials<Result> = Generator<unknown, Result, ValidationResult<unknown>>

/** The inputs from which schemas commonly make a time. */
export const TIME_INPUTS: readonly ((timeMs: number) => unknown)[] = [
  (timeMs) => new Date(timeMs).toJSON(),
  (timeMs) => new Date(timeMs).toJSON()?.slice(0, 10),
  (timeMs) => timeMs,
  (timeMs) => timeMs / 1_000,
  (timeMs) => new Date(timeMs),
]

/** The leaves of an output, by the JSON of their paths. */
export type Places = ReadonlyMap<string, unknown>

/** Other values for a field that the schema has accepted, and its output for them. */
export interface Effect {
  readonly leaves: readonly Leaf[]
  readonly places: Places
}

/**
 * The format and the schema from which a built-in codec was made. null for any other codec, and if one of its two functions was replaced.
 */
export function definitionOf({ encode, decode }: AnyCodec): CodecDefinition | null {
  const [first, second] = [encode, decode].map(
    (one) => (one as { '~definition'?: CodecDefinition })['~definition'],
  )
  return first === second ? (first ?? null) : null
}

export function runTrials<Result>(
  trials: Trials<Result>,
  read: Read,
  step: IteratorResult<unknown, Result> = trials.next(),
): MaybeAsync<Result> {
  let current = step
  while (!current.done) {
    const result = read(current.value)
    if (isPromiseLike(result)) return result.then((one) => runTrials(trials, read, trials.next(one)))
    current = trials.next(result)
  }
  return current.value
}

/** Returns null if the format cannot store all of the value, or if it converts a part and `isUnsafe` objects to that. */
export function trySerialize<Encoded>(
  format: Format<Encoded>,
  value: unknown,
  isUnsafe?: (value: unknown) => boolean,
): Encoded | null {
  const check: ValueCheck = { isConverted: false, losses: [] }
  try {
    const encoded = format.serialize(value, check)
    return check.losses.length > 0 || (check.isConverted && isUnsafe?.(value)) ? null : encoded
  } catch {
    return null
  }
}

/** Runs the schema on what a reader would parse if this value were stored. */
export function* readStored<Encoded>(
  format: Format<Encoded>,
  value: unknown,
): Trials<ValidationResult<unknown>> {
  let parsed: unknown
  try {
    parsed = format.parse(format.serialize(value, { isConverted: false, losses: [] }))
  } catch {
    return { issues: [] }
  }
  return yield parsed
}

/** The time that a Date, an ISO text, or a Unix time in seconds or milliseconds stands for. NaN for other values. */
export function timeMsOf(value: unknown): number {
  if (typeof value === 'string')
    return /^\d{4}-\d\d-\d\d/.test(value) ? new Date(value).getTime() : Number.NaN
  if (typeof value !== 'number') return isDate(value) ? value.getTime() : Number.NaN
  if (value >= 1e9 && value < 1e10) return value * 1_000
  return value >= 1e12 && value < 1e13 ? value : Number.NaN
}

/** Returns up to `count` effects. There is none if the schema refuses every other value that is tried. */
export function* findEffects<Encoded>(
  format: Format<Encoded>,
  value: unknown,
  field: readonly Leaf[],
  count: number,
): Trials<Effect[]> {
  const others = field.map((leaf) => otherValues(leaf.value))
  const effects: Effect[] = []
  for (let i = 0; i < others[0]!.length && effects.length < count; i++) {
    const leaves = field.map(({ path }, j) => ({ path, value: others[j]![i] ?? others[j]![0] }))
    const trial = yield* readStored(format, withValues(value, leaves))
    if (!trial.issues) effects.push({ leaves, places: placesOf(trial.value) })
  }
  return effects
}

/** Groups leaves into fields. The same field of many array items usually has the same schema, so one trial serves them all. */
export function fieldsOf(leaves: readonly Leaf[]): Leaf[][] {
  const byNames = (start: number): Leaf[][] => {
    const namesOf = ({ path }: Leaf): unknown[] =>
      path.filter((step) => typeof step === 'string').slice(start)
    const kindOf = (leaf: Leaf): string =>
      JSON.stringify([typeof leaf.value, leaf.value === null, namesOf(leaf)])
    return [...groupBy(leaves, kindOf).values()]
  }
  const exact = byNames(0)
  const fields = exact.length > FIELDS_MAX ? byNames(-1) : exact
  return fields.length > FIELDS_MAX
    ? [...fields.slice(0, FIELDS_MAX), fields.slice(FIELDS_MAX).flat()]
    : fields
}

export function placesOf(output: unknown): Places {
  return new Map(leavesOf(output, [], shownNames).map(({ path, value }) => [JSON.stringify(path), value]))
}

export function changedPlaces(first: Places, second: Places): string[] {
  return [...new Set([...first.keys(), ...second.keys()])].filter(
    (place) => !isSameLeaf(first.get(place), second.get(place)),
  )
}

/** An instance shows its private fields through getters. One that returns an object is left out, because it may never end. */
function shownNames(value: object): string[] {
  if (!isOpaque(value)) return Object.keys(value)
  const getters = Object.getOwnPropertyNames(Object.getPrototypeOf(value)).filter((name) => {
    try {
      const shown: unknown = Reflect.get(value, name)
      return Object(shown) !== shown
    } catch {
      return false
    }
  })
  return [...Object.keys(value), ...getters]
}

/** Values that differ from this one and from each other, and that are likely to have a valid format too. */
function otherValues(value: unknown): unknown[] {
  if (value === null) return ['other', 7, true, false]
  if (typeof value === 'boolean') return [!value]
  if (typeof value === 'bigint') return [value + 1n, value - 1n, value + 2n, value - 2n]
  if (typeof value === 'number') {
    // Twelve digits leave out the noise of arithmetic. A step in the last of them shows a rounding, and one in the first a cut-off start.
    const [digits, exponent] = Math.abs(value).toExponential(11).split(/0*e/) as [string, string]
    const last = Math.min(1, 10 ** (Number(exponent) - digits.length + 2))
    const steps = new Set([last, Math.abs(value) < 1e6 ? 1 : -(10 ** Number(exponent)), ...NUMBER_STEPS])
    return [...Array.from(steps, (step) => value + step), value / 2, value * 2].filter((one) => one !== value)
  }
  if (isDate(value)) return [1, -1, 2, -2].map((days) => new Date(value.getTime() + days * DAY_MS))
  if (typeof value !== 'string') return [1, 2].map((bit) => (value as Uint8Array).map((byte) => byte ^ bit))
  // Change the first character and the last significant one in turn, so that an output with only one of the two ends shows. Fractions of a
  // second are left alone, because a time may lose them.
  const chars = [...value.matchAll(/(?<!:\d\d\.\d{0,9})[\p{L}\d]/gu)]
  if (chars.length === 0) return [`${value}1`, `${value}2`]
  const ends = [...new Set([chars[0]!, chars.findLast(([char]) => /[1-9]/.test(char)) ?? chars.at(-1)!])]
  return [0, 1].flatMap((turn) =>
    ends.map(({ 0: char, index }) => {
      const others = (/\d/.test(char) ? '123' : /\p{Lu}/u.test(char) ? 'ABC' : 'abc').replace(char, '')
      return value.slice(0, index) + others[turn] + value.slice(index + char.length)
    }),
  )
}
