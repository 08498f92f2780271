// The loop that drains a broker or balances the cluster. A *move* is the reassignment of one partition. Each *round* checks the running
// moves and starts further ones, and the loop pauses between rounds.
import type { NodeId } from '../../model/ids.ts'
import type { OngoingReassignment } from './reassign-calls.ts'

/** Each move copies a whole partition over the network. */
export const CONCURRENT_MOVES_DEFAULT = 10
/** The most reassignments that fit into one request. */
export const CONCURRENT_MOVES_MAX = 10_000

const PAUSE_MIN_MS = 20
const PAUSE_MAX_MS = 500

/** The `outcome` that ends the loop, or how many moves are `left`. */
export type MoveRound<Outcome> = { readonly outcome: Outcome } | { readonly left: number }

/**
 * Repeats a round until it has an outcome. The pauses are short while moves end, as thousands of small partitions would otherwise
 * spend most of their time waiting for the next round.
 */
export async function followMoves<Outcome>(
  round: () => Promise<MoveRound<Outcome>>,
  pause: (ms: number) => Promise<void>,
): Promise<Outcome> {
  let pauseMs = PAUSE_MIN_MS
  let left = Number.POSITIVE_INFINITY
  for (;;) {
    const result = await round()
    if ('outcome' in result) return result.outcome
    pauseMs = result.left < left ? PAUSE_MIN_MS : Math.min(2 * pauseMs, PAUSE_MAX_MS)
    left = result.left
    await pause(pauseMs)
  }
}

/** Whether a drain of the broker waits for this move. */
export function movesOff(broker: NodeId, { original, target }: OngoingReassignment): boolean {
  return original.includes(broker) && !target.includes(broker)
}
