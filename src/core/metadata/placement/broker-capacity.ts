// How many more replicas a broker can take: below its limit of replicas, and within its *room*, the free disk space that new replicas may
// take. The decisions that place replicas count them with this file.
import { tally } from '../../../base/layered-map.ts'
import { type DiskReport, DiskRoom } from '../../../model/disk-space.ts'
import { type ErrorName, VltavaError } from '../../../model/errors.ts'
import { type Shares, Tally } from '../../../model/even-shares.ts'
import type { NodeId, TopicPartition } from '../../../model/ids.ts'
import { REPLICAS_PER_BROKER_MAX } from '../../../model/limits.ts'
import { replicaLimit } from '../../../model/replica-spread.ts'
import { isCoordinatorTopic } from '../../../model/topic-name.ts'
import {
  type ClusterImage,
  findTopic,
  ordinaryBrokers,
  partitionsOf,
  type TopicAndPartitionImage,
  type TopicImage,
} from '../cluster-image.ts'
import { addingReplicas } from '../reassignment.ts'

/** Each broker's memory-based limit, if it has reported one. Undefined if only the fixed limit applies. */
type MemoryLimits = ReadonlyMap<NodeId, number> | undefined

/** The metadata, and what the active controller knows about the capacity of the brokers. */
export interface ClusterCapacity {
  readonly image: ClusterImage
  /** Each broker's memory-based replica limit, if it has reported one in a heartbeat. */
  readonly replicasMax?: MemoryLimits
  /** The free space of the brokers, and the sizes of the partitions that were measured for this command. */
  readonly disks?: DiskFacts | undefined
}

/** What the active controller knows about the disks of the brokers. */
export interface DiskFacts {
  /** The latest report of a broker; undefined if its free space is unknown. */
  reportOf(brokerId: NodeId): DiskReport | undefined
  /** The size of a partition's log on each broker that has just measured it. */
  sizesOf(partition: TopicPartition): ReadonlyMap<NodeId, number> | undefined
}

export interface LimitRefusal {
  readonly code: ErrorName
  /** What helps against the fixed limit. */
  readonly remedy: string
  /** What helps against a broker's memory-based limit. */
  readonly memoryRemedy: string
}

const NEW_PARTITIONS_REFUSAL: LimitRefusal = {
  code: 'INVALID_PARTITIONS',
  remedy: 'Ask for fewer partitions, delete topics or add brokers.',
  memoryRemedy: 'Ask for fewer partitions, delete topics, add brokers or give them more memory.',
}

/**
 * Counts the replicas and the preferred leaders of each broker. A partition that is being reassigned counts on its old and its new brokers.
 * @param topicNames the topics that need counts of their own. `Tally.add` with the topic null changes only the total.
 */
export function sharesOf(image: ClusterImage, topicNames: Iterable<string> = []): Shares {
  const topics = [...new Set(topicNames)].flatMap((name) => findTopic(image, name) ?? [])
  const count = (brokersOf: (topic: TopicImage) => readonly NodeId[]): Tally => {
    const counts = new Tally()
    // `tally` counts how often `brokersOf` names each broker, over all topics. A `Tally` has a total for each broker, and counts by topic.
    // `add(topic, brokerId, change)` changes both, by 1 unless `change` is given.
    for (const [brokerId, total] of tally(image.topics, brokersOf)) counts.add(null, brokerId, total)
    for (const topic of topics)
      for (const brokerId of brokersOf(topic)) {
        // The total includes it already.
        counts.add(null, brokerId, -1)
        counts.add(topic.name, brokerId)
      }
    return counts
  }
  return { replicas: count(replicasOf), leaders: count(preferredLeadersOf) }
}

function replicasOf({ partitions }: TopicImage): readonly NodeId[] {
  return partitions.flatMap(({ replicas }) => replicas)
}

function preferredLeadersOf({ partitions }: TopicImage): readonly NodeId[] {
  return partitions.flatMap(
    ({ replicas, reassignment, observers }) =>
      (reassignment?.target ?? replicas).find((id) => !observers.includes(id)) ?? [],
  )
}

/**
 * Throws if a broker that gains a replica would exceed its limit.
 * @param added for each partition, the brokers that gain a replica of it
 */
export function checkReplicasPerBrokerLimit(
  { image, replicasMax }: ClusterCapacity,
  added: readonly (readonly NodeId[])[],
  refusal?: LimitRefusal,
): void {
  const { replicas } = sharesOf(image)
  for (const brokerId of added.flat()) replicas.add(null, brokerId)
  checkReplicaCounts({ replicas, replicasMax }, added, refusal)
}

/** Like `checkReplicasPerBrokerLimit`, with counts that include the added replicas. */
export function checkReplicaCounts(
  { replicas: counts, replicasMax }: { readonly replicas: Tally; readonly replicasMax: MemoryLimits },
  added: readonly (readonly NodeId[])[],
  { code, remedy, memoryRemedy }: LimitRefusal = NEW_PARTITIONS_REFUSAL,
): void {
  for (const brokerId of new Set(added.flat())) {
    const replicas = counts.total(brokerId)
    const limit = replicaLimit(replicasMax, brokerId)
    if (replicas <= limit) continue
    throw new VltavaError(
      code,
      limit < REPLICAS_PER_BROKER_MAX
        ? `Broker ${brokerId} would host ${replicas} replicas, but its memory limit allows ${limit}. ${memoryRemedy}`
        : `Broker ${brokerId} would host ${replicas} replicas, at most ${limit} are allowed. ${remedy}`,
    )
  }
}

/** The room of the running brokers as they report it. */
export function reportedRoom({ image, disks }: ClusterCapacity): DiskRoom {
  const reports = new Map<NodeId, DiskReport>()
  // The ordinary brokers are all but the standbys, which copy every partition for disaster recovery.
  for (const { brokerId, fenced } of ordinaryBrokers(image)) {
    const report = fenced ? undefined : disks?.reportOf(brokerId)
    if (report !== undefined) reports.set(brokerId, report)
  }
  return new DiskRoom(reports)
}

/** The room once the reassignments in progress have copied the rest. A replica that leaves frees its space only afterwards. */
export function roomAfterMoves(cluster: ClusterCapacity): DiskRoom {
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
export function neededBytes(cluster: ClusterCapacity, target: TopicAndPartitionImage): number {
  if (isCoordinatorTopic(target.topic.name)) return 0
  return Math.max(0, ...(sizesOf(cluster, target)?.values() ?? []))
}

function sizesOf(
  { disks }: ClusterCapacity,
  { topic, partition }: TopicAndPartitionImage,
): ReadonlyMap<NodeId, number> | undefined {
  return disks?.sizesOf({ topicId: topic.topicId, partition: partition.partition })
}
