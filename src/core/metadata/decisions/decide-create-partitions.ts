// The controller's decision on a request to add partitions to a topic. It checks the request, places the new replicas, and returns one
// metadata record for each new partition. The request's `partitions` is the new total, so a repeated request changes nothing.
import { VltavaError } from '../../../model/errors.ts'
import { PARTITIONS_PER_TOPIC_MAX } from '../../../model/limits.ts'
import { checkTopicName } from '../../../model/topic-name.ts'
import { type TopicImage, topicNamed } from '../cluster-image.ts'
import type { Assignments } from '../placement/manual-placement.ts'
import { chooseReplicas } from '../placement/place-new-partitions.ts'
import { addedPartitionsRefusal } from '../settings/key-index-rules.ts'
import { effectiveMinInsyncReplicas, topicConfigOf } from '../settings/topic-configs.ts'
import {
  checkedReplicationFactor,
  type PlacementContext,
  partitionCreatedRecord,
} from './decide-create-topic.ts'
import { causeOf, type Decision, type MetadataChangeResponse } from './decision.ts'

export interface CreatePartitions {
  readonly topic: string
  readonly partitions: number
  readonly assignments?: Assignments | null
}

export interface PartitionsCreated extends MetadataChangeResponse {
  readonly partitions: number
}

/** New partitions get as many replicas and observers as partition 0, and fill up the topic's shares. */
export function decideCreatePartitions(
  context: PlacementContext,
  request: CreatePartitions,
): Decision<PartitionsCreated> {
  const { image } = context
  const { partitions: totalPartitionsCount, assignments } = request
  const topic = topicNamed(image, checkTopicName(request.topic))
  const existing = topic.partitions.length
  checkNewPartitionCount(topic, totalPartitionsCount)
  if (totalPartitionsCount === existing) {
    return {
      records: [],
      response: { partitions: totalPartitionsCount, metadataOffset: image.metadataOffset },
    }
  }
  const refusal = addedPartitionsRefusal(topic.name, topic.configs, topic.keyCheck)
  if (refusal !== null) throw new VltavaError('INVALID_PARTITIONS', refusal)
  const firstPartition = topic.partitions[0]!
  // During a reassignment, `replicas` has both the old and the new replicas, so count the target.
  const firstPartitionReplicas = firstPartition.reassignment?.target ?? firstPartition.replicas
  const observersCount = firstPartition.observers.filter((brokerId) =>
    firstPartitionReplicas.includes(brokerId),
  ).length
  const wanted = { replicationFactor: firstPartitionReplicas.length - observersCount, observersCount }
  const replicationFactor = checkedReplicationFactor(context, wanted)
  const config = topicConfigOf(topic.configs)
  const placed = chooseReplicas(context, assignments, {
    topic: topic.name,
    totalPartitionsCount,
    replicasCount: firstPartitionReplicas.length,
    replicationFactor,
    minIsr: effectiveMinInsyncReplicas(config, replicationFactor),
    existing: { count: existing, firstPartitionReplicas },
  })
  const cause = causeOf(
    context,
    'operator',
    `an operator raised the partitions of ${topic.name} from ${existing} to ${totalPartitionsCount}`,
  )
  // `synced` says that the partition's records are committed only once they are fsynced.
  const synced = config.flushMessages === 1
  const { topicId } = topic
  const records = placed.map((replicas, i) =>
    partitionCreatedRecord(
      { topicId, partition: existing + i, cause, synced },
      { image, replicas, replicationFactor },
    ),
  )
  return { records, response: { partitions: totalPartitionsCount, metadataOffset: context.nextOffset } }
}

function checkNewPartitionCount(
  { name, partitions: { length: existing } }: TopicImage,
  wanted: number,
): void {
  if (wanted < existing) {
    throw new VltavaError(
      'INVALID_PARTITIONS',
      `Topic ${name} has ${existing} partitions and cannot have fewer: their records would be lost. ` +
        `Ask for ${existing} to ${PARTITIONS_PER_TOPIC_MAX}, got ${wanted}.`,
    )
  }
  if (wanted > PARTITIONS_PER_TOPIC_MAX) {
    throw new VltavaError(
      'INVALID_PARTITIONS',
      `A topic can have up to ${PARTITIONS_PER_TOPIC_MAX} partitions, got ${wanted}.`,
    )
  }
}
