// Moves one member towards its target assignment on each heartbeat (KIP-848). The member first revokes partitions in its old
// epoch, then advances to the group epoch and receives the partitions that no other member owns.
import type { PartitionKey } from '../../model/ids.ts'
import type { CurrentAssignment, MemberEpochByPartition } from './group-records.ts'
import { type PartitionSet, toKeys } from './partition-sets.ts'

export interface MemberReportedState {
  readonly memberEpoch: number
  readonly owned: PartitionSet
}

export interface ReconcileTarget {
  readonly groupEpoch: number
  readonly isInTarget: (key: PartitionKey) => boolean
  readonly unownedTargetPartitions: readonly PartitionKey[]
}

/** Accepts an older member epoch only if the member may just have missed heartbeat responses. */
export function isAcceptableEpoch(
  current: CurrentAssignment,
  { memberEpoch, owned }: MemberReportedState,
): boolean {
  if (memberEpoch === current.epoch) return true
  if (memberEpoch > current.epoch || memberEpoch < current.previousEpoch) return false
  return [...toKeys(owned)].every((key) => current.assigned.has(key) || current.revoking.has(key))
}

/** Returns `current` itself if nothing changes, so that unaffected members write no record. */
export function reconcile(
  current: CurrentAssignment,
  reported: MemberReportedState,
  { groupEpoch, isInTarget, unownedTargetPartitions }: ReconcileTarget,
): CurrentAssignment {
  const toRevoke = filterPartitionEpochs(current.assigned, (key) => !isInTarget(key))
  if (toRevoke.size + current.revoking.size + unownedTargetPartitions.length === 0) return current
  const owned = toKeys(reported.owned)
  const pending = filterPartitionEpochs(current.revoking, (key) => owned.has(key))
  // Free the partitions that the member has given up. Revoke no further ones until it has given up all that are being revoked, so
  // that each revocation gets a full timeout.
  if (pending.size > 0)
    return pending.size === current.revoking.size ? current : { ...current, revoking: pending }
  const assigned = filterPartitionEpochs(current.assigned, isInTarget)
  const revoking = filterPartitionEpochs(toRevoke, (key) => owned.has(key))
  if (revoking.size > 0) return { ...current, assigned, revoking }
  // A partition that the member has just given up may be in its target again. It is not among the unowned ones, so add it here.
  const returning = [...current.revoking.keys()].filter(isInTarget)
  for (const key of [...returning, ...unownedTargetPartitions]) assigned.set(key, groupEpoch)
  return { epoch: groupEpoch, previousEpoch: reported.memberEpoch, assigned, revoking: new Map() }
}

export function filterPartitionEpochs(
  epochs: MemberEpochByPartition,
  test: (key: PartitionKey) => boolean,
): Map<PartitionKey, number> {
  const kept = new Map<PartitionKey, number>()
  for (const [key, epoch] of epochs) if (test(key)) kept.set(key, epoch)
  return kept
}

export function ownedPartitionKeys({ assigned, revoking }: CurrentAssignment): readonly PartitionKey[] {
  return [...assigned.keys(), ...revoking.keys()]
}
