// Display formatting of numbers and times. null means an unknown value.

const UNKNOWN = '–'
const COUNT = new Intl.NumberFormat('en-US', { maximumFractionDigits: 0 })

export function count(value: number | null): string {
  return value === null ? UNKNOWN : COUNT.format(value)
}

/** Like `count`, but keeps a small rate from reading 0. */
export function rate(value: number): string {
  return value < 10 ? String(Number(value.toFixed(2))) : count(value)
}

export function plural(value: number, noun: string): string {
  return `${count(value)} ${noun}${value === 1 ? '' : 's'}`
}

export function byteSize(bytes: number | null): string {
  return scaled(
    bytes,
    ['B', 'KiB', 'MiB', 'GiB', 'TiB'].map((unit, i) => [unit, 1024 ** i]),
  )
}

export function duration(ms: number | null): string {
  return scaled(ms, [
    ['ms', 1],
    ['s', 1_000],
    ['min', 60_000],
    ['h', 3_600_000],
    ['d', 86_400_000],
  ])
}

function scaled(value: number | null, units: readonly (readonly [string, number])[]): string {
  if (value === null) return UNKNOWN
  const [unit, size] = units.findLast(([, each]) => value >= each) ?? units[0]!
  return `${Number((value / size).toFixed(size === 1 || value / size >= 100 ? 0 : 1))} ${unit}`
}

/** Returns a formatter for `2026-12-10 09:30:00.123`. Reuse it: creating one is slow. */
export function timeFormat(timeZone: string): (ms: number) => string {
  // The Swedish locale formats dates as ISO 8601.
  const format = new Intl.DateTimeFormat('sv-SE', { timeZone, dateStyle: 'short', timeStyle: 'medium' })
  return (ms) =>
    // A producer can set a timestamp outside the valid date range.
    ms < 0 || Number.isNaN(new Date(ms).getTime())
      ? String(ms)
      : `${format.format(ms)}.${String(Math.floor(ms % 1000)).padStart(3, '0')}`
}
