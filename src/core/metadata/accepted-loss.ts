// The recorded decisions that let a replica discard committed records (ADR 92). They are derived from the causes of partition
// changes, so those of an older controller count too.
import type { LeaderEpoch, NodeId } from '../../model/ids.ts'
import type { AcceptedLoss, PartitionImage } from './cluster-image.ts'
import type { Cause } from './metadata-records.ts'

/** Updates `acceptedLoss` of a partition that has just changed. */
export function trackAcceptedLoss(partition: PartitionImage, cause: Cause['kind']): PartitionImage {
  // Not `longest-log`: nobody has accepted a loss there, and a snapshot of a busy broker has a torn tail too.
  if (cause === 'unclean-election') return withAcceptedLoss(partition)
  const { acceptedLoss, replicas, isr } = partition
  if (acceptedLoss === undefined) return partition
  const rejoined = replicas.filter((id) => isr.includes(id) || acceptedLoss.rejoined.includes(id))
  return { ...partition, acceptedLoss: { leaderEpoch: acceptedLoss.leaderEpoch, rejoined } }
}

/** Makes the log of the current leader epoch authoritative. In epoch 0 there is no other. */
export function withAcceptedLoss(partition: PartitionImage): PartitionImage {
  const { leaderEpoch, isr } = partition
  const acceptedLoss: AcceptedLoss = { leaderEpoch, rejoined: isr }
  return leaderEpoch === 0 ? partition : { ...partition, acceptedLoss }
}

/**
 * The replica may discard committed records of leader epochs below the result; -1 if it may discard none. A replica that has been
 * in the ISR since the decision has carried it out, so what it has now is protected again.
 */
export function discardableBelowEpoch({ acceptedLoss }: PartitionImage, brokerId: NodeId): LeaderEpoch {
  return acceptedLoss === undefined || acceptedLoss.rejoined.includes(brokerId)
    ? -1
    : acceptedLoss.leaderEpoch
}
