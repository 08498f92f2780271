// The figures, as Markdown that is also readable in a terminal.
import { type Measure, medianText, type Result } from './results.js'

export const MEASURE_TITLES: Readonly<Record<Measure, string>> = {
  recordsPerSecond: 'records/s',
  serverSeconds: 'server CPU',
  clientSeconds: 'client CPU',
  p50Ms: 'p50',
  p99Ms: 'p99',
}

export function figuresTable(results: readonly Result[]): string {
  const measures = Object.keys(MEASURE_TITLES) as Measure[]
  const rows = results
    .filter(({ samples }) => samples.length > 0)
    .map((result) => [
      result.scenario,
      result.title,
      ...measures.map((measure) => medianText(result, measure)),
    ])
  return markdown([['Scenario', 'Contender', ...Object.values(MEASURE_TITLES)], ...rows])
}

export function markdown(rows: readonly (readonly string[])[]): string {
  const widths = rows[0]!.map((_, i) => Math.max(...rows.map((row) => row[i]!.length)))
  return rows
    .toSpliced(
      1,
      0,
      widths.map((width) => '-'.repeat(width)),
    )
    .map((row) => `| ${row.map((cell, i) => cell.padEnd(widths[i]!)).join(' | ')} |`)
    .join('\n')
}
