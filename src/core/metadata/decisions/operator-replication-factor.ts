// An operator can change a topic's replication factor just by reassigning its partitions. This file records that choice in the topic's
// `replication`: `requested` is the factor that somebody chose, and `target` is the factor of a change in progress. Otherwise the
// controller would undo the reassignments, and the health check would take a deliberately lower factor for an accident.
import type { NodeId } from '../../../model/ids.ts'
import type { ClusterImage, PartitionImage, TopicImage } from '../cluster-image.ts'
import type { MetadataRecord } from '../metadata-records.ts'
import { growsAutomatically, isOnlyGrowing, settledReplicationFactor } from '../replication-factor.ts'
import { REPLICATION_FACTOR_DEFAULT } from '../settings/topic-default-settings.ts'
import { causeOf, type DecisionContext } from './decision.ts'

/** Whether a reassignment removes replicas only because their brokers are leaving the cluster. */
export function dropsOnlyCordonedReplicas(
  { brokers }: ClusterImage,
  before: readonly NodeId[],
  after: readonly NodeId[],
): boolean {
  const dropped = before.filter((brokerId) => !after.includes(brokerId))
  return dropped.length > 0 && dropped.every((brokerId) => brokers.get(brokerId)?.cordoned === true)
}

/**
 * Whether a reassignment to fewer replicas may only be the second half of a move, as from [1] to [1, 2] and then to [2]. That is no choice
 * of a factor, so the health check must go on reporting that the topic has too few replicas. It is assumed if nobody has chosen a factor,
 * the controller does not add replicas to the topic by itself, and the partition was below REPLICATION_FACTOR_DEFAULT already.
 */
function mayEndMoveInTwoSteps(topic: TopicImage, old: PartitionImage): boolean {
  const isChosen = (topic.replication?.requested ?? null) !== null
  return !isChosen && !growsAutomatically(topic) && settledReplicationFactor(old) < REPLICATION_FACTOR_DEFAULT
}

/**
 * The record, if any, that updates the topic's `replication` after an operator's reassignments. A reassignment to fewer replicas requests
 * that factor, unless it only drops cordoned brokers. A change of the factor that is in progress ends if the operator reassigns a partition
 * to another factor, or cancels one of the change's reassignments.
 * @param after the topic with the reassignments applied
 */
export function recordsOfOperatorsChoice(context: DecisionContext, after: TopicImage): MetadataRecord[] {
  const { image } = context
  const before = image.topics.get(after.topicId)!
  const previous = before.replication ?? { requested: null, target: null }
  let { requested, target } = previous
  // A partition's *settled* factor is the one that it has once its reassignment ends. `fewest` is the lowest of all partitions, and
  // `lowest` the lowest to which the operator has just chosen to reduce one.
  let fewest = Number.POSITIVE_INFINITY
  let lowest = Number.POSITIVE_INFINITY
  for (const partition of after.partitions) {
    const old = before.partitions[partition.partition]!
    const factor = settledReplicationFactor(partition)
    fewest = Math.min(fewest, factor)
    if (factor === settledReplicationFactor(old)) continue
    // The operator has cancelled or replaced a reassignment. One that only added replicas is taken for a step of the change in progress.
    if (old.reassignment !== null) {
      if (isOnlyGrowing(old)) target = null
      continue
    }
    const isLower = factor < settledReplicationFactor(old)
    const replicas = partition.reassignment?.target ?? partition.replicas
    if (isLower && dropsOnlyCordonedReplicas(image, old.replicas, replicas)) continue
    if (factor !== target) target = null
    if (isLower && !mayEndMoveInTwoSteps(before, old)) lowest = Math.min(lowest, factor)
  }
  // If no change is in progress, a reduction lowers the requested factor, or sets one. Without a reduction, a requested factor rises once
  // every partition has more replicas than that.
  if (Number.isFinite(lowest)) requested = target === null ? Math.min(lowest, requested ?? lowest) : requested
  else if (requested !== null && target === null) requested = Math.max(requested, fewest)
  if (requested === previous.requested && target === previous.target) return []
  const cause = causeOf(context, 'operator', `an operator reassigned partitions of ${after.name}`)
  // A change that goes on keeps its throttle.
  const replication = { ...(target !== null && previous), requested, target }
  return [{ type: 'replication-factor-changed', topicId: after.topicId, replication, cause }]
}
