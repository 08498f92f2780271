// Sends one `read` request to one replica, and checks the response against the caller's consistency token. A token is a set of log
// positions, such as those of the caller's own writes, that the replica must have committed before it responds. A position can never be
// reached if its record was `lost` in an election, or is `unwritten`.
//
// A position is the offset after a record, with that record's leader epoch. It is `unwritten` if it lies beyond the end of the log.
// `abort.step` awaits one step of a call, and rejects with ABORTED as soon as the caller's signal aborts.
import { settledWithin } from '../../base/async/waiting.ts'
import type { RequestOf } from '../../formats/protocol/api.ts'
import { read } from '../../formats/protocol/fetch.ts'
import type { Connection } from '../../io/net/connection.ts'
import { type EpochPosition, toVltavaError, VltavaError } from '../../model/errors.ts'
import type { LeaderEpoch, Offset, PartitionIndex } from '../../model/ids.ts'
import { REQUESTS_IN_FLIGHT_MAX } from '../../model/limits.ts'
import type { ClientContext } from '../cluster/client-context.ts'
import type { BrokerView, TopicView } from '../cluster/cluster-view.ts'
import { countPolls } from '../cluster/long-polls.ts'
import { type CallAbort, neverAborted } from '../common/abort.ts'
import { type TokenPosition, topicIdentity } from '../common/token.ts'
import type { TokenPositions } from './token-positions.ts'

/** The longest that a read waits for a replica to catch up, so that the client can check with the leader between attempts. */
export const REPLICA_WAIT_MAX_MS = 500

export type ReadRange = Pick<RequestOf<typeof read>, 'from' | 'limit' | 'maxBytes' | 'isolation' | 'keys'>

/** An empty range, for a read that only waits until the replica has caught up with a consistency token. */
export const EMPTY_READ_RANGE: ReadRange = { from: { type: 'beginning' }, limit: 0, maxBytes: 1 }

interface ReplicaReadRequest {
  readonly broker: BrokerView
  readonly topic: TopicView
  readonly partition: PartitionIndex
  readonly tokenPositions: TokenPositions
  readonly range: ReadRange
  readonly maxWaitMs: number
  /** Timeout for connecting and the request together. */
  readonly timeoutMs: number
}

export interface ReplicaReadResponse {
  /** The consistency token's positions that the replica has reached. */
  readonly reachedTokenPositions: readonly TokenPosition[]
  /** The replica's high watermark, or with read_committed its last stable offset. */
  readonly committed: TokenPosition
  /** Above `committed` if an open transaction holds records back. A broker of release 0.6.0 does not report it. */
  readonly highWatermark: Offset | undefined
  readonly leaderEpoch: LeaderEpoch
  readonly firstOffset: Offset
  readonly batches: Uint8Array
}

/**
 * Reads from one replica. If the consistency token names a log position that can never be reached, the read fails once and that position is
 * dropped from `tokenPositions`, so that the caller's later reads succeed.
 * @throws VltavaError REPLICA_BEHIND, TOKEN_TRUNCATED, INVALID_TOKEN, LOG_TRUNCATED, or the request's error
 */
export async function readReplica(
  context: ClientContext,
  request: ReplicaReadRequest,
  abort: CallAbort = neverAborted(),
): Promise<ReplicaReadResponse> {
  const { clock } = context.environment
  const { broker, topic, partition, tokenPositions, range, maxWaitMs } = request
  const deadlineMs = clock.monotonicMs() + request.timeoutMs
  const connection =
    context.connections.connectedTo(broker) ?? (await abort.step(() => dial(context, request)))
  // Reads may take half of the request slots that long polls leave. The rest is for writes and heartbeats.
  const { requestsInFlight } = connection
  if (
    requestsInFlight >=
    (REQUESTS_IN_FLIGHT_MAX + countPolls(context.connections.longPolls.pollsOf(connection))) / 2
  )
    throw new VltavaError(
      'SERVER_BUSY',
      `${requestsInFlight} requests wait for this broker already; read less at a time.`,
    )
  const { topicId } = topic
  const { leaderEpoch } = topic.partitions[partition]!
  const after = tokenPositions.forPartition(topicId, partition)
  // An aborted read must stop here. Otherwise the code below would drop a lost position from the token without anyone seeing the error.
  const { body, payload } = await abort.step(() =>
    connection.request(
      read,
      { topicId, partition, currentLeaderEpoch: leaderEpoch, after, maxWaitMs, ...range },
      { timeoutMs: Math.max(1, Math.ceil(deadlineMs - clock.monotonicMs())) },
    ),
  )
  const { verdicts, firstOffset, divergence, highWatermark } = body
  const committed = {
    topic: topicIdentity(context.metadata.view.clusterId!, topic),
    partition,
    ...body.committed,
  }
  // The response has one verdict for each position in `after`.
  const unmet = after.filter((_, i) => verdicts[i] === 'lost' || verdicts[i] === 'unwritten')
  if (unmet.length > 0) {
    // Removes the unmet positions from the token, and adds `committed` in their place.
    tokenPositions.replaceVerifiedPositions(unmet, committed)
    throw missingTokenRecordError(unmet[0]!, {
      committed,
      isLost: verdicts[after.indexOf(unmet[0]!)] === 'lost',
    })
  }
  if (divergence !== null) {
    const detail = `The log has lost the record before "from". Read from the divergence of this error (offset ${divergence.offset}).`
    throw new VltavaError('LOG_TRUNCATED', detail, { divergence })
  }
  return {
    reachedTokenPositions: after,
    committed,
    highWatermark,
    leaderEpoch,
    firstOffset,
    batches: payload,
  }
}

/** Whether the error rejects the consistency token itself, so that trying another replica is pointless. */
export function isTokenError({ code }: VltavaError): boolean {
  return code === 'TOKEN_TRUNCATED' || code === 'INVALID_TOKEN'
}

export function missingTokenRecordError(
  { offset, leaderEpoch }: EpochPosition,
  found: { readonly committed: EpochPosition; readonly isLost: boolean },
): VltavaError {
  const record = `The token's record (offset ${offset - 1}, leader epoch ${leaderEpoch})`
  return found.isLost
    ? new VltavaError(
        'TOKEN_TRUNCATED',
        `${record} was lost in a change of leader. Send it again; acks "all" survives every clean election.`,
      )
    : new VltavaError(
        'INVALID_TOKEN',
        `${record} lies beyond the log end; the log is committed up to offset ${found.committed.offset}. Go on without the token.`,
      )
}

/** Connects to the broker within `timeoutMs`. Other callers share the connection attempt, so a timeout does not cancel it. */
async function dial(
  { connections, environment }: ClientContext,
  { broker, timeoutMs }: ReplicaReadRequest,
): Promise<Connection> {
  let failure = new VltavaError('CONNECTION_FAILED', `${broker.url} did not answer within ${timeoutMs} ms.`)
  const dialing = connections.dial(broker).catch((thrown: unknown) => {
    failure = toVltavaError(thrown)
  })
  await settledWithin(environment.clock, [dialing], timeoutMs)
  const connection = connections.connectedTo(broker)
  if (connection === null) throw failure
  return connection
}
