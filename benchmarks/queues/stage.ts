// What the scenarios share: the cluster, the peers and the size of a backlog.
import { setTimeout as delay } from 'node:timers/promises'
import type { Vltava } from '../kafka/systems.js'
import type { Pace } from '../peers/plan.js'
import { Missing, type Processes } from '../peers/processes.js'

export const PARTITIONS = 6
/** Beyond its duration, a turn may take this long. It bounds the wait for a job that never comes. */
export const GRACE_MS = 120_000
/** A turn that is faster than the one before it should still last its time. */
const BACKLOG_MARGIN = 2

export interface Stage {
  /** Starts the cluster at the first call. */
  readonly vltava: () => Promise<Vltava>
  readonly pace: Pace
  readonly peers: readonly ('vltava' | 'bullmq' | 'kafka')[]
  readonly versions: Set<string>
  readonly group: () => Processes
  readonly print: (line: string) => void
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
export function backlogFor({ pace }: Stage, lastRate: number | null, turnMs: number): number {
  return lastRate === null || pace.small ? 5_000 : Math.ceil((BACKLOG_MARGIN * lastRate * turnMs) / 1_000)
}

export function processorNote(
  jobs: number,
  seconds: { readonly servers: number; readonly client: number },
): string {
  const each = (all: number): string => `${((1e6 * all) / jobs).toFixed(1)} µs`
  return `processor time for a job: servers ${each(seconds.servers)}, client ${each(seconds.client)}`
}
