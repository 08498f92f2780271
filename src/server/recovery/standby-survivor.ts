// The checks before a standby is recovered, and the plan that takes it back to its point.
import { PointFile } from '../../broker/partition/point-file.ts'
import { type ClusterImage, ordinaryBrokers } from '../../core/metadata/cluster-image.ts'
import { planRewind, type RewindPlan } from '../../core/metadata/recovery/rewind-plan.ts'
import { endsAsPoint } from '../../core/replication/point-check.ts'
import { VltavaError } from '../../model/errors.ts'
import { type ClusterId, type NodeId, partitionKey } from '../../model/ids.ts'
import type { NodeAddress } from '../../model/recovery.ts'
import { describeLogs, type StoppedDirectory } from './stopped-directory.ts'

/** Resolves to the nodes that respond as members of the cluster. */
export type FindRunningNodes = (
  clusterId: ClusterId,
  nodes: readonly NodeAddress[],
) => Promise<readonly NodeId[]>

const USE_LATEST =
  'Start it to let it reach one. If the cluster is lost, `--latest` keeps every record that this node has, but transactions may ' +
  'then be incomplete, and groups and queues may skip records.'

/** The voters and the ordinary brokers whose addresses the metadata has. */
export function ordinaryNodesOf(image: ClusterImage): NodeAddress[] {
  const urls = new Map(
    image.voters.flatMap(({ nodeId, url }) => (url === null ? [] : [[nodeId, url] as const])),
  )
  for (const { brokerId, url } of ordinaryBrokers(image)) urls.set(brokerId, url)
  return [...urls].map(([nodeId, url]) => ({ nodeId, url })).sort((a, b) => a.nodeId - b.nodeId)
}

/** The nodes that respond would exit as soon as they reach the recovered one. */
export function stillRunningError(nodeIds: readonly NodeId[]): VltavaError {
  const [nodes, they] =
    nodeIds.length === 1
      ? [`Node ${nodeIds[0]} still responds`, 'it']
      : [`Nodes ${nodeIds.join(', ')} still respond`, 'them']
  return new VltavaError(
    'INVALID_REQUEST',
    `${nodes}, so the cluster may be running. A recovery would stop ${they}, and give up the latest records. For a planned move, use ` +
      '`vltava standby promote`. Otherwise stop the old nodes first, or add --force.',
  )
}

/** @throws VltavaError INVALID_REQUEST if the standby has no point, or its disk has lost a part of it */
export async function planRecoveryToPoint(
  { environment, directory, nodeId }: StoppedDirectory,
  image: ClusterImage,
): Promise<RewindPlan & { readonly atMs: number }> {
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
  return { ...planRewind(image, point, logs), atMs: point.atMs }
}
