// Describes a topic of the metadata as the *target* of timers, which is the topic to which they are published when they are due.
import type { TopicImage } from '../../core/metadata/cluster-image.ts'
import { minIsrOf } from '../../core/metadata/eligible-replicas.ts'
import { topicConfigOf } from '../../core/metadata/settings/topic-configs.ts'
import type { TargetTopic } from '../../core/timers/publication.ts'
import { HEADER_BYTES } from '../../formats/record/batch-format.ts'
import type { PartitionIndex } from '../../model/ids.ts'

export function toTargetTopic({ topicId, name, partitions, configs }: TopicImage): TargetTopic {
  const { maxMessageBytes, cleanupCompacts, compressionType, hasKeyIndex } = topicConfigOf(configs)
  // The target's leader may compress the batch, and random bytes grow a little by that.
  const mayGrow = compressionType !== 'producer' && compressionType !== 'uncompressed'
  const reserveBytes = mayGrow ? 64 + (maxMessageBytes >> 7) : 0
  const batchMaxBytes = Math.max(HEADER_BYTES, maxMessageBytes - reserveBytes)
  return {
    topicId,
    name,
    partitionsCount: partitions.length,
    needsKeys: cleanupCompacts,
    hasKeyIndex,
    batchMaxBytes,
  }
}

/** Why the metadata rules out a write with acks=all; null if it does not. */
export function unavailableReason(topic: TopicImage, index: PartitionIndex): string | null {
  const partition = topic.partitions[index]!
  if (partition.leader === null) return `Partition ${index} of ${topic.name} has no leader.`
  if (partition.isr.length >= minIsrOf(topic, partition)) return null
  return `Partition ${index} of ${topic.name} has fewer in-sync replicas than min.insync.replicas.`
}
