// What older releases do with a topic config: their controllers refuse one that they lack, and their brokers ignore it.
//
// Three fields of a config's definition matter here. `since` names the gate that introduced an implemented config, and is absent if 0.2.0
// has it. `inert` marks a config of Kafka that is stored, but changes nothing; 0.2.0 lacks those. `isDependent` marks one that has an
// effect only together with another config of the same gate. A *canonical* value is in the normalized spelling that the metadata stores.
import { BATCH_ABSOLUTE_MAX_BYTES } from '../../../model/limits.ts'
import type { FeatureGate } from '../../../model/metadata-format-changes.ts'
import { SEGMENT_MIN_BYTES, topicSettingOf } from './topic-configs.ts'

/** Kafka's default, which the Kafka listener of 0.2.0 accepts and ignores. */
const TIMESTAMP_AFTER_KAFKA_DEFAULT = 'message.timestamp.after.max.ms=3600000'

/** Whether the releases up to 0.2.0 lack the config. */
export function isUnknownToOlderNodes(name: string): boolean {
  const setting = topicSettingOf(name)
  return (setting?.since ?? setting?.inert) !== undefined
}

/** Whether a canonical value asks for something that a node without the config does not do. */
export function isIgnoredByOlderNodes(name: string, value: string): boolean {
  const setting = topicSettingOf(name)
  if (setting?.since === undefined || setting.isDependent) return false
  return value !== String(setting.default) && `${name}=${value}` !== TIMESTAMP_AFTER_KAFKA_DEFAULT
}

/**
 * The gate that a canonical value needs; null if it needs none. A gate is a metadata record that locks out older nodes, here those that
 * would ignore or misapply the value.
 */
export function gateOfConfig(name: string, value: string): FeatureGate | null {
  // Older nodes would store batches that no client can read.
  if (name === 'max.message.bytes' && Number(value) > BATCH_ABSOLUTE_MAX_BYTES) return 'kafka-topics-enabled'
  // Older nodes would start a segment for every batch.
  if (name === 'segment.bytes' && Number(value) < SEGMENT_MIN_BYTES) return 'kafka-topics-enabled'
  return isIgnoredByOlderNodes(name, value) ? topicSettingOf(name)!.since! : null
}
