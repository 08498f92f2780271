// Accepts a change of a topic's replication factor. decide-adjust-replicas.ts then carries it out, a few partitions at a time.
import { operand } from '../../../base/printable.ts'
import { VltavaError } from '../../../model/errors.ts'
import { REPLICAS_MAX } from '../../../model/limits.ts'
import { checkExistingTopicName, isCoordinatorTopic } from '../../../model/topic-name.ts'
import type { InternalTopicFactors } from '../../../model/topic-replication.ts'
import { type ClusterImage, mayTakeReplicas, type TopicImage, topicNamed } from '../cluster-image.ts'
import { replicaCountsByBroker, replicaLimit } from '../placement/replica-limit.ts'
import {
  configuredReplicationFactor,
  explicitMinIsr,
  reachableReplicationFactor,
  settledReplicationFactor,
} from '../replication-factor.ts'
import { causeOf, type Decision, type DecisionContext, type MetadataChangeResponse } from './decision.ts'

export interface AlterReplicationFactor {
  readonly topic: string
  /** Null forgets what the owner asked for, and takes the factor of the cluster's settings, as far as there are brokers for it. */
  readonly replicationFactor: number | null
  readonly validateOnly: boolean
}

export interface ReplicationFactorAccepted extends MetadataChangeResponse {
  readonly replicationFactor: number
}

/**
 * Validates the request, and records two values: `requested`, which is the owner's choice or null for the default, and `target`, the factor
 * to which partitions must still be brought, or null if all have it.
 */
export function decideReplicationFactor(
  context: DecisionContext,
  request: AlterReplicationFactor,
  internalFactors: InternalTopicFactors,
): Decision<ReplicationFactorAccepted> {
  const { image } = context
  const topic = topicNamed(image, checkExistingTopicName(request.topic))
  const requested = request.replicationFactor
  const replicationFactor = requested ?? defaultFactor(image, topic, internalFactors)
  if (replicationFactor < 1 || replicationFactor > REPLICAS_MAX)
    throw invalid(`The replication factor must be 1 to ${REPLICAS_MAX}, got ${replicationFactor}.`)
  checkBrokers(context, topic, replicationFactor)
  checkMinIsr(topic, replicationFactor)
  const target = partitionsLeft(topic, replicationFactor) === 0 ? null : replicationFactor
  const before = topic.replication ?? { requested: null, target: null }
  if (request.validateOnly || (before.requested === requested && before.target === target))
    return { records: [], response: { metadataOffset: image.metadataOffset, replicationFactor } }
  const detail = `an operator set the replication factor of ${topic.name} to ${requested ?? `the default, ${replicationFactor}`}`
  const cause = causeOf(context, 'operator', detail)
  return {
    records: [
      {
        type: 'replication-factor-changed',
        topicId: topic.topicId,
        replication: { requested, target },
        cause,
      },
    ],
    response: { metadataOffset: context.nextOffset, replicationFactor },
  }
}

/** The partitions that do not have this replication factor yet. A reassignment counts, as it may still be cancelled. */
export function partitionsLeft({ partitions }: TopicImage, replicationFactor: number): number {
  return partitions.filter(
    (partition) =>
      partition.reassignment !== null || settledReplicationFactor(partition) !== replicationFactor,
  ).length
}

function defaultFactor(
  image: ClusterImage,
  topic: TopicImage,
  internalFactors: InternalTopicFactors,
): number {
  return topic.partitions.reduce(
    (factor, partition) => Math.min(factor, reachableReplicationFactor(image, partition)),
    configuredReplicationFactor(image, topic.name, internalFactors),
  )
}

function checkBrokers(
  { image, replicasMax }: DecisionContext,
  topic: TopicImage,
  replicationFactor: number,
): void {
  const usable = [...image.brokers.values()].filter(mayTakeReplicas).map(({ brokerId }) => brokerId)
  let added = 0
  for (const partition of topic.partitions) {
    added += Math.max(0, replicationFactor - settledReplicationFactor(partition))
    const observers = partition.observers.length
    if (replicationFactor + observers > REPLICAS_MAX)
      throw invalid(
        `A partition can have ${REPLICAS_MAX} replicas, and ${observers} of ${topic.name}/${partition.partition} are observers.`,
      )
    if (replicationFactor <= reachableReplicationFactor(image, partition)) continue
    throw invalid(
      `Replication factor ${replicationFactor} of ${topic.name} needs ${replicationFactor + observers} brokers that are not cordoned` +
        `${observers === 0 ? '' : ', with those of its observers'}, but there are ${usable.length}. ` +
        `Add or uncordon brokers${observers === 0 ? '' : ', or promote an observer (vltava partition promote)'}.`,
    )
  }
  // A coordinator cannot work without its topic, so as at its creation it is exempt from the memory-based limit.
  const limits = isCoordinatorTopic(topic.name) ? undefined : replicasMax
  const counts = replicaCountsByBroker(image)
  const free = usable.reduce(
    (sum, id) => sum + Math.max(0, replicaLimit(limits, id) - (counts.get(id) ?? 0)),
    0,
  )
  if (added > free)
    throw invalid(
      `Replication factor ${replicationFactor} adds ${added} replicas to ${topic.name}, but the brokers can host only ${free} more. ` +
        'Delete topics, add brokers or give them more memory.',
    )
}

/**
 * Refuses to lower the replication factor below a min.insync.replicas that somebody has set. The effective minimum falls with the
 * replication factor, so that value would be weakened silently.
 */
function checkMinIsr(topic: TopicImage, replicationFactor: number): void {
  const minIsr = explicitMinIsr(topic)
  if (minIsr === null || minIsr <= replicationFactor) return
  if (topic.partitions.every((partition) => settledReplicationFactor(partition) <= replicationFactor)) return
  throw invalid(
    `Topic ${topic.name} has min.insync.replicas ${minIsr}, which ${replicationFactor === 1 ? '1 replica' : `${replicationFactor} replicas`} cannot meet. ` +
      `Lower that first: vltava topic alter ${operand(topic.name)} --config min.insync.replicas=${replicationFactor}`,
  )
}

function invalid(detail: string): VltavaError {
  return new VltavaError('INVALID_REPLICATION_FACTOR', detail)
}
