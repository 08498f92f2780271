// Finds the value to store when a schema's output is not the same as its input. Readers run the schema on the stored value, so that must
// give the output again. The output itself is stored where it does. Otherwise each part in which the two differ is stored as the output
// if it can be, and as the input if not. Fields that the schema hides are never stored, and generated defaults always are.
import { changedPlaces, fieldsOf, findEffects, placesOf } from './field-effects.ts'
import { findHiddenFields, onRead, without } from './hidden-fields.ts'
import { valueAt } from './loss-probe.ts'
import { isMasked } from './masking.ts'
import { readStored, TIME_INPUTS, type Trials, timeMsOf, trySerialize } from './schema-trial.ts'
import { type SchemaIssue, ValidationError } from './standard-schema.ts'
import type { Format } from './value-check.ts'
import {
  type Difference,
  differences,
  isOpaque,
  isRecord,
  isWithin,
  type Leaf,
  leavesOf,
  lineageOf,
  type Path,
  withValues,
} from './value-paths.ts'

/** Bounds the validations of one value. A round settles all parts at once, so a search needs about as many as one part has candidates. */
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

/** A part in which input and output differ. */
interface Part extends Difference {
  /** What may be stored there, the best first. The last one is the input. */
  readonly candidates: unknown[]
  /** Whether the schema has refused a candidate, which shows that it reads this place. */
  isRefused: boolean
}

/** A valid value on its way into a record. */
export interface Sending<Encoded> {
  readonly format: Format<Encoded>
  /** The serialized input. */
  readonly encoded: Encoded
  readonly input: unknown
  readonly output: unknown
  readonly nowMs: number
}

/** Serializes the candidate if readers get the output from it, and returns null otherwise. It must have only fields of the output. */
export function* tryCandidate<Encoded>(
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
 * @param steady the names of the fields that readers have been seen to compute alike
 * @throws ValidationError if no stored value is right
 */
export function* searchParts<Encoded extends { readonly length: number }>(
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
  const names = [...new Set(computed.map(({ path }) => path.at(-1)))].join()
  if (names !== '' && !steady.has(names) && steady.size < ROUNDS_MAX) {
    for (let i = 0; i < Math.min(REPEATS_MAX, REPEATED_BYTES_MAX / encoded.length); i++) {
      const { paths } = yield* mismatchesOf(stored)
      if (paths.length > 0) throw refusal(paths, GENERATED)
    }
    steady.add(names)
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
