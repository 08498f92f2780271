// What the scenarios share: the cluster, the turns of the contenders, and the rows of the table.
import { setTimeout as delay } from 'node:timers/promises'
import { median } from '../cluster.js'
import type { Vltava } from '../kafka/systems.js'
import type { Pace } from '../peers/plan.js'
import { Missing, type Processes } from '../peers/processes.js'

export const HEADER = ['Measure', 'Vltava', 'Range', 'Compared with', 'Its figure', 'Ratio', 'Goal', 'Result']
export const PARTITIONS = 6
/** Beyond its duration, a turn may take this long. It bounds the wait for a job that never comes. */
export const GRACE_MS = 120_000

export type Row = readonly string[]
export type Unit = '/s' | ' ms' | ' %' | ' B' | ' MiB'

export interface Stage {
  /** Starts the cluster at the first call. */
  readonly vltava: () => Promise<Vltava>
  readonly pace: Pace
  readonly peers: readonly ('vltava' | 'bullmq' | 'kafka')[]
  readonly versions: Set<string>
  readonly group: () => Processes
  readonly print: (line: string) => void
}

export interface Turn {
  readonly figure: number
  /** Printed beside the figure. */
  readonly note?: string
}

export interface Contender {
  readonly title: string
  readonly warmTurns: number
  readonly turn: () => Promise<Turn>
}

export interface Series {
  readonly title: string
  readonly unit: Unit
  readonly samples: readonly number[]
}

/** @returns the samples of each contender, without those of its warm-up. */
export async function takeTurns(
  { pace, print }: Stage,
  { scenario, unit }: { readonly scenario: string; readonly unit: Unit },
  contenders: readonly Contender[],
): Promise<readonly Series[]> {
  const series = contenders.map(({ title }) => ({ title, unit, samples: [] as number[] }))
  const warmRounds = pace.small ? 0 : Math.max(...contenders.map(({ warmTurns }) => warmTurns))
  for (let round = -warmRounds; round < pace.rounds; round++)
    for (const [i, { title, warmTurns, turn }] of contenders.entries()) {
      if (round < -warmTurns) continue
      const { figure, note } = await turn()
      if (round >= 0) series[i]!.samples.push(figure)
      const notes = [...(round < 0 ? ['warm-up'] : []), ...(note === undefined ? [] : [note])]
      print(`queues: ${scenario}, ${title}: ${[textOf(figure, unit), ...notes].join('; ')}`)
    }
  return series
}

/** @throws Error if the task takes much longer than expected */
export async function withinGrace(goal: string, task: Promise<unknown>, expectedMs = 0): Promise<void> {
  const isLate = await Promise.race([
    task.then(() => false),
    delay(expectedMs + GRACE_MS, true, { ref: false }),
  ])
  if (isLate) throw new Error(`not within ${(expectedMs + GRACE_MS) / 1_000} s: ${goal}`)
}

/** @returns null if the peer is not installed. */
export async function ifInstalled<T>(
  { print }: Stage,
  peer: string,
  start: () => Promise<T>,
): Promise<T | null> {
  try {
    return await start()
  } catch (error) {
    if (!(error instanceof Missing)) throw error
    print(`queues: ${peer} is skipped: ${error.message}`)
    return null
  }
}

/** Fits the backlog of a contender's next turn to its last rate, so that a run takes about as long on every machine. */
export function backlogFor({ pace }: Stage, lastRate: number | null): number {
  return lastRate === null || pace.small ? 5_000 : Math.ceil((lastRate * pace.turnMs) / 1_000)
}

export function processorNote(
  jobs: number,
  seconds: { readonly servers: number; readonly client: number },
): string {
  const each = (all: number): string => `${((1e6 * all) / jobs).toFixed(1)} µs`
  return `processor time for a job: servers ${each(seconds.servers)}, client ${each(seconds.client)}`
}

/** A row for each peer; one without a comparison if there is none. A ratio above 1 means that Vltava is ahead. */
export function comparedRows(
  measure: string,
  own: Series,
  peers: readonly Series[],
  goals: readonly number[] = [],
): readonly Row[] {
  if (peers.length === 0) return [soleRow(measure, own)]
  return peers.map(({ title, unit, samples }, i) => {
    const ratio = (median(own.samples) / median(samples)) ** (unit === '/s' ? 1 : -1)
    const goal = goals[i]
    return [
      ...(i === 0 ? ownCells(measure, own) : ['', '', '']),
      title,
      textOf(median(samples), unit),
      ratio.toFixed(2),
      ...(goal === undefined ? ['', ''] : [goal.toFixed(1), ratio >= goal ? 'met' : 'missed']),
    ]
  })
}

/** The median must reach `atLeast`, but every sample must stay below `below`. */
export function soleRow(
  measure: string,
  own: Omit<Series, 'title'>,
  goal?: { readonly atLeast: number } | { readonly below: number },
): Row {
  const cells = [...ownCells(measure, own), '', '', '']
  if (goal === undefined) return [...cells, '', '']
  const [text, isMet] =
    'below' in goal
      ? [`< ${textOf(goal.below, own.unit)}`, Math.max(...own.samples) < goal.below]
      : [`≥ ${textOf(goal.atLeast, own.unit)}`, median(own.samples) >= goal.atLeast]
  return [...cells, text, isMet ? 'met' : 'missed']
}

function ownCells(measure: string, { unit, samples }: Omit<Series, 'title'>): Row {
  const range = `${textOf(Math.min(...samples))} to ${textOf(Math.max(...samples))}`
  return [measure, textOf(median(samples), unit), samples.length > 1 ? range : '']
}

function textOf(figure: number, unit: Unit | '' = ''): string {
  return `${Number(figure.toPrecision(3)).toLocaleString('en')}${unit}`
}
