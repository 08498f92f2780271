// Releases up to 0.2.0 cannot use or delete a topic whose name begins with "__" or "-", and their leaders misapply some configs.
// The first such topic therefore waits until every node is upgraded, and then locks those releases out.
import { VltavaError } from '../../model/errors.ts'
import { BATCH_ABSOLUTE_MAX_BYTES } from '../../model/limits.ts'
import { KAFKA_TOPICS_METADATA_VERSION } from '../../model/metadata-format-changes.ts'
import type { MetadataRecord } from '../metadata-records.ts'
import { isIgnoredByOlderNodes } from '../settings/older-topic-configs.ts'
import { type ConfigMap, SEGMENT_MIN_BYTES } from '../settings/topic-configs.ts'
import type { DecisionContext } from './decision.ts'

/**
 * The records that must precede a topic with these canonical configs.
 * @param name the name of a new topic; absent if only configs change
 * @throws VltavaError UNSUPPORTED_VERSION if a node is too old for the topic
 */
export function enableKafkaTopicsRecords(
  { image, nodesBelowVersion }: DecisionContext,
  { name = '', configs }: { readonly name?: string; readonly configs: ConfigMap },
): MetadataRecord[] {
  if (image.metadataVersion >= KAFKA_TOPICS_METADATA_VERSION) return []
  const config = [...configs].find(([key, value]) => isMisappliedByOlderNodes(key, value))
  if (config === undefined && !/^(__|-)/.test(name)) return []
  const outdated = nodesBelowVersion(KAFKA_TOPICS_METADATA_VERSION)
  if (outdated.length === 0) return [{ type: 'kafka-topics-enabled' }]
  throw new VltavaError(
    'UNSUPPORTED_VERSION',
    `${config?.join('=') ?? `The topic name ${JSON.stringify(name)}`} needs a newer release on every node. ` +
      `Upgrade these nodes first: ${outdated.join(', ')}.`,
  )
}

function isMisappliedByOlderNodes(name: string, value: string): boolean {
  // They would store batches that no client can read.
  if (name === 'max.message.bytes') return Number(value) > BATCH_ABSOLUTE_MAX_BYTES
  // They would start a segment for every batch.
  if (name === 'segment.bytes') return Number(value) < SEGMENT_MIN_BYTES
  return isIgnoredByOlderNodes(name, value)
}
