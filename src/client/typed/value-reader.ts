// Tries out what readers will get from a value before `update` stores it, and stores the defaults that would differ between readers.
import { groupBy } from '../../base/group-by.ts'
import { VltavaError } from '../../model/errors.ts'
import type { ProducerRecord } from '../common/records.ts'
import { valueAt } from './loss-probe.ts'
import { fingerprint, isSameValue } from './value-fingerprint.ts'
import { differences, type Path, withValues } from './value-paths.ts'

/** Finding out what the schema does with a field costs a validation of the whole value. */
export const PROBED_FIELDS_MAX = 256

/** In a fingerprint: a Date, a Unix time, or a text with a year. Two reads of a clock can be equal, so they do not reveal it. */
const TIME = /Date\(|\d{10}|\b20[2-9]\d\b/

/** A schema that reads a field either refuses this in it or passes it on. */
const PROBE = [[{}]] as const

export interface Reading {
  readonly input: unknown
  readonly record: ProducerRecord
  /** What a reader gets. */
  readonly output: unknown
  /** Where a second read gave another value. */
  readonly unstable: readonly Path[]
  /** Those, and the times that the schema supplies. */
  readonly generated: readonly Path[]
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
      valueAt(input, path) === undefined && TIME.test(fingerprint(valueAt(output, path)))
    const generated = converted.filter((path) => isUnstable(path) || isSuppliedTime(path))
    return { input, record, output, generated, unstable: generated.filter(isUnstable) }
  } catch (thrown) {
    if (isInvalidValue(thrown)) return thrown
    throw thrown
  }
}

/** Adds generated defaults, such as a random id or the time, to the input. Fields that the schema only computes are left out. */
export async function withGeneratedDefaults(codec: RecordCodec, reading: Reading): Promise<Reading> {
  const fields = [
    ...groupBy(reading.generated, (path) => path.findLast((step) => typeof step === 'string')).values(),
  ]
  let best = reading
  for (const paths of fields.slice(0, PROBED_FIELDS_MAX)) {
    const readIfSame = async (inputAt: (path: Path) => unknown): Promise<Reading | null> => {
      const other = await tryReading(
        codec,
        withValues(
          best.input,
          paths.map((path) => [path, inputAt(path)]),
        ),
      )
      if (other instanceof VltavaError) return null
      return paths.every((path) => isSameAt(path, other.output, reading.output)) ? other : null
    }
    const isComputed = (await readIfSame(() => PROBE)) !== null
    if (!isComputed) best = (await readIfSame((path) => valueAt(reading.output, path))) ?? best
  }
  return best
}

export function isSameAt(path: Path, a: unknown, b: unknown): boolean {
  return isSameValue(valueAt(a, path), valueAt(b, path))
}

export function isInvalidValue(thrown: unknown): thrown is VltavaError {
  return thrown instanceof VltavaError && thrown.code === 'INVALID_VALUE'
}
