// The elections whose winner may have a rolled-back disk, so that followers save the tails that it lacks (ADR 92).
import type { PartitionImage } from './cluster-image.ts'
import type { MetadataRecordOf } from './metadata-records.ts'

/** A restart takes a broker out of the ISR. So every election from outside it is suspect, unless its cause vouches for the winner. */
export function isSuspectElection(
  previous: PartitionImage,
  { leader, cause }: MetadataRecordOf<'partition-changed'>,
): boolean {
  if (leader === null || previous.isr.includes(leader)) return false
  // The first has reported that its logs are confirmed. The second has caught up with the last leader, and ends a reassignment.
  return cause.kind !== 'broker-caught-up' && cause.kind !== 'replica-caught-up'
}
