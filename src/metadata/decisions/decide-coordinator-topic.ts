import { OFFSETS_TOPIC } from '../../model/group-names.ts'
import type { TopicName } from '../../model/ids.ts'
import { SHARE_GROUPS_METADATA_VERSION } from '../../model/metadata-format-changes.ts'
import { TRANSACTIONS_TOPIC } from '../../model/topic-name.ts'
import type { MetadataRecord } from '../metadata-records.ts'
import { type CreateTopic, createWithoutNameCheck, type PlacementContext } from './decide-create-topic.ts'
import { type Decision, type DecisionContext, decisionOf, type MetadataChangeResponse } from './decision.ts'

/** Small segments, because a new coordinator must replay the whole active segment, which is never compacted. */
const SEGMENT_BYTES = 4 * 1024 * 1024

type TopicSize = Pick<CreateTopic, 'partitions' | 'replicationFactor'>

export function decideOffsetsTopic(
  context: PlacementContext,
  size: TopicSize,
): Decision<MetadataChangeResponse> {
  return decideCoordinatorTopic(context, OFFSETS_TOPIC, size, { type: 'groups-enabled' })
}

export function decideTransactionsTopic(
  context: PlacementContext,
  size: TopicSize,
): Decision<MetadataChangeResponse> {
  return decideCoordinatorTopic(context, TRANSACTIONS_TOPIC, size, { type: 'transactions-enabled' })
}

/** Share groups live in `__consumer_offsets`, which may be older than they are. */
export function decideEnableShareGroups(context: DecisionContext): Decision<MetadataChangeResponse> {
  const isEnabled = context.image.metadataVersion >= SHARE_GROUPS_METADATA_VERSION
  return decisionOf(context, isEnabled ? [] : [{ type: 'share-groups-enabled' }])
}

/** No cluster default applies to the topic, so it is uncompressed and has no unclean elections. */
function decideCoordinatorTopic(
  context: PlacementContext,
  name: TopicName,
  { partitions, replicationFactor }: TopicSize,
  gate: MetadataRecord,
): Decision<MetadataChangeResponse> {
  if (context.image.topicIds.has(name)) return decisionOf(context, [])
  const configs = [
    { name: 'cleanup.policy', value: 'compact' },
    { name: 'segment.bytes', value: String(SEGMENT_BYTES) },
  ]
  // A coordinator cannot work without its topic, so it is exempt from the memory-based replica limit.
  const unlimited = { ...context, replicasMax: undefined }
  const { records, response } = createWithoutNameCheck(unlimited, {
    name,
    partitions,
    replicationFactor,
    configs,
  })
  return { records: [gate, ...records], response }
}
