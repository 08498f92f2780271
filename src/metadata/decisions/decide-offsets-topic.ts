import { OFFSETS_TOPIC } from '../../model/group-names.ts'
import { type CreateTopic, createWithoutNameCheck, type PlacementContext } from './decide-create-topic.ts'
import { type Decision, decisionOf, type MetadataChangeResponse } from './decision.ts'

/** Small segments, because a new coordinator must replay the whole active segment, which is never compacted. */
const SEGMENT_BYTES = 4 * 1024 * 1024

export function decideOffsetsTopic(
  context: PlacementContext,
  { partitions, replicationFactor }: Pick<CreateTopic, 'partitions' | 'replicationFactor'>,
): Decision<MetadataChangeResponse> {
  if (context.image.topicIds.has(OFFSETS_TOPIC)) return decisionOf(context, [])
  const configs = [
    { name: 'cleanup.policy', value: 'compact' },
    { name: 'segment.bytes', value: String(SEGMENT_BYTES) },
  ]
  // Consumer groups cannot work without this topic, so it is exempt from the memory-based replica limit.
  const unlimited = { ...context, replicasMax: undefined }
  const { records, response } = createWithoutNameCheck(unlimited, {
    name: OFFSETS_TOPIC,
    partitions,
    replicationFactor,
    configs,
  })
  return { records: [{ type: 'groups-enabled' }, ...records], response }
}
