// Places new partitions on active brokers. If there are too few, fenced brokers are used too, as in Kafka, so that a topic
// created during an outage still gets its full replication factor.
import type { Random } from '../../../base/random.ts'
import type { NodeId } from '../../../model/ids.ts'
import { type BrokerImage, type ClusterImage, isBrokerActive, mayTakeReplicas } from '../cluster-image.ts'
import { buildRing, inferRoundRobinStart, placeReplicas, type RoundRobinStart } from './placement.ts'

export interface NewPartitions {
  /** The topic's total number of partitions, including existing ones. */
  readonly totalPartitionsCount: number
  /** Replicas per partition, including observers. Requires this many uncordoned brokers, at least one of them active. */
  readonly replicasCount: number
  /** The replicas of partition 0, whose placement pattern is continued; null for a new topic. */
  readonly firstPartitionReplicas: readonly NodeId[] | null
}

/** Each partition's replicas. The first is the preferred leader, which may be a fenced broker. */
export function placeNewPartitions(
  image: ClusterImage,
  { totalPartitionsCount, replicasCount, firstPartitionReplicas }: NewPartitions,
  random: Random,
): readonly (readonly NodeId[])[] {
  const all = [...image.brokers.values()].filter(mayTakeReplicas)
  const active = all.filter(isBrokerActive)
  const hasEnoughActive = active.length >= replicasCount
  const brokers = hasEnoughActive ? active : all
  const start = firstPartitionReplicas === null ? null : inferRoundRobinStart(firstPartitionReplicas, brokers)
  return hasEnoughActive
    ? placeReplicas(
        { brokers, partitions: totalPartitionsCount, replicationFactor: replicasCount, start },
        random,
      )
    : placeUsingAllActiveBrokers({ brokers, totalPartitionsCount, replicasCount, start }, random)
}

/**
 * Places every partition on all active brokers. The remaining replicas go to inactive brokers, preferring the least used rack and
 * then the least loaded broker. Preferred leadership is spread over all brokers, including inactive ones.
 */
function placeUsingAllActiveBrokers(
  plan: Omit<NewPartitions, 'firstPartitionReplicas'> & {
    readonly brokers: readonly BrokerImage[]
    readonly start: RoundRobinStart | null
  },
  random: Random,
): readonly (readonly NodeId[])[] {
  const { totalPartitionsCount, replicasCount } = plan
  const { brokers: ids, rackNumbers } = buildRing(plan.brokers)
  const active = new Set(plan.brokers.filter(isBrokerActive).map(({ brokerId }) => brokerId))
  const begin = plan.start?.first ?? random.below(ids.length)
  const replicaCounts = ids.map(() => 0)
  const leaderCounts = ids.map(() => 0)
  return Array.from({ length: totalPartitionsCount }, (_, partition) => {
    const rotation = ids.map((_id, step) => (begin + partition + step) % ids.length)
    const positions = rotation.filter((at) => active.has(ids[at]!))
    const inactive = new Set(rotation.filter((at) => !active.has(ids[at]!)))
    while (positions.length < replicasCount) {
      const inRackOf = (at: number): number =>
        positions.filter((taken) => rackNumbers[taken] === rackNumbers[at]).length
      const next = minBy([...inactive], (at) => inRackOf(at) * totalPartitionsCount + replicaCounts[at]!)
      inactive.delete(next)
      positions.push(next)
      replicaCounts[next]!++
    }
    const preferred = minBy(positions, (at) => leaderCounts[at]!)
    leaderCounts[preferred]!++
    return [preferred, ...positions.filter((at) => at !== preferred)].map((at) => ids[at]!)
  })
}

function minBy(positions: readonly number[], costOf: (at: number) => number): number {
  return positions.reduce((best, at) => (costOf(at) < costOf(best) ? at : best))
}
