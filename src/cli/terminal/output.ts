import { printableLine } from '../../base/printable.ts'

export { count as formatCount, fixedByteSize as formatByteSize, plural } from '../../base/number-text.ts'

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

/** Formats a duration: 250 -> "250 ms", 1234 -> "1.23 s". */
export function formatSeconds(ms: number): string {
  return ms < 1_000 ? `${Math.round(ms)} ms` : `${(ms / 1_000).toFixed(2)} s`
}

export function table(header: string, rows: readonly (readonly (string | number | null)[])[]): string {
  const cells = rows.map((row) => row.map((cell) => String(cell ?? '') || '-'))
  return rows.length === 0 ? '' : `${formatColumns([header.split(' '), ...cells])}\n`
}

/** One line of JSON, also escaping the control characters from U+007F up that JSON.stringify leaves raw. */
export function jsonLine(value: unknown): string {
  return `${printableLine(JSON.stringify(value))}\n`
}
