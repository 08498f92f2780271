// The rows of the APIs of groups.
import { ACTIONS, type Action } from '../../guard/rules/actions.ts'
import type { Rights } from '../../guard/rules/rights.ts'
import {
  findCoordinatorApi,
  heartbeatApi,
  joinGroupApi,
  leaveGroupApi,
  syncGroupApi,
} from '../../kafka-wire/apis/classic-groups.ts'
import { consumerGroupDescribeApi, consumerGroupHeartbeatApi } from '../../kafka-wire/apis/consumer-groups.ts'
import { deleteGroupsApi, describeGroupsApi, listGroupsApi } from '../../kafka-wire/apis/group-admin.ts'
import { offsetCommitApi, offsetDeleteApi, offsetFetchApi } from '../../kafka-wire/apis/group-offsets.ts'
import type { RequestOf, ResponseOf } from '../../kafka-wire/codec/api.ts'
import type { WireError } from '../../protocol/error-schema.ts'
import { GROUP_KEY_TYPE } from '../groups/find-coordinator.ts'
import {
  byName,
  type Checked,
  errorOf,
  inEachPartition,
  narrowed,
  type Policy,
  parted,
  policy,
} from './policy.ts'

type Fetch = typeof offsetFetchApi
type Offsets = NonNullable<ResponseOf<Fetch>['topics']>

const NO_NODE = { nodeId: -1, port: -1 } as const

const MEMBERS: readonly Policy[] = [
  policy(findCoordinatorApi, ACTIONS.findCoordinator, async ({ request, version, action, rights, serve }) => {
    const isGroup = request.keyType === GROUP_KEY_TYPE
    const [coordinatorKeys, refused] = parted(
      version < 4 ? [request.key] : new Set(request.coordinatorKeys),
      (key) => (isGroup ? action.check(rights, key) : rights.refusal('describe', 'transactional-id', key)),
      (key, error) => ({ key, ...NO_NODE, ...error }),
    )
    if (version < 4) return refused[0] ?? (await serve())
    const { coordinators = [] } = await serve({ coordinatorKeys })
    return { coordinators: [...coordinators, ...refused] }
  }),
  ...[joinGroupApi, syncGroupApi, heartbeatApi, leaveGroupApi].map((api) =>
    policy(api, ACTIONS.consumeInGroup, ({ request, action, rights, serve }) => {
      const refusal = action.check(rights, request.groupId)
      return refusal === null ? serve() : errorOf(refusal)
    }),
  ),
  // The handler itself filters the topics that a subscription pattern matches.
  policy(consumerGroupHeartbeatApi, ACTIONS.consumeInGroup, ({ request, action, rights, serve }) => {
    const refusal =
      action.check(rights, request.groupId) ?? firstHidden(rights, request.subscribedTopicNames ?? [])
    return refusal === null ? serve() : errorOf(refusal)
  }),
]

const OFFSETS: readonly Policy[] = [
  policy(offsetFetchApi, ACTIONS.fetchOffsets, checkOffsetFetch),
  policy(offsetCommitApi, ACTIONS.consumeInGroup, async ({ request, action, rights, serve }) => {
    const refusal = action.check(rights, request.groupId)
    if (refusal !== null)
      return { topics: request.topics.map((topic) => inEachPartition(topic, errorOf(refusal))) }
    const [allowed, refused] = parted(request.topics, byName(ACTIONS.readTopic, rights), inEachPartition)
    const { topics = [] } = await serve({ topics: allowed })
    return { topics: [...topics, ...refused] }
  }),
  policy(offsetDeleteApi, ACTIONS.deleteGroup, async ({ request, action, rights, serve }) => {
    const refusal = action.check(rights, request.groupId)
    if (refusal !== null) return errorOf(refusal)
    const [topics, refused] = parted(request.topics, byName(ACTIONS.readTopic, rights), inEachPartition)
    const served = await serve({ topics })
    return { ...served, topics: [...(served.topics ?? []), ...refused] }
  }),
]

const ADMINISTRATION: readonly Policy[] = [
  policy(listGroupsApi, ACTIONS.anyone, async ({ rights, serve }) => {
    const served = await serve()
    return { ...served, groups: served.groups?.filter(({ groupId = '' }) => rights.mayListGroup(groupId)) }
  }),
  // As in Kafka, the bytes of classic members pass unread, with the names of their topics.
  policy(describeGroupsApi, ACTIONS.describeGroup, async ({ request, action, rights, serve }) => {
    const [allowed, refused] = partedGroups(request.groups, action, rights)
    const { groups = [] } = await serve({ groups: allowed })
    return { groups: [...groups.map((group) => withOperations(group, rights)), ...refused] }
  }),
  policy(consumerGroupDescribeApi, ACTIONS.describeGroup, async ({ request, action, rights, serve }) => {
    const [groupIds, refused] = partedGroups(request.groupIds, action, rights)
    const { groups = [] } = await serve({ groupIds })
    const isShown = (name = ''): boolean => rights.may('describe', 'topic', name)
    const shown = groups.map((group) => ({
      ...withOperations(group, rights),
      members: group.members?.map(({ assignment, targetAssignment, ...member }) => ({
        ...member,
        subscribedTopicNames: member.subscribedTopicNames?.filter(isShown),
        assignment: {
          topicPartitions: assignment?.topicPartitions?.filter(({ topicName }) => isShown(topicName)),
        },
        targetAssignment: {
          topicPartitions: targetAssignment?.topicPartitions?.filter(({ topicName }) => isShown(topicName)),
        },
      })),
    }))
    return { groups: [...shown, ...refused] }
  }),
  policy(deleteGroupsApi, ACTIONS.deleteGroup, async ({ request, action, rights, serve }) => {
    const [groupsNames, refused] = partedGroups(request.groupsNames, action, rights)
    const { results = [] } = await serve({ groupsNames })
    return { results: [...results, ...refused] }
  }),
]

export const GROUP_ROWS: readonly Policy[] = [...MEMBERS, ...OFFSETS, ...ADMINISTRATION]

function firstHidden(rights: Rights, topics: readonly string[]): WireError | null {
  const hidden = topics.find((name) => !rights.may('describe', 'topic', name))
  return hidden === undefined ? null : rights.refusal('describe', 'topic', hidden)
}

function partedGroups(
  groupIds: readonly string[],
  action: Action<string>,
  rights: Rights,
): readonly [allowed: string[], refused: { readonly groupId: string }[]] {
  return parted(
    new Set(groupIds),
    (groupId) => action.check(rights, groupId),
    (groupId, error) => ({ groupId, ...error }),
  )
}

function withOperations<
  Group extends { readonly groupId?: string | undefined; readonly authorizedOperations?: number | undefined },
>(group: Group, rights: Rights): Group {
  return {
    ...group,
    authorizedOperations: narrowed(group.authorizedOperations, rights, 'group', group.groupId),
  }
}

async function checkOffsetFetch({
  request,
  version,
  action,
  rights,
  serve,
}: Checked<Fetch>): Promise<ResponseOf<Fetch>> {
  if (version < 8) {
    const refusal = action.check(rights, request.groupId)
    if (refusal === null) {
      const served = await serve()
      return { ...served, topics: shownOffsets(rights, request.topics, served.topics) }
    }
    // Version 1 has errors only for partitions.
    const topics = request.topics?.map(({ name, partitionIndexes }) =>
      noOffsets(name, partitionIndexes, refusal.code),
    )
    return { errorCode: refusal.code, topics: version < 2 ? topics : [] }
  }
  const asked = new Map(request.groups.map((group) => [group.groupId, group]))
  const [allowed, refused] = partedGroups([...asked.keys()], action, rights)
  const { groups = [] } = await serve({ groups: allowed.map((groupId) => asked.get(groupId)!) })
  const shown = groups.map((group) => ({
    ...group,
    topics: shownOffsets(rights, asked.get(group.groupId!)!.topics, group.topics),
  }))
  return { groups: [...shown, ...refused] }
}

/** A hidden topic is left out of the list of all, and refused where the request names it. */
function shownOffsets(rights: Rights, named: RequestOf<Fetch>['topics'], served: Offsets = []): Offsets {
  if (named === null) return served.filter(({ name = '' }) => rights.may('describe', 'topic', name))
  return served.map(({ name = '', partitions = [] }) => {
    const refusal = rights.refusal('describe', 'topic', name)
    if (refusal === null) return { name, partitions }
    return noOffsets(
      name,
      partitions.map(({ partitionIndex = 0 }) => partitionIndex),
      refusal.code,
    )
  })
}

function noOffsets(name: string, indexes: readonly number[], errorCode: number): Offsets[number] {
  return {
    name,
    partitions: indexes.map((partitionIndex) => ({
      partitionIndex,
      committedOffset: -1,
      metadata: '',
      errorCode,
    })),
  }
}
