// The checks before a standby is recovered, and the plan that takes it back to its point.
import { PointFile } from '../../broker/partition/point-file.ts'
import type { ClusterImage } from '../../core/metadata/cluster-image.ts'
import { planRewind, type RewindPlan } from '../../core/metadata/recovery/rewind-plan.ts'
import { endsAsPoint } from '../../core/replication/point-check.ts'
import { VltavaError } from '../../model/errors.ts'
import { partitionKey } from '../../model/ids.ts'
import type { StandbyPoint } from '../../model/standby/standby-point.ts'
import { describeLogs, type StoppedDirectory } from './stopped-directory.ts'

const USE_LATEST =
  'Start it to let it reach one. If the cluster is lost, `--latest` keeps every record that this node has, but transactions may ' +
  'then be incomplete, and groups and queues may skip records.'

/** @throws VltavaError INVALID_REQUEST if the standby has no point, or its disk has lost a part of it */
export async function planRecoveryToPoint(
  { environment, directory, nodeId }: StoppedDirectory,
  image: ClusterImage,
): Promise<RewindPlan & { readonly point: StandbyPoint }> {
  const point = await new PointFile(environment, directory).read()
  if (point === null || point.metadataOffset > image.metadataOffset)
    throw new VltavaError('INVALID_REQUEST', `Standby ${nodeId} has no consistent point. ${USE_LATEST}`)
  const points = new Map(point.partitions.map((one) => [partitionKey(one.topicId, one.partition), one]))
  const logs = await describeLogs(directory, image, (log) => {
    const at = points.get(partitionKey(log.topicId, log.partition))
    const topic = image.topics.get(log.topicId)?.name
    if (at === undefined || at.endOffset === 0 || topic === undefined) return
    if (log.localLogStartOffset <= at.startOffset && endsAsPoint(at, log)) return
    throw new VltavaError(
      'INVALID_REQUEST',
      `The log of ${topic}/${log.partition} has lost records of the consistent point of standby ${nodeId}. ${USE_LATEST}`,
    )
  })
  return { ...planRewind(image, point, logs), point }
}
