// The native protocol's handlers for queues at their coordinator: for workers, for operators, and for the partition leaders that load and
// store the state of share partitions.
import type { TaskScope } from '../../base/async/task-scope.ts'
import { toWireError } from '../../formats/protocol/error-schema.ts'
import {
  deleteQueue,
  describeQueue,
  listQueues,
  resetQueue,
} from '../../formats/protocol/queues/queue-admin.ts'
import { leaveQueue, queueHeartbeat } from '../../formats/protocol/queues/queue-membership.ts'
import { listShareTopics } from '../../formats/protocol/queues/share-group-peer-apis.ts'
import {
  loadShareState,
  readShareState,
  writeShareState,
} from '../../formats/protocol/queues/share-peer-apis.ts'
import type { Connection } from '../../io/net/connection.ts'
import { mayBeUndone } from '../../model/coordinator-position.ts'
import { VltavaError } from '../../model/errors.ts'
import { cancelWithoutQueueError } from '../../model/queues/jobs.ts'
import type { AuthorizingRouter } from '../../security/acl/native-authorization.ts'
import type { GroupCoordinator } from './group-coordinator.ts'
import type { MemberConnection } from './member-connection-tracker.ts'

/**
 * How long state writes that are not urgent wait for others, to share one append. Leaders send such writes at the same wall time, and this
 * covers the usual differences of their clocks and links.
 */
const GATHER_WRITES_MS = 5

export function addQueueHandlers(
  router: AuthorizingRouter,
  groups: GroupCoordinator,
  tasks: TaskScope,
): void {
  addMemberHandlers(router, groups)
  addAdminHandlers(router, groups)
  addPeerHandlers(router, groups, tasks)
}

function addMemberHandlers(router: AuthorizingRouter, groups: GroupCoordinator): void {
  const { shareGroups } = groups
  const memberConnections = new WeakMap<Connection, MemberConnection>()
  router.handle(queueHeartbeat, async ({ body, connection }, permissions) => {
    if (!memberConnections.has(connection))
      memberConnections.set(connection, { onClose: (callback) => connection.onClose(callback) })
    // `joinedAt` is the position in the coordinator's log at which the member joined. `isUndone` means that a forced recovery may have cut
    // the log off before that position, and so lost the member's subscription.
    const isUndone = body.joinedAt && mayBeUndone(body.joinedAt, groups.positionOf(body.groupId))
    const response = await shareGroups.queueHeartbeat(
      body.groupId,
      { ...body, host: connection.remoteAddress, isUndone },
      permissions,
      memberConnections.get(connection)!,
    )
    return {
      body: { ...response, supportsBurst: true, coordinatorPosition: groups.positionOf(body.groupId) },
    }
  })
  router.handle(leaveQueue, async ({ body }) => {
    await shareGroups.leave(body.groupId, body.memberId)
    return { body: {} }
  })
}

function addAdminHandlers(router: AuthorizingRouter, groups: GroupCoordinator): void {
  const { shareGroups } = groups
  router.handle(listQueues, async ({ body }) => {
    const queues = (await groups.listShareGroups(body.partition)).map((queue) => ({
      ...queue,
      isPaused: shareGroups.switchesOf(queue.groupId).isPaused || undefined,
    }))
    return { body: { queues } }
  })
  router.handle(describeQueue, async ({ body: { groupId } }) => {
    groups.refuseConsumerGroup(groupId)
    const switches = shareGroups.switchesOf(groupId)
    const progress = await shareGroups.describeProgress(groupId)
    // The leaders learn of a pause later than the coordinator. A paused queue is still *pausing* while one of them may deliver jobs.
    const mayDeliver = progress.topics.some(({ partitions }) =>
      partitions.some(({ status }) => status?.isPaused === false),
    )
    return { body: { ...progress, ...switches, isPausing: (switches.isPaused && mayDeliver) || undefined } }
  })
  router.handle(readShareState, async ({ body }) => {
    groups.refuseConsumerGroup(body.groupId)
    return { body: await shareGroups.readState(body.groupId, body) }
  })
  router.handle(resetQueue, async ({ body }, permissions) => {
    groups.refuseConsumerGroup(body.groupId)
    // A client of 0.6.0 asks for this when it cancels a job. Taken for a reset, it would create the queue under a name that nothing checks.
    if (body.isProvisional) throw cancelWithoutQueueError(body.groupId)
    await shareGroups.reset(body.groupId, body.partitions, { protocol: 'native', permissions })
    return { body: {} }
  })
  router.handle(deleteQueue, async ({ body: { groupId, topics } }) => {
    groups.refuseConsumerGroup(groupId)
    await (topics === null ? groups.delete(groupId) : shareGroups.deleteTopics(groupId, topics))
    return { body: {} }
  })
}

function addPeerHandlers(
  router: AuthorizingRouter,
  { shareGroups }: GroupCoordinator,
  tasks: TaskScope,
): void {
  router.handle(listShareTopics, async ({ body }) => ({
    body: { topics: await shareGroups.topicsOf(body.groupId) },
  }))
  router.handle(loadShareState, async ({ body }) => ({
    body: await shareGroups.loadState(body.groupId, body),
  }))
  let gathered: Promise<void> | null = null
  router.handle(writeShareState, async ({ body }) => {
    if (body.writes.every(({ mayWait }) => mayWait)) {
      gathered ??= tasks.sleep(GATHER_WRITES_MS)
      await gathered
      gathered = null
    }
    const results = body.writes.map((write) =>
      shareGroups.writeState(write.groupId, write).then(
        ({ policy, grant }) => ({ error: null, policy, grant }),
        (error: unknown) => {
          if (!(error instanceof VltavaError)) throw error
          return { error: toWireError(error), policy: null }
        },
      ),
    )
    return { body: { results: await Promise.all(results) } }
  })
}
