// A forced recovery restarts a lost cluster from one node. If that is a standby, a node that copies every partition, the recovery truncates
// its logs to its *point*: the latest offsets at which all its logs are consistent with each other (ADR 111). This file plans that, and
// does it. Transactions that are open at the point are then aborted. Every step can be repeated after a crash: a second run cuts off the
// abort markers of the first, and writes them again.

import { forEachConcurrently } from '../../base/async/concurrency.ts'
import { toLogSettings } from '../../broker/partition/local-logs.ts'
import { PointFile } from '../../broker/standby/point-file.ts'
import { rangeInPlace } from '../../core/log/remote-part.ts'
import { type ClusterImage, partitionOf } from '../../core/metadata/cluster-image.ts'
import { type LogRewind, planRewind, type RewindPlan } from '../../core/metadata/recovery/rewind-plan.ts'
import { topicConfigOf } from '../../core/metadata/settings/topic-configs.ts'
import { endsAsPoint } from '../../core/replication/log-position.ts'
import { writeBaseOffsetAndEpoch } from '../../formats/record/batch-format.ts'
import { buildMarker, emptyBatch } from '../../formats/record/special-batches.ts'
import type { PartitionLog } from '../../io/storage/partition-log/partition-log.ts'
import { VltavaError } from '../../model/errors.ts'
import { type LeaderEpoch, type PartitionKey, partitionKey, type TopicPartition } from '../../model/ids.ts'
import type { PartitionPoint, StandbyPoint } from '../../model/standby/standby-point.ts'
import { describeLogs, LOGS_AT_ONCE, type StoppedDirectory } from './stopped-directory.ts'

const USE_LATEST =
  'Start it to let it reach one. If the cluster is lost, `--latest` keeps every record that this node has, but transactions may ' +
  'then be incomplete, and groups and queues may skip records.'

/**
 * Plans the truncation, and changes nothing. It first checks that the standby has a point, and that its disk still has all the records of
 * that point: in the partition's log, or in a copy that the standby has saved for the point.
 * @throws VltavaError INVALID_REQUEST if the standby has no point, or its disk has lost a part of it
 */
export async function planRecoveryToPoint(
  { environment, directory, nodeId }: StoppedDirectory,
  image: ClusterImage,
): Promise<RewindPlan & { readonly point: StandbyPoint }> {
  const file = new PointFile(environment, directory)
  const point = await file.read()
  if (point === null || point.metadataOffset > image.metadataOffset)
    throw new VltavaError('INVALID_REQUEST', `Standby ${nodeId} has no consistent point. ${USE_LATEST}`)
  const points = new Map(point.partitions.map((one) => [keyOf(one), one]))
  const requireRecordsOfPoint = (
    target: TopicPartition,
    hasRecords: (at: PartitionPoint) => boolean,
  ): void => {
    const at = points.get(keyOf(target))
    const topic = image.topics.get(target.topicId)?.name
    if (at === undefined || at.endOffset === 0 || topic === undefined || hasRecords(at)) return
    throw new VltavaError(
      'INVALID_REQUEST',
      `The log of ${topic}/${target.partition} has lost records of the consistent point of standby ${nodeId}. ${USE_LATEST}`,
    )
  }
  for (const [key, copy] of point.copies) {
    const at = points.get(key)!
    const isWhole = await file.copies.isWhole(copy, at.startOffset < at.endOffset ? at.endOffset : 0)
    requireRecordsOfPoint(at, () => isWhole)
  }
  // `endsAsPoint` checks that the log reaches the point's end, and that its record before that offset, if any, has the point's leader
  // epoch.
  const found = await describeLogs(directory, image, (log) => {
    if (!point.copies.has(keyOf(log)))
      requireRecordsOfPoint(log, (at) => log.localLogStartOffset <= at.startOffset && endsAsPoint(at, log))
  })
  // A log with a copy is described as if the copy were put back. One without an `endOffset` is unreadable, and stays so.
  const logs = found.map((log) => {
    if (!point.copies.has(keyOf(log)) || log.endOffset === null) return log
    const { startOffset, endOffset } = points.get(keyOf(log))!
    return { ...log, startOffset, endOffset: Math.max(log.endOffset, endOffset), damagedRecords: 0 }
  })
  // The plan lists the logs to truncate or empty, and what they lose. Its image keeps the latest metadata, except for the parts that refer
  // to records beyond the point, such as later objects in the store.
  return { ...planRewind(image, point, logs), point }
}

function keyOf({ topicId, partition }: TopicPartition): PartitionKey {
  return partitionKey(topicId, partition)
}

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
