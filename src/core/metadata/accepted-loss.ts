// A replica may discard committed records only after a recorded decision has accepted their loss: an unclean election or a forced recovery
// (ADR 92). A partition's `acceptedLoss` remembers the last such decision, and which replicas have rejoined the ISR since. Each node
// derives it from the causes of the partition changes, so an election by a controller of an older release counts too.
import type { LeaderEpoch, NodeId } from '../../model/ids.ts'
import type { AcceptedLoss, PartitionImage } from './cluster-image.ts'
import type { Cause } from './metadata-records.ts'

/** Updates `acceptedLoss` of a partition that has just changed. */
export function trackAcceptedLoss(partition: PartitionImage, cause: Cause['kind']): PartitionImage {
  // A `longest-log` election does not count. Nobody has accepted a loss there, and an old snapshot of a busy broker's disk has a torn tail
  // just as a crashed disk has.
  if (cause === 'unclean-election') return withAcceptedLoss(partition)
  const { acceptedLoss, replicas, isr } = partition
  if (acceptedLoss === undefined) return partition
  const rejoined = replicas.filter((id) => isr.includes(id) || acceptedLoss.rejoined.includes(id))
  return { ...partition, acceptedLoss: { leaderEpoch: acceptedLoss.leaderEpoch, rejoined } }
}

/** Records that the log of the current leader epoch overrules those of earlier epochs. Epoch 0 has no earlier log to overrule. */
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
