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
        // Name the last leader if it lacked committed records that this replica has. An earlier leader may have caught up since.
        const refusedLeader = refusal?.leaderEpoch === leaderEpoch - 1 ? refusal.leaderId : undefined
        return { isPending: false, log: { ...reportOf(hosted), refusedLeader } }
      }
      registry.prioritizeLogCreation(key, 'write')
      return { isPending: !offline.has(key), log: null }
    }),
  }
}

function reportOf({ log, highWatermark, remote }: Partition): LogReport {
  const remoteLog = remote?.remoteLog ?? null
  const { logStartOffset, localLogStartOffset, logEndOffset, remoteRange } = log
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
    isBehindObjects: remoteLog !== null && leaderPreparation(remoteLog, log) !== null,
  }
}
