// A read that must see every committed record cannot trust a leader that may have been replaced. These functions say which replicas
// the leader must hear from to rule that out without clocks, and whether its high watermark is complete (ADR 96).
import type { NodeId } from '../../model/ids.ts'
import type { PartitionLeader } from './partition-leader.ts'

/**
 * The replicas that a clean election could choose next. Only an acting leader can add to them, so no other broker has led a later
 * epoch while they all follow this one. A majority would not do, because any single ISR member can be elected.
 */
export function possibleSuccessors(leader: PartitionLeader): readonly NodeId[] {
  // Below min.insync.replicas there is an ELR, which the leader does not track.
  const candidates = leader.isBelowMinIsr
    ? leader.describeReplicas().map(({ replicaId }) => replicaId)
    : leader.isr.maximalIsr
  return candidates.filter((id) => id !== leader.brokerId)
}

/**
 * Whether the high watermark covers what earlier leaders have committed. A leader whose disk was rolled back cannot tell from its
 * own log, so its in-sync followers must also have matched it.
 */
export function coversEarlierEpochs(leader: PartitionLeader): boolean {
  return leader.leaderEpoch === 0 || leader.isBelowMinIsr
    ? leader.isHighWatermarkCurrent
    : leader.areOldEpochsFinal
}
