// Reports this broker's logs to the controller. When no replica of a partition is known to have all committed records, the controller
// compares their logs to choose a leader.
import { leaderPreparation } from '../../core/log/remote-part.ts'
import type { RequestOf, ResponseOf } from '../../formats/protocol/api.ts'
import type { describeLogEnds } from '../../formats/protocol/unclean-elections.ts'
import { partitionKey } from '../../model/ids.ts'
import { type LogReport, REPORTED_EPOCHS_MAX } from '../../model/unclean-election.ts'
import type { Partition } from '../partition/partition.ts'
import type { PartitionRegistry } from '../partition/partition-registry.ts'

/** The controller must ask again: this broker has yet to apply the metadata, to open the log, or to stop writing to it. */
const PENDING = { isPending: true, log: null } as const

export function handleDescribeLogEnds(
  registry: PartitionRegistry,
  { metadataOffset, partitions }: RequestOf<typeof describeLogEnds>,
): ResponseOf<typeof describeLogEnds> {
  const { offlineLogs } = registry
  if (offlineLogs === null || registry.appliedOffset < metadataOffset)
    return { partitions: partitions.map(() => PENDING) }
  const offline = new Set(offlineLogs.map(({ topicId, partition }) => partitionKey(topicId, partition)))
  return {
    partitions: partitions.map(({ topicId, partition, leaderEpoch }) => {
      const key = partitionKey(topicId, partition)
      const hosted = registry.find(key)
      if (hosted !== null) {
        if (!hosted.isWithoutRoleIn(leaderEpoch)) return PENDING
        const refusal = registry.conflicts.refusals.get(key)
        // `refusal` is set if this replica has refused to truncate committed records that its leader lacked. Tell the controller who that
        // leader was, but only if it led the epoch just before this leaderless one. An earlier leader may have caught up since.
        const refusedLeader = refusal?.leaderEpoch === leaderEpoch - 1 ? refusal.leaderId : undefined
        return { isPending: false, log: { ...reportOf(hosted), refusedLeader } }
      }
      // The log is not open. Either it is still to be opened, or it is offline because it has failed, and then there is nothing to report.
      registry.prioritizeLogCreation(key, 'write')
      return { isPending: !offline.has(key), log: null }
    }),
  }
}

function reportOf({ log, highWatermark, remote }: Partition): LogReport {
  const remoteLog = remote?.remoteLog ?? null
  const { logStartOffset, localLogStartOffset, logEndOffset, remoteRange } = log
  // In a tiered log, the offsets that are missing between the objects in the store and the first local record count as damaged.
  const gap = log.hasGap ? localLogStartOffset - (remoteRange?.endOffset ?? 0) : 0
  return {
    logStartOffset,
    logEndOffset,
    highWatermark,
    // Epochs without records are left out: a leader that wrote nothing has begun an epoch too.
    epochs: log.epochs.entries
      .filter(({ startOffset }) => startOffset < logEndOffset)
      .slice(-REPORTED_EPOCHS_MAX),
    damagedRecords: log.health.corruptRanges.reduce(
      (sum, { offset, endOffset }) => sum + Math.max(0, endOffset - offset),
      gap,
    ),
    // Whether the replica could not lead at once: it must download a restored log, or its log does not continue the objects.
    isBehindObjects: remoteLog !== null && leaderPreparation(remoteLog, log) !== null,
  }
}
