// An erasure replaces timers and queue states by new records, but their old values stay on the disk until compaction. This file tells
// whether a replica of the timer topic or the offsets topic may still store such a value.
//
// It relies on the timestamps: no record of these topics has one that is later than its append, by its leader's clock. A timer's timestamp
// can be much earlier.
import { maxTimestampOf, nextOffsetOf } from '../../formats/record/batch-format.ts'
import { isEmptyBatch } from '../../formats/record/empty-batch.ts'
import { SegmentRemovedError } from '../../io/storage/files/file-pool.ts'
import { VltavaError } from '../../model/errors.ts'
import type { Partition } from '../partition/partition.ts'
import { confirmedEpoch } from './compaction-peers.ts'

/**
 * Resolves to false only if this replica is known to have compacted every record that was written up to the wall time. It looks at the
 * first batch that is not compacted yet: if that has a timestamp after `untilMs`, it was appended after that time, and so was the rest of
 * the log. The result says nothing about the journal, or about records that are yet to be written if that time is in the future.
 */
export async function mayHaveReplacedRecords(partition: Partition, untilMs: number): Promise<boolean> {
  const { log } = partition
  // The epoch is null unless this log is known to be a prefix of the leader's. If it changes during a read, the log may have changed.
  const leaderEpoch = confirmedEpoch(partition)
  if (leaderEpoch === null || log.health.corruptRanges.length > 0) return true
  try {
    // A log that was copied from a compacted one can begin with empty batches, which have no timestamp.
    for (let offset = log.compaction.reportedCleanedBelow; offset < log.logEndOffset; ) {
      const [batch] = await log.read({
        offset,
        endOffset: log.logEndOffset,
        maxBytes: 1,
        atLeastOneBatch: true,
      })
      if (batch === undefined || confirmedEpoch(partition) !== leaderEpoch) return true
      if (!isEmptyBatch(batch, 0)) return maxTimestampOf(batch, 0) <= untilMs
      offset = nextOffsetOf(batch, 0)
    }
    return !hasAllRecords(partition)
  } catch (error) {
    if (error instanceof VltavaError || error instanceof SegmentRemovedError) return true
    throw error
  }
}

/** Whether the replica is up to date. A follower that has yet to copy a tombstone has a fully compacted log, and still has the value. */
function hasAllRecords({ isCutOff, leader, follower, log }: Partition): boolean {
  if (isCutOff) return false
  if (follower === null) return leader !== null
  const { logEndOffset } = log
  return (
    logEndOffset >= follower.stateMachine.leaderHighWatermark &&
    follower.replica.unavailableError(logEndOffset) === null
  )
}
