import { amountText, comparedRows, type Row, seriesOfTurns, type Turn, type Unit } from '../report/rows.js'
import type { System } from './systems.js'

export interface Measure {
  readonly title: string
  readonly unit: Unit
}

/** The samples of one scenario. */
export class Figures {
  readonly #measures = new Map<string, Measure & Record<System['name'], Turn[]>>()
  readonly #print: (line: string) => void

  constructor(print: (line: string) => void) {
    this.#print = print
  }

  add({ title, unit }: Measure, { name }: System, figure: number, turn: Omit<Turn, 'figure'> = {}): void {
    if (!this.#measures.has(title)) this.#measures.set(title, { title, unit, vltava: [], kafka: [] })
    this.#measures.get(title)![name].push({ ...turn, figure })
    this.#print(`kafka, ${Math.round(process.uptime())} s: ${title}, ${name}: ${amountText(figure, unit)}`)
  }

  rows(): readonly Row[] {
    return [...this.#measures.values()].flatMap(({ title, unit, vltava, kafka }) =>
      comparedRows(
        title,
        seriesOfTurns('Vltava', unit, vltava),
        kafka.length === 0 ? [] : [seriesOfTurns('Kafka', unit, kafka)],
      ),
    )
  }
}
