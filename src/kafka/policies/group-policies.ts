// The ACL checks of Kafka's APIs for consumer groups. Each API has a policy, which runs before its handler: it checks the permission of the
// API's action, passes what is allowed to the handler (`serve`), and hides the topics that the client may not describe.
import {
  findCoordinatorApi,
  heartbeatApi,
  joinGroupApi,
  leaveGroupApi,
  syncGroupApi,
} from '../../formats/kafka-wire/apis/classic-groups.ts'
import {
  consumerGroupDescribeApi,
  consumerGroupHeartbeatApi,
} from '../../formats/kafka-wire/apis/consumer-groups.ts'
import {
  deleteGroupsApi,
  describeGroupsApi,
  listGroupsApi,
} from '../../formats/kafka-wire/apis/group-admin.ts'
import {
  OFFSET_TOPIC_IDS_VERSION,
  offsetCommitApi,
  offsetDeleteApi,
  offsetFetchApi,
} from '../../formats/kafka-wire/apis/group-offsets.ts'
import type { ResponseOf } from '../../formats/kafka-wire/codec/api.ts'
import type { WireError } from '../../formats/protocol/error-schema.ts'
import { ACTIONS, type PermissionCheck } from '../../security/acl/actions.ts'
import type { Permissions } from '../../security/acl/permissions.ts'
import { GROUP_KEY_TYPE } from '../groups/find-coordinator.ts'
import { offsetErrors } from '../groups/offsets.ts'
import {
  type Policy,
  type PolicyCall,
  partitionErrors,
  policy,
  splitAuthorized,
  toErrorFields,
} from './policy.ts'

type OffsetFetchGroup = NonNullable<ResponseOf<typeof offsetFetchApi>['groups']>[number]
type OffsetFetchTopics = NonNullable<OffsetFetchGroup['topics']>

const NO_NODE = { nodeId: -1, port: -1 } as const

const MEMBER_POLICIES: readonly Policy[] = [
  policy(
    findCoordinatorApi,
    ACTIONS.findCoordinator,
    async ({ request, version, check, permissions, serve }) => {
      const isGroup = request.keyType === GROUP_KEY_TYPE
      const [coordinatorKeys, denied] = splitAuthorized(
        version < 4 ? [request.key] : new Set(request.coordinatorKeys),
        (key) => (isGroup ? check(key) : ACTIONS.findTransactionCoordinator.check(permissions, key)),
        (key, error) => ({ key, ...NO_NODE, ...error }),
      )
      if (version < 4) return denied[0] ?? (await serve())
      const { coordinators = [] } = await serve({ coordinatorKeys })
      return { coordinators: [...coordinators, ...denied] }
    },
  ),
  ...[joinGroupApi, syncGroupApi, heartbeatApi, leaveGroupApi].map((api) =>
    policy(api, ACTIONS.consumeInGroup, ({ request, check, serve }) => {
      const denial = check(request.groupId)
      return denial === null ? serve() : toErrorFields(denial)
    }),
  ),
  // The handler itself filters the topics that a subscription pattern matches.
  policy(consumerGroupHeartbeatApi, ACTIONS.consumeInGroup, ({ request, check, permissions, serve }) => {
    const denial = check(request.groupId) ?? checkDescribable(permissions, request.subscribedTopicNames ?? [])
    return denial === null ? serve() : toErrorFields(denial)
  }),
]

const OFFSET_POLICIES: readonly Policy[] = [
  policy(offsetFetchApi, ACTIONS.fetchOffsets, authorizeOffsetFetch),
  policy(offsetCommitApi, ACTIONS.consumeInGroup, async ({ request, version, check, permissions, serve }) => {
    const deny = (topic: (typeof request.topics)[number], error: { readonly errorCode: number }) => ({
      ...partitionErrors(topic, error),
      topicId: topic.topicId,
    })
    const denial = check(request.groupId)
    if (denial !== null) return { topics: request.topics.map((topic) => deny(topic, toErrorFields(denial))) }
    const [allowed, denied] = splitAuthorized(
      request.topics,
      ({ name, topicId }) =>
        ACTIONS.readTopic.check(permissions, version >= OFFSET_TOPIC_IDS_VERSION ? { topicId } : name),
      deny,
    )
    const { topics = [] } = await serve({ topics: allowed })
    return { topics: [...topics, ...denied] }
  }),
  policy(offsetDeleteApi, ACTIONS.deleteGroup, async ({ request, check, permissions, serve }) => {
    const denial = check(request.groupId)
    if (denial !== null) return toErrorFields(denial)
    const [topics, denied] = splitAuthorized(
      request.topics,
      ({ name }) => permissions.check('read', 'topic', name),
      partitionErrors,
    )
    const served = await serve({ topics })
    return { ...served, topics: [...(served.topics ?? []), ...denied] }
  }),
]

const GROUP_ADMIN_POLICIES: readonly Policy[] = [
  policy(listGroupsApi, ACTIONS.anyone, async ({ permissions, serve }) => {
    const served = await serve()
    return {
      ...served,
      groups: served.groups?.filter(({ groupId = '' }) => permissions.mayListGroup(groupId)),
    }
  }),
  // As in Kafka, classic members' metadata is not filtered, although it contains topic names.
  policy(describeGroupsApi, ACTIONS.describeGroup, async ({ request, check, permissions, serve }) => {
    const [allowed, denied] = splitAuthorizedGroups(request.groups, check)
    const { groups = [] } = await serve({ groups: allowed })
    return { groups: [...groups.map((group) => withAuthorizedOperations(group, permissions)), ...denied] }
  }),
  policy(consumerGroupDescribeApi, ACTIONS.describeGroup, async ({ request, check, permissions, serve }) => {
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
  }),
  policy(deleteGroupsApi, ACTIONS.deleteGroup, async ({ request, check, serve }) => {
    const [groupsNames, denied] = splitAuthorizedGroups(request.groupsNames, check)
    const { results = [] } = await serve({ groupsNames })
    return { results: [...results, ...denied] }
  }),
]

export const GROUP_POLICIES: readonly Policy[] = [
  ...MEMBER_POLICIES,
  ...OFFSET_POLICIES,
  ...GROUP_ADMIN_POLICIES,
]

export function checkDescribable(permissions: Permissions, topics: readonly string[]): WireError | null {
  const hidden = topics.find((name) => !permissions.mayDescribe(name))
  return hidden === undefined ? null : permissions.check('describe', 'topic', hidden)
}

export function splitAuthorizedGroups(
  groupIds: readonly string[],
  check: PermissionCheck<string>,
): readonly [allowed: string[], denied: { readonly groupId: string }[]] {
  return splitAuthorized(new Set(groupIds), check, (groupId, error) => ({ groupId, ...error }))
}

export function withAuthorizedOperations<
  Group extends { readonly groupId?: string | undefined; readonly authorizedOperations?: number | undefined },
>(group: Group, permissions: Permissions): Group {
  return {
    ...group,
    authorizedOperations:
      group.authorizedOperations && permissions.authorizedOperationBits('group', group.groupId),
  }
}

async function authorizeOffsetFetch({
  request,
  version,
  check,
  permissions,
  serve,
}: PolicyCall<typeof offsetFetchApi, string>): Promise<ResponseOf<typeof offsetFetchApi>> {
  if (version < 8) {
    const denial = check(request.groupId)
    if (denial === null) {
      const served = await serve()
      return {
        ...served,
        topics: visibleOffsets(permissions, served.topics, { version, isAll: request.topics === null }),
      }
    }
    // Version 1 has only per-partition error codes.
    const topics = request.topics?.map(({ name, partitionIndexes }) => ({
      name,
      partitions: offsetErrors(partitionIndexes, denial.code),
    }))
    return { errorCode: denial.code, topics: version < 2 ? topics : [] }
  }
  const requested = new Map(request.groups.map((group) => [group.groupId, group]))
  const [allowed, denied] = splitAuthorizedGroups([...requested.keys()], check)
  const { groups = [] } = await serve({ groups: allowed.map((groupId) => requested.get(groupId)!) })
  const visible = groups.map((group) => ({
    ...group,
    topics: visibleOffsets(permissions, group.topics, {
      version,
      isAll: requested.get(group.groupId!)!.topics === null,
    }),
  }))
  return { groups: [...visible, ...denied] }
}

/** An unauthorized topic is omitted if all topics were requested, and gets an error if it was named. */
function visibleOffsets(
  permissions: Permissions,
  served: OffsetFetchTopics | undefined,
  { version, isAll }: { readonly version: number; readonly isAll: boolean },
): OffsetFetchTopics | undefined {
  if (isAll) return served?.filter(({ name = '' }) => permissions.mayDescribe(name))
  return served?.map((topic) => {
    const { name = '', topicId = '', partitions = [] } = topic
    const denial = ACTIONS.describeTopic.check(
      permissions,
      version >= OFFSET_TOPIC_IDS_VERSION ? { topicId } : name,
    )
    if (denial === null) return topic
    const indexes = partitions.map(({ partitionIndex = 0 }) => partitionIndex)
    return { ...topic, partitions: offsetErrors(indexes, denial.code) }
  })
}
