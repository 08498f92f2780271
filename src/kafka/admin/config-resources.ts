// Serves Kafka's ListConfigResources. It lists all topics, the unfenced brokers, and the groups for which a config is set.
import type { BrokerNode } from '../../broker/broker-node.ts'
import type { ClusterImage } from '../../core/metadata/cluster-image.ts'
import type { listConfigResourcesApi } from '../../formats/kafka-wire/apis/configs.ts'
import type { RequestOf, ResponseOf } from '../../formats/kafka-wire/codec/api.ts'
import { KAFKA_ERRORS } from '../serving/kafka-errors.ts'
import { RESOURCE_TYPES } from './configs.ts'

const BROKER_LOGGER = 8
const CLIENT_METRICS = 16

type ListNames = (image: ClusterImage) => Iterable<string>

/** Vltava has neither logger configs nor client metrics subscriptions, so it lists none. */
const NAMES_BY_RESOURCE_TYPE: ReadonlyMap<number, ListNames> = new Map<number, ListNames>([
  [RESOURCE_TYPES.group, ({ groupConfigs }) => groupConfigs.keys()],
  [CLIENT_METRICS, () => []],
  [BROKER_LOGGER, () => []],
  [
    RESOURCE_TYPES.broker,
    ({ brokers }) =>
      [...brokers.values()].filter(({ fenced }) => !fenced).map(({ brokerId }) => String(brokerId)),
  ],
  [RESOURCE_TYPES.topic, ({ topicIds }) => topicIds.keys()],
])

export function handleListConfigResources(
  { newestImage }: BrokerNode,
  { resourceTypes }: RequestOf<typeof listConfigResourcesApi>,
  version: number,
): ResponseOf<typeof listConfigResourcesApi> {
  // Version 0 is ListClientMetricsResources.
  const wanted = new Set(version === 0 ? [CLIENT_METRICS] : resourceTypes)
  if ([...wanted].some((type) => !NAMES_BY_RESOURCE_TYPE.has(type)))
    return { errorCode: KAFKA_ERRORS.UNSUPPORTED_VERSION }
  const configResources = [...NAMES_BY_RESOURCE_TYPE]
    .filter(([type]) => wanted.size === 0 || wanted.has(type))
    .flatMap(([resourceType, namesIn]) =>
      [...namesIn(newestImage)].map((resourceName) => ({ resourceName, resourceType })),
    )
  return { configResources }
}
