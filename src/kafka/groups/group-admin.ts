// Serves Kafka's ListGroups, DescribeGroups, ConsumerGroupDescribe and DeleteGroups. The groups of Vltava's own clients appear to Kafka's
// clients as groups of the consumer protocol (KIP-848).
//
// Each handler is registered with a *policy*, which runs in front of it for clients that ACLs or a token's scopes restrict. The policy
// checks the permission, calls the handler through `serve` with the allowed part of the request, and filters the response. A handler
// reports all operations as authorized, and `withAuthorizedOperations` narrows them to the caller's. `whenGroupsLoaded` makes a handler
// wait while the coordinator loads the request's groups.
import { type ClassicGroup, CONSUMER_PROTOCOL_TYPE } from '../../core/groups/classic-group.ts'
import { type TopicCatalog, toAssignedTopics } from '../../core/groups/context.ts'
import type { Group } from '../../core/groups/group.ts'
import type { AssignedTopic } from '../../core/groups/group-views.ts'
import { consumerGroupDescribeApi } from '../../formats/kafka-wire/apis/consumer-groups.ts'
import { encodeAssignment, encodeSubscription } from '../../formats/kafka-wire/apis/consumer-protocol.ts'
import { deleteGroupsApi, describeGroupsApi, listGroupsApi } from '../../formats/kafka-wire/apis/groups.ts'
import type { ResponseOf } from '../../formats/kafka-wire/codec/schema.ts'
import { type ErrorName, VltavaError } from '../../model/errors.ts'
import { ACTIONS } from '../../security/acl/actions.ts'
import type { KafkaCall, KafkaRouter } from '../serving/call.ts'
import { ALL_OPERATIONS } from '../serving/cluster-view.ts'
import { toGroupError } from '../serving/kafka-errors.ts'
import { type Policy, policy } from '../serving/policy.ts'
import { splitAuthorizedGroups, whenGroupsLoaded, withAuthorizedOperations } from './group-requests.ts'

type ClassicGroupDescription = NonNullable<ResponseOf<typeof describeGroupsApi>['groups']>[number]
type ConsumerGroupDescription = NonNullable<ResponseOf<typeof consumerGroupDescribeApi>['groups']>[number]

export const KAFKA_GROUP_STATE_NAMES = {
  empty: 'Empty',
  joining: 'PreparingRebalance',
  syncing: 'CompletingRebalance',
  reconciling: 'Reconciling',
  stable: 'Stable',
} as const
const CONSUMER_MEMBER_TYPE = 1
const NO_SUCH_GROUP_ERRORS: readonly ErrorName[] = ['GROUP_ID_NOT_FOUND', 'INVALID_GROUP_ID']

export function addGroupAdminHandlers(router: KafkaRouter): void {
  router.handle(listGroupsApi, listGroupsPolicy, listGroups)
  router.handle(
    describeGroupsApi,
    describeGroupsPolicy,
    whenGroupsLoaded(({ request }) => request.groups, describeGroups),
  )
  router.handle(
    consumerGroupDescribeApi,
    consumerGroupDescribePolicy,
    whenGroupsLoaded(({ request }) => request.groupIds, describeConsumerGroups),
  )
  router.handle(
    deleteGroupsApi,
    deleteGroupsPolicy,
    whenGroupsLoaded(({ request }) => request.groupsNames, deleteGroups),
  )
}

const listGroupsPolicy: Policy<typeof listGroupsApi> = policy(
  ACTIONS.anyone,
  async ({ permissions, serve }) => {
    const served = await serve()
    return {
      ...served,
      groups: served.groups?.filter(({ groupId = '' }) => permissions.mayListGroup(groupId)),
    }
  },
)

async function listGroups({
  broker: { groups },
  request,
}: KafkaCall<typeof listGroupsApi>): Promise<ResponseOf<typeof listGroupsApi>> {
  const hasState = nameFilter(request.statesFilter)
  const hasType = nameFilter(request.typesFilter)
  try {
    const listed = await groups.readAllGroups(toGroupListing)
    return {
      groups: listed.filter(({ groupState, groupType }) => hasState(groupState) && hasType(groupType)),
    }
  } catch (error) {
    // The second argument replaces an error that Kafka never sends for this API, and on which Java clients fail.
    return toGroupError(error, { NOT_COORDINATOR: 'COORDINATOR_NOT_AVAILABLE' })
  }
}

/** As in Kafka, classic members' metadata is not filtered, although it contains topic names. */
const describeGroupsPolicy: Policy<typeof describeGroupsApi> = policy(
  ACTIONS.describeGroup,
  async ({ request, check, permissions, serve }) => {
    const [allowed, denied] = splitAuthorizedGroups(request.groups, check)
    const { groups = [] } = await serve({ groups: allowed })
    return { groups: [...groups.map((group) => withAuthorizedOperations(group, permissions)), ...denied] }
  },
)

async function describeGroups({
  broker: { groups },
  request,
  version,
  permissions,
}: KafkaCall<typeof describeGroupsApi>): Promise<ResponseOf<typeof describeGroupsApi>> {
  const authorizedOperations = request.includeAuthorizedOperations ? ALL_OPERATIONS.group : undefined
  const isVisible = (topic: string): boolean => permissions.mayDescribe(topic)
  const describe = (group: Group, catalog: TopicCatalog): ClassicGroupDescription => {
    const { classic } = group.requireExists()
    return {
      ...toGroupListing(group),
      ...(classic === null
        ? describeAsClassicGroup(group, catalog, isVisible)
        : toClassicGroupDescription(classic)),
      authorizedOperations,
    }
  }
  const describeOrDead = async (groupId: string): Promise<ClassicGroupDescription> => {
    try {
      return await groups.readGroup(groupId, describe)
    } catch (error) {
      if (!(error instanceof VltavaError) || !NO_SUCH_GROUP_ERRORS.includes(error.code)) throw error
      // A missing group has the state Dead. It also gets an error code, but only from version 6 on (KIP-1043).
      const rest =
        version < 6
          ? { authorizedOperations }
          : toGroupError(error, { INVALID_GROUP_ID: 'GROUP_ID_NOT_FOUND' })
      return { groupState: 'Dead', ...rest }
    }
  }
  return { groups: await mapDistinctGroups(request.groups, describeOrDead) }
}

const consumerGroupDescribePolicy: Policy<typeof consumerGroupDescribeApi> = policy(
  ACTIONS.describeGroup,
  async ({ request, check, permissions, serve }) => {
    const [groupIds, denied] = splitAuthorizedGroups(request.groupIds, check)
    const { groups = [] } = await serve({ groupIds })
    const isVisible = (name = ''): boolean => permissions.mayDescribe(name)
    const visible = groups.map((group) => ({
      ...withAuthorizedOperations(group, permissions),
      members: group.members?.map(({ assignment, targetAssignment, ...member }) => ({
        ...member,
        subscribedTopicNames: member.subscribedTopicNames?.filter(isVisible),
        assignment: {
          topicPartitions: assignment?.topicPartitions?.filter(({ topicName }) => isVisible(topicName)),
        },
        targetAssignment: {
          topicPartitions: targetAssignment?.topicPartitions?.filter(({ topicName }) => isVisible(topicName)),
        },
      })),
    }))
    return { groups: [...visible, ...denied] }
  },
)

async function describeConsumerGroups({
  broker: { groups },
  request,
}: KafkaCall<typeof consumerGroupDescribeApi>): Promise<ResponseOf<typeof consumerGroupDescribeApi>> {
  const authorizedOperations = request.includeAuthorizedOperations ? ALL_OPERATIONS.group : undefined
  const describe = (group: Group, catalog: TopicCatalog): ConsumerGroupDescription => ({
    ...toConsumerGroupDescription(group.requireExists(), catalog),
    authorizedOperations,
  })
  return {
    groups: await mapDistinctGroups(request.groupIds, (groupId) => groups.readGroup(groupId, describe)),
  }
}

const deleteGroupsPolicy: Policy<typeof deleteGroupsApi> = policy(
  ACTIONS.deleteGroup,
  async ({ request, check, serve }) => {
    const [groupsNames, denied] = splitAuthorizedGroups(request.groupsNames, check)
    const { results = [] } = await serve({ groupsNames })
    return { results: [...results, ...denied] }
  },
)

async function deleteGroups({
  broker: { groups },
  request,
}: KafkaCall<typeof deleteGroupsApi>): Promise<ResponseOf<typeof deleteGroupsApi>> {
  return {
    results: await mapDistinctGroups(request.groupsNames, (groupId) =>
      groups.delete(groupId).then(() => ({})),
    ),
  }
}

/** Returns the result or the error of each group. It deduplicates the ids, or a small request could cause a huge response. */
export function mapDistinctGroups<T extends object>(
  groupIds: readonly string[],
  result: (groupId: string) => Promise<T>,
): Promise<(T | { readonly groupId: string })[]> {
  return Promise.all(
    Array.from(new Set(groupIds), async (groupId) => {
      try {
        return { groupId, ...(await result(groupId)) }
      } catch (error) {
        return { groupId, ...toGroupError(error) }
      }
    }),
  )
}

/** Case-insensitive: Java filters by `Classic` but expects `classic`. */
function nameFilter(names: readonly string[]): (name: string) => boolean {
  const wanted = new Set(names.map((name) => name.toLowerCase()))
  return (name) => wanted.size === 0 || wanted.has(name.toLowerCase())
}

/**
 * `share` is set for a share group, and `members` has an epoch above 0 in a group of the consumer protocol. Any other group is classic. As
 * in Kafka, so is one that only stores offsets, with no protocol type.
 */
function toGroupListing({
  groupId,
  classic,
  members,
  share,
}: Group): Record<'groupId' | 'groupState' | 'groupType' | 'protocolType', string> {
  if (share !== null)
    return {
      groupId,
      groupState: KAFKA_GROUP_STATE_NAMES[share.members.state],
      groupType: 'share',
      protocolType: 'share',
    }
  const groupState = KAFKA_GROUP_STATE_NAMES[classic?.phase ?? members.state]
  if (members.epoch > 0)
    return { groupId, groupState, groupType: 'consumer', protocolType: CONSUMER_PROTOCOL_TYPE }
  return { groupId, groupState, groupType: 'classic', protocolType: classic?.protocolType ?? '' }
}

function toClassicGroupDescription({
  phase,
  assignor,
  storedMembers,
}: ClassicGroup): ClassicGroupDescription {
  return {
    protocolData: phase === 'stable' ? assignor : '',
    members: storedMembers.map(({ memberId, instanceId, clientId, host, subscription, assignment }) => ({
      memberId,
      groupInstanceId: instanceId,
      clientId,
      clientHost: `/${host}`,
      ...(phase === 'stable' && { memberMetadata: subscription, memberAssignment: assignment }),
    })),
  }
}

/** Describes a KIP-848 group as a classic one. Kafka reports it as Dead, which hides it from kafkajs and most lag exporters. */
function describeAsClassicGroup(
  { members }: Group,
  catalog: TopicCatalog,
  isVisible: (topic: string) => boolean,
): ClassicGroupDescription {
  const { state, assignor } = members
  return {
    groupState: KAFKA_GROUP_STATE_NAMES[state === 'reconciling' ? 'syncing' : state],
    protocolData: state === 'empty' ? '' : assignor,
    members: members
      .memberViews(catalog)
      .map(({ memberId, instanceId, clientId, host, topics, assignment }) => ({
        memberId,
        groupInstanceId: instanceId,
        clientId,
        clientHost: `/${host}`,
        memberMetadata: encodeSubscription({ topics: topics.filter(isVisible) }),
        memberAssignment: encodeAssignment({
          partitions: assignment.filter(({ topic }) => isVisible(topic)),
        }),
      })),
  }
}

function toConsumerGroupDescription(
  { groupId, members }: Group,
  catalog: TopicCatalog,
): ConsumerGroupDescription {
  // GROUP_ID_NOT_FOUND makes clients fall back to DescribeGroups.
  if (members.epoch === 0) throw new VltavaError('GROUP_ID_NOT_FOUND', `Group ${groupId} is a classic group.`)
  const named = (assigned: AssignedTopic): AssignedTopic & { readonly topicName: string } => ({
    ...assigned,
    topicName: assigned.topic,
  })
  return {
    groupState: KAFKA_GROUP_STATE_NAMES[members.state],
    groupEpoch: members.epoch,
    assignmentEpoch: members.epoch,
    assignorName: members.assignor,
    members: members.memberViews(catalog).map(({ memberId, assignment }) => {
      const { metadata, patternState, current, target } = members.find(memberId)!
      return {
        memberId,
        instanceId: metadata.instanceId,
        rackId: metadata.rack,
        memberEpoch: current.epoch,
        clientId: metadata.clientId,
        clientHost: `/${metadata.host}`,
        // For a member with a pattern, `named` has the topics that it subscribes to by name.
        subscribedTopicNames: patternState?.named ?? metadata.topics,
        subscribedTopicRegex: metadata.pattern || null,
        assignment: { topicPartitions: assignment.map(named) },
        targetAssignment: { topicPartitions: toAssignedTopics(target, catalog).map(named) },
        memberType: CONSUMER_MEMBER_TYPE,
      }
    }),
  }
}
