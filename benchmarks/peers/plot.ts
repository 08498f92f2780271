// Draws one scenario as SVG: a row for each contender, and a panel of bars for each measure.
import { SCENARIOS, type ScenarioName } from './plan.js'
import { figureText, type Measure, type Result, spreadOf } from './results.js'
import { FAINT, svg, text } from './svg.js'
import { MEASURE_TITLES } from './tables.js'

const NAMES_WIDTH = 225
const LABEL_WIDTH = 75
const TOP = 70
const ROW_HEIGHT = 26

/** Measures with the widths of their panels. */
type Panels = readonly (readonly [Measure, number])[]
const RATE_PANELS: Panels = [
  ['recordsPerSecond', 335],
  ['serverSeconds', 170],
  ['clientSeconds', 170],
]
const LATENCY_PANELS: Panels = [
  ['p50Ms', 185],
  ['p99Ms', 185],
  ['recordsPerSecond', 145],
  ['serverSeconds', 160],
]

/** @param results those of the scenario that have samples */
export function plot(scenario: ScenarioName, results: readonly Result[]): string {
  const { title, verb } = SCENARIOS[scenario]
  const panels = verb === 'latency' ? LATENCY_PANELS : RATE_PANELS
  const rank = (result: Result): number =>
    spreadOf(result, panels[0]![0]).median * (verb === 'latency' ? 1 : -1)
  const rows = results.toSorted((a, b) => rank(a) - rank(b))
  const height = TOP + rows.length * ROW_HEIGHT + 34
  const parts = rows.map((result, row) =>
    text([NAMES_WIDTH - 10, middleOf(row) + 4], result.title, 'text-anchor="end"'),
  )
  let left = NAMES_WIDTH
  for (const [measure, width] of panels) {
    parts.push(
      text([left, TOP - 10], MEASURE_TITLES[measure], FAINT),
      ...bars(rows, measure, { left, width }),
    )
    left += width
  }
  const footnote =
    'Bars are medians, and lines span all turns. CPU time is for a million records. For times, shorter is better.'
  return svg({ title, footnote, height }, parts)
}

function bars(
  rows: readonly Result[],
  measure: Measure,
  { left, width }: { readonly left: number; readonly width: number },
): readonly string[] {
  const spreads = rows.map((result) => spreadOf(result, measure))
  const largest = Math.max(...spreads.map(({ most }) => most))
  const length = (value: number): number => Math.round((value / largest) * (width - LABEL_WIDTH)) || 1
  return spreads.flatMap(({ least, median, most }, row) => {
    const y = middleOf(row)
    const color = rows[row]!.contender.startsWith('vltava') ? '#2f81f7' : '#b6bec8'
    return [
      `<rect x="${left}" y="${y - 9}" width="${length(median)}" height="18" fill="${color}"/>`,
      `<path d="M${left + length(least)} ${y}H${left + length(most)}" stroke="#1f2328"/>`,
      text([left + length(most) + 6, y + 4], figureText(median, measure), 'font-size="12"'),
    ]
  })
}

function middleOf(row: number): number {
  return TOP + (row + 0.5) * ROW_HEIGHT
}
