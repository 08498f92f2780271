// Serves Kafka's ListOffsets and OffsetForLeaderEpoch. In ListOffsets, a negative timestamp selects a special offset, such as the latest.

import type { BrokerNode } from '../../broker/broker-node.ts'
import type { OffsetSpec } from '../../broker/requests/list-offsets.ts'
import { findTopic } from '../../core/metadata/cluster-image.ts'
import { isTiered } from '../../core/metadata/settings/topic-configs.ts'
import { listOffsetsApi, offsetForLeaderEpochApi } from '../../formats/kafka-wire/apis/fetch.ts'
import type { ResponseOf } from '../../formats/kafka-wire/codec/schema.ts'
import { VltavaError } from '../../model/errors.ts'
import { partitionKey, type TopicPartition } from '../../model/ids.ts'
import { ACTIONS } from '../../security/acl/actions.ts'
import type { KafkaCall, KafkaRouter } from '../serving/call.ts'
import { KAFKA_ERRORS, toKafkaError } from '../serving/kafka-errors.ts'
import { type Policy, partitionErrors, perTopic, policy, splitAuthorized } from '../serving/policy.ts'
import { checkPartitionsCount } from '../serving/request-bounds.ts'
import { isolationOf } from './fetch-partitions.ts'

const OFFSET_NOT_AVAILABLE_FROM_VERSION = 5

const SPECIAL_TIMESTAMPS: ReadonlyMap<number, { readonly fromVersion: number; readonly spec: OffsetSpec }> =
  new Map([
    [-1, { fromVersion: 0, spec: { type: 'latest' } }],
    [-2, { fromVersion: 0, spec: { type: 'earliest' } }],
    [-3, { fromVersion: 7, spec: { type: 'max-timestamp' } }],
    [-4, { fromVersion: 8, spec: { type: 'earliest-local' } }],
    [-5, { fromVersion: 9, spec: { type: 'latest-tiered' } }],
    [-6, { fromVersion: 11, spec: { type: 'earliest-pending-upload' } }],
  ])

export function addLogOffsetHandlers(router: KafkaRouter): void {
  router.handle(listOffsetsApi, perTopic(ACTIONS.describeTopic, partitionErrors), handleListOffsets)
  router.handle(offsetForLeaderEpochApi, offsetForLeaderEpochPolicy, handleOffsetForLeaderEpoch)
}

async function handleListOffsets({
  broker,
  request,
  version,
}: KafkaCall<typeof listOffsetsApi>): Promise<ResponseOf<typeof listOffsetsApi>> {
  checkPartitionsCount(request.topics.map(({ partitions }) => partitions))
  // A partition that the request names more than once is refused.
  const counts = new Map<string, number>()
  for (const { name, partitions } of request.topics) {
    const topicId = broker.newestImage.topicIds.get(name) ?? ''
    for (const key of partitions.map(({ partitionIndex }) => partitionKey(topicId, partitionIndex)))
      counts.set(key, (counts.get(key) ?? 0) + 1)
  }
  const timeoutMs = request.timeoutMs > 0 ? request.timeoutMs : undefined
  const topics = request.topics.map(async ({ name, partitions }) => {
    const results = partitions.map(async ({ partitionIndex, currentLeaderEpoch, timestamp }) => {
      try {
        const target = { ...requirePartition(broker, name, partitionIndex), currentLeaderEpoch }
        if (counts.get(partitionKey(target.topicId, partitionIndex)) !== 1)
          throw new VltavaError('INVALID_REQUEST')
        const spec = toOffsetSpec(timestamp, version)
        const { configs } = broker.newestImage.topics.get(target.topicId)!
        if (spec.type === 'earliest-pending-upload' && !isTiered(configs)) return { partitionIndex }
        const found = await broker.listOffsets.findOffset(target, spec, isolationOf(request), timeoutMs)
        if (found === null) return { partitionIndex }
        return {
          partitionIndex,
          offset: found.offset,
          timestamp: found.timestampMs,
          leaderEpoch: found.leaderEpoch,
        }
      } catch (thrown) {
        const { errorCode } = toKafkaError(thrown, 'read')
        const isTooNew =
          errorCode === KAFKA_ERRORS.OFFSET_NOT_AVAILABLE && version < OFFSET_NOT_AVAILABLE_FROM_VERSION
        return { partitionIndex, errorCode: isTooNew ? KAFKA_ERRORS.LEADER_NOT_AVAILABLE : errorCode }
      }
    })
    return { name, partitions: await Promise.all(results) }
  })
  return { topics: await Promise.all(topics) }
}

const offsetForLeaderEpochPolicy: Policy<typeof offsetForLeaderEpochApi> = policy(
  ACTIONS.describeTopic,
  async ({ request, check, serve }) => {
    const [allowed, denied] = splitAuthorized(
      request.topics,
      ({ topic }) => check(topic),
      ({ topic, partitions }, { errorCode }) => ({
        topic,
        partitions: partitions.map(({ partition }) => ({ partition, errorCode })),
      }),
    )
    const { topics = [] } = await serve({ topics: allowed })
    return { topics: [...topics, ...denied] }
  },
)

function handleOffsetForLeaderEpoch({
  broker,
  request,
}: KafkaCall<typeof offsetForLeaderEpochApi>): ResponseOf<typeof offsetForLeaderEpochApi> {
  checkPartitionsCount(request.topics.map(({ partitions }) => partitions))
  const topics = request.topics.map(({ topic, partitions }) => ({
    topic,
    partitions: partitions.map(({ partition, currentLeaderEpoch, leaderEpoch }) => {
      try {
        const target = { ...requirePartition(broker, topic, partition), currentLeaderEpoch }
        const end = broker.listOffsets.endOfEpoch(target, leaderEpoch)
        return { partition, leaderEpoch: end?.epoch ?? -1, endOffset: end?.endOffset ?? -1 }
      } catch (thrown) {
        return { partition, errorCode: toKafkaError(thrown, 'read').errorCode }
      }
    }),
  }))
  return { topics }
}

function toOffsetSpec(timestampMs: number, version: number): OffsetSpec {
  if (timestampMs >= 0) return { type: 'timestamp', timestampMs }
  const special = SPECIAL_TIMESTAMPS.get(timestampMs)
  if (special === undefined || version < special.fromVersion) throw new VltavaError('UNSUPPORTED_VERSION')
  return special.spec
}

function requirePartition(broker: BrokerNode, name: string, partition: number): TopicPartition {
  const topic = findTopic(broker.newestImage, name)
  if (topic?.partitions[partition] === undefined) throw new VltavaError('UNKNOWN_TOPIC_OR_PARTITION')
  return { topicId: topic.topicId, partition }
}
