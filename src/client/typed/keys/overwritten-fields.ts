// A schema can show the function of an `update` less than a field holds: a fallback, a rounded number, a time without its microseconds.
// A function that passes such a field on would overwrite data that it never saw.
import { isDate } from '../../../base/type-checks.ts'
import { fieldsOf, findEffects } from '../codecs/field-effects.ts'
import { valueAt } from '../codecs/loss-probe.ts'
import { readStored, type Trials, timeMsOf } from '../codecs/schema-trial.ts'
import type { Format } from '../codecs/value-check.ts'
import {
  type Difference,
  differences,
  isRecord,
  isWithin,
  leavesOf,
  type Path,
  withValues,
} from '../codecs/value-paths.ts'

/** A fallback from the clock moves between the reading that the function got and the one that is compared here. */
const SAME_TIME_WITHIN_MS = 300_000

/** @param current the schema's output for `stored` */
export function* findOverwritten<Encoded>(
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

export function folded(text: string): string {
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

/** Whether `after` says all that `before` does. */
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
