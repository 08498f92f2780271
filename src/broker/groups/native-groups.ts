// The native protocol's handlers for consumer groups. They translate requests for the `GroupCoordinator`. In this protocol, a *position* is
// a committed offset.
//
// A retry topic carries replayed dead letters to one group. A *progress group* only stores how far the replays of dead letters have got. A
// description has `hidesTopics` if ACLs hide a topic that counts for the group's lag.
import { wireErrorOrNone } from '../../formats/protocol/error-schema.ts'
import { awaitOffsets, offsetsAwaited } from '../../formats/protocol/groups/await-offsets.ts'
import { deleteGroup, describeGroup, listGroups } from '../../formats/protocol/groups/group-admin.ts'
import {
  findCoordinator,
  groupChanged,
  groupHeartbeat,
  leaveGroup,
} from '../../formats/protocol/groups/membership.ts'
import { commitPositions, fetchPositions } from '../../formats/protocol/groups/positions.ts'
import { surveyGroupHistory } from '../../formats/protocol/surveys/group-history.ts'
import type { Connection } from '../../io/net/connection.ts'
import { isProgressGroup } from '../../model/group-names.ts'
import type { AuthorizingRouter } from '../../security/acl/native-authorization.ts'
import type { GroupCoordinator } from './group-coordinator.ts'
import { groupsWithHiddenLag, type HiddenLagParts } from './hidden-lag.ts'
import type { LagTrends } from './lag-trends.ts'
import type { MemberConnection } from './member-connection-tracker.ts'

export function addGroupHandlers(
  router: AuthorizingRouter,
  groups: GroupCoordinator,
  parts: HiddenLagParts & { readonly lagTrends: LagTrends },
): void {
  const memberConnections = new WeakMap<Connection, MemberConnection>()
  router.handle(findCoordinator, async ({ body }) => ({ body: await groups.find(body.groupId, body) }))
  router.handle(groupHeartbeat, async ({ body, connection }) => {
    if (!memberConnections.has(connection)) memberConnections.set(connection, toMemberConnection(connection))
    const { groupId, memberId, memberEpoch, owned, ...fields } = body
    const metadata = { ...fields, host: connection.remoteAddress }
    const result = await groups.heartbeat(
      groupId,
      { memberId, memberEpoch, owned, metadata },
      memberConnections.get(connection)!,
    )
    const { sessionTimeoutMs } = groups.settingsFor(groupId)
    return {
      body: { heartbeatIntervalMs: groups.nextHeartbeatDelayMs(groupId), sessionTimeoutMs, ...result },
    }
  })
  router.handle(leaveGroup, async ({ body }) => {
    await groups.leave(body.groupId, body)
    return { body: {} }
  })
  router.handle(commitPositions, async ({ body }) => {
    groups.refuseShareGroup(body.groupId)
    const errors = await groups.commit(body.groupId, body, body.transaction)
    return { body: { positions: errors.map((error) => ({ error: wireErrorOrNone(error) })) } }
  })
  router.handle(fetchPositions, async ({ body }) => {
    groups.refuseShareGroup(body.groupId)
    // `hasRetryProgress` says that a deleted or expired group of this name left its progress in a retry topic. Read it before the offsets,
    // because another member's first commit may turn that progress into offsets.
    const hasRetryProgress = groups.hasRetryProgress(body.groupId)
    const positions = await groups.fetchOffsets(body.groupId, body.topics, body.requireStable)
    // A replay marks single dead letters as done in the metadata string of a progress group's offset. A client of 0.6.0 does so only
    // if the response has `keepsMetadata`.
    if (isProgressGroup(body.groupId)) return { body: { positions, hasRetryProgress, keepsMetadata: true } }
    // Leave out the metadata strings of the offsets. Those that Kafka's clients commit could make the response too large. With
    // `coordinatorPosition`, the member can find out later whether a forced recovery has undone these offsets.
    const plain = positions.map((one) => ({ ...one, metadata: undefined }))
    return {
      body: { positions: plain, hasRetryProgress, coordinatorPosition: groups.positionOf(body.groupId) },
    }
  })
  router.handle(awaitOffsets, async ({ body, connection }) => ({
    body: { positions: await groups.awaitOffsets(body, connection) },
  }))
  router.handle(listGroups, async ({ body }) => ({ body: { groups: await groups.list(body.partition) } }))
  router.handle(describeGroup, async ({ body: { groupId } }, permissions) => {
    groups.refuseShareGroup(groupId)
    const group = { ...(await groups.describe(groupId)), lagTrends: parts.lagTrends.forGroup(groupId) }
    const hiding = await groupsWithHiddenLag(parts, [{ ...group, groupId }], (topic) =>
      permissions.mayDescribe(topic),
    )
    return { body: { ...group, ...(hiding.has(groupId) && { hidesTopics: true }) } }
  })
  router.handle(surveyGroupHistory, async ({ body }, permissions) => ({
    body: await parts.lagTrends.history(body.groupId, (topic) => permissions.mayDescribe(topic)),
  }))
  router.handle(deleteGroup, async ({ body }) => {
    groups.refuseShareGroup(body.groupId)
    await groups.delete(body.groupId)
    return { body: {} }
  })
}

function toMemberConnection(connection: Connection): MemberConnection {
  return {
    notify: (groupId, memberId) => void connection.notify(groupChanged, { groupId, memberId }),
    notifyAwaited: (groupId, memberId, offsets) =>
      void connection.notify(offsetsAwaited, { groupId, memberId, offsets }),
    onClose: (callback) => connection.onClose(callback),
  }
}
