// Plans a forced recovery on a standby, which takes its logs back to its point (ADR 111). It first checks that the standby has a point, and
// that its disk still has all the records of that point: in the partition's log, or in a copy that the standby has saved for the point.
import { PointFile } from '../../broker/standby/point-file.ts'
import type { ClusterImage } from '../../core/metadata/cluster-image.ts'
import { planRewind, type RewindPlan } from '../../core/metadata/recovery/rewind-plan.ts'
import { endsAsPoint } from '../../core/replication/log-position.ts'
import { VltavaError } from '../../model/errors.ts'
import { type PartitionKey, partitionKey, type TopicPartition } from '../../model/ids.ts'
import type { PartitionPoint, StandbyPoint } from '../../model/standby/standby-point.ts'
import { describeLogs, type StoppedDirectory } from './stopped-directory.ts'

const USE_LATEST =
  'Start it to let it reach one. If the cluster is lost, `--latest` keeps every record that this node has, but transactions may ' +
  'then be incomplete, and groups and queues may skip records.'

/** @throws VltavaError INVALID_REQUEST if the standby has no point, or its disk has lost a part of it */
export async function planRecoveryToPoint(
  { environment, directory, nodeId }: StoppedDirectory,
  image: ClusterImage,
): Promise<RewindPlan & { readonly point: StandbyPoint }> {
  const file = new PointFile(environment, directory)
  const point = await file.read()
  if (point === null || point.metadataOffset > image.metadataOffset)
    throw new VltavaError('INVALID_REQUEST', `Standby ${nodeId} has no consistent point. ${USE_LATEST}`)
  const points = new Map(point.partitions.map((one) => [keyOf(one), one]))
  const requirePoint = (target: TopicPartition, hasPoint: (at: PartitionPoint) => boolean): void => {
    const at = points.get(keyOf(target))
    const topic = image.topics.get(target.topicId)?.name
    if (at === undefined || at.endOffset === 0 || topic === undefined || hasPoint(at)) return
    throw new VltavaError(
      'INVALID_REQUEST',
      `The log of ${topic}/${target.partition} has lost records of the consistent point of standby ${nodeId}. ${USE_LATEST}`,
    )
  }
  for (const [key, copy] of point.copies) {
    const at = points.get(key)!
    const isWhole = await file.copies.isWhole(copy, at.startOffset < at.endOffset ? at.endOffset : 0)
    requirePoint(at, () => isWhole)
  }
  const found = await describeLogs(directory, image, (log) => {
    if (!point.copies.has(keyOf(log)))
      requirePoint(log, (at) => log.localLogStartOffset <= at.startOffset && endsAsPoint(at, log))
  })
  // A log with a copy is described as if the copy were put back. One without an `endOffset` is unreadable, and stays so.
  const logs = found.map((log) => {
    if (!point.copies.has(keyOf(log)) || log.endOffset === null) return log
    const { startOffset, endOffset } = points.get(keyOf(log))!
    return { ...log, startOffset, endOffset: Math.max(log.endOffset, endOffset), damagedRecords: 0 }
  })
  return { ...planRewind(image, point, logs), point }
}

function keyOf({ topicId, partition }: TopicPartition): PartitionKey {
  return partitionKey(topicId, partition)
}
