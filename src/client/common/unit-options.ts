// Options that take a number or a string with a unit, such as '30s' or '64MiB'.
import { type Duration, parseDurationMs, parseSizeBytes, type Size } from '../../base/units.ts'
import { VltavaError } from '../../model/errors.ts'
import {
  type Option,
  type OptionsInput,
  type OptionTable,
  type ResolvedOptions,
  resolveOptions,
} from './options.ts'

/** The milliseconds of a duration that an option has accepted. */
export function toMs(duration: Duration): number {
  return typeof duration === 'string' ? (parseDurationMs(duration) ?? Number.NaN) : duration
}

/** The bytes of a size that an option has accepted. */
export function toBytes(size: Size): number {
  return typeof size === 'string' ? (parseSizeBytes(size) ?? Number.NaN) : size
}

interface Range<T, Fallback> {
  readonly min: T
  /** Default: no limit. */
  readonly max?: T
  readonly fallback: Fallback
}

export function durationOption<Fallback extends Duration | null>(
  range: Range<Duration, Fallback>,
): Option<Duration | Extract<Fallback, null>> {
  return unitOption(range, toMs, 'milliseconds or a duration such as "30s"')
}

export function sizeOption<Fallback extends Size | null>(
  range: Range<Size, Fallback>,
): Option<Size | Extract<Fallback, null>> {
  return unitOption(range, toBytes, 'bytes or a size such as "64MiB"')
}

function unitOption<T extends string | number, Fallback extends T | null>(
  { min, max, fallback }: Range<T, Fallback>,
  toNumber: (value: T) => number,
  forms: string,
): Option<T | Extract<Fallback, null>> {
  return {
    fallback: { value: fallback as T },
    allowed: `${forms}, from ${min}${max === undefined ? '' : ` to ${max}`}`,
    check: (value) => {
      if (value === fallback) return true
      const amount = toNumber(value as T)
      return (
        Number.isSafeInteger(amount) &&
        amount >= toNumber(min) &&
        (max === undefined || amount <= toNumber(max))
      )
    },
  }
}

/** Adds an option `x`, which takes a duration, for each option `xMs`. */
export type WithDurations<Options> = Options & {
  readonly [Key in keyof Options as Key extends `${infer Name}Ms` ? Name : never]?: Duration | undefined
}

/**
 * Like `resolveOptions`, but accepts both names of a duration. Typed topics share option tables with the low-level API, whose durations are
 * milliseconds with names such as `maxWaitMs`. Each of those gets a second name, `maxWait`, that takes a duration such as '30s'. The result
 * has only the table's names.
 */
export function resolveWithDurations<T extends OptionTable>(
  table: T,
  input: NoInfer<WithDurations<OptionsInput<T>>>,
  call: string,
): ResolvedOptions<T> {
  const durations: Record<string, Option<undefined>> = {}
  for (const [key, option] of Object.entries(table)) {
    if (!key.endsWith('Ms')) continue
    durations[key.slice(0, -2)] = {
      fallback: { value: undefined },
      allowed: `a duration such as "30s" (in ms, ${option.allowed})`,
      check: (value) => option.check(toMs(value as Duration)),
    }
  }
  const resolved: Record<string, unknown> = resolveOptions<OptionTable>(
    { ...durations, ...table },
    input,
    call,
  )
  for (const name of Object.keys(durations)) {
    if (resolved[name] !== undefined) {
      if (input[`${name}Ms`] !== undefined)
        throw new VltavaError('INVALID_ARGUMENT', `${call}: give option "${name}" or "${name}Ms", not both.`)
      resolved[`${name}Ms`] = toMs(resolved[name] as Duration)
    }
    delete resolved[name]
  }
  return resolved as ResolvedOptions<T>
}
