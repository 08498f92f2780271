// In a forced recovery on a standby, truncates each of its logs to its point, the latest cut that it has in full (ADR 111). Transactions
// that are open at the point are then aborted. Every step can be repeated after a crash: a second run cuts off the abort markers of the
// first, and writes them again.

import { forEachConcurrently } from '../../base/async/for-each-concurrently.ts'
import { toLogSettings } from '../../broker/partition/local-logs.ts'
import { PointFile } from '../../broker/standby/point-file.ts'
import { rangeInPlace } from '../../core/log/remote-part.ts'
import { type ClusterImage, partitionOf } from '../../core/metadata/cluster-image.ts'
import type { LogRewind } from '../../core/metadata/recovery/rewind-plan.ts'
import { topicConfigOf } from '../../core/metadata/settings/topic-configs.ts'
import { writeBaseOffsetAndEpoch } from '../../formats/record/batch-format.ts'
import { emptyBatch } from '../../formats/record/empty-batch.ts'
import { buildMarker } from '../../formats/record/transaction-marker.ts'
import type { PartitionLog } from '../../io/storage/partition-log/partition-log.ts'
import { type LeaderEpoch, partitionKey } from '../../model/ids.ts'
import type { PartitionPoint } from '../../model/standby/standby-point.ts'
import { LOGS_AT_ONCE, type StoppedDirectory } from './stopped-directory.ts'

/**
 * A log whose `point` is null is emptied. If the standby had saved a copy of a log to keep its point usable, that copy is put back first.
 * @param image the metadata of the recovered cluster
 */
export async function rewindLogs(
  stopped: StoppedDirectory,
  image: ClusterImage,
  rewinds: readonly LogRewind[],
): Promise<void> {
  const { environment, directory } = stopped
  const file = new PointFile(environment, directory)
  const stored = await file.read()
  await forEachConcurrently(rewinds, LOGS_AT_ONCE, async ({ point, ...target }) => {
    const { remoteLog } = partitionOf(image, target)!
    const log = await directory.openPartition(target, {
      create: true,
      settings: toLogSettings(topicConfigOf(image.topics.get(target.topicId)!.configs)),
      remoteRange: rangeInPlace(remoteLog),
    })
    // The markers must fit even if the standby had run out of space.
    log.grantDiskReserve('coordinator')
    if (point !== null) {
      const copy = stored?.copies.get(partitionKey(target.topicId, target.partition))
      if (copy !== undefined) await file.copies.restore(copy, log, point.startOffset)
      await truncateToPoint(stopped, log, point)
      await abortOpenTransactions(stopped, log, image.recovery!.leaderEpoch)
      // The records below the point's start were kept only for an earlier point. The leader of a partition with objects trims its own log.
      if (remoteLog === undefined) await log.deleteRecordsBefore(point.startOffset)
    } else if (log.logEndOffset > 0) await log.truncateFullyAndStartAt(0)
    if (log.health.mayHaveLostLastRecords) await log.health.clearLostRecordsFlag()
    await directory.closePartition(target)
  })
}

async function truncateToPoint(
  { environment }: StoppedDirectory,
  log: PartitionLog,
  { lastStableOffset, endOffset, lastEpoch }: PartitionPoint,
): Promise<void> {
  await log.compaction.forgetLeaderCompactionBeyond(lastStableOffset)
  await log.truncateTo(endOffset)
  if (log.logEndOffset === endOffset) return
  // A corrupt range or an empty batch spanned the point, so the log now ends before it. Fill the gap with an empty batch: those offsets
  // must not be used again, since groups have passed them.
  const gap = { baseOffset: log.logEndOffset, nextOffset: endOffset, leaderEpoch: lastEpoch }
  await log.appendAsFollower(emptyBatch(gap, environment.cpu)).written
}

/** Writes the abort markers in the recovery's own leader epoch, so that a returning replica sees where its log differs. */
async function abortOpenTransactions(
  { environment: { cpu, clock } }: StoppedDirectory,
  log: PartitionLog,
  leaderEpoch: LeaderEpoch,
): Promise<void> {
  const wallMs = Math.max(0, Math.floor(clock.wallMs()))
  for (const { producerId, producerEpoch } of log.transactions.openTransactions()) {
    const marker = buildMarker(
      { producerId, producerEpoch, commit: false, coordinatorEpoch: leaderEpoch },
      wallMs,
      cpu,
    )
    writeBaseOffsetAndEpoch(marker, 0, { baseOffset: log.logEndOffset, leaderEpoch })
    await log.appendAsFollower(marker).written
  }
}
