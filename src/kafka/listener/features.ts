// The feature levels in ApiVersions (KIP-584). Clients change their behaviour by them, so only what is implemented is listed.
import type { apiVersionsApi } from '../../formats/kafka-wire/apis/metadata.ts'
import type { ResponseOf } from '../../formats/kafka-wire/codec/api.ts'
import type { MetadataOffset } from '../../model/ids.ts'

const FEATURE_LEVELS: Readonly<Record<string, number>> = {
  // 4.0-IV3, the level of the first release of Kafka that has the features below. All tools since then know its name.
  'metadata.version': 25,
  // The consumer group protocol of KIP-848.
  'group.version': 1,
  // Share groups (KIP-932), with dead letters (KIP-1191).
  'share.version': 2,
  // KIP-966.
  'eligible.leader.replicas.version': 1,
  // KIP-890. Clients of level 1 are served too: the version of each request selects the protocol.
  'transaction.version': 2,
}

/**
 * No level can be changed, so each is also its whole supported range. No range may start at 0: clients before ApiVersions
 * version 4 fail on that (KAFKA-17011). As in Kafka, the epoch is the offset of the metadata.
 */
export function featureFields(metadataOffset: MetadataOffset): ResponseOf<typeof apiVersionsApi> {
  const levels = Object.entries(FEATURE_LEVELS)
  return {
    supportedFeatures: levels.map(([name, level]) => ({ name, minVersion: level, maxVersion: level })),
    finalizedFeaturesEpoch: metadataOffset,
    finalizedFeatures: levels.map(([name, level]) => ({
      name,
      minVersionLevel: level,
      maxVersionLevel: level,
    })),
  }
}
