// Serves a share fetch of the native protocol. A distant worker's fetch can grant a window, which is a number of records that the broker
// may deliver in further responses (pushes) until the next fetch arrives. That saves round trips (ADR 105).
//
// A *session* is the state of one member at this broker, with the locks on the records that it holds. To close it with `release` gives
// those records back to the queue.
import { totalBytes } from '../../base/bytes.ts'
import { lengthOf } from '../../core/queues/record-ranges.ts'
import type { RequestOf, ResponseOf } from '../../formats/protocol/api.ts'
import type { WireError } from '../../formats/protocol/error-schema.ts'
import { jobsCancelled } from '../../formats/protocol/queues/jobs-cancelled.ts'
import type { shareFetch } from '../../formats/protocol/queues/share-fetch.ts'
import type { PendingResponse } from '../../io/net/pending-response.ts'
import type { Call, HandlerResponse } from '../../io/net/router.ts'
import { VltavaError } from '../../model/errors.ts'
import { PARTITIONS_PER_REQUEST_MAX } from '../../model/limits.ts'
import { checkShareFetch } from '../../security/acl/actions.ts'
import type { Permissions } from '../../security/acl/permissions.ts'
import type { BrokerCounters } from '../common/broker-counters.ts'
import type { ShareManager } from './share-manager.ts'
import type {
  ShareFetchPartition,
  ShareFetchRequest,
  ShareFetchResult,
  ShareSession,
} from './share-sessions-api.ts'

type Response = HandlerResponse<ResponseOf<typeof shareFetch>>
type Limits = Pick<ShareFetchRequest, 'maxRecords' | 'maxBytes'>

export async function handleShareFetch(
  { shares, counters }: { readonly shares: ShareManager; readonly counters: BrokerCounters },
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
  const earlier = shares.find(body)
  if (earlier?.connection !== connection) earlier?.close('release')
  const session = shares.open(body, connection)
  session.onCancelled ??= (jobs) => void connection.notify(jobsCancelled, jobs)
  const requestNumber = session.window.onRequest(body.fetchesInFlight ?? null)
  const first = toResponse(session, await session.fetch(request, response))
  // Push only if this fetch has granted a window, and no later fetch has replaced it.
  if (!session.window.onResponse(requestNumber)) return first
  let left = limitsAfter(first, { maxRecords: windowRecords, maxBytes })
  if (left === null) return first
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
    push: (send) =>
      session.window.run(
        requestNumber,
        async (waitMs) => (await send((pending) => fetchMore(waitMs, pending))) && left !== null,
      ),
  }
}

function toResponse(
  session: ShareSession,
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
