// A read that must see every committed record cannot trust a leader that may have been replaced. These functions say which replicas
// the leader must hear from to rule that out without clocks, and whether its high watermark is complete (ADR 96).
import type { NodeId } from '../../model/ids.ts'
import type { PartitionLeader } from './partition-leader.ts'

/**
 * The replicas that a clean election could choose next. Such an election chooses from the ISR or the ELR, and only an acting leader adds a
 * replica to their union. So if all of them still follow this leader's epoch, no other broker has led a later one. A majority would not do,
 * because any single ISR member can be elected.
 */
export function possibleSuccessors(leader: PartitionLeader): readonly NodeId[] {
  // Below min.insync.replicas there is an ELR, which the leader does not track.
  const candidates = leader.isBelowMinIsr
    ? leader.describeReplicas().map(({ replicaId }) => replicaId)
    : leader.isr.maximalIsr
  return candidates.filter((id) => id !== leader.brokerId)
}

/**
 * Whether the high watermark covers what earlier leaders have committed. It must have reached the start of this leader epoch
 * (`isHighWatermarkCurrent`). But a leader that started on an old copy of its disk may lack committed records without knowing it. So each
 * in-sync follower must also have fetched without diverging (`areOldEpochsFinal`).
 * That second check is left out in epoch 0, which has no earlier leader, and below min.insync.replicas, where it can never pass.
 */
export function coversEarlierEpochs(leader: PartitionLeader): boolean {
  return leader.leaderEpoch === 0 || leader.isBelowMinIsr
    ? leader.isHighWatermarkCurrent
    : leader.areOldEpochsFinal
}
