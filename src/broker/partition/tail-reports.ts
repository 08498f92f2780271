// A log whose tail was truncated by recovery may lack acknowledged records. The controller must learn of such logs before it
// unfences this broker.
import { type ClusterImage, partitionOf } from '../../metadata/cluster-image.ts'
import type { TruncationReport } from '../../metadata/decisions/decide-heartbeat.ts'
import type { BrokerEpoch, NodeId } from '../../model/ids.ts'
import type { Partition } from './partition.ts'

export interface TruncationReportOptions {
  readonly nodeId: NodeId
  readonly image: ClusterImage
  readonly hosted: Iterable<Partition>
}

/**
 * The logs whose tail was truncated when they were opened, plus those that the metadata still lists from an earlier run, because
 * their end offset may have changed.
 */
export function truncationReports({
  nodeId,
  image,
  hosted,
}: TruncationReportOptions): readonly TruncationReport[] {
  const reports: TruncationReport[] = []
  for (const partition of hosted) {
    const { log } = partition
    const known = partitionOf(image, partition)?.droppedTails ?? []
    if (!log.health.wasTruncatedByRecovery && !known.some(({ brokerId }) => brokerId === nodeId)) continue
    const endOffset = log.logEndOffset
    const leaderEpoch = endOffset > log.logStartOffset ? log.epochs.epochAt(endOffset - 1) : -1
    reports.push({ topicId: log.topicId, partition: log.partition, leaderEpoch, endOffset })
  }
  return reports
}

/** Whether the controller has committed this broker's reports of truncated logs, which it does when it unfences the broker. */
export function areTruncationsReported(
  options: Omit<TruncationReportOptions, 'hosted'> & { readonly brokerEpoch: BrokerEpoch },
): boolean {
  const { nodeId, image, brokerEpoch } = options
  return (image.brokers.get(nodeId)?.unfencedEpoch ?? -1) >= brokerEpoch
}
