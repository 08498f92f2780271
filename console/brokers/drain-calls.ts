// The requests of a drain. It has no state of its own: every round plans again from the metadata, so any page or
// `vltava broker drain` can continue it.

import { followMoves, type MoveRound, movesOff } from '../../src/client/admin/reassign-calls.ts'
import type { Admin, Drained, NodeId } from '../../src/client/browser.ts'
import { SHORT_TIMEOUT } from '../app/client.ts'
import { replicasLeft } from './drain-review.ts'

export function previewDrain(admin: Admin, broker: NodeId): Promise<Drained> {
  return admin.brokers.drain({ broker, movesMax: 0, ...SHORT_TIMEOUT })
}

export interface DrainRun {
  readonly broker: NodeId
  readonly movesMax: number
  /** The throttle of the moves, including those in progress; null starts moves without one, and changes none. */
  readonly bytesPerSecond: number | null
  /** Stops starting moves. Those in progress go on. */
  readonly signal: AbortSignal
  readonly onProgress: (replicasLeft: number) => void
}

/** Resolves when the broker is empty or the signal has aborted. Rejects when the remaining replicas cannot move. */
export async function runDrain(admin: Admin, run: DrainRun): Promise<void> {
  if (run.bytesPerSecond !== null) await throttleMovesInProgress(admin, run)
  // Not `usePoll`, which would pause the drain while the tab is hidden.
  await followMoves(
    () => round(admin, run),
    (ms) => new Promise((resolve) => setTimeout(resolve, ms)),
  )
}

async function throttleMovesInProgress(admin: Admin, { broker, bytesPerSecond }: DrainRun): Promise<void> {
  const moves = (await admin.listReassignments())
    .filter((move) => movesOff(broker, move))
    .map(({ topic, partition, target }) => ({ topic, partition, replicas: target }))
  if (moves.length === 0) return
  for (const { error } of await admin.reassignPartitions(moves, { throttleBytesPerSecond: bytesPerSecond }))
    if (error) throw error
}

/** Starts as many moves as `movesMax` allows. */
async function round(
  admin: Admin,
  { broker, movesMax, bytesPerSecond, signal, onProgress }: DrainRun,
): Promise<MoveRound<'paused' | 'drained'>> {
  if (signal.aborted) return { outcome: 'paused' }
  const drained = await admin.brokers.drain({ broker, movesMax, throttleBytesPerSecond: bytesPerSecond })
  const { underWay, results, stuck } = drained
  const left = replicasLeft(drained)
  onProgress(left)
  if (underWay > 0 || results.some(({ error }) => error === null)) return { left }
  if (results[0]?.error) throw results[0].error
  if (stuck[0])
    throw new Error(`${stuck[0].topic}/${stuck[0].partition} stays: ${stuck[0].reason.replace(/\.$/, '')}.`)
  return { outcome: 'drained' }
}
