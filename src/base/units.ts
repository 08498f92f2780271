// Durations and sizes written with a unit, such as '30s' and '64MiB'.

/**
 * A length of time: a number of milliseconds, or a string with one of the units `ms`, `s`, `m` (minutes), `h`, `d`
 * and `w`, such as `'30s'`, `'1.5h'` or `'7d'`.
 */
export type Duration = number | `${number}${'ms' | 's' | 'm' | 'h' | 'd' | 'w'}`

/**
 * An amount of data: a number of bytes, or a string with a unit, such as `'64MiB'` or `'1.5GB'`. `KiB`, `MiB`, `GiB`
 * and `TiB` are powers of 1024; `kB` (or `KB`), `MB`, `GB` and `TB` are powers of 1000.
 */
export type Size =
  | number
  | `${number}${'B' | 'KiB' | 'MiB' | 'GiB' | 'TiB' | 'kB' | 'KB' | 'MB' | 'GB' | 'TB'}`

/** The accepted forms, worded to follow "must be" in an error message. */
export const DURATION_FORMS = 'a duration such as 500ms, 30s, 15m, 12h, 7d or 2w'
export const SIZE_FORMS = 'a size such as 512KiB, 64MiB, 10GiB or 500MB'

const MS_PER_UNIT: Readonly<Record<string, number>> = {
  ms: 1,
  s: 1_000,
  m: 60_000,
  h: 3_600_000,
  d: 86_400_000,
  w: 604_800_000,
}

const BYTES_PER_UNIT: Readonly<Record<string, number>> = {
  b: 1,
  kib: 1_024,
  mib: 1_048_576,
  gib: 1_073_741_824,
  tib: 1_099_511_627_776,
  kb: 1e3,
  mb: 1e6,
  gb: 1e9,
  tb: 1e12,
}

/**
 * Parses a duration such as `90s`, `1.5 min` or `1h30m`, rounded to whole milliseconds. Returns null for anything else,
 * including a number without a unit and `1M`, which could mean a minute or a month.
 */
export function parseDurationMs(text: string): number | null {
  return roundToSafeInteger(unroundedDurationMs(text))
}

/**
 * Parses a size such as `64MiB` or `1.5GB`, rounded to whole bytes. Returns null for anything else, including a number
 * without a unit, `64m` and `64M` (powers of 1000 or of 1024?) and `64Mb` (bits or bytes?).
 */
export function parseSizeBytes(text: string): number | null {
  return roundToSafeInteger(unroundedSizeBytes(text))
}

/** Like `parseDurationMs`, but the result may be fractional or beyond the safe integers. */
export function unroundedDurationMs(text: string): number | null {
  const given = withoutGrouping(text).replace(/min(?![a-z])/g, 'm')
  if (!/^(?:\d+(?:\.\d+)? ?(?:ms|MS|[smhdwSHDW]) ?)+$/.test(given)) return null
  let totalMs = 0
  for (const [, count, unit] of given.toLowerCase().matchAll(/([\d.]+) ?(ms|[smhdw])/g))
    totalMs += Number(count) * MS_PER_UNIT[unit!]!
  return totalMs
}

function unroundedSizeBytes(text: string): number | null {
  const [, count, unit] =
    /^(\d+(?:\.\d+)?) ?([KkMGT][iI]?B|[kmgt]i?b|[Bb])$/.exec(withoutGrouping(text)) ?? []
  if (count === undefined || unit === undefined) return null
  const bytesPerUnit = BYTES_PER_UNIT[unit.toLowerCase()]!
  // There are no fractions of a byte, and "1.000B" means one thousand in some locales.
  if (bytesPerUnit === 1 && count.includes('.')) return null
  return Number(count) * bytesPerUnit
}

/** Removes the commas of "1,500 ms", as commands print it. Without the space, or as "1,5 h", it may be a decimal comma. */
function withoutGrouping(text: string): string {
  return text.trim().replace(/^[1-9]\d{0,2}(?:,\d{3})+(?=[ /])/, (digits) => digits.replaceAll(',', ''))
}

/**
 * Turns a rate as commands print it, such as `1.2 MiB/s` or `1,500 records/s`, into a plain number per second. Other text stays
 * as it is, for the caller to read or refuse.
 */
export function plainRate(text: string, unit: 'bytes' | 'count'): string {
  const amount = /^(.+)\/s$/.exec(withoutGrouping(text))?.[1] ?? ''
  if (unit === 'count') return /^(\d+(?:\.\d+)?)(?: records)?$/.exec(amount)?.[1] ?? text
  return String(/^(\d+)(?: bytes)?$/.exec(amount)?.[1] ?? parseSizeBytes(amount) ?? text)
}

/** Like `plainRate`, for a config or setting whose name says that it is a rate. */
export function plainConfigRate(name: string, text: string): string {
  if (!/\.(rate|per\.second)$/.test(name)) return text
  return plainRate(text, /\.(bytes|throttled)\./.test(name) ? 'bytes' : 'count')
}

function roundToSafeInteger(value: number | null): number | null {
  const rounded = Math.round(value ?? Number.NaN)
  return Number.isSafeInteger(rounded) ? rounded : null
}

/** The units in which settings and flags count time or data. */
const QUANTITY_UNITS = {
  ms: { name: 'milliseconds', forms: DURATION_FORMS, parse: unroundedDurationMs, divisor: 1 },
  s: {
    name: 'seconds',
    forms: 'a duration such as 30s, 15m or 12h',
    parse: unroundedDurationMs,
    divisor: 1_000,
  },
  minutes: {
    name: 'minutes',
    forms: 'a duration such as 15m, 12h or 7d',
    parse: unroundedDurationMs,
    divisor: 60_000,
  },
  hours: {
    name: 'hours',
    forms: 'a duration such as 12h or 7d',
    parse: unroundedDurationMs,
    divisor: 3_600_000,
  },
  bytes: { name: 'bytes', forms: SIZE_FORMS, parse: unroundedSizeBytes, divisor: 1 },
} as const

export type QuantityUnit = keyof typeof QUANTITY_UNITS

export function isQuantityUnit(unit: string): unit is QuantityUnit {
  return Object.hasOwn(QUANTITY_UNITS, unit)
}

/**
 * Reads the value of a setting or flag that counts in `unit`: a plain integer, or a duration or size that is a whole
 * number in that unit. The `problem` begins with "must be", so that the caller can put the name in front.
 */
export function readQuantity(
  text: string,
  unit: QuantityUnit,
  range?: { readonly min: number; readonly max: number },
): { readonly value: number } | { readonly problem: string } {
  const { name, forms, parse, divisor } = QUANTITY_UNITS[unit]
  const parsed = parse(text)
  const converted = parsed === null ? null : withoutFloatError(parsed / divisor)
  const value = converted ?? (/^-?\d+$/.test(text.trim()) ? Number(text) : Number.NaN)
  if (Number.isSafeInteger(value) && (range === undefined || (value >= range.min && value <= range.max)))
    return { value }
  const allowed =
    range === undefined
      ? `a whole number of ${name}`
      : `an integer from ${range.min} to ${range.max} (${name})`
  const got = `got ${JSON.stringify(text.slice(0, 60))}`
  if (converted !== null) return { problem: `must be ${allowed}, ${got}, which is ${converted} ${name}` }
  return { problem: `must be ${allowed}${Number.isNaN(value) ? ` or ${forms}` : ''}, ${got}` }
}

/** In floating point, 1.1 * 1000 is 1100.0000000000002. */
function withoutFloatError(value: number): number {
  const rounded = Math.round(value)
  return Math.abs(value - rounded) <= value * 2 * Number.EPSILON ? rounded : value
}
