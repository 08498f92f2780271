// Serves Kafka's ApiVersions. It also notes whether the client is Java's, and sends a client that expected another broker back to
// bootstrap.
import { apiVersionsApi } from '../../formats/kafka-wire/apis/metadata.ts'
import type { ResponseOf } from '../../formats/kafka-wire/codec/schema.ts'
import type { MetadataOffset } from '../../model/ids.ts'
import { ACTIONS } from '../../security/acl/actions.ts'
import { KAFKA_ERRORS } from '../serving/kafka-errors.ts'
import { perRequest } from '../serving/policy.ts'
import { type Dispatcher, versionRange } from './dispatch.ts'
import { SASL_APIS } from './sasl-authenticator.ts'

const CLIENT_SOFTWARE_FROM_VERSION = 3
const JAVA_SOFTWARE_NAME = 'apache-kafka-java'
/** Kafka's validation of the client software name and version. */
const CLIENT_SOFTWARE_PATTERN = /^[a-z0-9]([a-z0-9.-]*[a-z0-9])?$/i

export function addApiVersionsHandler(dispatch: Dispatcher): void {
  dispatch.handle(
    apiVersionsApi,
    perRequest(ACTIONS.apiVersions),
    ({ broker, request, version, connection }) => {
      const { clientSoftwareName, clientSoftwareVersion, clusterId, nodeId } = request
      const isValidSoftware =
        CLIENT_SOFTWARE_PATTERN.test(clientSoftwareName) &&
        CLIENT_SOFTWARE_PATTERN.test(clientSoftwareVersion)
      if (version >= CLIENT_SOFTWARE_FROM_VERSION && !isValidSoftware)
        return { errorCode: KAFKA_ERRORS.INVALID_REQUEST }
      connection.isJavaClient = clientSoftwareName === JAVA_SOFTWARE_NAME
      const isWrongBroker =
        (clusterId !== null && clusterId !== broker.image.clusterId) ||
        (nodeId >= 0 && nodeId !== broker.nodeId)
      return isWrongBroker
        ? { errorCode: KAFKA_ERRORS.REBOOTSTRAP_REQUIRED }
        : {
            apiKeys: [...dispatch.apis, ...SASL_APIS].sort((a, b) => a.key - b.key).map(versionRange),
            ...featureFields(broker.image.metadataOffset),
          }
    },
  )
}

/** The feature levels in ApiVersions (KIP-584). Clients change their behaviour by them, so only what is implemented is listed. */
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
function featureFields(metadataOffset: MetadataOffset): ResponseOf<typeof apiVersionsApi> {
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
