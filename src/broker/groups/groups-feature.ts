// Builds the group coordinator, and serves consumer groups in the native protocol.

import { wireErrorOrNone } from '../../formats/protocol/api.ts'
import { deleteGroup, describeGroup, listGroups } from '../../formats/protocol/group-admin.ts'
import {
  awaitOffsets,
  commitPositions,
  fetchPositions,
  findCoordinator,
  groupChanged,
  groupHeartbeat,
  leaveGroup,
  offsetsAwaited,
} from '../../formats/protocol/groups.ts'
import { surveyGroupHistory } from '../../formats/protocol/surveys.ts'
import type { Connection } from '../../io/net/connection.ts'
import { isProgressGroup } from '../../model/group-names.ts'
import { ACTIONS } from '../../security/acl/actions.ts'
import {
  type AuthorizingRouter,
  authorizeEntriesByTopic,
  perRequest,
  policy,
  throwIfDenied,
} from '../../security/acl/native-policy.ts'
import type { BrokerFeature, FeatureContext } from '../feature/broker-feature.ts'
import type { TransactionVerification } from '../partition/verification-guards.ts'
import type { LagMeter } from '../requests/lag-meter.ts'
import { GroupCoordinator } from './group-coordinator.ts'
import { groupsWithHiddenLag } from './hidden-lag.ts'
import { LagTrends } from './lag-trends.ts'
import type { MemberConnection } from './member-connection-tracker.ts'

export function groupsFeature(
  context: FeatureContext,
  verifier: TransactionVerification,
  lagMeter: LagMeter,
): BrokerFeature & { readonly groups: GroupCoordinator; readonly lagTrends: LagTrends } {
  const groups = new GroupCoordinator(context, verifier, lagMeter)
  const lagTrends = new LagTrends(groups)
  return {
    groups,
    lagTrends,
    addHandlers: (router) => addGroupHandlers(router, groups, lagTrends),
    start: () => lagTrends.start(),
    onImage: () => groups.onMetadataImageApplied(),
    memory: () => ({
      groups: groups.memory.groupsMemoryUse,
      group_members: groups.memory.membersMemoryUse,
      group_history: groups.histories.memory,
    }),
  }
}

/**
 * The native protocol's handlers for consumer groups. They translate requests for the `GroupCoordinator`. In this protocol, a *position* is
 * a committed offset.
 *
 * A retry topic carries replayed dead letters to one group. A *progress group* only stores how far the replays of dead letters have got. A
 * description has `hidesTopics` if ACLs hide a topic that counts for the group's lag.
 */
// biome-ignore lint/complexity/noExcessiveLinesPerFunction: It is a table of APIs.
function addGroupHandlers(router: AuthorizingRouter, groups: GroupCoordinator, trends: LagTrends): void {
  const { image, lagMeter } = groups.context
  // Each entry is an API, its ACL policy and its handler. The policy runs first, unless the caller needs no authorization. `perRequest`
  // allows or denies the whole request. In a `policy`, `check` returns the denial of its action or null, and `serve` calls the handler.
  const memberConnections = new WeakMap<Connection, MemberConnection>()
  router.handle(
    findCoordinator,
    perRequest(ACTIONS.findCoordinator, ({ groupId }) => groupId),
    async ({ body }) => ({ body: await groups.find(body.groupId, body) }),
  )
  router.handle(
    groupHeartbeat,
    policy(ACTIONS.consumeInGroup, ({ body, check, permissions, serve }) => {
      throwIfDenied(check(body.groupId))
      // A member without read permission would take partitions away from members that can consume them.
      for (const topic of body.topics) throwIfDenied(permissions.check('read', 'topic', topic))
      return serve()
    }),
    async ({ body, connection }) => {
      if (!memberConnections.has(connection))
        memberConnections.set(connection, toMemberConnection(connection))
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
    },
  )
  router.handle(
    leaveGroup,
    perRequest(ACTIONS.consumeInGroup, ({ groupId }) => groupId),
    async ({ body }) => {
      await groups.leave(body.groupId, body)
      return { body: {} }
    },
  )
  router.handle(
    commitPositions,
    policy(ACTIONS.consumeInGroup, async ({ body, check, permissions, serve }) => {
      throwIfDenied(check(body.groupId))
      if (body.transaction !== null)
        throwIfDenied(ACTIONS.writeTransaction.check(permissions, body.transaction.transactionalId))
      const { allowed, merge } = authorizeEntriesByTopic(
        (topic) => ACTIONS.readTopic.check(permissions, topic),
        body.positions,
      )
      const served = await serve({ ...body, positions: allowed })
      return { body: { positions: merge(served.body.positions, (error) => ({ error })) } }
    }),
    async ({ body }) => {
      groups.refuseShareGroup(body.groupId)
      const errors = await groups.commit(body.groupId, body, body.transaction)
      return { body: { positions: errors.map((error) => ({ error: wireErrorOrNone(error) })) } }
    },
  )
  router.handle(
    fetchPositions,
    policy(ACTIONS.fetchOffsets, async ({ body, check, permissions, serve }) => {
      throwIfDenied(check(body.groupId))
      const { positions, ...rest } = (await serve()).body
      // Fail instead of filtering: a member would treat a hidden offset as missing, and reset it.
      if (body.topics !== null)
        for (const { topicId } of positions) throwIfDenied(permissions.checkById('describe', topicId))
      return { body: { ...rest, positions: positions.filter(({ topic }) => permissions.mayDescribe(topic)) } }
    }),
    async ({ body }) => {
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
    },
  )
  router.handle(
    awaitOffsets,
    policy(ACTIONS.describeGroup, async ({ body, check, permissions, serve }) => {
      const authorize = (): void =>
        throwIfDenied(check(body.groupId) ?? permissions.checkById('describe', body.topicId))
      authorize()
      const served = await serve()
      // Check again: an ACL may have been removed while the request was waiting.
      authorize()
      return served
    }),
    async ({ body, connection }) => ({
      body: { positions: await groups.awaitOffsets(body, connection) },
    }),
  )
  router.handle(
    listGroups,
    policy(ACTIONS.anyone, async ({ permissions, serve }) => ({
      body: {
        groups: (await serve()).body.groups.filter(({ groupId }) => permissions.mayListGroup(groupId)),
      },
    })),
    async ({ body }) => ({ body: { groups: await groups.list(body.partition) } }),
  )
  router.handle(
    describeGroup,
    policy(ACTIONS.describeGroup, async ({ body, check, permissions, serve }) => {
      throwIfDenied(check(body.groupId))
      const group = (await serve()).body
      const isVisible = (topic: string): boolean => permissions.mayDescribe(topic)
      const members = group.members.map((member) => ({
        ...member,
        topics: member.topics.filter(isVisible),
        assignment: member.assignment.filter(({ topic }) => isVisible(topic)),
      }))
      const positions = group.positions.filter(({ topic }) => isVisible(topic))
      const lagTrends = group.lagTrends.filter(({ topic }) => isVisible(topic))
      return { body: { ...group, members, positions, lagTrends } }
    }),
    async ({ body: { groupId } }, permissions) => {
      groups.refuseShareGroup(groupId)
      const group = { ...(await groups.describe(groupId)), lagTrends: trends.forGroup(groupId) }
      const hiding = await groupsWithHiddenLag(image(), lagMeter, [{ ...group, groupId }], (topic) =>
        permissions.mayDescribe(topic),
      )
      return { body: { ...group, ...(hiding.has(groupId) && { hidesTopics: true }) } }
    },
  )
  router.handle(
    surveyGroupHistory,
    // Only the handler knows the topics of a history, so it checks those itself.
    perRequest(ACTIONS.describeGroup, ({ groupId }) => groupId),
    async ({ body }, permissions) => ({
      body: await trends.history(body.groupId, (topic) => permissions.mayDescribe(topic)),
    }),
  )
  router.handle(
    deleteGroup,
    perRequest(ACTIONS.deleteGroup, ({ groupId }) => groupId),
    async ({ body }) => {
      groups.refuseShareGroup(body.groupId)
      await groups.delete(body.groupId)
      return { body: {} }
    },
  )
}

function toMemberConnection(connection: Connection): MemberConnection {
  return {
    notify: (groupId, memberId) => void connection.notify(groupChanged, { groupId, memberId }),
    notifyAwaited: (groupId, memberId, offsets) =>
      void connection.notify(offsetsAwaited, { groupId, memberId, offsets }),
    onClose: (callback) => connection.onClose(callback),
  }
}
