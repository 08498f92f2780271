// Describes this node's copy of the cluster's data: where its metadata and each of its logs end, or on a standby where its point is. Before
// a forced recovery on another node, `vltava cluster recover` asks for this, to show whether a recovery here would keep more.
import type { BrokerNode } from '../broker/broker-node.ts'
import type { PointFile } from '../broker/standby/point-file.ts'
import type { ControllerNode } from '../controller/controller-node.ts'
import { isStandbyNode } from '../core/metadata/cluster-image.ts'
import type { NodeId } from '../model/ids.ts'
import { COPY_EPOCHS_MAX, type Copy, type LogEnd } from '../model/standby/copy.ts'

export interface CopySource {
  readonly nodeId: NodeId
  readonly broker: BrokerNode | null
  readonly controller: ControllerNode | null
  readonly pointFile: Pick<PointFile, 'read'>
}

export async function describeOwnCopy({ nodeId, broker, controller, pointFile }: CopySource): Promise<Copy> {
  const image = controller?.voter?.controller.image ?? null
  const metadata = {
    metadataOffset: image?.metadataOffset ?? null,
    lineage: controller?.voter?.controller.lineage,
  }
  // The file also serves a standby that has restarted without a controller, and so has opened no log.
  const point = await pointFile.read()
  if (point !== null) {
    const logs = point.partitions.map(({ topicId, partition, endOffset, lastEpoch }) => ({
      topicId,
      partition,
      endOffset,
      lastEpoch,
    }))
    return { ...metadata, isStandby: true, pointAtMs: point.atMs, logs }
  }
  const isStandby = image !== null && isStandbyNode(image, nodeId)
  return { ...metadata, isStandby, pointAtMs: null, logs: isStandby ? null : hostedLogEnds(broker) }
}

function hostedLogEnds(broker: BrokerNode | null): LogEnd[] | null {
  if (broker === null) return []
  if (!broker.registry.areStartupLogsOpen) return null
  return [...broker.registry.hostedPartitions].map(({ topicId, partition, log }) => ({
    topicId,
    partition,
    endOffset: log.logEndOffset,
    lastEpoch: log.logEndOffset > log.localLogStartOffset ? log.epochs.epochAt(log.logEndOffset - 1) : -1,
    epochs: log.epochs.entries.slice(-COPY_EPOCHS_MAX),
  }))
}
