// The most replicas that a broker may host. Every decision that gives a broker a replica checks it here.

import type { ErrorName } from '../../../model/error-codes.ts'
import { VltavaError } from '../../../model/errors.ts'
import type { NodeId } from '../../../model/ids.ts'
import { REPLICAS_PER_BROKER_MAX } from '../../../model/limits.ts'
import { replicaLimit } from '../../../model/replica-spread.ts'
import type { ClusterImage } from '../cluster-image.ts'
import { partitionsOf } from '../partition-change.ts'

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

/** A partition that is being reassigned counts on its old and its new brokers. */
export function replicaCountsByBroker(image: ClusterImage): Map<NodeId, number> {
  const replicaCounts = new Map<NodeId, number>()
  for (const { partition } of partitionsOf(image)) {
    for (const brokerId of partition.replicas)
      replicaCounts.set(brokerId, (replicaCounts.get(brokerId) ?? 0) + 1)
  }
  return replicaCounts
}

/**
 * Throws if a broker that gains a replica would exceed its limit.
 * @param added for each partition, the brokers that gain a replica of it
 */
export function checkReplicasPerBrokerLimit(
  { image, replicasMax }: LimitedCluster,
  added: readonly (readonly NodeId[])[],
  { code, remedy, memoryRemedy }: LimitRefusal = NEW_PARTITIONS_REFUSAL,
): void {
  const gains = new Map<NodeId, number>()
  for (const brokerId of added.flat()) gains.set(brokerId, (gains.get(brokerId) ?? 0) + 1)
  const hosted = replicaCountsByBroker(image)
  for (const [brokerId, gain] of gains) {
    const replicas = (hosted.get(brokerId) ?? 0) + gain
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
