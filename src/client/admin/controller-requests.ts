import { ERRORS, type ErrorName } from '../../model/error-codes.ts'
import { toVltavaError, VltavaError } from '../../model/errors.ts'
import type { MetadataOffset } from '../../model/ids.ts'
import type { ReceivedMessage } from '../../net/connection.ts'
import type { AnyApi, Api } from '../../protocol/api.ts'
import { clusterMetadata } from '../../protocol/cluster-metadata.ts'
import { readMetadataLog } from '../../protocol/metadata-log.ts'
import { describeQuorum } from '../../protocol/quorum-admin.ts'
import { listPartitionReassignments } from '../../protocol/reassign.ts'
import { describeAcls, describeQuotas, describeUsers } from '../../protocol/security/access-admin.ts'
import type { ClientContext } from '../cluster/client-context.ts'
import type { ClusterRequests } from '../cluster/cluster-calls.ts'
import type { BrokerView } from '../cluster/cluster-view.ts'
import { brokerTimeoutMs } from '../cluster/retry.ts'

/** How long a call waits for its change to reach the brokers before it returns anyway. */
const PROPAGATION_WAIT_MS = 5_000

/** Any other request to the controller counts as a change, so aborting it is not `definite`. */
const READ_ONLY_APIS: ReadonlySet<AnyApi> = new Set<AnyApi>([
  describeAcls,
  describeQuorum,
  describeQuotas,
  describeUsers,
  listPartitionReassignments,
  readMetadataLog,
])

export interface ControllerRequest<Request extends { readonly timeoutMs: number }, Response> {
  readonly api: Api<Request, Response>
  readonly request: Omit<Request, 'timeoutMs'>
  readonly deadlineMs: number
}

/** Sends through any broker, with retries. Brokers may lag, so the client then rejects metadata older than the response. */
export function sendToController<Request extends { readonly timeoutMs: number }, Response>(
  calls: ClusterRequests,
  { api, request, deadlineMs }: ControllerRequest<Request, Response>,
  onFailure: (error: VltavaError) => void = () => {},
): Promise<Response> {
  return calls.sendToAny(async (connection, timeoutMs) => {
    const body = { ...request, timeoutMs: brokerTimeoutMs(timeoutMs) } as Request
    const send = (): Promise<ReceivedMessage<Response>> => connection.request(api, body, { timeoutMs })
    try {
      const response = (await (READ_ONLY_APIS.has(api) ? send() : calls.abort.change(send))).body
      if (hasMetadataOffset(response)) calls.view.observeMetadataOffset(response.metadataOffset)
      return response
    } catch (error) {
      onFailure(toVltavaError(error))
      throw error
    }
  }, deadlineMs)
}

function hasMetadataOffset(response: unknown): response is { readonly metadataOffset: MetadataOffset } {
  return typeof response === 'object' && response !== null && 'metadataOffset' in response
}

/**
 * Sends a mutating request. An attempt without a response may have applied the change, so any later error is not `definite`.
 * @param change `alreadyDoneError`: the error of a retry after a successful attempt; absent if the request is idempotent
 */
export async function sendMutation<Request extends { readonly timeoutMs: number }, Response>(
  calls: ClusterRequests,
  change: ControllerRequest<Request, Response> & { readonly alreadyDoneError?: ErrorName },
): Promise<Response> {
  const { alreadyDoneError, ...request } = change
  let maybeDone = false
  const onFailure = (error: VltavaError): void => {
    if (!error.definite) maybeDone = true
  }
  try {
    return await sendToController(calls, request, onFailure)
  } catch (thrown) {
    const error = toVltavaError(thrown)
    if (!maybeDone || error.code === 'ABORTED') throw error
    const detail =
      error.code === alreadyDoneError
        ? `${error.message} An earlier attempt of this call was not answered, so it may have been this call's doing.`
        : `${error.message} The outcome is unknown: an attempt was not answered, and may have been carried out.`
    throw new VltavaError(error.code, detail, { definite: false, retriable: error.retriable, cause: error })
  }
}

/**
 * Waits up to 5 s until every reachable broker has applied the change. Errors, including ABORTED, only end the wait, since the
 * change is already committed.
 * @param change `awaitLeadersOf`: a topic whose partitions must also all have a leader
 */
export async function awaitPropagation(
  { calls }: ClientContext,
  change: {
    readonly metadataOffset: MetadataOffset
    readonly deadlineMs: number
    readonly awaitLeadersOf?: string
  },
): Promise<void> {
  const { metadataOffset, awaitLeadersOf } = change
  const deadlineMs = Math.min(change.deadlineMs, calls.deadlineMs(PROPAGATION_WAIT_MS))
  const topics = awaitLeadersOf === undefined ? [] : [awaitLeadersOf]
  const isVisibleAt = async (broker: BrokerView, timeoutMs: number): Promise<boolean> => {
    const connection = await calls.dial(broker)
    const response = (await calls.query(connection, clusterMetadata, { topics }, { timeoutMs })).body
    if (response.metadataOffset < metadataOffset) return false
    if (awaitLeadersOf === undefined) return true
    const topic = response.topics.find(({ name }) => name === awaitLeadersOf)
    // Permission to create a topic does not imply permission to describe it.
    if (topic?.error?.code === ERRORS.TOPIC_AUTHORIZATION_FAILED.code) return true
    return topic?.error === null && topic.partitions.every(({ leader }) => leader !== null)
  }
  await calls.pollUntilTrue(deadlineMs, async () => {
    const { brokers } = await calls.metadata([], deadlineMs)
    const alive = brokers.filter(({ fenced }) => !fenced)
    await Promise.all(
      alive.map((broker) => calls.pollUntilTrue(deadlineMs, (timeoutMs) => isVisibleAt(broker, timeoutMs))),
    )
    return true
  })
}
