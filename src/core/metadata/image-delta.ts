// The difference between two images from one broker's perspective. Unchanged topics are shared between images and skipped by
// identity. A delta across several batches yields the same state as applying each in turn (REP-42). A *standby* follows every partition
// without being a replica.
import { changedKeys } from '../../base/layered-map.ts'
import type { NodeId } from '../../model/ids.ts'
import {
  type ClusterImage,
  hostsPartition,
  isStandbyNode,
  type PartitionImage,
  type TopicImage,
} from './cluster-image.ts'

interface PartitionDelta {
  readonly topic: TopicImage
  /** Null if the partition is new. */
  readonly before: PartitionImage | null
  readonly after: PartitionImage
}

interface RemovedPartition {
  readonly topic: TopicImage
  readonly before: PartitionImage
}

export interface ImageDelta {
  /** Changed partitions that this broker now leads. Compare leader epochs to detect a new leadership. */
  readonly lead: readonly PartitionDelta[]
  /** Changed partitions that this broker follows. */
  readonly follow: readonly PartitionDelta[]
  /** Partitions that were reassigned away from this broker; excludes deleted topics. */
  readonly partitionsToStop: readonly RemovedPartition[]
  readonly deletedTopics: readonly TopicImage[]
  /** All new or changed partitions in the cluster. All partitions count if this broker begins or ceases to be a standby. */
  readonly newOrChangedPartitions: readonly PartitionDelta[]
  /** Otherwise unchanged partitions on this broker whose topic configs changed. */
  readonly reconfiguredLocalPartitions: readonly PartitionDelta[]
  readonly reconfiguredTopics: readonly TopicImage[]
  /** The brokers that are new, or whose entry has changed in any way. */
  readonly changedBrokerIds: readonly NodeId[]
}

export function imageDeltaForBroker(brokerId: NodeId, before: ClusterImage, after: ClusterImage): ImageDelta {
  const lead: PartitionDelta[] = []
  const follow: PartitionDelta[] = []
  const partitionsToStop: RemovedPartition[] = []
  const changesRole = isStandbyNode(before, brokerId) !== isStandbyNode(after, brokerId)
  const changedIds = changedKeys(before.topics, after.topics)
  const changed = changedIds.flatMap((topicId) => after.topics.get(topicId) ?? [])
  const newOrChangedPartitions = changedPartitions(
    before,
    changesRole ? after.topics.values() : changed,
    changesRole,
  )
  const reconfiguredTopics = changed.filter((topic) => hasChangedConfigs(before, topic))
  for (const delta of newOrChangedPartitions) {
    if (delta.after.leader === brokerId) lead.push(delta)
    else if (hostsPartition(after, delta.after, brokerId)) follow.push(delta)
    else if (delta.before !== null && hostsPartition(before, delta.before, brokerId)) {
      partitionsToStop.push({ topic: delta.topic, before: delta.before })
    }
  }
  return {
    lead,
    follow,
    partitionsToStop,
    deletedTopics: changedIds.flatMap((topicId) =>
      after.topics.has(topicId) ? [] : before.topics.get(topicId)!,
    ),
    newOrChangedPartitions,
    reconfiguredLocalPartitions: reconfiguredTopics.flatMap((topic) =>
      reconfiguredPartitions(brokerId, before, topic),
    ),
    reconfiguredTopics,
    changedBrokerIds: changedBrokers(before, after),
  }
}

function changedPartitions(
  before: ClusterImage,
  topics: Iterable<TopicImage>,
  includesAll: boolean,
): readonly PartitionDelta[] {
  const changed: PartitionDelta[] = []
  for (const topic of topics) {
    const previous = before.topics.get(topic.topicId)
    for (const partition of topic.partitions) {
      const old = previous?.partitions[partition.partition] ?? null
      if (old !== partition || includesAll) changed.push({ topic, before: old, after: partition })
    }
  }
  return changed
}

function hasChangedConfigs(before: ClusterImage, topic: TopicImage): boolean {
  const previous = before.topics.get(topic.topicId)
  // A key check changes what leaders accept, as a config does.
  return (
    previous !== undefined && (previous.configs !== topic.configs || previous.keyCheck !== topic.keyCheck)
  )
}

function reconfiguredPartitions(
  brokerId: NodeId,
  before: ClusterImage,
  topic: TopicImage,
): readonly PartitionDelta[] {
  const previous = before.topics.get(topic.topicId)
  return topic.partitions
    .filter(
      (partition) =>
        previous?.partitions[partition.partition] === partition &&
        hostsPartition(before, partition, brokerId),
    )
    .map((partition) => ({ topic, before: partition, after: partition }))
}

function changedBrokers(before: ClusterImage, after: ClusterImage): readonly NodeId[] {
  if (before.brokers === after.brokers) return []
  return [...after.brokers.values()]
    .filter((broker) => before.brokers.get(broker.brokerId) !== broker)
    .map(({ brokerId }) => brokerId)
}
