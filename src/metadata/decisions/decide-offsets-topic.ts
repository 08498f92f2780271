// Makes the internal topic of groups. No release let users have a topic of its name.
import { OFFSETS_TOPIC } from '../../model/group-names.ts'
import type { MetadataOffset } from '../../model/ids.ts'
import { type CreateTopic, decideNamedTopic, type PlacingContext } from './decide-create-topic.ts'
import type { Decision } from './decision.ts'

/** A new coordinator reads the active segment uncompacted. Kafka's 100 MiB would be a million commits. */
const SEGMENT_BYTES = 4 * 1024 * 1024

/** @throws VltavaError as `decideCreateTopic`, except that the topic may exist. */
export function decideOffsetsTopic(
  context: PlacingContext,
  { partitions, replicationFactor }: Pick<CreateTopic, 'partitions' | 'replicationFactor'>,
): Decision<{ readonly metadataOffset: MetadataOffset }> {
  const { topicIds, metadataOffset } = context.image
  if (topicIds.has(OFFSETS_TOPIC)) return { records: [], response: { metadataOffset } }
  const configs = [
    { name: 'cleanup.policy', value: 'compact' },
    { name: 'segment.bytes', value: String(SEGMENT_BYTES) },
  ]
  // No group works without this topic, so the memory of the brokers does not count against it.
  const unlimited = { ...context, replicasMax: undefined }
  const { records, response } = decideNamedTopic(unlimited, {
    name: OFFSETS_TOPIC,
    partitions,
    replicationFactor,
    configs,
  })
  return { records: [{ type: 'groups-enabled' }, ...records], response }
}
