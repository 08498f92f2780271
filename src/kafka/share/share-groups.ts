// Serves Kafka's requests about share groups (KIP-932), which Vltava calls queues: ShareGroupHeartbeat, ShareGroupDescribe,
// DescribeShareGroupOffsets, AlterShareGroupOffsets and DeleteShareGroupOffsets. The start offsets of a group can be changed only while it
// has no members.

import type { BrokerNode } from '../../broker/broker-node.ts'
import { findTopic, type TopicImage } from '../../core/metadata/cluster-image.ts'
import {
  alterShareGroupOffsetsApi,
  deleteShareGroupOffsetsApi,
  describeShareGroupOffsetsApi,
  shareGroupDescribeApi,
  shareGroupHeartbeatApi,
} from '../../formats/kafka-wire/apis/share-groups.ts'
import type { RequestOf, ResponseOf } from '../../formats/kafka-wire/codec/schema.ts'
import { VltavaError } from '../../model/errors.ts'
import { type PartitionKey, partitionKey, type TopicPartition } from '../../model/ids.ts'
import { TOPIC_NAME_MAX_CHARACTERS } from '../../model/limits.ts'
import { unfinishedCount } from '../../model/queues/share-state.ts'
import { ACTIONS } from '../../security/acl/actions.ts'
import type { Permissions } from '../../security/acl/permissions.ts'
import { KAFKA_GROUP_STATE_NAMES, mapDistinctGroups } from '../groups/group-admin.ts'
import {
  checkName,
  heartbeatPolicy,
  sanitizeClientLabel,
  splitAuthorizedGroups,
  whenGroupLoaded,
  whenGroupsLoaded,
  withAuthorizedOperations,
} from '../groups/group-requests.ts'
import type { KafkaCall, KafkaRouter } from '../serving/call.ts'
import { ALL_OPERATIONS } from '../serving/cluster-view.ts'
import { KAFKA_ERRORS, type KafkaError, toGroupError } from '../serving/kafka-errors.ts'
import { type Policy, type PolicyCall, policy, splitAuthorized, toErrorFields } from '../serving/policy.ts'
import { checkPartitionsCount } from '../serving/request-bounds.ts'

type ShareGroups = BrokerNode['groups']['shareGroups']
type TopicProgress = Awaited<ReturnType<ShareGroups['describeProgress']>>['topics'][number]
type RequestedTopics = RequestOf<typeof describeShareGroupOffsetsApi>['groups'][number]['topics']
type DescribedTopics = NonNullable<
  NonNullable<ResponseOf<typeof describeShareGroupOffsetsApi>['groups']>[number]['topics']
>
type DescribedPartition = NonNullable<DescribedTopics[number]['partitions']>[number]

const LEAVE_EPOCH = -1
const NO_START_OFFSET = { startOffset: -1, leaderEpoch: -1, lag: -1 } as const
const UNKNOWN_PARTITION: KafkaError = {
  errorCode: KAFKA_ERRORS.UNKNOWN_TOPIC_OR_PARTITION,
  errorMessage: 'The topic or partition does not exist.',
}

/**
 * Each API has a policy and a handler. The policy runs only for clients that ACLs or a token restrict. Its `check` returns the denial of
 * the policy's action on a group, or null, and its `serve` calls the handler with the given fields of the request replaced.
 * `whenGroupLoaded` makes a handler wait briefly while the coordinator is still loading the group.
 */
export function addShareGroupHandlers(router: KafkaRouter): void {
  router.handle(shareGroupHeartbeatApi, heartbeatPolicy(), whenGroupLoaded(handleShareHeartbeat))
  router.handle(
    shareGroupDescribeApi,
    shareGroupDescribePolicy,
    whenGroupsLoaded(({ request }) => request.groupIds, describeShareGroups),
  )
  router.handle(
    describeShareGroupOffsetsApi,
    policy(ACTIONS.describeGroup, authorizeDescribeOffsets),
    whenGroupsLoaded(({ request }) => request.groups.map(({ groupId }) => groupId), describeShareOffsets),
  )
  router.handle(alterShareGroupOffsetsApi, alterOffsetsPolicy, whenGroupLoaded(alterShareOffsets))
  router.handle(deleteShareGroupOffsetsApi, deleteOffsetsPolicy, whenGroupLoaded(deleteShareOffsets))
}

/** With a heartbeat, a member joins a share group, stays in it, or leaves it. */
async function handleShareHeartbeat({
  broker: {
    groups: { shareGroups },
  },
  request,
  clientId,
  connection,
  permissions,
}: KafkaCall<typeof shareGroupHeartbeatApi>): Promise<ResponseOf<typeof shareGroupHeartbeatApi>> {
  const { groupId, memberEpoch, subscribedTopicNames } = request
  try {
    const memberId = checkName('The member id', request.memberId)
    if (memberEpoch < LEAVE_EPOCH)
      throw new VltavaError(
        'INVALID_REQUEST',
        `A member epoch is ${LEAVE_EPOCH} or more, got ${memberEpoch}.`,
      )
    if (memberEpoch === LEAVE_EPOCH) {
      await shareGroups.leave(groupId, memberId)
      return { memberId, memberEpoch }
    }
    const heartbeat = {
      memberId,
      memberEpoch,
      // A longer name matches no topic, and would not fit the group's native description.
      topics: subscribedTopicNames?.filter(({ length }) => length <= TOPIC_NAME_MAX_CHARACTERS) ?? null,
      rack: checkName('client.rack', request.rackId || null),
      clientId: sanitizeClientLabel(clientId),
      host: connection.host,
    }
    const { assignment, ...result } = await shareGroups.heartbeat(groupId, heartbeat, permissions)
    return { memberId, ...result, assignment: assignment && { topicPartitions: assignment } }
  } catch (error) {
    return toGroupError(error, { INCONSISTENT_GROUP_PROTOCOL: 'GROUP_ID_NOT_FOUND' })
  }
}

const shareGroupDescribePolicy: Policy<typeof shareGroupDescribeApi> = policy(
  ACTIONS.describeGroup,
  async ({ request, check, permissions, serve }) => {
    const [groupIds, denied] = splitAuthorizedGroups(request.groupIds, check)
    const { groups = [] } = await serve({ groupIds })
    const isVisible = (name = ''): boolean => permissions.mayDescribe(name)
    const visible = groups.map((group) => ({
      ...withAuthorizedOperations(group, permissions),
      members: group.members?.map(({ assignment, ...member }) => ({
        ...member,
        subscribedTopicNames: member.subscribedTopicNames?.filter(isVisible),
        assignment: {
          topicPartitions: assignment?.topicPartitions?.filter(({ topicName }) => isVisible(topicName)),
        },
      })),
    }))
    return { groups: [...visible, ...denied] }
  },
)

async function describeShareGroups({
  broker: { groups },
  request,
}: KafkaCall<typeof shareGroupDescribeApi>): Promise<ResponseOf<typeof shareGroupDescribeApi>> {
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

async function authorizeDescribeOffsets({
  request,
  check,
  permissions,
  serve,
}: PolicyCall<typeof describeShareGroupOffsetsApi, string>): Promise<
  ResponseOf<typeof describeShareGroupOffsetsApi>
> {
  const requested = new Map(request.groups.map((group) => [group.groupId, group]))
  const [allowed, denied] = splitAuthorizedGroups([...requested.keys()], check)
  const { groups = [] } = await serve({ groups: allowed.map((groupId) => requested.get(groupId)!) })
  const visible = groups.map(({ topics = [], ...group }) => ({
    ...group,
    topics: visibleOffsets(permissions, topics, requested.get(group.groupId!)!.topics === null),
  }))
  return { groups: [...visible, ...denied] }
}

/** An unauthorized topic is omitted if all topics were requested, and gets an error without its id if it was named. */
function visibleOffsets(permissions: Permissions, topics: DescribedTopics, isAll: boolean): DescribedTopics {
  if (isAll) return topics.filter(({ topicName = '' }) => permissions.mayDescribe(topicName))
  return splitAuthorized(
    topics,
    ({ topicName = '' }) => ACTIONS.describeTopic.check(permissions, topicName),
    ({ topicName, partitions = [] }, { errorCode }) => ({
      topicName,
      partitions: partitions.map(({ partitionIndex }) => ({ partitionIndex, ...NO_START_OFFSET, errorCode })),
    }),
  ).flat()
}

async function describeShareOffsets({
  broker,
  request,
}: KafkaCall<typeof describeShareGroupOffsetsApi>): Promise<ResponseOf<typeof describeShareGroupOffsetsApi>> {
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

const alterOffsetsPolicy: Policy<typeof alterShareGroupOffsetsApi> = policy(
  ACTIONS.consumeInGroup,
  async ({ request, check, permissions, serve }) => {
    const denial = check(request.groupId)
    if (denial !== null) return toErrorFields(denial)
    const [topics, denied] = splitAuthorized(
      request.topics,
      ({ topicName }) => ACTIONS.readTopic.check(permissions, topicName),
      ({ topicName, partitions }, { errorCode }) => ({
        topicName,
        partitions: partitions.map(({ partitionIndex }) => ({ partitionIndex, errorCode })),
      }),
    )
    const served = await serve({ topics })
    return { ...served, responses: [...(served.responses ?? []), ...denied] }
  },
)

async function alterShareOffsets({
  broker: { groups, image },
  request,
  permissions,
}: KafkaCall<typeof alterShareGroupOffsetsApi>): Promise<ResponseOf<typeof alterShareGroupOffsetsApi>> {
  try {
    checkPartitionsCount(request.topics.map(({ partitions }) => partitions))
    const resets = new Map<PartitionKey, TopicPartition & { readonly startOffset: number }>()
    const responses = request.topics.map(({ topicName, partitions }) => {
      const topic = findTopic(image, topicName)
      const results = partitions.map(({ partitionIndex: partition, startOffset }) => {
        const error = checkReset(topic, partition, startOffset)
        if (topic !== undefined && error === null)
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

function checkReset(
  topic: TopicImage | undefined,
  partition: number,
  startOffset: number,
): KafkaError | null {
  if (topic?.partitions[partition] === undefined) return UNKNOWN_PARTITION
  if (startOffset >= 0 && Number.isSafeInteger(startOffset)) return null
  return {
    errorCode: KAFKA_ERRORS.INVALID_REQUEST,
    errorMessage: `A start offset is 0 to ${Number.MAX_SAFE_INTEGER}, got ${startOffset}.`,
  }
}

const deleteOffsetsPolicy: Policy<typeof deleteShareGroupOffsetsApi> = policy(
  ACTIONS.deleteGroup,
  async ({ request, check, permissions, serve }) => {
    const denial = check(request.groupId)
    if (denial !== null) return toErrorFields(denial)
    const [topics, denied] = splitAuthorized(
      request.topics,
      ({ topicName }) => ACTIONS.readTopic.check(permissions, topicName),
      ({ topicName }, error) => ({ topicName, ...error }),
    )
    const served = await serve({ topics })
    return { ...served, responses: [...(served.responses ?? []), ...denied] }
  },
)

async function deleteShareOffsets({
  broker: { groups, image },
  request,
}: KafkaCall<typeof deleteShareGroupOffsetsApi>): Promise<ResponseOf<typeof deleteShareGroupOffsetsApi>> {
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
