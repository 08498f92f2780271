// Decides whether the winner of an election may have a disk that was rolled back to an older copy. Such an election is called suspect.
// Normally a follower can safely truncate the records that a new leader lacks, because a leader has every committed record. A leader on a
// rolled-back disk breaks that rule, and a follower cannot always tell, because its high watermark may lag behind the commits. So the image
// remembers the leader epoch of the last suspect election, and a follower saves records from before that epoch to a file before it
// truncates them, unless an unclean election or a forced recovery has given them up (ADR 92).
import type { PartitionImage } from './cluster-image.ts'
import type { MetadataRecordOf } from './metadata-records.ts'

/**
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
