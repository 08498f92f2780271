// The table and the chart of the benchmark `scale`. Both compare each result with the first one of its measure.
import { middleOf } from '../peers/results.js'
import { FAINT, MARGIN, svg, text } from '../peers/svg.js'
import { markdown } from '../peers/tables.js'
import { ratioText, type Series, seriesText } from '../report/rows.js'

export const SCALE_TITLE = 'capacity over the number of brokers'

export interface ScaleResult extends Series {
  readonly measure: string
  /** The brokers that share the load. */
  readonly brokers: number
  /** The brokers had no CPU limits, so the figures are computed from the time of the busiest event loop. */
  readonly isEstimate: boolean
}

const ESTIMATE_NOTE =
  'The brokers had no CPU limits, which need cgroups and root. So these figures are estimates from the CPU time of the busiest event loop.'
const HEIGHT = 340
const TOP = 80
const BOTTOM = 270
const PANEL_STEP = 215
const PANEL_WIDTH = 175

function byMeasure(results: readonly ScaleResult[]): readonly (readonly ScaleResult[])[] {
  return [...new Set(results.map(({ measure }) => measure))].map((name) =>
    results.filter(({ measure }) => measure === name),
  )
}

/** The speed of a shared machine drifts, so each turn is divided by the turn of the first result in the same round. */
function ratiosOf({ samples }: ScaleResult, [first]: readonly ScaleResult[]): readonly number[] {
  return samples.map((figure, round) => figure / first!.samples[round]!)
}

function ratiosText(ratios: readonly number[]): string {
  const [least, most] = [Math.min(...ratios), Math.max(...ratios)]
  return ratioText(middleOf(ratios)) + (least < most ? ` (${ratioText(least)} to ${ratioText(most)})` : '')
}

export function scaleTable(results: readonly ScaleResult[]): string {
  const lines = byMeasure(results).flatMap((same) =>
    same.map((one) => [one.measure, one.title, seriesText(one), ratiosText(ratiosOf(one, same))]),
  )
  const table = markdown([['Load', 'Served by', 'Capacity', 'Ratio'], ...lines])
  return results.some(({ isEstimate }) => isEstimate) ? `${table}\n\n${ESTIMATE_NOTE}` : table
}

export function scaleChart(results: readonly ScaleResult[]): string {
  const footnote =
    'Points are medians, and bars span all rounds. The dashed line is a capacity in proportion to the brokers.'
  const panels = byMeasure(results).flatMap((same, i) => panel(same, 2 * MARGIN + i * PANEL_STEP))
  return svg({ title: SCALE_TITLE, footnote, height: HEIGHT }, panels)
}

function panel(same: readonly ScaleResult[], left: number): readonly string[] {
  const [first, last] = [same[0]!, same.at(-1)!]
  const proportional = last.brokers / first.brokers
  const highest = Math.max(proportional, ...same.flatMap((one) => ratiosOf(one, same)))
  const xOf = ({ brokers }: ScaleResult): number => Math.round(left + (brokers / last.brokers) * PANEL_WIDTH)
  const yOf = (ratio: number): number => Math.round(BOTTOM - (ratio / highest) * (BOTTOM - TOP))
  const medianOf = (one: ScaleResult): number => middleOf(ratiosOf(one, same))
  const centered = 'text-anchor="middle"'
  return [
    text([left, TOP - 20], first.measure, 'font-weight="bold"'),
    text([left + PANEL_WIDTH / 2, BOTTOM + 36], 'brokers', `${FAINT} ${centered}`),
    `<path d="M${left} ${TOP}V${BOTTOM}h${PANEL_WIDTH}" fill="none" stroke="#d8dee4"/>`,
    `<path d="M${left} ${BOTTOM}L${xOf(last)} ${yOf(proportional)}" stroke="#b6bec8" stroke-dasharray="6 4"/>`,
    `<polyline points="${same.map((one) => `${xOf(one)},${yOf(medianOf(one))}`).join(' ')}" fill="none" stroke="#2f81f7" stroke-width="2"/>`,
    ...same.flatMap((one) => {
      const ratios = ratiosOf(one, same)
      const [least, most] = [yOf(Math.min(...ratios)), yOf(Math.max(...ratios))]
      return [
        `<path d="M${xOf(one)} ${least}V${most}" stroke="#1f2328"/>`,
        `<circle cx="${xOf(one)}" cy="${yOf(medianOf(one))}" r="4" fill="#2f81f7"/>`,
        text([xOf(one), least + 18], `× ${ratioText(medianOf(one))}`, `font-size="12" ${centered}`),
        text([xOf(one), BOTTOM + 18], String(one.brokers), `${FAINT} ${centered}`),
      ]
    }),
  ]
}
