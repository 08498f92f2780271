// Serves Kafka's ShareGroupDescribe, DescribeShareGroupOffsets, AlterShareGroupOffsets and DeleteShareGroupOffsets (KIP-932). The start
// offsets of a group can be changed only while it has no members.
import type { BrokerNode } from '../../broker/broker-node.ts'
import type { TopicImage } from '../../core/metadata/cluster-image.ts'
import type {
  alterShareGroupOffsetsApi,
  deleteShareGroupOffsetsApi,
  describeShareGroupOffsetsApi,
  shareGroupDescribeApi,
} from '../../formats/kafka-wire/apis/share-groups.ts'
import type { RequestOf, ResponseOf } from '../../formats/kafka-wire/codec/api.ts'
import { VltavaError } from '../../model/errors.ts'
import { type PartitionKey, partitionKey, type TopicPartition } from '../../model/ids.ts'
import { unfinishedCount } from '../../model/queues/share-state.ts'
import { checkPartitionsCount } from '../data/request-bounds.ts'
import { KAFKA_GROUP_STATE_NAMES, mapDistinctGroups } from '../groups/group-admin.ts'
import { toGroupError } from '../groups/group-errors.ts'
import type { KafkaCall } from '../serving/call.ts'
import { KAFKA_ERRORS, type KafkaError } from '../serving/kafka-errors.ts'
import { ALL_OPERATIONS, findTopic } from '../serving/topics.ts'

type ShareGroups = BrokerNode['groups']['shareGroups']
type TopicProgress = Awaited<ReturnType<ShareGroups['describeProgress']>>['topics'][number]
type RequestedTopics = RequestOf<typeof describeShareGroupOffsetsApi>['groups'][number]['topics']
export type DescribedTopics = NonNullable<
  NonNullable<ResponseOf<typeof describeShareGroupOffsetsApi>['groups']>[number]['topics']
>
type DescribedPartition = NonNullable<DescribedTopics[number]['partitions']>[number]

export const NO_START_OFFSET = { startOffset: -1, leaderEpoch: -1, lag: -1 } as const
const UNKNOWN_PARTITION: KafkaError = {
  errorCode: KAFKA_ERRORS.UNKNOWN_TOPIC_OR_PARTITION,
  errorMessage: 'The topic or partition does not exist.',
}

export async function describeShareGroups(
  { groups }: BrokerNode,
  { request }: KafkaCall<typeof shareGroupDescribeApi>,
): Promise<ResponseOf<typeof shareGroupDescribeApi>> {
  const authorizedOperations = request.includeAuthorizedOperations ? ALL_OPERATIONS.group : undefined
  return {
    groups: await mapDistinctGroups(request.groupIds, async (groupId) => {
      const { state, groupEpoch, assignmentEpoch, members } = await groups.shareGroups.describe(groupId)
      return {
        groupState: KAFKA_GROUP_STATE_NAMES[state],
        groupEpoch,
        assignmentEpoch,
        assignorName: 'simple',
        members: members.map(({ memberId, rack, memberEpoch, clientId, host, topics, assignment }) => ({
          memberId,
          rackId: rack,
          memberEpoch,
          clientId,
          clientHost: `/${host}`,
          subscribedTopicNames: topics,
          assignment: {
            topicPartitions: assignment.map((assigned) => ({ ...assigned, topicName: assigned.topic })),
          },
        })),
        authorizedOperations,
      }
    }),
  }
}

export async function describeShareOffsets(
  broker: BrokerNode,
  { request }: KafkaCall<typeof describeShareGroupOffsetsApi>,
): Promise<ResponseOf<typeof describeShareGroupOffsetsApi>> {
  const requested = new Map(request.groups.map(({ groupId, topics }) => [groupId, topics]))
  return {
    groups: await mapDistinctGroups([...requested.keys()], async (groupId) => ({
      topics: selectOffsets(broker, await progressOrNone(broker, groupId), requested.get(groupId) ?? null),
    })),
  }
}

/** As in Kafka, a name that is no share group has no offsets, which is not an error. */
async function progressOrNone({ groups }: BrokerNode, groupId: string): Promise<readonly TopicProgress[]> {
  try {
    return (await groups.shareGroups.describeProgress(groupId)).topics
  } catch (error) {
    if (error instanceof VltavaError && error.code === 'GROUP_ID_NOT_FOUND') return []
    throw error
  }
}

function selectOffsets(
  { image }: BrokerNode,
  progress: readonly TopicProgress[],
  requested: RequestedTopics,
): DescribedTopics {
  if (requested === null)
    return progress.map(({ topic, topicId, partitions }) => ({
      topicName: topic,
      topicId,
      partitions: partitions.map((found) => toDescribedPartition(found.partition, found)),
    }))
  const byName = new Map(progress.map(({ topic, partitions }) => [topic, partitions]))
  return requested.map(({ topicName, partitions }) => ({
    topicName,
    topicId: image.topicIds.get(topicName),
    partitions: partitions.map((partition) =>
      toDescribedPartition(partition, byName.get(topicName)?.[partition]),
    ),
  }))
}

function toDescribedPartition(
  partitionIndex: number,
  found: TopicProgress['partitions'][number] | undefined,
): DescribedPartition {
  if (found === undefined || found.status === null) return { partitionIndex, ...NO_START_OFFSET }
  const { status, leaderEpoch, undeliveredCount } = found
  const lag = undeliveredCount === null ? -1 : undeliveredCount + unfinishedCount(status)
  return { partitionIndex, startOffset: status.startOffset, leaderEpoch, lag }
}

export async function alterShareOffsets(
  { groups, image }: BrokerNode,
  { request, permissions }: KafkaCall<typeof alterShareGroupOffsetsApi>,
): Promise<ResponseOf<typeof alterShareGroupOffsetsApi>> {
  try {
    checkPartitionsCount(request.topics.map(({ partitions }) => partitions))
    const resets = new Map<PartitionKey, TopicPartition & { readonly startOffset: number }>()
    const responses = request.topics.map(({ topicName, partitions }) => {
      const topic = findTopic(image, topicName)
      const results = partitions.map(({ partitionIndex: partition, startOffset }) => {
        const error = checkReset(topic, partition, startOffset)
        if (topic !== null && error === null)
          resets.set(partitionKey(topic.topicId, partition), {
            topicId: topic.topicId,
            partition,
            startOffset,
          })
        return { partitionIndex: partition, ...error }
      })
      return { topicName, topicId: topic?.topicId, partitions: results }
    })
    // A request with nothing to reset must not create the group.
    if (resets.size > 0)
      await groups.shareGroups.reset(request.groupId, [...resets.values()], {
        protocol: 'kafka',
        permissions,
      })
    return { responses }
  } catch (error) {
    return toGroupError(error, { INCONSISTENT_GROUP_PROTOCOL: 'GROUP_ID_NOT_FOUND' })
  }
}

function checkReset(topic: TopicImage | null, partition: number, startOffset: number): KafkaError | null {
  if (topic?.partitions[partition] === undefined) return UNKNOWN_PARTITION
  if (startOffset >= 0 && Number.isSafeInteger(startOffset)) return null
  return {
    errorCode: KAFKA_ERRORS.INVALID_REQUEST,
    errorMessage: `A start offset is 0 to ${Number.MAX_SAFE_INTEGER}, got ${startOffset}.`,
  }
}

export async function deleteShareOffsets(
  { groups, image }: BrokerNode,
  { request }: KafkaCall<typeof deleteShareGroupOffsetsApi>,
): Promise<ResponseOf<typeof deleteShareGroupOffsetsApi>> {
  const names = [...new Set(request.topics.map(({ topicName }) => topicName))]
  try {
    const deleted = await groups.shareGroups.deleteTopics(request.groupId, names)
    const responses = names.map((topicName) => {
      const topicId = image.topicIds.get(topicName)
      if (deleted.has(topicName)) return { topicName, topicId }
      const errorMessage =
        topicId === undefined ? 'The topic does not exist.' : 'The group has no offsets in the topic.'
      return { topicName, topicId, errorCode: KAFKA_ERRORS.UNKNOWN_TOPIC_OR_PARTITION, errorMessage }
    })
    return { responses }
  } catch (error) {
    return toGroupError(error)
  }
}
