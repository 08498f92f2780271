// What a standby reports about its consistent point in its heartbeats, and the status that the active controller derives from the last
// report (ADR 111). The age of the point bounds what a recovery on that standby would lose. The CLI and the console explain a status in the
// same words, which are here too.
//
// A *standby* is a node that copies every partition, so that the cluster can be recovered from it. Its *point* is the latest set of end
// offsets that splits no transaction, and up to which it has every log on its disk.

import { duration } from '../../base/display.ts'
import { type Infer, integer, nullable, oneOf, struct, text } from '../../base/schema.ts'
import { nodeIdSchema } from '../id-schemas.ts'

export const STANDBY_OBSTACLE_MAX_CHARACTERS = 500

const ageSchema = nullable(integer(0, Number.MAX_SAFE_INTEGER))
const obstacleSchema = nullable(text(STANDBY_OBSTACLE_MAX_CHARACTERS))

export const standbyReportSchema = struct({
  /** A recovery on the standby keeps everything that was acknowledged this long ago; null if it has no point. */
  pointAgeMs: ageSchema,
  /** What holds up the next point; null if nothing does. */
  obstacle: obstacleSchema,
})

export type StandbyReport = Infer<typeof standbyReportSchema>

/** A reading of the active controller's monotonic clock, which means something only in that Raft term. */
export const controllerTimeSchema = struct({
  term: integer(0, Number.MAX_SAFE_INTEGER),
  /** The time since the controller became active. */
  elapsedMs: integer(0, Number.MAX_SAFE_INTEGER),
})

export type ControllerTime = Infer<typeof controllerTimeSchema>

export const standbyStatusSchema = struct({
  nodeId: nodeIdSchema,
  /** `not-started`: no broker with this id has registered. `silent`: it is down, cut off or still starting. */
  state: oneOf(['not-started', 'running', 'silent']),
  /** The time since the standby's last report; null if there has been none since the active controller was elected. */
  reportAgeMs: ageSchema,
  /** The age of the point in that report, plus the time since it was sent. null without a report, or if the standby had no point. */
  pointAgeMs: ageSchema,
  /** What held up the next point, according to that report. */
  obstacle: obstacleSchema,
})

export type StandbyStatus = Infer<typeof standbyStatusSchema>

/** The status of a standby from which no report is known. */
export function unreportedStatus(
  nodeId: StandbyStatus['nodeId'],
  state: StandbyStatus['state'],
): StandbyStatus {
  return { nodeId, state, reportAgeMs: null, pointAgeMs: null, obstacle: null }
}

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
