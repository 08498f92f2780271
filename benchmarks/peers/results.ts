import { median } from '../cluster.js'
import type { ContenderName, ScenarioName } from './plan.js'

/** The figures of one turn. */
export interface Sample {
  readonly recordsPerSecond: number
  /** Processor time of all three servers for a million records. */
  readonly serverSeconds: number
  readonly clientSeconds: number
  /** The share of all processor time that JVMs spent on compiling. It shows how far from warm they were. */
  readonly compilingShare?: number
  readonly p50Ms?: number
  readonly p99Ms?: number
}

export type Measure = Exclude<keyof Sample, 'compilingShare'>

export interface Result {
  readonly scenario: ScenarioName
  readonly contender: ContenderName
  readonly samples: readonly Sample[]
  /** The reason why it took no further turns. */
  readonly problem: 'skipped' | 'failed' | null
}

/** NaN stands for a figure that was not measured. */
export function spreadOf(
  { samples }: Result,
  measure: keyof Sample,
): Readonly<Record<'least' | 'median' | 'most', number>> {
  const values = samples.length === 0 ? [Number.NaN] : samples.map((sample) => sample[measure] ?? Number.NaN)
  // For an even number of turns this is the mean of the two in the middle.
  const middle = (median(values) - median(values.map((value) => -value))) / 2
  return { least: Math.min(...values), median: middle, most: Math.max(...values) }
}

export function figureText(value: number, measure: Measure): string {
  if (!Number.isFinite(value)) return '-'
  const rounded = Number(value.toPrecision(3))
  if (measure !== 'recordsPerSecond') return `${rounded} ${measure.endsWith('Ms') ? 'ms' : 's'}`
  return rounded >= 1e6 ? `${rounded / 1e6} M` : `${Number((rounded / 1e3).toPrecision(3))} k`
}
