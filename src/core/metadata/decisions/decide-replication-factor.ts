// Accepts a change of a topic's replication factor. decide-adjust-replicas.ts then carries it out, a few partitions at a time.

import { operand } from '../../../base/printable.ts'
import { VltavaError } from '../../../model/errors.ts'
import { REPLICAS_MAX } from '../../../model/limits.ts'
import { checkExistingTopicName, isCoordinatorTopic } from '../../../model/topic-name.ts'
import type { InternalTopicFactors } from '../../../model/topic-replication.ts'
import { type ClusterImage, mayTakeReplicas, type TopicImage, topicNamed } from '../cluster-image.ts'
import { neededBytes, roomAfterMoves } from '../placement/disk-facts.ts'
import { replicaLimit, sharesOf } from '../placement/replica-limit.ts'
import {
  configuredReplicationFactor,
  explicitMinIsr,
  isOnlyGrowing,
  reachableReplicationFactor,
  settledReplicationFactor,
} from '../replication-factor.ts'
import { changeThrottle } from './decide-reassign.ts'
import { causeOf, type Decision, type DecisionContext, type MetadataChangeResponse } from './decision.ts'

export interface AlterReplicationFactor {
  readonly topic: string
  /** Null forgets what the owner asked for, and takes the factor of the cluster's settings, as far as there are brokers for it. */
  readonly replicationFactor: number | null
  readonly validateOnly: boolean
  /** Without one, the same change keeps its throttle if it is in progress. */
  readonly throttleBytesPerSecond?: number | undefined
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
  checkRoom(context, topic, replicationFactor)
  checkMinIsr(topic, replicationFactor)
  const target = partitionsLeft(topic, replicationFactor) === 0 ? null : replicationFactor
  const before = topic.replication ?? { requested: null, target: null }
  const keptThrottle = before.target === target ? before.throttleBytesPerSecond : undefined
  const throttleBytesPerSecond =
    target === null ? undefined : (request.throttleBytesPerSecond ?? keptThrottle)
  const isSame =
    before.requested === requested &&
    before.target === target &&
    before.throttleBytesPerSecond === throttleBytesPerSecond
  if (request.validateOnly || isSame)
    return { records: [], response: { metadataOffset: image.metadataOffset, replicationFactor } }
  const detail = `an operator set the replication factor of ${topic.name} to ${requested ?? `the default, ${replicationFactor}`}`
  const cause = causeOf(context, 'operator', detail)
  return {
    records: [
      {
        type: 'replication-factor-changed',
        topicId: topic.topicId,
        replication: { requested, target, ...(throttleBytesPerSecond && { throttleBytesPerSecond }) },
        cause,
      },
      ...topic.partitions
        .filter(isOnlyGrowing)
        .flatMap(
          (partition) => changeThrottle(context, { topic, partition }, request.throttleBytesPerSecond) ?? [],
        ),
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
  const counts = sharesOf(image).replicas
  const free = usable.reduce((sum, id) => sum + Math.max(0, replicaLimit(limits, id) - counts.total(id)), 0)
  if (added > free)
    throw invalid(
      `Replication factor ${replicationFactor} adds ${added} replicas to ${topic.name}, but the brokers can host only ${free} more. ` +
        'Delete topics, add brokers or give them more memory.',
    )
}

/** Refuses new replicas that do not fit even if the largest go first, each to the broker with the most room. */
function checkRoom(context: DecisionContext, topic: TopicImage, replicationFactor: number): void {
  const usable = [...context.image.brokers.values()].filter(mayTakeReplicas).map(({ brokerId }) => brokerId)
  const room = roomAfterMoves(context)
  const added = topic.partitions.flatMap((partition) => {
    const length = Math.max(0, replicationFactor - settledReplicationFactor(partition))
    const candidates = new Set(usable.filter((id) => !partition.replicas.includes(id)))
    return Array.from({ length }, () => ({
      partition,
      candidates,
      bytes: neededBytes(context, { topic, partition }),
    }))
  })
  for (const { partition, candidates, bytes } of added.toSorted((a, b) => b.bytes - a.bytes)) {
    // A broker that a reassignment is about to free is no candidate yet.
    if (candidates.size === 0) continue
    const roomiest = [...candidates].reduce((a, b) => (room.leftBytes(b) > room.leftBytes(a) ? b : a))
    if (!room.fits(roomiest, bytes))
      throw invalid(
        `Replication factor ${replicationFactor} does not fit: a new replica of ${topic.name}/${partition.partition} ` +
          `${room.lackText([...candidates], bytes)}.`,
      )
    room.take(roomiest, bytes)
    candidates.delete(roomiest)
  }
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
