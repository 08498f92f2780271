// The chart and the table with which benchmarks/README.md opens.
import { FAINT, MARGIN, svg, text, WIDTH } from '../peers/svg.js'
import { markdown } from '../peers/tables.js'
import { isLoss, leadOver, type Row, ratioText, type Series, seriesText } from './rows.js'

export const MAIN_TITLE = 'Vltava beside its peers'
const TOP = 62
const ROW_HEIGHT = 24
const PEERS_LEFT = 350
/** Where the ratio is 1. */
const AXIS = 675
const DOUBLING_WIDTH = 42
const COLORS = { ahead: '#2f81f7', behind: '#e16f24' } as const

export type Comparison = Row & { readonly peer: Series }

export function mainTable(rows: readonly Comparison[]): string {
  return markdown([
    ['Work', 'Vltava', 'Peer', 'Ratio'],
    ...rows.map(({ measure, own, peer }) => [
      measure,
      seriesText(own),
      `${seriesText(peer)} for ${peer.title}`,
      own.isOverloaded ? '' : ratioText(leadOver(own, peer)),
    ]),
  ])
}

/** The scale is logarithmic, so that half of a peer's rate gets as long a bar as twice its rate. */
export function mainChart(comparisons: readonly Comparison[]): string {
  const rows = comparisons.filter(({ own }) => !own.isOverloaded)
  const bottom = TOP + rows.length * ROW_HEIGHT
  const footnote =
    'Bars are ratios of medians, on a logarithmic scale. Lines span the ratios of all measurements. Vltava fsyncs each write on three replicas.'
  return svg({ title: MAIN_TITLE, footnote, height: bottom + 36 }, [
    text([AXIS - 8, TOP - 10], 'the peer is ahead', `${FAINT} text-anchor="end"`),
    text([AXIS + 8, TOP - 10], 'Vltava is ahead', FAINT),
    ...rows.flatMap((row, i) => chartRow(row, TOP + (i + 0.5) * ROW_HEIGHT, rows[i - 1])),
    `<path d="M${AXIS} ${TOP - 22}V${bottom}" stroke="#57606a"/>`,
  ])
}

function chartRow({ measure, own, peer }: Comparison, y: number, above: Row | undefined): readonly string[] {
  const ratio = leadOver(own, peer)
  const ofTurns = own.samples.flatMap((figure) =>
    peer.samples.map((other) => leadOver({ ...own, samples: [figure] }, { ...peer, samples: [other] })),
  )
  const [end, least, most] = [xOf(ratio), xOf(Math.min(...ofTurns)), xOf(Math.max(...ofTurns))]
  const label = (left: number, words: string): string =>
    text([left, y + 4], words.replaceAll('`', ''), 'font-size="12"')
  return [
    ...(above?.measure === measure
      ? []
      : [
          `<path d="M${MARGIN} ${y - ROW_HEIGHT / 2}H${WIDTH - MARGIN}" stroke="#eaeef2"/>`,
          label(MARGIN, measure),
        ]),
    label(PEERS_LEFT, peer.title),
    `<rect x="${Math.min(AXIS, end)}" y="${y - 8}" width="${Math.abs(end - AXIS) || 1}" height="16" fill="${isLoss(ratio) ? COLORS.behind : COLORS.ahead}"/>`,
    `<path d="M${least} ${y}H${most}" stroke="#1f2328"/>`,
    label(Math.max(most, AXIS) + 6, ratioText(ratio)),
  ]
}

function xOf(ratio: number): number {
  return AXIS + Math.round(DOUBLING_WIDTH * Math.log2(ratio))
}
