// Serves Kafka's DescribeCluster, DescribeTopicPartitions and DescribeQuorum.
import { findTopic, isStandbyNode } from '../../core/metadata/cluster-image.ts'
import { describeQuorumApi } from '../../formats/kafka-wire/apis/cluster-admin.ts'
import { describeClusterApi, describeTopicPartitionsApi } from '../../formats/kafka-wire/apis/metadata.ts'
import type { ResponseOf } from '../../formats/kafka-wire/codec/schema.ts'
import { describeQuorum } from '../../formats/protocol/cluster-admin.ts'
import { KAFKA_PARTITIONS_PER_PAGE_MAX } from '../../model/limits.ts'
import { isCoordinatorTopic } from '../../model/topic-name.ts'
import { ACTIONS } from '../../security/acl/actions.ts'
import type { KafkaCall, KafkaRouter } from '../serving/call.ts'
import {
  ALL_OPERATIONS,
  kafkaBrokers,
  partitionMetadata,
  reportedControllerId,
} from '../serving/cluster-view.ts'
import { KAFKA_ERRORS } from '../serving/kafka-errors.ts'
import { type Policy, type PolicyCall, perRequest, policy, splitAuthorized } from '../serving/policy.ts'
import { controllerForwarder, toEntryResult } from './entries.ts'

const BROKER_ENDPOINT_TYPE = 1
const METADATA_TOPIC = '__cluster_metadata'

export function addClusterHandlers(router: KafkaRouter): void {
  router.handle(describeClusterApi, describeClusterPolicy, handleDescribeCluster)
  router.handle(
    describeTopicPartitionsApi,
    policy(ACTIONS.describeTopic, authorizeDescribePartitions),
    handleDescribeTopicPartitions,
  )
  router.handle(describeQuorumApi, perRequest(ACTIONS.describeCluster), handleDescribeQuorum)
}

/**
 * DescribeCluster needs no permission, since every client needs the broker list. If the request asks for the authorized operations, the
 * handler reports all of them, and the policy puts the caller's own in their place.
 */
const describeClusterPolicy: Policy<typeof describeClusterApi> = policy(
  ACTIONS.anyone,
  async ({ permissions, serve }) => {
    const served = await serve()
    return {
      ...served,
      clusterAuthorizedOperations:
        served.clusterAuthorizedOperations && permissions.authorizedOperationBits('cluster'),
    }
  },
)

function handleDescribeCluster({
  broker,
  request,
  connection,
}: KafkaCall<typeof describeClusterApi>): ResponseOf<typeof describeClusterApi> {
  if (request.endpointType !== BROKER_ENDPOINT_TYPE) {
    return {
      errorCode: KAFKA_ERRORS.UNSUPPORTED_ENDPOINT_TYPE,
      errorMessage: 'Controllers have no Kafka listener; name brokers as the bootstrap servers.',
    }
  }
  const all = kafkaBrokers(broker, connection, { withFenced: request.includeFencedBrokers })
  const controllerId = reportedControllerId(broker, all)
  // Leave out the standbys, which copy every partition without being replicas. Tools count the listed brokers, place replicas on them, and
  // query their log directories. A standby stays in the list only if it is the node reported as the controller.
  const brokers = all.filter(({ nodeId }) => nodeId === controllerId || !isStandbyNode(broker.image, nodeId))
  return {
    clusterId: broker.image.clusterId ?? '',
    controllerId,
    brokers: brokers.map((known) => ({ ...known, brokerId: known.nodeId })),
    clusterAuthorizedOperations: request.includeClusterAuthorizedOperations
      ? ALL_OPERATIONS.cluster
      : undefined,
  }
}

type TopicPartitionsPage = ResponseOf<typeof describeTopicPartitionsApi>

/** Passes only describable topics to the handler, because the response's pagination cursor reveals the next topic's name. */
async function authorizeDescribePartitions({
  request,
  check,
  permissions,
  broker,
  serve,
}: PolicyCall<typeof describeTopicPartitionsApi>): Promise<TopicPartitionsPage> {
  const requested =
    request.topics.length > 0
      ? request.topics.filter(({ name }) => name >= (request.cursor?.topicName ?? ''))
      : [...broker.newestImage.topicIds.keys()]
          .filter((name) => permissions.mayDescribe(name))
          .map((name) => ({ name }))
  const [allowed, denied] = splitAuthorized(
    requested,
    ({ name }) => check(name),
    ({ name }, { errorCode }) => ({ name, errorCode }),
  )
  if (allowed.length === 0) return { topics: denied }
  const served = await serve({ topics: allowed })
  const topics = (served.topics ?? []).map((topic) => ({
    ...topic,
    topicAuthorizedOperations:
      topic.topicAuthorizedOperations && permissions.authorizedOperationBits('topic', topic.name ?? ''),
  }))
  return { ...served, topics: [...topics, ...denied] }
}

/** Paginates by topic name. An empty topic list means all topics. */
function handleDescribeTopicPartitions({
  broker: { newestImage: image },
  request: { topics: named, responsePartitionLimit, cursor },
}: KafkaCall<typeof describeTopicPartitionsApi>): TopicPartitionsPage {
  const names = new Set(named.length === 0 ? image.topicIds.keys() : named.map(({ name }) => name))
  const topics: NonNullable<TopicPartitionsPage['topics']>[number][] = []
  let partitionsLeft = Math.max(1, Math.min(responsePartitionLimit, KAFKA_PARTITIONS_PER_PAGE_MAX))
  for (const name of [...names].sort()) {
    if (cursor !== null && name < cursor.topicName) continue
    if (partitionsLeft === 0) return { topics, nextCursor: { topicName: name, partitionIndex: 0 } }
    const topic = findTopic(image, name)
    if (topic === undefined) {
      topics.push({ name, errorCode: KAFKA_ERRORS.UNKNOWN_TOPIC_OR_PARTITION })
      continue
    }
    const start = name === cursor?.topicName ? Math.max(0, cursor.partitionIndex) : 0
    const end = start + partitionsLeft
    const partitions = topic.partitions.slice(start, end).map((partition) => ({
      ...partitionMetadata(image, partition),
      eligibleLeaderReplicas: partition.elr,
      lastKnownElr: partition.lastKnownElr,
    }))
    topics.push({
      name,
      topicId: topic.topicId,
      isInternal: isCoordinatorTopic(name),
      partitions,
      topicAuthorizedOperations: ALL_OPERATIONS.topic,
    })
    if (end < topic.partitions.length) return { topics, nextCursor: { topicName: name, partitionIndex: end } }
    partitionsLeft -= partitions.length
  }
  return { topics }
}

/** Raft learners are reported as observers. Metadata offsets are inclusive; Kafka's end offsets are exclusive. */
async function handleDescribeQuorum({
  broker,
  request: { topics },
}: KafkaCall<typeof describeQuorumApi>): Promise<ResponseOf<typeof describeQuorumApi>> {
  const [topic] = topics
  if (
    topics.length !== 1 ||
    topic?.topicName !== METADATA_TOPIC ||
    topic.partitions.some(({ partitionIndex }) => partitionIndex !== 0)
  ) {
    return {
      errorCode: KAFKA_ERRORS.UNKNOWN_TOPIC_OR_PARTITION,
      errorMessage: `Only partition 0 of ${METADATA_TOPIC} has a quorum.`,
    }
  }
  try {
    const { leaderId, term, committedOffset, members } = await controllerForwarder(broker)(describeQuorum, {})
    const nowMs = broker.environment.clock.wallMs()
    const replicas = members.map(({ nodeId, directoryId, endOffset, silentMs, isCaughtUp, isVoter }) => {
      const lastSeenMs = silentMs === null ? -1 : nowMs - silentMs
      return {
        isVoter,
        replicaId: nodeId,
        replicaDirectoryId: directoryId,
        logEndOffset: endOffset + 1,
        lastFetchTimestamp: lastSeenMs,
        lastCaughtUpTimestamp: isCaughtUp ? lastSeenMs : -1,
      }
    })
    const partition = {
      leaderId,
      leaderEpoch: term,
      highWatermark: committedOffset + 1,
      currentVoters: replicas.filter(({ isVoter }) => isVoter),
      observers: replicas.filter(({ isVoter }) => !isVoter),
    }
    // No listeners are reported, because controllers do not speak Kafka's protocol.
    const nodes = [...new Set(members.map(({ nodeId }) => nodeId))].map((nodeId) => ({ nodeId }))
    return { topics: [{ topicName: METADATA_TOPIC, partitions: [partition] }], nodes }
  } catch (thrown) {
    return toEntryResult(thrown)
  }
}
