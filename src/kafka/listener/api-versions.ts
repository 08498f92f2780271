import { apiVersionsApi } from '../../formats/kafka-wire/apis/metadata.ts'
import { ACTIONS } from '../../security/acl/actions.ts'
import { KAFKA_ERRORS } from '../serving/kafka-errors.ts'
import { perRequest } from '../serving/policy.ts'
import { type Dispatcher, versionRange } from './dispatch.ts'
import { featureFields } from './features.ts'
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
