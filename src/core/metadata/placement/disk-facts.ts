// What the active controller knows about the disks of the brokers, and the room that this leaves for further replicas.
import { type DiskReport, DiskRoom } from '../../../model/disk-space.ts'
import type { NodeId, TopicPartition } from '../../../model/ids.ts'
import { isCoordinatorTopic } from '../../../model/topic-name.ts'
import { type ClusterImage, ordinaryBrokers } from '../cluster-image.ts'
import { partitionsOf, type TopicAndPartitionImage } from '../partition-change.ts'
import { addingReplicas } from '../reassignment.ts'

export interface DiskFacts {
  /** The latest report of a broker; undefined if its free space is unknown. */
  reportOf(brokerId: NodeId): DiskReport | undefined
  /** The size of a partition's log on each broker that has just measured it. */
  sizesOf(partition: TopicPartition): ReadonlyMap<NodeId, number> | undefined
}

export interface ClusterWithDisks {
  readonly image: ClusterImage
  readonly disks?: DiskFacts | undefined
}

/** The room of the running brokers as they report it. */
export function reportedRoom({ image, disks }: ClusterWithDisks): DiskRoom {
  const reports = new Map<NodeId, DiskReport>()
  for (const { brokerId, fenced } of ordinaryBrokers(image)) {
    const report = fenced ? undefined : disks?.reportOf(brokerId)
    if (report !== undefined) reports.set(brokerId, report)
  }
  return new DiskRoom(reports)
}

/** The room once the reassignments in progress have copied the rest. A replica that leaves frees its space only afterwards. */
export function roomAfterMoves(cluster: ClusterWithDisks): DiskRoom {
  const room = reportedRoom(cluster)
  for (const target of partitionsOf(cluster.image))
    for (const brokerId of addingReplicas(target.partition)) {
      if (target.partition.isr.includes(brokerId)) continue
      const copiedBytes = sizesOf(cluster, target)?.get(brokerId) ?? 0
      room.take(brokerId, Math.max(0, neededBytes(cluster, target) - copiedBytes))
    }
  return room
}

/**
 * The room that a new replica needs, which is the size of the largest one; 0 if that is unknown. The coordinators' topics need none: they
 * are small, and must keep their replicas also on well-filled disks.
 */
export function neededBytes(cluster: ClusterWithDisks, target: TopicAndPartitionImage): number {
  if (isCoordinatorTopic(target.topic.name)) return 0
  return Math.max(0, ...(sizesOf(cluster, target)?.values() ?? []))
}

function sizesOf(
  { disks }: ClusterWithDisks,
  { topic, partition }: TopicAndPartitionImage,
): ReadonlyMap<NodeId, number> | undefined {
  return disks?.sizesOf({ topicId: topic.topicId, partition: partition.partition })
}
