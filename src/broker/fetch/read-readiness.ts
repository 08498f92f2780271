// Decides when a replica may serve `read` and `get-keys`. The client can send a consistency token (`after`), which lists log positions that
// the result must include, such as those of its own writes. The request waits until the replica has committed those records.
import { settledWithin } from '../../base/async/settled-within.ts'
import type { Clock } from '../../base/clock.ts'
import { type ConsistencyTokenStatus, checkTokenPosition } from '../../core/replication/log-position.ts'
import type { RequestOf } from '../../formats/protocol/api.ts'
import type { read } from '../../formats/protocol/fetch.ts'
import type { Connection } from '../../io/net/connection.ts'
import { type EpochPosition, VltavaError } from '../../model/errors.ts'
import { OUTPUT_BUFFER_MAX_BYTES } from '../../model/limits.ts'
import { DelayedFetch } from '../partition/delayed-requests.ts'
import type { Partition } from '../partition/partition.ts'
import { consumerBound, describeBounds, type ReadableReplica } from '../partition/replica-read.ts'

type Request = Pick<
  RequestOf<typeof read>,
  'currentLeaderEpoch' | 'after' | 'from' | 'isolation' | 'maxWaitMs'
>

interface ReadyReplica {
  readonly replica: ReadableReplica
  /**
   * One for each position in `after`. `met`: committed here. `behind`: may still arrive, so the read waits. `lost` (in a change of leader)
   * and `unwritten` (never written) end the wait.
   */
  readonly tokenCheckResults: readonly ConsistencyTokenStatus[]
  /** Set if the reader's start position is not in this log's history: where the two diverge. */
  readonly divergence: EpochPosition | null
}

/** Reads get SERVER_BUSY above this many unsent bytes, because an output buffer overflow would close the connection. */
const UNSENT_MAX_BYTES = OUTPUT_BUFFER_MAX_BYTES / 4

/** The reads of one connection run one at a time, which bounds their memory. */
export class ConnectionReads {
  readonly #lastReadByConnection = new WeakMap<Connection, Promise<void>>()

  enqueue<T>(connection: Connection, task: () => Promise<T>): Promise<T> {
    const result = (this.#lastReadByConnection.get(connection) ?? Promise.resolve()).then(() => {
      if (connection.isOpen && connection.bufferedBytes <= UNSENT_MAX_BYTES) return task()
      throw new VltavaError('SERVER_BUSY', 'Earlier answers still wait to be sent; read less at a time.')
    })
    const ignore = (): void => {}
    this.#lastReadByConnection.set(connection, result.then(ignore, ignore))
    return result
  }
}

/** Parks the request until the replica can serve it, or `maxWaitMs` is over. */
export async function whenReplicaReady(
  partition: Partition,
  request: Request,
  { clock, connection }: { readonly clock: Clock; readonly connection: Connection },
): Promise<void> {
  const { after, maxWaitMs } = request
  // A token says how fresh the result must be. Without a token, the result should be as fresh as possible. A leader may delay telling its
  // followers of a new high watermark, so a follower first asks for it.
  const refreshed = after.length === 0 ? partition.follower?.replica.refreshHighWatermark() : null
  if (refreshed) await settledWithin(clock, [refreshed], maxWaitMs)
  const isReady = (): boolean => typeof checkReplicaReady(partition, request) !== 'string'
  if (isReady()) return
  const options = { clock, connection, maxWaitMs, waitLists: [partition.highWatermarkWaiters] }
  await new DelayedFetch<null>(options, (delayed) => {
    if (isReady() || delayed.isExpired) delayed.complete(() => null)
  }).result
}

/** @throws VltavaError REPLICA_BEHIND if waiting longer might help */
export function requireReadyReplica(partition: Partition, request: Request): ReadyReplica {
  const ready = checkReplicaReady(partition, request)
  if (typeof ready === 'string') throw replicaBehindError(partition, request, ready)
  return ready
}

/**
 * Returns the replica, or a string with the reason why it cannot serve the read yet. Throws if waiting would not help. A `from` of type
 * `place` is an explicit offset with its leader epoch.
 */
function checkReplicaReady(
  partition: Partition,
  { currentLeaderEpoch, after, from, isolation }: Request,
): ReadyReplica | string {
  const replica = partition.readableReplica(true) ?? partition.requireLeader()
  const { log, bounds, leaderEpoch } = replica
  const positions = from.type === 'place' ? [...after, from] : after
  const newestEpoch = Math.max(currentLeaderEpoch, ...positions.map((position) => position.leaderEpoch))
  if (newestEpoch > leaderEpoch) return `It has not heard of leader epoch ${newestEpoch}.`
  replica.checkEpoch(currentLeaderEpoch)
  const { logStartOffset, highWatermark, logEndOffset } = bounds
  const start = from.type === 'place' ? from : { offset: logStartOffset, leaderEpoch: -1 }
  // The response reports the log's committed end, which a follower does not know if it has lost contact with its leader.
  const unavailable = partition.follower?.replica.unavailableError(highWatermark) ?? null
  if (unavailable !== null) return unavailable.message
  const leader = partition.leader?.stateMachine ?? null
  const state = { logStartOffset, logEndOffset, epochs: log.epochs, highWatermark, leaderEpoch, leader }
  const tokenCheckResults = after.map((position) => checkTokenPosition(position, state))
  const ready = { replica, tokenCheckResults, divergence: null }
  if (tokenCheckResults.includes('lost') || tokenCheckResults.includes('unwritten')) return ready
  if (tokenCheckResults.includes('behind'))
    return partition.leader === null
      ? 'It waits for its leader.'
      : `It leads, and ${partition.leader.describeIsr()}.`
  const endOffset = bounds[consumerBound(isolation)]
  if (after.some(({ offset }) => offset > Math.max(endOffset, logStartOffset)))
    return `A transaction that is open at offset ${endOffset} holds back the token's record. Wait for its end, or use read_uncommitted.`
  // The high watermark of a new leader may still be below acknowledged records (REP-32).
  if (leader?.isHighWatermarkCurrent === false && (from.type === 'last' || from.type === 'timestamp'))
    return 'It is a new leader, and has yet to learn how much is committed.'
  const check = replica.checkPosition({ fetchOffset: start.offset, lastFetchedEpoch: start.leaderEpoch })
  if (check === null) return ready
  if (check === 'OFFSET_OUT_OF_RANGE')
    throw new VltavaError(check, `Offset ${start.offset} cannot be read: ${describeBounds(bounds)}.`)
  if (typeof check === 'string') return `The read begins at offset ${start.offset}.`
  return {
    ...ready,
    divergence: { offset: Math.min(check.endOffset, start.offset), leaderEpoch: check.epoch },
  }
}

function replicaBehindError({ highWatermark }: Partition, { after }: Request, reason: string): VltavaError {
  const needed = Math.max(0, ...after.map(({ offset }) => offset))
  const gap = needed > highWatermark ? `, ${needed - highWatermark} behind the token's ${needed}` : ''
  return new VltavaError(
    'REPLICA_BEHIND',
    `The replica has committed up to offset ${highWatermark}${gap}. ${reason}`,
  )
}
