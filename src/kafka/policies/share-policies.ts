// The ACL checks of Kafka's APIs for share groups. Each API has a policy, which runs before its handler: it checks the permission of the
// API's action, passes what is allowed to the handler (`serve`), and hides the topics that the client may not describe.
import { shareAcknowledgeApi, shareFetchApi } from '../../formats/kafka-wire/apis/share-fetch.ts'
import {
  alterShareGroupOffsetsApi,
  deleteShareGroupOffsetsApi,
  describeShareGroupOffsetsApi,
  shareGroupDescribeApi,
  shareGroupHeartbeatApi,
} from '../../formats/kafka-wire/apis/share-groups.ts'
import type { ResponseOf } from '../../formats/kafka-wire/codec/api.ts'
import { ACTIONS } from '../../security/acl/actions.ts'
import type { Permissions } from '../../security/acl/permissions.ts'
import { type DescribedTopics, NO_START_OFFSET } from '../share/share-group-admin.ts'
import { checkDescribable, splitAuthorizedGroups, withAuthorizedOperations } from './group-policies.ts'
import { type Policy, type PolicyCall, policy, splitAuthorized, toErrorFields } from './policy.ts'

const MEMBER_POLICIES: readonly Policy[] = [
  policy(shareGroupHeartbeatApi, ACTIONS.consumeInGroup, ({ request, check, permissions, serve }) => {
    const denial = check(request.groupId) ?? checkDescribable(permissions, request.subscribedTopicNames ?? [])
    return denial === null ? serve() : toErrorFields(denial)
  }),
  // The next two handlers authorize each topic, because a request in a session does not name all that it reads.
  policy(shareFetchApi, ACTIONS.fetch, ({ request, permissions, serve }) => {
    const denial = ACTIONS.consumeInGroup.check(permissions, request.groupId ?? '')
    return denial === null ? serve() : toErrorFields(denial)
  }),
  policy(shareAcknowledgeApi, ACTIONS.consumeInGroup, ({ request, check, serve }) => {
    const denial = check(request.groupId ?? '')
    return denial === null ? serve() : toErrorFields(denial)
  }),
]

const ADMIN_POLICIES: readonly Policy[] = [
  policy(shareGroupDescribeApi, ACTIONS.describeGroup, async ({ request, check, permissions, serve }) => {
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
  }),
  policy(describeShareGroupOffsetsApi, ACTIONS.describeGroup, authorizeDescribeOffsets),
  policy(
    alterShareGroupOffsetsApi,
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
  ),
  policy(deleteShareGroupOffsetsApi, ACTIONS.deleteGroup, async ({ request, check, permissions, serve }) => {
    const denial = check(request.groupId)
    if (denial !== null) return toErrorFields(denial)
    const [topics, denied] = splitAuthorized(
      request.topics,
      ({ topicName }) => ACTIONS.readTopic.check(permissions, topicName),
      ({ topicName }, error) => ({ topicName, ...error }),
    )
    const served = await serve({ topics })
    return { ...served, responses: [...(served.responses ?? []), ...denied] }
  }),
]

export const SHARE_POLICIES: readonly Policy[] = [...MEMBER_POLICIES, ...ADMIN_POLICIES]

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
