// The native protocol's handlers for the queues of the partitions that this broker leads. Workers fetch and acknowledge jobs, and operators
// list, inspect and retry them.
//
// A *session* is the state of one member at this broker, with the locks on the jobs that it holds. It belongs to one connection, so an
// acknowledgement from another connection finds no locks.
//
// A `policy` authorizes a request before its handler runs. Its `check` tests the policy's action on a target and returns the denial or
// null, and its `serve` calls the handler. The APIs without a policy are open only to other nodes.

import { totalBytes } from '../../base/bytes.ts'
import { lengthOf } from '../../core/queues/record-ranges.ts'
import type { SharePartitionState } from '../../core/queues/share-partition.ts'
import { type RequestOf, type ResponseOf, toWireError, type WireError } from '../../formats/protocol/api.ts'
import { describeSharePartitions, resumeDeadLetters } from '../../formats/protocol/peer/queues.ts'
import { describeQueueJob, listQueueJobs, retryQueueJobs } from '../../formats/protocol/queue-jobs.ts'
import {
  closeShareSession,
  jobsCancelled,
  shareAcknowledge,
  shareFetch,
} from '../../formats/protocol/queues.ts'
import type { PendingResponse } from '../../io/net/pending-response.ts'
import type { Call, HandlerResponse } from '../../io/net/router.ts'
import { VltavaError } from '../../model/errors.ts'
import type { TopicId } from '../../model/ids.ts'
import { PARTITIONS_PER_REQUEST_MAX, SHARE_REASON_MAX_CHARACTERS } from '../../model/limits.ts'
import { ACTIONS, checkShareFetch } from '../../security/acl/actions.ts'
import {
  type AuthorizingRouter,
  authorizeEntriesByTopic,
  perRequest,
  policy,
  throwIfDenied,
} from '../../security/acl/native-policy.ts'
import type { Permissions } from '../../security/acl/permissions.ts'
import type { JobInspector } from './job-inspector.ts'
import type { MemberSession } from './member-session.ts'
import type { ShareFetchPartition, ShareFetchRequest, ShareFetchResult } from './share-fetch.ts'
import { type JobsContext, viewSharePartition, withLoadedHost } from './share-partition-access.ts'
import { noLocksError } from './share-partition-host.ts'

export function addShareHandlers(router: AuthorizingRouter, context: JobsContext): void {
  const { shares } = context
  router.handle(
    shareFetch,
    policy(ACTIONS.fetch, ({ body, check, permissions, serve }) => {
      throwIfDenied(ACTIONS.consumeInGroup.check(permissions, body.groupId))
      for (const topic of body.topics) throwIfDenied(check(topic))
      return serve()
    }),
    (call, permissions) => handleShareFetch(context, call, permissions),
  )
  router.handle(
    shareAcknowledge,
    policy(ACTIONS.consumeInGroup, async ({ body, check, permissions, serve }) => {
      throwIfDenied(check(body.groupId))
      // Only the acknowledgements of readable topics are served. `merge` puts the denials of the others back in request order.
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

type Response = HandlerResponse<ResponseOf<typeof shareFetch>>
type Limits = Pick<ShareFetchRequest, 'maxRecords' | 'maxBytes'>

/**
 * A distant worker's fetch can grant a window, which is a number of records that the broker may deliver in further responses (pushes) until
 * the next fetch arrives. That saves round trips (ADR 105).
 */
async function handleShareFetch(
  { shares, counters }: JobsContext,
  { body, connection, response }: Call<typeof shareFetch>,
  permissions: Permissions,
): Promise<Response> {
  const { maxRecords, maxBytes, maxWaitMs, extraWaitMs, abandoned, priority, windowRecords = 0 } = body
  const partitions = partitionsOf(body, permissions)
  const request = {
    partitions,
    maxRecords,
    maxBytes,
    maxWaitMs,
    extraWaitMs,
    abandoned,
    priority,
    freeSlots: body.freeSlots,
    skipsErasures: body.skipsErasures,
    // The response's batches hold only the records that this member has acquired, and not the whole stored batches.
    mode: 'cut' as const,
  }
  // A member that has reconnected has given up its locks, though the broker may not have seen its old connection close.
  // `release` frees those jobs, and counts their deliveries as attempts.
  const earlier = shares.find(body)
  if (earlier?.connection !== connection) earlier?.close('release')
  const session = shares.open(body, connection)
  session.onCancelled ??= (jobs) => void connection.notify(jobsCancelled, jobs)
  // This ends the window of the previous fetch. `fetchesInFlight` serves to measure the round trip, and null grants no window.
  const requestNumber = session.window.onRequest(body.fetchesInFlight ?? null)
  const first = toResponse(session, await session.fetch(request, response))
  // Push only if this fetch has granted a window, and no later fetch has replaced it.
  if (!session.window.onResponse(requestNumber)) return first
  let left = limitsAfter(first, { maxRecords: windowRecords, maxBytes })
  if (left === null) return first
  // One push: repeats the fetch within what is `left` of the window. Resolves to null if there is nothing to send.
  const fetchMore = async (waitMs: number, pending: PendingResponse): Promise<Response | null> => {
    const repeated = {
      ...request,
      ...left!,
      maxWaitMs: waitMs,
      extraWaitMs: 0,
      freeSlots: undefined,
      isPush: true,
    }
    const next = toResponse(session, await session.fetch(repeated, pending))
    left = limitsAfter(next, repeated)
    if (next.body.partitions.length === 0) return null
    counters.pushes.worker++
    return next
  }
  return {
    ...first,
    // `window.run` calls its callback again and again, with pauses, until that resolves to false or the window ends.
    push: (send) =>
      session.window.run(
        requestNumber,
        async (waitMs) => (await send((pending) => fetchMore(waitMs, pending))) && left !== null,
      ),
  }
}

function toResponse(
  session: MemberSession,
  { partitions, hasMore, hasLastAttempts, blockage, expectsFetch }: ShareFetchResult,
): Response {
  // A close that arrived together with the fetch has taken the records back, and another member may have them by now.
  if (session.isClosed) return { body: { partitions: [], hasMore: false } }
  const results = partitions.map((result) => ({ ...result, batchesBytes: totalBytes(result.batches) }))
  return {
    body: { partitions: results, hasMore, hasLastAttempts, blockage, supportsDelays: true, expectsFetch },
    payload: partitions.flatMap(({ batches }) => batches),
  }
}

/**
 * What the response leaves of a window; null if that is nothing, or if the member must first react to the response. It must react to an
 * error, and to `hasLastAttempts`. That flag says that a record whose previous worker was lost has only one attempt left. Such a record may
 * have crashed the worker, so the member asks for it in a separate fetch, and runs it alone.
 */
function limitsAfter({ body }: Response, { maxRecords, maxBytes }: Limits): Limits | null {
  const left = { maxRecords, maxBytes }
  for (const { error, acquired, batchesBytes } of body.partitions) {
    if (error !== null) return null
    for (const range of acquired) left.maxRecords -= lengthOf(range)
    left.maxBytes -= batchesBytes
  }
  return left.maxRecords > 0 && left.maxBytes > 0 && !body.hasLastAttempts ? left : null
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

/**
 * A job that has failed waits in the state `backoff` until its next attempt. This ends that wait for the job at one offset, or for all jobs
 * of the share partition if the offset is null. Resolves to the number of ended backoffs, once they are stored.
 */
async function retryJobs(context: JobsContext, request: RequestOf<typeof retryQueueJobs>): Promise<number> {
  const [first, last] = [request.offset ?? 0, request.offset ?? Number.MAX_SAFE_INTEGER]
  const hasBackoffs = ({ ranges }: SharePartitionState): boolean =>
    ranges.some(
      ({ state, firstOffset, lastOffset }) =>
        state === 'backoff' && firstOffset <= last && lastOffset >= first,
    )
  // Without a backoff, the share partition need not be loaded. Check the state that the coordinator has stored too: an earlier attempt of
  // this request may have ended the backoffs only in memory.
  if (
    !(await viewSharePartition(context, request).then((view) =>
      [view.current, view.stored()].some(hasBackoffs),
    ))
  )
    return 0
  return await withLoadedHost(context, request, async (host, { core, stateWriter }) => {
    const count = core.endBackoffs(first, last)
    host.onChange()
    const error = await stateWriter.confirm()
    if (error === null) return count
    throw new VltavaError(
      'REQUEST_TIMED_OUT',
      `The retry is not confirmed, and may still take effect. ${error.message}`,
    )
  })
}
