// Creates the compacted internal topics in which coordinators store groups, transactions and timers.
import { OFFSETS_TOPIC } from '../../../model/group-names.ts'
import type { TopicName } from '../../../model/ids.ts'
import { BATCH_ABSOLUTE_MAX_BYTES } from '../../../model/limits.ts'
import { TIMERS_TOPIC, TRANSACTIONS_TOPIC } from '../../../model/topic-name.ts'
import { type CreateTopic, createWithoutNameCheck, type PlacementContext } from './decide-create-topic.ts'
import { type Decision, decisionOf, type MetadataChangeResponse } from './decision.ts'

/** Small segments, because a new coordinator must replay the whole active segment, which is never compacted. */
const SEGMENT_BYTES = 4 * 1024 * 1024
const COORDINATOR_CONFIGS = { 'segment.bytes': SEGMENT_BYTES } as const
const TIMER_CONFIGS = {
  // Ten million timers take gigabytes.
  'segment.bytes': 8 * SEGMENT_BYTES,
  // The active segment is never compacted, so a quiet partition must roll it to get rid of finished timers.
  'segment.ms': 3_600_000,
  // Every timer leaves a tombstone, which a new leader must read. A tombstone only has to last until a leader has loaded the partition.
  'delete.retention.ms': 3_600_000,
  // The limit of the target topic applies instead.
  'max.message.bytes': BATCH_ABSOLUTE_MAX_BYTES,
} as const

type TopicSize = Pick<CreateTopic, 'partitions' | 'replicationFactor'>

export function decideOffsetsTopic(
  context: PlacementContext,
  size: TopicSize,
): Decision<MetadataChangeResponse> {
  return decideCoordinatorTopic(context, OFFSETS_TOPIC, size)
}

export function decideTransactionsTopic(
  context: PlacementContext,
  size: TopicSize,
): Decision<MetadataChangeResponse> {
  return decideCoordinatorTopic(context, TRANSACTIONS_TOPIC, size)
}

export function decideTimersTopic(
  context: PlacementContext,
  size: TopicSize,
): Decision<MetadataChangeResponse> {
  return decideCoordinatorTopic(context, TIMERS_TOPIC, size, TIMER_CONFIGS)
}

/**
 * Returns the records that create the topic, or none if it exists. No cluster default applies to the topic, so it is uncompressed and has
 * no unclean elections.
 */
function decideCoordinatorTopic(
  context: PlacementContext,
  name: TopicName,
  { partitions, replicationFactor }: TopicSize,
  numericConfigs: Readonly<Record<string, number>> = COORDINATOR_CONFIGS,
): Decision<MetadataChangeResponse> {
  if (context.image.topicIds.has(name)) return decisionOf(context, [])
  const configs = [
    { name: 'cleanup.policy', value: 'compact' },
    ...Object.entries(numericConfigs).map(([config, value]) => ({ name: config, value: String(value) })),
  ]
  // A coordinator cannot work without its topic, so it is exempt from the memory-based replica limit.
  const unlimited = { ...context, replicasMax: undefined }
  return createWithoutNameCheck(unlimited, { name, partitions, replicationFactor, configs })
}
