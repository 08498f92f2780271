// The native protocol's handlers for queues at their coordinator: for workers, for operators, and for the partition leaders that load and
// store the state of share partitions.
//
// A queue is a share group, and a *job* is one of its records. `router.handle` takes an API, its *access policy* and its handler. The
// imported `policy` and `perRequest` build an access policy, which runs first: `check` returns the denial of its action on a resource, or
// null, and `serve` calls the handler. Other nodes and callers who need no authorization skip it. An API without one is open only to other
// nodes.

import type { TaskScope } from '../../base/async/task-scope.ts'
import { type ResponseOf, toWireError } from '../../formats/protocol/api.ts'
import {
  listShareTopics,
  loadShareState,
  readShareState,
  writeShareState,
} from '../../formats/protocol/peer/queues.ts'
import { deleteQueue, describeQueue, listQueues, resetQueue } from '../../formats/protocol/queue-admin.ts'
import { leaveQueue, queueHeartbeat } from '../../formats/protocol/queues.ts'
import type { Connection } from '../../io/net/connection.ts'
import { VltavaError } from '../../model/errors.ts'
import { retryTopicName } from '../../model/queues/dead-letter-format.ts'
import { cancelWithoutQueueError } from '../../model/queues/jobs.ts'
import { unfinishedCount } from '../../model/queues/share-state.ts'
import { mayBeUndone } from '../../model/recovery.ts'
import { ACTIONS } from '../../security/acl/actions.ts'
import {
  type AuthorizingRouter,
  perRequest,
  policy,
  throwIfDenied,
} from '../../security/acl/native-policy.ts'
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
  // The coordinator watches each member's connection for its close, and compares handles with `===` to see whether the member has a new
  // one. So each connection keeps one handle. With a new handle for each heartbeat, it would unsubscribe and subscribe again every time.
  const memberConnections = new WeakMap<Connection, MemberConnection>()
  // Dead-letter topics are checked twice. The access policy requires that the caller may produce to each one that the request names. But
  // the one in effect may also come from the group's config. So `shareGroups.queueHeartbeat` gets the `permissions`: whenever a topic gets
  // a new dead-letter topic, it checks that the caller may read the former and write to the latter.
  router.handle(
    queueHeartbeat,
    policy(ACTIONS.consumeInGroup, ({ body, check, permissions, serve }) => {
      throwIfDenied(check(body.groupId))
      for (const { topic } of body.topics) throwIfDenied(ACTIONS.readTopic.check(permissions, topic))
      for (const deadLetterTopic of [body.options, ...body.topics].map((one) => one?.deadLetterTopic))
        if (deadLetterTopic) throwIfDenied(ACTIONS.produce.check(permissions, deadLetterTopic))
      return serve()
    }),
    async ({ body, connection }, permissions) => {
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
      // A client of release 0.6.0 refuses the `burst` option of a rate limit unless the coordinator says `supportsBurst`.
      return {
        body: { ...response, supportsBurst: true, coordinatorPosition: groups.positionOf(body.groupId) },
      }
    },
  )
  router.handle(
    leaveQueue,
    perRequest(ACTIONS.consumeInGroup, ({ groupId }) => groupId),
    async ({ body }) => {
      await shareGroups.leave(body.groupId, body.memberId)
      return { body: {} }
    },
  )
}

function addAdminHandlers(router: AuthorizingRouter, groups: GroupCoordinator): void {
  const { shareGroups } = groups
  router.handle(
    listQueues,
    policy(ACTIONS.anyone, async ({ permissions, serve }) => ({
      body: {
        queues: (await serve()).body.queues.filter(({ groupId }) => permissions.mayListGroup(groupId)),
      },
    })),
    async ({ body }) => {
      // `body.partition` is a partition of `__consumer_offsets` that this broker leads. Only the queues stored in it are listed.
      const queues = (await groups.listShareGroups(body.partition)).map((queue) => ({
        ...queue,
        isPaused: shareGroups.switchesOf(queue.groupId).isPaused || undefined,
      }))
      return { body: { queues } }
    },
  )
  router.handle(
    describeQueue,
    policy(ACTIONS.describeGroup, async ({ body, check, permissions, serve }) => {
      throwIfDenied(check(body.groupId))
      const { members, topics, conflicts, isPaused, isPinned, isPausing } = (await serve()).body
      const isVisible = (topic: string): boolean => permissions.mayDescribe(topic)
      return {
        body: {
          members: members.map((member) => ({ ...member, topics: member.topics.filter(isVisible) })),
          topics: topics.filter(({ topic }) => isVisible(topic)),
          ...(hidesRecords(body.groupId, topics, isVisible) && { hidesTopics: true }),
          conflicts: conflicts?.filter(({ topic }) => isVisible(topic)),
          isPaused,
          isPinned,
          isPausing,
        },
      }
    }),
    async ({ body: { groupId } }) => {
      groups.refuseConsumerGroup(groupId)
      // An operator can set two switches on a queue. With `isPaused`, it delivers no jobs. With `isPinned`, its stored configs override
      // the options of the workers that join.
      const switches = shareGroups.switchesOf(groupId)
      const progress = await shareGroups.describeProgress(groupId)
      // The leaders learn of a pause later than the coordinator. A paused queue is still *pausing* while one of them may deliver jobs.
      const mayDeliver = progress.topics.some(({ partitions }) =>
        partitions.some(({ status }) => status?.isPaused === false),
      )
      return { body: { ...progress, ...switches, isPausing: (switches.isPaused && mayDeliver) || undefined } }
    },
  )
  // For a partition's leader that only inspects jobs. It returns the same stored state as `loadShareState`, but changes nothing.
  router.handle(readShareState, async ({ body }) => {
    groups.refuseConsumerGroup(body.groupId)
    return { body: await shareGroups.readState(body.groupId, body) }
  })
  router.handle(
    resetQueue,
    policy(ACTIONS.consumeInGroup, ({ body, check, permissions, serve }) => {
      throwIfDenied(check(body.groupId))
      for (const topicId of new Set(body.partitions.map((entry) => entry.topicId)))
        throwIfDenied(ACTIONS.readTopic.check(permissions, { topicId }))
      return serve()
    }),
    async ({ body }, permissions) => {
      groups.refuseConsumerGroup(body.groupId)
      // A client of release 0.6.0 sends a reset with `isProvisional` to cancel a job in a queue that does not exist. A reset would create
      // that queue, even if its name is misspelled. The cancellation would then be confirmed, and the real queue would still run the job.
      if (body.isProvisional) throw cancelWithoutQueueError(body.groupId)
      await shareGroups.reset(body.groupId, body.partitions, { protocol: 'native', permissions })
      return { body: {} }
    },
  )
  router.handle(
    deleteQueue,
    policy(ACTIONS.deleteGroup, ({ body, check, permissions, serve }) => {
      throwIfDenied(check(body.groupId))
      for (const topic of body.topics ?? []) throwIfDenied(ACTIONS.readTopic.check(permissions, topic))
      return serve()
    }),
    async ({ body: { groupId, topics } }) => {
      groups.refuseConsumerGroup(groupId)
      await (topics === null ? groups.delete(groupId) : shareGroups.deleteTopics(groupId, topics))
      return { body: {} }
    },
  )
}

function addPeerHandlers(
  router: AuthorizingRouter,
  { shareGroups }: GroupCoordinator,
  tasks: TaskScope,
): void {
  router.handle(listShareTopics, async ({ body }) => ({
    body: { topics: await shareGroups.topicsOf(body.groupId) },
  }))
  // A leader loads the state before it serves a share partition. That begins a new state epoch, which fences the writes of earlier loads.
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
        // This `policy` is not the imported function, but the queue's current settings for the topic. If the queue has a rate limit or a
        // concurrency limit, each delivery needs a permit, and `grant` has the leader's new permits.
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

/**
 * Whether a topic that the caller may not see affects the queue's totals. A monitoring user often has no ACL for the queue's own retry
 * topics, which carry its replayed dead letters. So those topics count only while they have unfinished records.
 */
function hidesRecords(
  queue: string,
  topics: ResponseOf<typeof describeQueue>['topics'],
  isVisible: (topic: string) => boolean,
): boolean {
  const retryTopics = new Set(topics.map(({ topic }) => retryTopicName(topic, queue)))
  return topics.some(({ topic, partitions }) => {
    const isDrained = partitions.every(
      ({ status, undeliveredCount }) =>
        undeliveredCount === 0 && (status === null || unfinishedCount(status) === 0),
    )
    return !isVisible(topic) && !(retryTopics.has(topic) && isDrained)
  })
}
