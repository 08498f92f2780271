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
 * Parses a duration such as `90s`, `1.5h` or `1h30m`, rounded to whole milliseconds. Returns null for anything else,
 * including a number without a unit and `1M`, which could mean a minute or a month.
 */
export function parseDurationMs(text: string): number | null {
  const given = text.trim()
  if (!/^(?:\d+(?:\.\d+)? ?(?:ms|MS|[smhdwSHDW]) ?)+$/.test(given)) return null
  let totalMs = 0
  for (const [, count, unit] of given.toLowerCase().matchAll(/([\d.]+) ?(ms|[smhdw])/g))
    totalMs += Number(count) * MS_PER_UNIT[unit!]!
  return roundToSafeInteger(totalMs)
}

/**
 * Parses a size such as `64MiB` or `1.5GB`, rounded to whole bytes. Returns null for anything else, including a number
 * without a unit, `64m` and `64M` (powers of 1000 or of 1024?) and `64Mb` (bits or bytes?).
 */
export function parseSizeBytes(text: string): number | null {
  const [, count, unit] = /^(\d+(?:\.\d+)?) ?([KkMGT][iI]?B|[kmgt]i?b|[Bb])$/.exec(text.trim()) ?? []
  if (count === undefined || unit === undefined) return null
  const bytesPerUnit = BYTES_PER_UNIT[unit.toLowerCase()]!
  // There are no fractions of a byte, and "1.000B" means one thousand in some locales.
  if (bytesPerUnit === 1 && count.includes('.')) return null
  return roundToSafeInteger(Number(count) * bytesPerUnit)
}

function roundToSafeInteger(value: number): number | null {
  const rounded = Math.round(value)
  return Number.isSafeInteger(rounded) ? rounded : null
}
