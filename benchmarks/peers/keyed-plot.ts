// Draws latency against partitions as SVG: a panel for each percentile, a line for each contender, and logarithmic axes.
import { type ContenderName, SCENARIOS } from './plan.js'
import { isOverloaded, type Result, spreadOf } from './results.js'
import { FAINT, MARGIN, svg, text } from './svg.js'
import { MEASURE_TITLES } from './tables.js'

export const KEYED_TITLE = 'time until the acknowledgement: 10,000 keyed records of 100 B per second'

const HEIGHT = 440
const TOP = 92
const BOTTOM = 372
const PANEL_WIDTH = 350
/** Keeps the first and the last point off the edges of a panel. */
const INSET = 14
const PANELS = [
  ['p50Ms', 80],
  ['p99Ms', 525],
] as const
const PARTITION_COUNTS = Object.values(SCENARIOS).flatMap(({ verb, partitions, isCold }) =>
  verb === 'keyed' && !isCold ? [partitions] : [],
)
const LEGEND_WIDTH = 215
const STYLES: Partial<
  Record<ContenderName, { readonly color: string; readonly dashes: string; readonly suffix: string }>
> = {
  vltava: { color: '#2f81f7', dashes: 'none', suffix: ', fsync' },
  'vltava-second-node': { color: '#0a3069', dashes: '6 4', suffix: ', fsync' },
  kafka: { color: '#57606a', dashes: 'none', suffix: '' },
  'kafka-default': { color: '#bc4c00', dashes: '6 4', suffix: '' },
}

type Percentile = (typeof PANELS)[number][0]

interface Panel {
  readonly measure: Percentile
  readonly left: number
  /** The powers of ten at the bottom and at the top. */
  readonly decades: readonly [number, number]
}

/** @param results those of the keyed scenarios that have samples, by ascending number of partitions */
export function keyedPlot(results: readonly Result[]): string {
  const exponents = results.flatMap((result) =>
    PANELS.map(([measure]) => Math.log10(spreadOf(result, measure).median)),
  )
  const decades = [Math.floor(Math.min(...exponents)), Math.floor(Math.max(...exponents)) + 1] as const
  const series = [...new Set(results.map(({ contender }) => contender))].map((name) =>
    results.filter(({ contender }) => contender === name),
  )
  const panels = PANELS.map(([measure, left]) => ({ measure, left, decades }))
  const footnote =
    'Medians of all turns; lower is better. Both axes are logarithmic. A hollow point is a lower bound: the system did not keep up.'
  return svg({ title: KEYED_TITLE, footnote, height: HEIGHT }, [
    ...series.flatMap(([first], i) => legend(first!, MARGIN + i * LEGEND_WIDTH)),
    ...panels.flatMap((panel) => [...axes(panel), ...series.flatMap((points) => line(points, panel))]),
  ])
}

function legend({ contender, title }: Result, left: number): readonly string[] {
  return [
    `<path d="M${left} 52h28" ${strokeOf(contender)}/>`,
    text([left + 34, 56], title + STYLES[contender]!.suffix, 'font-size="13"'),
  ]
}

function axes(panel: Panel): readonly string[] {
  const { measure, left, decades } = panel
  const parts = [
    text([left, TOP - 10], MEASURE_TITLES[measure], 'font-weight="bold"'),
    text([left + PANEL_WIDTH / 2, BOTTOM + 36], 'partitions', `${FAINT} text-anchor="middle"`),
    ...PARTITION_COUNTS.map((count) =>
      text([xOf(count, panel), BOTTOM + 18], count.toLocaleString('en-US'), `${FAINT} text-anchor="middle"`),
    ),
  ]
  for (let exponent = decades[0]; exponent <= decades[1]; exponent++) {
    const y = yOf(10 ** exponent, panel)
    parts.push(
      `<path d="M${left} ${y}h${PANEL_WIDTH}" stroke="#d8dee4"/>`,
      text([left - 6, y + 4], `${(10 ** exponent).toLocaleString('en-US')} ms`, `${FAINT} text-anchor="end"`),
    )
  }
  return parts
}

function line(results: readonly Result[], panel: Panel): readonly string[] {
  const { contender } = results[0]!
  const { color } = STYLES[contender]!
  const points = results.map((result) => ({
    x: xOf(SCENARIOS[result.scenario].partitions, panel),
    y: yOf(spreadOf(result, panel.measure).median, panel),
    fill: isOverloaded(result) ? '#fff' : color,
  }))
  return [
    `<polyline points="${points.map(({ x, y }) => `${x},${y}`).join(' ')}" fill="none" ${strokeOf(contender)}/>`,
    ...points.map(
      ({ x, y, fill }) =>
        `<circle cx="${x}" cy="${y}" r="4" fill="${fill}" stroke="${color}" stroke-width="2"/>`,
    ),
  ]
}

function strokeOf(contender: ContenderName): string {
  const { color, dashes } = STYLES[contender]!
  return `stroke="${color}" stroke-width="2" stroke-dasharray="${dashes}"`
}

function xOf(partitions: number, { left }: Panel): number {
  const share = Math.log(partitions) / Math.log(Math.max(...PARTITION_COUNTS))
  return Math.round(left + INSET + share * (PANEL_WIDTH - 2 * INSET))
}

function yOf(ms: number, { decades: [lowest, highest] }: Panel): number {
  return Math.round(BOTTOM - ((Math.log10(ms) - lowest) / (highest - lowest)) * (BOTTOM - TOP))
}
