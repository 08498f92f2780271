// A replica may discard committed records only after a recorded decision has accepted their loss: an unclean election or a forced recovery
// (ADR 92). A partition's `acceptedLoss` remembers the last such decision, and which replicas have rejoined the ISR since. Each node
// derives it from the causes of the partition changes, so the elections that releases up to 0.4.0 stored count too.
import type { LeaderEpoch, NodeId } from '../../model/ids.ts'
import type { AcceptedLoss, PartitionImage } from './cluster-image.ts'
import type { Cause, MetadataRecordOf } from './metadata-records.ts'

/** Updates `acceptedLoss` of a partition that has just changed. */
export function trackAcceptedLoss(partition: PartitionImage, cause: Cause['kind']): PartitionImage {
  // A `longest-log` election does not count. The controller makes it by itself when crash recovery has truncated the logs of all eligible
  // replicas, so nobody has accepted a loss. Its winner may also be an old copy of a disk, which looks just like a disk after a crash.
  if (cause === 'unclean-election') return withAcceptedLoss(partition)
  const { acceptedLoss, replicas, isr } = partition
  if (acceptedLoss === undefined) return partition
  const rejoined = replicas.filter((id) => isr.includes(id) || acceptedLoss.rejoined.includes(id))
  return { ...partition, acceptedLoss: { leaderEpoch: acceptedLoss.leaderEpoch, rejoined } }
}

/**
 * Records the decision: from the current leader epoch on, this leader's log counts, and other replicas may discard committed records of
 * earlier epochs to match it. Epoch 0 has no earlier epochs, so nothing is recorded there.
 */
export function withAcceptedLoss(partition: PartitionImage): PartitionImage {
  const { leaderEpoch, isr } = partition
  const acceptedLoss: AcceptedLoss = { leaderEpoch, rejoined: isr }
  return leaderEpoch === 0 ? partition : { ...partition, acceptedLoss }
}

/**
 * The replica may discard committed records of leader epochs below the result; -1 if it may discard none. For example, after an unclean
 * election in epoch 7, a returning replica may discard records of epochs up to 6 that the new leader lacks. Once it has been in the ISR
 * again, its log has matched the leader's, so it has nothing left to discard, and all its committed records are protected again.
 */
export function discardableBelowEpoch({ acceptedLoss }: PartitionImage, brokerId: NodeId): LeaderEpoch {
  return acceptedLoss === undefined || acceptedLoss.rejoined.includes(brokerId)
    ? -1
    : acceptedLoss.leaderEpoch
}

/**
 * Decides whether the winner of an election may have a disk that was rolled back to an older copy. Such an election is called suspect.
 * Normally a follower can safely truncate the records that a new leader lacks, because a leader has every committed record. A leader on a
 * rolled-back disk breaks that rule, and a follower cannot always tell, because its high watermark may lag behind the commits. So the image
 * remembers the leader epoch of the last suspect election, and a follower saves records from before that epoch to a file before it
 * truncates them, unless an unclean election or a forced recovery has given them up (ADR 92).
 *
 * A disk can only be rolled back across a restart, and a restart takes a broker out of the ISR. So a winner from inside the ISR is never
 * suspect. A winner from outside it is suspect, unless the cause of the change shows that the winner's log is current.
 */
export function isSuspectElection(
  previous: PartitionImage,
  { leader, cause }: MetadataRecordOf<'partition-changed'>,
): boolean {
  if (leader === null || previous.isr.includes(leader)) return false
  // With `broker-caught-up`, the winner is a returning broker whose heartbeat did not report an unclean start.
  // With `replica-caught-up`, the winner has just caught up with the previous leader, which ends a reassignment.
  return cause.kind !== 'broker-caught-up' && cause.kind !== 'replica-caught-up'
}
