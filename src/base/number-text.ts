// Counts, sizes and durations for display. null means an unknown value.

type Unit = readonly [name: string, size: number]

const UNKNOWN = '–'
const BYTE_UNITS: readonly Unit[] = ['B', 'KiB', 'MiB', 'GiB', 'TiB'].map((unit, i) => [unit, 1024 ** i])

export function count(value: number | null): string {
  return value === null ? UNKNOWN : Math.round(value).toLocaleString('en-US')
}

/** Formats a count with its noun: "1 letter", "1,200 letters". */
export function plural(value: number, noun: string): string {
  return `${count(value)} ${noun}${value === 1 ? '' : 's'}`
}

/** As short as possible: "1 KiB", "1.5 KiB", "200 KiB". */
export function byteSize(bytes: number | null): string {
  return scaled(bytes, BYTE_UNITS)
}

/** With one decimal from a KiB on: "1.0 KiB", "200.0 KiB". */
export function fixedByteSize(bytes: number): string {
  const [unit, size] = largestUnit(bytes, BYTE_UNITS)
  return `${size === 1 ? bytes : (bytes / size).toFixed(1)} ${unit}`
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

function largestUnit(value: number, units: readonly Unit[]): Unit {
  return units.findLast(([, size]) => value >= size) ?? units[0]!
}

function scaled(value: number | null, units: readonly Unit[]): string {
  if (value === null) return UNKNOWN
  const [unit, size] = largestUnit(value, units)
  return `${Number((value / size).toFixed(size === 1 || value / size >= 100 ? 0 : 1))} ${unit}`
}
