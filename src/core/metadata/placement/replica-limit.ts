// The most replicas that a broker may host. Every decision that gives a broker a replica checks it here.

import { tally } from '../../../base/layered-map.ts'
import type { ErrorName } from '../../../model/error-codes.ts'
import { VltavaError } from '../../../model/errors.ts'
import { type Shares, Tally } from '../../../model/even-shares.ts'
import type { NodeId } from '../../../model/ids.ts'
import { REPLICAS_PER_BROKER_MAX } from '../../../model/limits.ts'
import { replicaLimit } from '../../../model/replica-spread.ts'
import type { ClusterImage, TopicImage } from '../cluster-image.ts'

/** Each broker's memory-based limit, if it has reported one. Undefined if only the fixed limit applies. */
export type MemoryLimits = ReadonlyMap<NodeId, number> | undefined

export interface LimitedCluster {
  readonly image: ClusterImage
  readonly replicasMax?: MemoryLimits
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

export { replicaLimit }

/**
 * Counts the replicas and the preferred leaders of each broker. A partition that is being reassigned counts on its old and its new brokers.
 * @param topicNames the topics that need counts of their own
 */
export function sharesOf(image: ClusterImage, topicNames: Iterable<string> = []): Shares {
  const topics = [...new Set(topicNames)].flatMap(
    (name) => image.topics.get(image.topicIds.get(name) ?? '') ?? [],
  )
  const count = (brokersOf: (topic: TopicImage) => readonly NodeId[]): Tally => {
    const counts = new Tally()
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
  { image, replicasMax }: LimitedCluster,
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
