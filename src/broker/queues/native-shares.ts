// The native protocol's handlers for the share partitions that this broker leads.

import type { RequestOf } from '../../formats/protocol/api.ts'
import { toWireError, type WireError } from '../../formats/protocol/error-schema.ts'
import { describeQueueJob, listQueueJobs, retryQueueJobs } from '../../formats/protocol/queues/queue-jobs.ts'
import { closeShareSession, shareAcknowledge, shareFetch } from '../../formats/protocol/queues/share-fetch.ts'
import { describeSharePartitions, resumeDeadLetters } from '../../formats/protocol/queues/share-peer-apis.ts'
import { VltavaError } from '../../model/errors.ts'
import type { TopicId } from '../../model/ids.ts'
import { PARTITIONS_PER_REQUEST_MAX, SHARE_REASON_MAX_CHARACTERS } from '../../model/limits.ts'
import type { AuthorizingRouter } from '../../security/acl/native-authorization.ts'
import type { Permissions } from '../../security/acl/permissions.ts'
import { checkShareFetch } from '../../security/acl/share-policies.ts'
import { JobInspector } from './job-inspector.ts'
import { retryJobs } from './job-retry.ts'
import type { ShareManager } from './share-manager.ts'
import { noLocksError } from './share-partition-host.ts'
import type { JobsContext } from './share-partition-view.ts'
import type { ShareFetchPartition } from './share-sessions-api.ts'

export function addShareHandlers(router: AuthorizingRouter, shares: ShareManager): void {
  router.handle(shareFetch, async ({ body, connection, response }, permissions) => {
    const { maxRecords, maxBytes, maxWaitMs, extraWaitMs, abandoned } = body
    const request = {
      partitions: partitionsOf(body, permissions),
      maxRecords,
      maxBytes,
      maxWaitMs,
      extraWaitMs,
      abandoned,
      priority: body.priority,
      mode: 'cut' as const,
    }
    // A member that has reconnected has given up its locks, though the broker may not have seen its old connection close.
    const earlier = shares.find(body)
    if (earlier?.connection !== connection) earlier?.close('release')
    const session = shares.open(body, connection)
    const { partitions, hasMore, hasLastAttempts, blockage } = await session.fetch(request, response)
    // A close that arrived together with the fetch has taken the records back, and another member may have them by now.
    if (session.isClosed) return { body: { partitions: [], hasMore: false } }
    const results = partitions.map((result) => ({
      ...result,
      batchesBytes: result.batches.reduce((sum, { length }) => sum + length, 0),
    }))
    return {
      body: { partitions: results, hasMore, hasLastAttempts, blockage, supportsDelays: true },
      payload: partitions.flatMap(({ batches }) => batches),
    }
  })
  router.handle(shareAcknowledge, async ({ body, connection }) => {
    const session = shares.find(body)
    if (body.acknowledgements.length === 0) shares.startDelayedWrites(body.groupId)
    const errors = await Promise.all(
      body.acknowledgements.map((acknowledgement) => {
        if (session?.connection !== connection) return Promise.resolve(noLocksError())
        const { error, cause } = acknowledgement
        const shortCause = cause?.slice(0, SHARE_REASON_MAX_CHARACTERS - (error?.length ?? 0)) ?? null
        return session.acknowledge(acknowledgement, [{ ...acknowledgement, cause: shortCause }], body.mayWait)
      }),
    )
    return { body: { errors: errors.map((error) => error && toWireError(error)) } }
  })
  router.handle(closeShareSession, ({ body, connection }) => {
    const session = shares.find(body)
    if (session?.connection === connection) session.close('return')
    return { body: {} }
  })
  router.handle(resumeDeadLetters, ({ body }) => {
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

export function addJobHandlers(router: AuthorizingRouter, context: JobsContext): void {
  const inspector = new JobInspector(context)
  const mayRead = (permissions: Permissions, topicId: TopicId): boolean => {
    // `checkById` would log a denial, though the request is allowed.
    const name = context.image().topics.get(topicId)?.name
    return name !== undefined && permissions.may('read', 'topic', name)
  }
  router.handle(listQueueJobs, async ({ body }, permissions) => ({
    body: await inspector.list(body, mayRead(permissions, body.topicId)),
  }))
  router.handle(describeQueueJob, async ({ body }, permissions) => ({
    body: await inspector.describe(body, mayRead(permissions, body.topicId)),
  }))
  router.handle(retryQueueJobs, async ({ body }) => ({
    body: { retriedCount: await retryJobs(context, body) },
  }))
}

function partitionsOf(
  { groupId, topics }: RequestOf<typeof shareFetch>,
  permissions: Permissions,
): ShareFetchPartition[] {
  const count = topics.reduce((sum, { partitions }) => sum + partitions.length, 0)
  if (count > PARTITIONS_PER_REQUEST_MAX)
    throw new VltavaError(
      'INVALID_REQUEST',
      `A fetch may name ${PARTITIONS_PER_REQUEST_MAX} partitions at most, got ${count}.`,
    )
  return topics.flatMap(({ topicId, partitions }) => {
    const authorize = (): WireError | null => checkShareFetch(permissions, groupId, topicId)
    return partitions.map((partition) => ({ topicId, partition, authorize }))
  })
}
