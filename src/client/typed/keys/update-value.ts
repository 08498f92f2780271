// Encodes what the function of an `update` returns. The result replaces the stored value, so the update is refused if that would lose data
// which the function never saw, or if readers would get something other than the result.
import { isDate, toStringTag } from '../../../base/type-checks.ts'
import { VltavaError } from '../../../model/errors.ts'
import type { ProducerRecord } from '../../common/records.ts'
import { definitionOf } from '../codecs/codec-definition.ts'
import { findHiddenFields, without } from '../codecs/hidden-fields.ts'
import { findInexactData } from '../codecs/inexact-data.ts'
import { valueAt } from '../codecs/loss-probe.ts'
import { encodeFields } from '../codecs/record-encoder.ts'
import { readStored, runTrials, TIME_INPUTS, type Trials } from '../codecs/schema-trial.ts'
import { type CodecDefinition, describePath, readerOf } from '../codecs/standard-schema.ts'
import type { TopicFormat } from '../codecs/topic-codecs.ts'
import { type Difference, differences, leavesOf, type Path, withValues } from '../codecs/value-paths.ts'
import type { UpdateOptions } from './key-options.ts'
import { findOverwritten, folded } from './overwritten-fields.ts'

const FIELDS_IN_MESSAGE_MAX = 10
const NO_INPUT =
  'the schema converts or renames fields, and does not accept them back. Return those fields in the form that you pass to send, or convert them in your own code'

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

/** Returns the value to encode. If that is invalid, its encoding reports why. */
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
    const reading = yield* readStored(format, input)
    if (reading.issues) continue
    const changed = differences(result, reading.value).filter(
      (one) => !isIntended(one, current, reading.value),
    )
    // Another form of a time counts only if readers get that time from it.
    if (changed.length === 0 && overwritten.length > 0)
      return {
        problem: `the schema gives the function a fallback or a less exact value than is stored, which would overwrite the stored one: ${describePaths(overwritten)}. Use a schema that reads the field as it is stored, such as z.string(), or set the field to another value`,
      }
    if (changed.length === 0) return { input, problem: null }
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

function describePaths(paths: readonly Path[]): string {
  const names = paths.slice(0, FIELDS_IN_MESSAGE_MAX).map((path) => describePath(path) || 'the whole value')
  if (paths.length > names.length) names.push(`and ${paths.length - names.length} more`)
  return names.join(', ')
}
