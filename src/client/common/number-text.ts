// Counts, sizes and durations for display. null means an unknown value.

const UNKNOWN = '–'

export function count(value: number | null): string {
  return value === null ? UNKNOWN : Math.round(value).toLocaleString('en-US')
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
