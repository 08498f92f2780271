// The rows of all published tables: a figure of Vltava, the figure that it is compared with, and how both were taken.
import { HEADLINE_SECONDS } from '../peers/plan.js'
import { middleOf } from '../peers/results.js'
import { markdown } from '../peers/tables.js'
import { isCompiling } from '../warm-up.js'

/** Absorbs the rounding errors of a division. */
const EPSILON = 1e-9

/** In a comparison, more is better for `/s`, and less for the others. */
export type Unit = '/s' | ' s' | ' ms' | ' %' | ' B' | ' KiB' | ' MiB' | ''

export interface Turn {
  readonly figure: number
  /** Of a load that runs for a time. */
  readonly seconds?: number | undefined
  /** The share of the CPU time that JVMs spent on compiling; undefined without a JVM. */
  readonly compilingShare?: number | undefined
}

export interface Series {
  readonly title: string
  readonly unit: Unit
  readonly samples: readonly number[]
  /** Of the shortest turn. */
  readonly seconds?: number
  /** Of the worst turn. */
  readonly compilingShare?: number
  /** It fell behind a fixed rate, so its latencies are lower bounds. */
  readonly isOverloaded?: boolean
}

export interface Row {
  readonly measure: string
  readonly own: Omit<Series, 'title'>
  readonly peer?: Series
  /** It takes long turns, and belongs to the main results whoever is ahead. */
  readonly isHeadline?: boolean
  /** The ratios of further measures of the same turns, by title. */
  readonly otherRatios?: Readonly<Record<string, number>>
}

export function seriesOfTurns(title: string, unit: Unit, turns: readonly Turn[]): Series {
  const seconds = turns.flatMap((turn) => turn.seconds ?? [])
  const shares = turns.flatMap((turn) => turn.compilingShare ?? []).filter(Number.isFinite)
  return {
    title,
    unit,
    samples: turns.map(({ figure }) => figure),
    ...(seconds.length === 0 ? {} : { seconds: Math.min(...seconds) }),
    ...(shares.length === 0 ? {} : { compilingShare: Math.max(...shares) }),
  }
}

/** A row for each peer; one without a comparison if there is none. */
export function comparedRows(measure: string, own: Series, peers: readonly Series[]): readonly Row[] {
  return peers.length === 0 ? [soleRow(measure, own)] : peers.map((peer) => ({ measure, own, peer }))
}

export function soleRow(measure: string, own: Row['own']): Row {
  return { measure, own }
}

/** Above 1 if Vltava is ahead; NaN without a peer. */
export function leadOver(own: Row['own'], peer: Series | undefined): number {
  if (peer === undefined) return Number.NaN
  return (middleOf(own.samples) / middleOf(peer.samples)) ** (own.unit === '/s' ? 1 : -1)
}

/** An overloaded Vltava proves no lead. */
export function mayPeerBeAhead({ own, peer, otherRatios = {} }: Row): boolean {
  if (peer !== undefined && own.isOverloaded) return true
  return [leadOver(own, peer), ...Object.values(otherRatios)].some(isLoss)
}

/** A figure of a JVM that was still compiling says little about that system, so it is not published. */
export function warmRows(rows: readonly Row[]): readonly Row[] {
  const measured = rows.filter(({ own }) => !isCompiling(own.compilingShare))
  const isWarm = (row: Row): boolean => !isCompiling(row.peer?.compilingShare)
  return measured.flatMap((row) => {
    if (isWarm(row)) return [row]
    const same = measured.filter(({ measure }) => measure === row.measure)
    return same[0] === row && !same.some(isWarm) ? [soleRow(row.measure, row.own)] : []
  })
}

/** Leaves out the columns that no row fills. */
export function rowsTable(rows: readonly Row[]): string {
  const columns = Object.entries<(row: Row) => string>({
    Measure: ({ measure }) => measure,
    Vltava: ({ own }) => seriesText(own),
    'Compared with': ({ peer }) => peer?.title ?? '',
    'Its figure': ({ peer }) => (peer === undefined ? '' : seriesText(peer)),
    Ratio: ({ own, peer }) => (own.isOverloaded ? '' : ratioText(leadOver(own, peer))),
    'Other ratios below 1': ({ otherRatios = {} }) =>
      Object.entries(otherRatios)
        .flatMap(([title, ratio]) => (isLoss(ratio) ? [`${title} ${ratioText(ratio)}`] : []))
        .join(', '),
    Turns: turnsText,
    'JVMs compiling': compilingText,
  }).filter(([, cell]) => rows.some((row) => cell(row) !== ''))
  return markdown([
    columns.map(([title]) => title),
    ...rows.map((row) => columns.map(([, cell]) => cell(row))),
  ])
}

/** A line for each measure, and a column for each peer. */
export function sideBySideTable(rows: readonly Row[]): string {
  const titles = [...new Set(rows.flatMap(({ peer }) => peer?.title ?? []))]
  const lines = [...new Set(rows.map(({ measure }) => measure))].map((measure) => {
    const same = rows.filter((row) => row.measure === measure)
    const peers = titles.map((title) => same.find(({ peer }) => peer?.title === title)?.peer)
    return [measure, ...[same[0]!.own, ...peers].map((series) => (series ? seriesText(series) : '-'))]
  })
  return markdown([['Measure', 'Vltava', ...titles], ...lines])
}

export function amountText(figure: number, unit: Unit = ''): string {
  return Number.isFinite(figure)
    ? `${figure.toLocaleString('en', { maximumSignificantDigits: 3 })}${unit}`
    : '-'
}

export function seriesText({ samples, unit, isOverloaded }: Row['own']): string {
  const text = amountText(middleOf(samples), unit)
  if (isOverloaded) return `≥ ${text}, overloaded`
  if (samples.length < 2) return text
  return `${text} (${amountText(Math.min(...samples))} to ${amountText(Math.max(...samples))})`
}

export function isLoss(ratio: number): boolean {
  return ratio * 100 + EPSILON < 100
}

/** Rounded against Vltava, so that a loss never looks like a draw. */
export function ratioText(ratio: number): string {
  return Number.isFinite(ratio) ? (Math.floor(ratio * 100 + EPSILON) / 100).toFixed(2) : ''
}

/** The side with fewer or shorter turns counts. */
function turnsText({ own, peer }: Row): string {
  const sides = peer === undefined ? [own] : [own, peer]
  const count = Math.min(...sides.map(({ samples }) => samples.length))
  const seconds = Math.min(...sides.flatMap((side) => side.seconds ?? []))
  if (!Number.isFinite(seconds)) return String(count)
  return `${count} × ${Math.floor(10 * seconds) / 10} s${seconds < HEADLINE_SECONDS ? ', short' : ''}`
}

function compilingText({ own, peer }: Row): string {
  const share = Math.max(...[own, peer].flatMap((side) => side?.compilingShare ?? []))
  if (!Number.isFinite(share)) return ''
  return `${Math.floor(1_000 * share) / 10} %${isCompiling(share) ? ', not warm' : ''}`
}
