// The native protocol's handlers for the queues of the partitions that this broker leads. Workers fetch and acknowledge jobs, and operators
// list, inspect and retry them.
//
// A *session* is the state of one member at this broker, with the locks on the jobs that it holds. It belongs to one connection, so an
// acknowledgement from another connection finds no locks.

import { toWireError } from '../../formats/protocol/error-schema.ts'
import { describeQueueJob, listQueueJobs, retryQueueJobs } from '../../formats/protocol/queues/queue-jobs.ts'
import { closeShareSession, shareAcknowledge, shareFetch } from '../../formats/protocol/queues/share-fetch.ts'
import { describeSharePartitions, resumeDeadLetters } from '../../formats/protocol/queues/share-peer-apis.ts'
import type { TopicId } from '../../model/ids.ts'
import { SHARE_REASON_MAX_CHARACTERS } from '../../model/limits.ts'
import { ACTIONS } from '../../security/acl/actions.ts'
import {
  type AuthorizingRouter,
  authorizeEntriesByTopic,
  perRequest,
  policy,
  throwIfDenied,
} from '../../security/acl/native-policy.ts'
import type { Permissions } from '../../security/acl/permissions.ts'
import type { BrokerCounters } from '../common/broker-counters.ts'
import type { JobInspector } from './job-inspector.ts'
import { retryJobs } from './job-retry.ts'
import { handleShareFetch } from './native-share-fetch.ts'
import type { ShareManager } from './share-manager.ts'
import { noLocksError } from './share-partition-host.ts'
import type { JobsContext } from './share-partition-view.ts'

export function addShareHandlers(
  router: AuthorizingRouter,
  shares: ShareManager,
  counters: BrokerCounters,
): void {
  router.handle(
    shareFetch,
    policy(ACTIONS.fetch, ({ body, check, permissions, serve }) => {
      throwIfDenied(ACTIONS.consumeInGroup.check(permissions, body.groupId))
      for (const topic of body.topics) throwIfDenied(check(topic))
      return serve()
    }),
    (call, permissions) => handleShareFetch({ shares, counters }, call, permissions),
  )
  router.handle(
    shareAcknowledge,
    policy(ACTIONS.consumeInGroup, async ({ body, check, permissions, serve }) => {
      throwIfDenied(check(body.groupId))
      const { allowed, merge } = authorizeEntriesByTopic(
        (topic) => ACTIONS.readTopic.check(permissions, topic),
        body.acknowledgements,
      )
      const served = await serve({ ...body, acknowledgements: allowed })
      return { body: { errors: merge(served.body.errors, (error) => error) } }
    }),
    async ({ body, connection }) => {
      const session = shares.find(body)
      // With `mayWait`, the write that stores an accepted job is delayed, so that later acknowledgements can share it. A request without
      // acknowledgements asks to start the delayed writes now.
      if (body.acknowledgements.length === 0) shares.startDelayedWrites(body.groupId)
      const errors = await Promise.all(
        body.acknowledgements.map((acknowledgement) => {
          if (session?.connection !== connection) return Promise.resolve(noLocksError())
          const { error, cause } = acknowledgement
          const shortCause = cause?.slice(0, SHARE_REASON_MAX_CHARACTERS - (error?.length ?? 0)) ?? null
          return session.acknowledge(
            acknowledgement,
            [{ ...acknowledgement, cause: shortCause }],
            body.mayWait,
          )
        }),
      )
      return { body: { errors: errors.map((error) => error && toWireError(error)) } }
    },
  )
  router.handle(
    closeShareSession,
    perRequest(ACTIONS.consumeInGroup, ({ groupId }) => groupId),
    ({ body, connection }) => {
      const session = shares.find(body)
      // `return` gives the member's jobs back without counting their deliveries as attempts.
      if (session?.connection === connection) session.close('return')
      return { body: {} }
    },
  )
  router.handle(resumeDeadLetters, ({ body }) => {
    // The stored state has dead letters that are not written yet. Loading the share partition resumes that work.
    shares.load(body)
    return null
  })
  router.handle(describeSharePartitions, ({ body }) => ({
    body: {
      partitions: [...shares.loadedPartitions()].filter(({ groupId }) => groupId === body.groupId),
      blockages: shares.blockagesOf(body.groupId),
    },
  }))
}

export function addJobHandlers(
  router: AuthorizingRouter,
  context: JobsContext,
  inspector: JobInspector,
): void {
  router.handle(
    listQueueJobs,
    policy(ACTIONS.describeGroup, ({ body, check, permissions, serve }) => {
      throwIfDenied(check(body.groupId) ?? ACTIONS.describeTopic.check(permissions, body))
      return serve()
    }),
    async ({ body }, permissions) => ({
      body: await inspector.list(body, mayRead(context, permissions, body.topicId)),
    }),
  )
  router.handle(
    describeQueueJob,
    policy(ACTIONS.describeGroup, ({ body, check, permissions, serve }) => {
      throwIfDenied(check(body.groupId) ?? ACTIONS.describeTopic.check(permissions, body))
      return serve()
    }),
    async ({ body }, permissions) => ({
      body: await inspector.describe(body, mayRead(context, permissions, body.topicId)),
    }),
  )
  router.handle(
    retryQueueJobs,
    policy(ACTIONS.readTopic, ({ body, check, permissions, serve }) => {
      throwIfDenied(ACTIONS.consumeInGroup.check(permissions, body.groupId) ?? check(body))
      return serve()
    }),
    async ({ body }) => ({
      body: { retriedCount: await retryJobs(context, body) },
    }),
  )
}

/** Whether the caller may see the contents of jobs. It avoids `checkById`, which would log a denial although the request is allowed. */
export function mayRead({ image }: JobsContext, permissions: Permissions, topicId: TopicId): boolean {
  const name = image().topics.get(topicId)?.name
  return name !== undefined && permissions.may('read', 'topic', name)
}
