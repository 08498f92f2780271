import { median } from '../cluster.js'
import { markdown } from '../peers/tables.js'
import type { System } from './systems.js'

export interface Measure {
  readonly title: string
  readonly unit: 'k/s' | 's' | 'KiB' | 'B' | 'ms'
  /** For a rate the least ratio to Kafka; else a bound that Vltava's worst sample must stay below. */
  readonly goal?: number
}

type Row = Measure & Record<System['name'], number[]>

/** The samples of a run. */
export class Figures {
  readonly rows: Row[] = []
  readonly #print: (line: string) => void

  constructor(print: (line: string) => void) {
    this.#print = print
  }

  add(measure: Measure, { name }: System, sample: number): void {
    if (!this.rows.some(({ title }) => title === measure.title))
      this.rows.push({ ...measure, vltava: [], kafka: [] })
    this.rows.find(({ title }) => title === measure.title)![name].push(sample)
    this.#print(
      `kafka, ${Math.round(process.uptime())} s: ${measure.title}, ${name}: ${textOf(sample, measure)}`,
    )
  }

  table(): string {
    return markdown([['Measure', 'Kafka', 'Vltava', 'Ratio', 'Goal', 'Result'], ...this.rows.map(cellsOf)])
  }
}

function cellsOf(row: Row): readonly string[] {
  const { goal } = row
  const isRate = row.unit === 'k/s'
  const figureOf = (samples: readonly number[]): number =>
    samples.length === 0 ? Number.NaN : isRate || goal === undefined ? median(samples) : Math.max(...samples)
  const [kafka, vltava] = [figureOf(row.kafka), figureOf(row.vltava)]
  const ratio = isRate ? vltava / kafka : kafka / vltava
  const cells = [
    row.title,
    textOf(kafka, row),
    textOf(vltava, row),
    Number.isNaN(ratio) ? '' : ratio.toFixed(2),
  ]
  if (goal === undefined || Number.isNaN(isRate ? ratio : vltava)) return [...cells, '', '']
  return [
    ...cells,
    isRate ? goal.toFixed(1) : `< ${textOf(goal, row)}`,
    (isRate ? ratio >= goal : vltava < goal) ? 'met' : 'missed',
  ]
}

function textOf(figure: number, { unit }: Measure): string {
  return Number.isNaN(figure) ? '-' : `${Number(figure.toPrecision(3))} ${unit}`
}
