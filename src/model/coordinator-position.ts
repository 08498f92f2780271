// A running member can find that its group or queue is gone for two reasons. An operator may have deleted it. Or a forced recovery, which
// rebuilds a cluster from an older copy of its data (ADR 68), may have undone its creation; the member must then skip no record. To tell
// the two apart, a member remembers the coordinator's position: where `__consumer_offsets` ended when it saw the group.
import { type Infer, integer, struct } from '../base/schema.ts'
import { INT32_MAX, offsetSchema } from './id-schemas.ts'

export const coordinatorPositionSchema = /* @__PURE__ */ struct({
  /** How often the cluster has been recovered. */
  recoveryCount: integer(0, INT32_MAX),
  /** The log end offset of the group's partition of `__consumer_offsets`. */
  endOffset: offsetSchema,
  /** The offset at which that log ended after the last recovery; 0 if there was none. */
  endOffsetAtRecovery: offsetSchema,
})

export type CoordinatorPosition = Infer<typeof coordinatorPositionSchema>

/** Whether a recovery may have removed a part of what the coordinator had stored at `seen`. */
export function mayBeUndone(
  seen: Pick<CoordinatorPosition, 'recoveryCount' | 'endOffset'>,
  now: CoordinatorPosition,
): boolean {
  const recoveries = now.recoveryCount - seen.recoveryCount
  // Only the offset of the last recovery is known, so after several recoveries anything may be undone.
  return recoveries > 1 || (recoveries === 1 && seen.endOffset > now.endOffsetAtRecovery)
}
