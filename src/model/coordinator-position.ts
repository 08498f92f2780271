// A recovery can undo the creation of a group or a queue, and an operator can delete one. A running member finds it gone in both
// cases, but must skip no record in the first. It tells them apart by the place in `__consumer_offsets` at which it saw the group.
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
  // Only the last recovery has left its offset.
  return recoveries > 1 || (recoveries === 1 && seen.endOffset > now.endOffsetAtRecovery)
}
