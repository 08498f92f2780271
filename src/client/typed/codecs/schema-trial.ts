// Standard Schema cannot list a schema's fields or undo its transforms. So the client learns about a schema from "trials": it runs the
// schema on a changed copy of a value. A series of trials is a generator, so that one text serves synchronous and async schemas.
import { isPromiseLike, type MaybeAsync } from '../../../base/async/maybe-async.ts'
import { isDate } from '../../../base/type-checks.ts'
import type { Read, ValidationResult } from './standard-schema.ts'
import type { Format, ValueCheck } from './value-check.ts'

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
