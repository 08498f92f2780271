// Options that take a number or a string with a unit, such as '30s' or '64MiB'.
import { type Duration, parseDurationMs, parseSizeBytes, type Size } from '../../base/units.ts'
import type { Option } from './options.ts'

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
