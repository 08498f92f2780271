// What a standby's status means, in the same words for the CLI and the console.
import { duration } from '../../base/number-text.ts'
import type { StandbyStatus } from './standby-status.ts'

/** A point older than this is stale. The next point normally takes seconds, so something must be holding it up. */
export const STANDBY_STALE_MS = 60_000

/** Formats the age of a point. It rounds up and never says "0 ms", because the age is an upper bound of what a recovery would lose. */
export function pointAgeText(ageMs: number): string {
  return duration(Math.max(1, Math.ceil(ageMs / 100)) * 100)
}

/** Says what a recovery on this standby would lose, as far as that is known. */
export function recoveryLossText({ nodeId, state, reportAgeMs, pointAgeMs }: StandbyStatus): string {
  if (state === 'not-started')
    return `Node ${nodeId} has not started yet as a standby of this cluster, so it has no point.`
  if (reportAgeMs === null)
    return (
      `What a recovery on node ${nodeId} would lose is unknown: ` +
      (state === 'silent' ? 'it is down, cut off or still starting.' : 'it has not reported yet.')
    )
  const silence =
    state === 'silent' && reportAgeMs > 0
      ? `Node ${nodeId} has been silent for ${duration(reportAgeMs)}. `
      : ''
  if (pointAgeMs === null)
    return silence === ''
      ? `Node ${nodeId} has no consistent point yet, so a recovery on it could tear transactions.`
      : `${silence}It had no consistent point then.`
  const loss = `would lose the last ${pointAgeText(pointAgeMs)}.`
  return silence === ''
    ? `A recovery on node ${nodeId} ${loss}`
    : `${silence}If it still has the point that it last reported, a recovery on it ${loss}`
}

/** `node 4`, or `nodes 1, 2 and 3`. */
export function nodesText(nodeIds: readonly number[]): string {
  return nodeIds.length === 1
    ? `node ${nodeIds[0]}`
    : `nodes ${nodeIds.slice(0, -1).join(', ')} and ${nodeIds.at(-1)}`
}
