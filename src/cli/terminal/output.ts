import { printableLine } from '../../base/printable.ts'

export function formatColumns(given: readonly (readonly string[])[]): string {
  const rows = given.map((row) => row.map(printableLine))
  const widths: number[] = []
  for (const row of rows)
    row.forEach((cell, i) => {
      widths[i] = Math.max(widths[i] ?? 0, cell.length)
    })
  return rows
    .map((row) => row.map((cell, i) => (i === row.length - 1 ? cell : cell.padEnd(widths[i]! + 2))).join(''))
    .join('\n')
}

export function formatCount(value: number): string {
  return Math.round(value).toLocaleString('en-US')
}

/** Bytes with a binary unit: 1536 -> "1.5 KiB". */
export function formatByteSize(bytes: number): string {
  const units = ['B', 'KiB', 'MiB', 'GiB', 'TiB']
  let value = bytes
  let unit = 0
  while (value >= 1024 && unit < units.length - 1) {
    value /= 1024
    unit++
  }
  return unit === 0 ? `${value} B` : `${value.toFixed(1)} ${units[unit]}`
}

/** Formats a duration: 250 -> "250 ms", 1234 -> "1.23 s". */
export function formatSeconds(ms: number): string {
  return ms < 1_000 ? `${Math.round(ms)} ms` : `${(ms / 1_000).toFixed(2)} s`
}

/** Formats a count with its noun: "1 record", "2 records". */
export function plural(value: number, noun: string): string {
  return `${formatCount(value)} ${noun}${value === 1 ? '' : 's'}`
}

export function table(header: string, rows: readonly (readonly (string | number | null)[])[]): string {
  const cells = rows.map((row) => row.map((cell) => String(cell ?? '') || '-'))
  return rows.length === 0 ? '' : `${formatColumns([header.split(' '), ...cells])}\n`
}

/** One line of JSON, also escaping the control characters from U+007F up that JSON.stringify leaves raw. */
export function jsonLine(value: unknown): string {
  return `${printableLine(JSON.stringify(value))}\n`
}
