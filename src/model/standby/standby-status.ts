// What a standby reports about its consistent point in its heartbeats, and the status that the active controller derives from the last
// report (ADR 111). The age of the point bounds what a recovery on that standby would lose.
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
