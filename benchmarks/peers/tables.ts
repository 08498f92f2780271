// The figures, as Markdown that is also readable in a terminal.
import { SCENARIOS } from './plan.js'
import { figureText, type Measure, medianText, type Result, spreadOf } from './results.js'

export const MEASURE_TITLES: Readonly<Record<Measure, string>> = {
  recordsPerSecond: 'records/s',
  serverSeconds: 'processor, servers',
  clientSeconds: 'processor, client',
  p50Ms: 'p50',
  p99Ms: 'p99',
}

/** @param results those of the keyed scenarios that have samples */
export function keyedTable(results: readonly Result[]): string {
  const measures = ['p50Ms', 'p99Ms', 'serverSeconds'] as const
  const rows = results.map((result) => [
    SCENARIOS[result.scenario].partitions.toLocaleString('en-US'),
    result.title,
    ...measures.map((measure) => medianText(result, measure)),
    String(result.samples.length),
  ])
  return markdown([
    ['Partitions', 'Keyed, 10,000 records/s', ...measures.map((measure) => MEASURE_TITLES[measure]), 'Turns'],
    ...rows,
  ])
}

export function figuresTable(results: readonly Result[]): string {
  const measures = Object.keys(MEASURE_TITLES) as Measure[]
  const rows = results
    .filter(({ samples }) => samples.length > 0)
    .map((result) => {
      const { least, most } = spreadOf(result, 'recordsPerSecond')
      const range = [least, most].map((rate) => figureText(rate, 'recordsPerSecond')).join(' to ')
      const figures = measures.map((measure) => medianText(result, measure))
      return [result.scenario, result.title, ...figures, `${result.samples.length}: ${range}`]
    })
  return markdown([['Scenario', 'Contender', ...Object.values(MEASURE_TITLES), 'Turns'], ...rows])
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
