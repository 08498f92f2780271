// Tries out what readers will get from a value before `update` stores it. A record stores a schema's "input", and readers get its "output".
// A "reading" is one such trial: the input is encoded, and then decoded through the schema.
// A schema may generate a default anew for each read, such as a random id or the current time. Every reader would then see another value,
// so this file also adds such defaults to the input.
import { groupBy } from '../../../base/group-by.ts'
import { isDate } from '../../../base/type-checks.ts'
import { VltavaError } from '../../../model/errors.ts'
import type { ProducerRecord } from '../../common/records.ts'
import { valueAt } from '../codecs/loss-probe.ts'
import { fingerprint, isSameValue } from '../codecs/value-fingerprint.ts'
import { differences, type Path, withValues } from '../codecs/value-paths.ts'

/** The most fields to probe in one update. Finding out what the schema does with a field costs a validation of the whole value. */
export const PROBED_FIELDS_MAX = 256

/**
 * Recognizes a time in a value's fingerprint: a Date, a Unix time, or a text with a year. Reading twice does not reveal a default from the
 * clock, because both reads can give the same time.
 */
const TIME = /Date\(|(?<![.\d])\d{10}|\b20[2-9]\d\b/

/** A value to put into a field as a test. A schema that reads the field either refuses this value or passes it on. */
const PROBE = [[{}]] as const

/** The inputs from which schemas commonly make a time. */
const TIME_INPUTS: readonly ((time: Date) => unknown)[] = [
  (time) => time.toJSON(),
  (time) => time.getTime(),
  (time) => time.getTime() / 1_000,
  (time) => time,
]

export interface Reading {
  readonly input: unknown
  readonly record: ProducerRecord
  /** What a reader gets. */
  readonly output: unknown
  /** Where a later read may give another value. */
  readonly unstable: readonly Path[]
  /** The `unstable` paths, and those at which the schema supplies a time. */
  readonly generated: readonly Path[]
}

/** What readers should get at a path. */
interface Output {
  readonly path: Path
  readonly returned: unknown
}

/** Both throw INVALID_VALUE for a value that cannot be stored or read. */
export interface RecordCodec {
  readonly encode: (input: unknown) => Promise<ProducerRecord>
  readonly decode: (record: ProducerRecord) => Promise<unknown>
}

/** Returns INVALID_VALUE instead of throwing it. */
export async function tryReading(codec: RecordCodec, input: unknown): Promise<Reading | VltavaError> {
  try {
    const record = await codec.encode(input)
    const output = await codec.decode(record)
    const converted = differences(input, output)
    const again = converted.length === 0 ? output : await codec.decode(record)
    const isUnstable = (path: Path): boolean => !isSameAt(path, output, again)
    const isSuppliedTime = (path: Path): boolean =>
      valueAt(input, path) === undefined && hasTime(valueAt(output, path))
    const generated = converted.filter((path) => isUnstable(path) || isSuppliedTime(path))
    return { input, record, output, generated, unstable: generated.filter(isUnstable) }
  } catch (thrown) {
    if (isInvalidValue(thrown)) return thrown
    throw thrown
  }
}

/**
 * Adds generated defaults, such as a random id or the time, to the input. A field is *computed* if the schema gives the same output
 * whatever the input has there, so storing a value in it would not help. The paths that cannot be stored become `unstable`, unless they are
 * computed and the input has a time from which they may be derived.
 */
export async function withGeneratedDefaults(codec: RecordCodec, reading: Reading): Promise<Reading> {
  const unstored: Path[] = []
  let best = reading
  for (const [i, paths] of byField(reading.generated, (path) => path).entries()) {
    const outputs = paths.map((path) => ({ path, returned: valueAt(reading.output, path) }))
    const canProbe = i < PROBED_FIELDS_MAX
    const isComputed = canProbe && areRead(await readProbed(codec, best.input, paths), outputs)
    const stored = canProbe && !isComputed ? await withInputsOf(codec, best.input, outputs) : null
    if (stored !== null) best = stored
    // The schema cannot have computed a time from an input that has none.
    else if (!isComputed || !hasTime(reading.input)) unstored.push(...paths)
  }
  return { ...best, unstable: [...best.unstable, ...unstored] }
}

/** Looks for inputs that readers get as these outputs: the outputs themselves, or other forms of a time. */
export async function withInputsOf(
  codec: RecordCodec,
  input: unknown,
  outputs: readonly Output[],
): Promise<Reading | null> {
  const times = outputs.map(({ returned }) => timeOf(returned))
  const attempts = [outputs.map(({ returned }) => returned)]
  if (times.every((time) => time !== null)) attempts.push(...TIME_INPUTS.map((toInput) => times.map(toInput)))
  for (const inputs of attempts) {
    const edits = outputs.map(({ path }, i) => [path, inputs[i]] as const)
    const reading = await tryReading(codec, withValues(input, edits))
    if (!(reading instanceof VltavaError) && areRead(reading, outputs)) return reading
  }
  return null
}

/** Makes a reading with PROBE in these fields, which shows whether the schema reads them. */
export function readProbed(
  codec: RecordCodec,
  input: unknown,
  paths: readonly Path[],
): Promise<Reading | VltavaError> {
  const edits = paths.map((path) => [path, PROBE] as const)
  return tryReading(codec, withValues(input, edits))
}

/**
 * Groups items by the last field name in their path. The same field of many array items usually has the same schema, so one validation
 * probes them all.
 */
export function byField<Item>(items: readonly Item[], pathOf: (item: Item) => Path): Item[][] {
  return [...groupBy(items, (item) => pathOf(item).findLast((step) => typeof step === 'string')).values()]
}

/** Whether the reading succeeded, and gave these outputs. */
export function areRead(reading: Reading | VltavaError, outputs: readonly Output[]): boolean {
  if (reading instanceof VltavaError) return false
  return outputs.every(({ path, returned }) => isSameValue(valueAt(reading.output, path), returned))
}

export function hasTime(value: unknown): boolean {
  return TIME.test(fingerprint(value))
}

function timeOf(value: unknown): Date | null {
  if (!(isDate(value) || typeof value === 'string' || typeof value === 'number') || !hasTime(value))
    return null
  const time = new Date(value)
  return Number.isNaN(time.getTime()) ? null : time
}

export function isSameAt(path: Path, a: unknown, b: unknown): boolean {
  return isSameValue(valueAt(a, path), valueAt(b, path))
}

export function isInvalidValue(thrown: unknown): thrown is VltavaError {
  return thrown instanceof VltavaError && thrown.code === 'INVALID_VALUE'
}
