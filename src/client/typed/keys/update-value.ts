// Encodes what the function of an `update` returns. The result replaces the stored value, so the update is refused if that would lose data
// which the function never saw, or if readers would get something other than the result.
//
// The checks are generators of *trials*: each `yield` of a value returns the schema's result for it (../codecs/schema-trial.ts).
import { isDate, toStringTag } from '../../../base/type-checks.ts'
import { VltavaError } from '../../../model/errors.ts'
import type { ProducerRecord } from '../../common/records.ts'
import { findHiddenFields } from '../codecs/hidden-fields.ts'
import { findInexactData } from '../codecs/inexact-data.ts'
import { encodeFields } from '../codecs/record-encoder.ts'
import {
  type CodecDefinition,
  describePath,
  type Format,
  readerOf,
  valueAt,
} from '../codecs/schema-codecs.ts'
import {
  definitionOf,
  fieldsOf,
  findEffects,
  readStored,
  runTrials,
  TIME_INPUTS,
  type Trials,
  timeMsOf,
} from '../codecs/schema-trial.ts'
import type { TopicFormat } from '../codecs/topic-codecs.ts'
import {
  type Difference,
  differences,
  isRecord,
  isWithin,
  leavesOf,
  type Path,
  without,
  withValues,
} from '../codecs/value-paths.ts'
import type { UpdateOptions } from './key-options.ts'

const FIELDS_IN_MESSAGE_MAX = 10
const NO_INPUT =
  'the schema converts or renames fields, and does not accept them back. Return those fields in the form that you pass to send, or convert them in your own code'

/** A fallback from the clock moves between the reading that the function got and the one that is compared here. */
const SAME_TIME_WITHIN_MS = 300_000

/**
 * @param stored the key's value; null if the key is absent
 * @throws VltavaError INVALID_VALUE, CODEC_UNAVAILABLE
 */
export async function encodeUpdate(
  topicFormat: TopicFormat,
  stored: Uint8Array | null,
  result: unknown,
  { headers, dependsOn }: UpdateOptions,
): Promise<ProducerRecord> {
  const encode = async (value: unknown): Promise<ProducerRecord> =>
    await encodeFields(topicFormat, value, { headers, dependsOn }, null, true, 'update')
  const definition = definitionOf(topicFormat.value)
  // Nothing is known about the application's own codec, and a tombstone is meant to remove everything.
  if (definition === null || result === null || result === undefined) return await encode(result)
  const { format, schema } = definition
  const refuse = (problem: string | null): void => {
    if (problem !== null)
      throw new VltavaError('INVALID_VALUE', `Topic "${topicFormat.topic}": update is refused: ${problem}.`)
  }
  const inexact = stored && findInexactData(format, stored, result)
  refuse(inexact && `${inexact}. Use your own codec that keeps it, or append the value with ifVersion`)
  if (schema === undefined) return await encode(result)
  const { input, problem } = await runTrials(checkResult(format, stored, result), readerOf(schema, true))
  refuse(problem)
  return await encode(input)
}

/**
 * Returns the value to encode, or the problem for which the update is refused. If the value is invalid, its encoding reports why.
 * 1. The stored value must have no fields that the schema hides from the function. `current` is what the function has seen of it.
 * 2. Readers must get the result back from one of its forms (`inputsOf`), and it must not overwrite a field with a less exact value.
 * 3. If no form works, and the schema refuses `current` for the same reasons as the result, it does not accept its own output.
 */
function* checkResult(
  format: CodecDefinition['format'],
  stored: Uint8Array | null,
  result: unknown,
): Trials<{ readonly input?: unknown; readonly problem: string | null }> {
  let current: unknown
  let overwritten: Path[] = []
  if (stored !== null) {
    // The function may have modified the value that it got, so the stored one is read again.
    const reading = yield format.parse(stored)
    current = reading.issues ? undefined : reading.value
    if (differences(format.parse(stored), current).some(({ before }) => before !== undefined)) {
      // Both lists have fields that the schema hides. Its output is the same without the `needless` ones, and may depend on the others.
      const { needless, required } = yield* findHiddenFields(format, stored)
      // A field that the schema computes is visible, although its stored copy is never read.
      const hidden = [...needless.filter((path) => valueAt(current, path) === undefined), ...required]
      if (hidden.length > 0)
        return {
          problem: `the stored value has fields that the schema hides from the function, and they would be lost: ${describePaths(hidden)}. To keep them, add them to the schema, or use a loose schema such as z.looseObject and return { ...value }. To drop them, use a loose schema and leave them out of the result`,
        }
      overwritten = yield* findOverwritten(format, without(format.parse(stored), needless), current, result)
    }
  }
  for (const input of inputsOf(result)) {
    // `readStored` serializes and parses a value, and then runs the schema on it, so it gives what readers would get.
    const reading = yield* readStored(format, input)
    if (reading.issues) continue
    const changed = differences(result, reading.value).filter(
      (one) => !isIntended(one, current, reading.value),
    )
    if (changed.length === 0 && overwritten.length > 0)
      return {
        problem: `the schema gives the function a fallback or a less exact value than is stored, which would overwrite the stored one: ${describePaths(overwritten)}. Use a schema that reads the field as it is stored, such as z.string(), or set the field to another value`,
      }
    if (changed.length === 0) return { input, problem: null }
    // Only the result as it came is refused for a change. A form with converted times that fails just leads to the next form.
    if (input === result)
      return {
        problem: `the schema would transform the function's result a second time, so readers would get something else for ${describePaths(changed.map(({ path }) => path))}. Use a schema without that transform, and convert the value in your own code`,
      }
  }
  const [given, returned] = [yield* readStored(format, current), yield* readStored(format, result)]
  const isOutput = stored !== null && given.issues && differences(given.issues, returned.issues).length === 0
  return { input: result, problem: isOutput ? NO_INPUT : null }
}

/** The result, and then the result with its Dates in each form from which a schema may have made them. */
function* inputsOf(result: unknown): Generator<unknown> {
  yield result
  const dates = leavesOf(result).filter(({ path, value }) => isDate(value) && valueAt(result, path) === value)
  const forms = TIME_INPUTS.map((to) => dates.map(({ path, value }) => ({ path, value: to(Number(value)) })))
  if (dates.length > 0) for (const form of forms) yield withValues(result, form)
}

/** Whether readers may get `after` where the function returned `before`, because the schema does that for the first time. */
function isIntended({ path, before, after }: Difference, current: unknown, output: unknown): boolean {
  // The schema supplies a default.
  if (before === undefined || before === null) return true
  // The schema strips a field, unless that is one of its own outputs.
  if (after === undefined)
    return [current, output].every(
      (one) => !Object.hasOwn(valueAt(one, path.slice(0, -1)) ?? {}, path.at(-1) ?? ''),
    )
  if (typeof before === 'string' && typeof after === 'string') return folded(before) === folded(after)
  // The format converts an object, as JSON does a Date, and the schema passes the converted one on.
  const converted = (before as { toJSON?: () => unknown }).toJSON?.()
  if (converted !== undefined && differences(converted, after).length === 0) return true
  // A part of another type than readers get can only be meant as the schema's input, such as a text for a Date.
  return (
    after !== null && [after, valueAt(current, path)].every((one) => toStringTag(one) !== toStringTag(before))
  )
}

/**
 * A schema can show the function less than a field holds: a fallback, a rounded number, a time without its microseconds. A function that
 * passes such a field on would overwrite data that it never saw. Returns those fields.
 * @param current the schema's output for `stored`
 */
function* findOverwritten<Encoded>(
  format: Format<Encoded>,
  stored: unknown,
  current: unknown,
  result: unknown,
): Trials<Path[]> {
  // Where two readings differ, the function cannot be known to have changed anything.
  const again = yield* readStored(format, stored)
  const isGenerated = isWithin(again.issues ? [] : differences(current, again.value))
  const isPassedOn = ({ path, before, after }: Difference): boolean =>
    valuesAt(result, path).some(
      (value) =>
        value !== undefined &&
        (isGenerated({ path }) ||
          differences(after, value).length === 0 ||
          (Number.isNaN(timeMsOf(before)) &&
            Math.abs(timeMsOf(after) - timeMsOf(value)) < SAME_TIME_WITHIN_MS)),
    )
  const suspects = differences(stored, current)
    .filter(
      ({ before }) => before !== undefined && before !== null && !Array.isArray(before) && !isRecord(before),
    )
    .filter((one) => one.after !== undefined && !isRespelled(one.before, one.after) && isPassedOn(one))
  const paths: Path[] = []
  // `fieldsOf` joins the same field of all array items into one. `findEffects` tries other values in it, and is empty if none is valid.
  for (const field of fieldsOf(suspects.map(({ path, before }) => ({ path, value: before })))) {
    const upgraded = field.map(({ path }) => ({ path, value: valueAt(current, path) }))
    // The tag of an old version, which the schema upgrades, holds no data: it accepts neither the new tag nor another value.
    const isTag =
      (yield* readStored(format, withValues(stored, upgraded))).issues !== undefined &&
      (yield* findEffects(format, stored, field, 1)).length === 0
    if (!isTag) for (const { path } of field) paths.push(path)
  }
  return paths
}

function folded(text: string): string {
  return text.trim().normalize().toUpperCase()
}

/** The function may have moved the items of an array, so every index counts. */
function valuesAt(root: unknown, path: Path): unknown[] {
  let values = [root]
  for (const step of path)
    values = values.flatMap((value) =>
      typeof step === 'number' && Array.isArray(value) ? (value as unknown[]) : [valueAt(value, [step])],
    )
  return values
}

/**
 * Whether `after` says all that `before` does, as in 'a,b' and ['a', 'b'], 1 and true, a time and its Date, or '007' and 7. A time with
 * digits beyond the milliseconds says more than its Date.
 */
function isRespelled(before: unknown, after: unknown): boolean {
  if (Array.isArray(after) || isRecord(after))
    return (
      (Array.isArray(after) && after.join() === before) ||
      leavesOf(after).some(({ value }) => isRespelled(before, value))
    )
  if (typeof after === 'boolean' && (before === Number(after) || before === String(Number(after))))
    return true
  if (isDate(after) && typeof before === 'number') return [before, before * 1_000].includes(after.getTime())
  const timeMs = isDate(after) && typeof before === 'string' ? new Date(before).getTime() : timeMsOf(before)
  if (timeMs === timeMsOf(after)) return typeof before !== 'string' || !/[.,]\d{3}0*[1-9]/.test(before)
  const [from, to] = [folded(String(before)), folded(String(after))]
  return from === to || (typeof after !== 'string' && withoutPadding(from) === to)
}

/** Turns '+007.50' into '7.5'. */
function withoutPadding(number: string): string {
  return number.replace(/^(?:\+|(-))?0*(?=\d)/, '$1').replace(/\.0*$|(\.\d*[1-9])0+$/, '$1')
}

function describePaths(paths: readonly Path[]): string {
  const names = paths.slice(0, FIELDS_IN_MESSAGE_MAX).map((path) => describePath(path) || 'the whole value')
  if (paths.length > names.length) names.push(`and ${paths.length - names.length} more`)
  return names.join(', ')
}
