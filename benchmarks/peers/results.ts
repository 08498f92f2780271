import { median } from '../cluster.js'
import { type ContenderName, SCENARIOS, type ScenarioName } from './plan.js'

/** The figures of one turn. */
export interface Sample {
  /** The length of the turn. */
  readonly seconds: number
  readonly recordsPerSecond: number
  /** Processor time of all three servers for a million records. */
  readonly serverSeconds: number
  readonly clientSeconds: number
  /** The share of all processor time that JVMs spent on compiling. It shows how far from warm they were. */
  readonly compilingShare?: number
  readonly p50Ms?: number
  readonly p99Ms?: number
  /** It fell behind a fixed rate, so its latencies are lower bounds. */
  readonly isOverloaded?: boolean
}

export type Measure = Exclude<keyof Sample, 'seconds' | 'compilingShare' | 'isOverloaded'>

export interface Result {
  readonly scenario: ScenarioName
  readonly contender: ContenderName
  /** Of the contender. */
  readonly title: string
  readonly samples: readonly Sample[]
  /** The reason why it took no further turns. */
  readonly problem: 'skipped' | 'failed' | null
}

/** NaN stands for a figure that was not measured. */
export function spreadOf(
  { samples }: Result,
  measure: Measure,
): Readonly<Record<'least' | 'median' | 'most', number>> {
  const values = samples.length === 0 ? [Number.NaN] : samples.map((sample) => sample[measure] ?? Number.NaN)
  return { least: Math.min(...values), median: middleOf(values), most: Math.max(...values) }
}

/** The median. For an even number of values it is the mean of the two in the middle. */
export function middleOf(values: readonly number[]): number {
  return (median(values) - median(values.map((value) => -value))) / 2
}

/** Those of warm servers, by ascending number of partitions. */
export function keyedResults(results: readonly Result[]): readonly Result[] {
  return results
    .filter(
      ({ scenario, samples }) =>
        SCENARIOS[scenario].verb === 'keyed' && !SCENARIOS[scenario].isCold && samples.length > 0,
    )
    .toSorted((a, b) => SCENARIOS[a.scenario].partitions - SCENARIOS[b.scenario].partitions)
}

/** In half of its turns or more, so that its median is affected. */
export function isOverloaded({ samples }: Result): boolean {
  return samples.length > 0 && 2 * samples.filter((sample) => sample.isOverloaded).length >= samples.length
}

export function medianText(result: Result, measure: Measure): string {
  const text = figureText(spreadOf(result, measure).median, measure)
  return isOverloaded(result) && measure.endsWith('Ms') ? `≥ ${text}, overloaded` : text
}

export function figureText(value: number, measure: Measure): string {
  if (!Number.isFinite(value)) return '-'
  const rounded = Number(value.toPrecision(3))
  if (measure !== 'recordsPerSecond') return `${rounded} ${measure.endsWith('Ms') ? 'ms' : 's'}`
  return rounded >= 1e6 ? `${rounded / 1e6} M` : `${Number((rounded / 1e3).toPrecision(3))} k`
}
