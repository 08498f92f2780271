// Handles the `read` API, a *point read*: a single read of one partition, without a consumer. The request's `after` is the client's
// *consistency token*: log positions that it must see, such as those of its own writes. The read waits until they are committed here.
// The response has one verdict for each position, and has records only if all verdicts are `met`. It has none either if a truncation has
// removed the record before the start position; `divergence` then says where the logs last agreed. A read with `limit` 0 has no records.

import { settledWithin } from '../../base/async/waiting.ts'
import { totalBytes } from '../../base/bytes.ts'
import type { Clock } from '../../base/clock.ts'
import type { ChecksumsAndCodecs } from '../../base/cpu.ts'
import { hasTransactionalBatch } from '../../core/log/aborted-transactions.ts'
import { type ConsistencyTokenStatus, checkTokenPosition } from '../../core/replication/log-position.ts'
import type { RequestOf, ResponseOf } from '../../formats/protocol/api.ts'
import type { read } from '../../formats/protocol/fetch.ts'
import { baseOffsetOf, batchSizeOf, nextOffsetOf, recordsCountOf } from '../../formats/record/batch-format.ts'
import type { Connection } from '../../io/net/connection.ts'
import type { PendingResponse } from '../../io/net/pending-response.ts'
import type { MeteredResponse } from '../../io/net/router.ts'
import { offsetAfter } from '../../io/storage/segment/tail-cache.ts'
import { type EpochPosition, VltavaError } from '../../model/errors.ts'
import { type Offset, partitionKey } from '../../model/ids.ts'
import { OUTPUT_BUFFER_MAX_BYTES } from '../../model/limits.ts'
import { ACTIONS } from '../../security/acl/actions.ts'
import {
  checkBeforeAndAfter,
  type Policy,
  policy,
  requireKeys,
  throwIfDenied,
} from '../../security/acl/native-policy.ts'
import { KeyFilter } from '../key-filter/key-scanner.ts'
import { ErasureLookup, unerased } from '../key-filter/unerased-log.ts'
import { toConsumerError } from '../object-storage/reads/remote-reads.ts'
import { DelayedFetch } from '../partition/delayed-requests.ts'
import { estimatedEnd, HIDDEN_SCAN_MAX_BYTES, walkRecords } from '../partition/hidden-offsets.ts'
import type { Partition } from '../partition/partition.ts'
import type { HostingContext } from '../partition/partition-registry.ts'
import {
  consumerBound,
  describeBounds,
  hasOnlyRemoteFrom,
  type ReadableReplica,
  type ReadRequest,
  type Replica,
  requireRemoteReads,
} from '../partition/replica-read.ts'
import { timestampSearchFor } from '../partition/timestamp-search.ts'
import { toConsumerView } from './consumer-view.ts'
import { countRecords } from './fetch-data.ts'
import type { FilteredReads } from './filtered-reads.ts'
import { type ReadPriority, type ResponseMemoryBudget, readWithinBudget } from './response-memory-budget.ts'

type Request = RequestOf<typeof read> & Pick<ReadRequest, 'waitsForStore'>

type PointReadResponse = MeteredResponse<ResponseOf<typeof read>> & {
  readonly payload: readonly Uint8Array[]
}

/** Most point reads want only a few records, so the first read of the log is small. */
const FIRST_READ_BYTES = 32 * 1024

export class PointRead {
  readonly #context: HostingContext
  readonly #budget: ResponseMemoryBudget
  readonly #filteredReads: FilteredReads
  readonly #erasures = new ErasureLookup()
  readonly #connectionReads = new ConnectionReads()

  constructor(context: HostingContext, budget: ResponseMemoryBudget, filteredReads: FilteredReads) {
    this.#context = context
    this.#budget = budget
    this.#filteredReads = filteredReads
  }

  async handle(
    request: Request,
    connection: Connection,
    response: PendingResponse,
  ): Promise<PointReadResponse> {
    const { environment, registry, counters } = this.#context
    const partition = registry.require(partitionKey(request.topicId, request.partition))
    const topicCounters = counters.topic(request.topicId)
    topicCounters.fetchRequests++
    if (request.keys !== undefined) topicCounters.filteredFetchRequests++
    try {
      await whenReplicaReady(partition, request, { clock: environment.clock, connection })
      const priority = pointReadPriority(request)
      const options = { budget: this.#budget, connection, response, priority, maxBytes: request.maxBytes }
      const inTurn = (read: () => Promise<PointReadResponse>): Promise<PointReadResponse> =>
        this.#connectionReads.enqueue(
          connection,
          request.limit === 0 ? read : () => readWithinBudget(options, read),
        )
      let result: PointReadResponse
      try {
        result = await inTurn(() => this.#readNow(partition, request))
      } catch (error) {
        const remoteReads = (partition.leader ?? partition.follower?.replica)?.remoteReads
        if (remoteReads === undefined || error !== remoteReads.wouldWait) throw error
        // The first try has thrown `wouldWait`, because the records must be fetched from the object store. While the second try waits for
        // them, it is outside the connection's queue of reads and holds no response memory, so that local reads can pass it.
        result = await remoteReads.withMemory(Math.max(request.maxBytes, FIRST_READ_BYTES), async () => {
          const page = await this.#readNow(partition, { ...request, waitsForStore: true })
          return inTurn(() => Promise.resolve(page))
        })
      }
      topicCounters.messagesOut += countRecords(result.payload)
      topicCounters.bytesOut += totalBytes(result.payload)
      return result
    } catch (error) {
      topicCounters.failedFetchRequests++
      throw toConsumerError(error)
    }
  }

  /**
   * Reads one page of records. It first checks again that the replica is ready, because its role may have changed while the request was
   * queued.
   */
  async #readNow(partition: Partition, request: Request): Promise<PointReadResponse> {
    const { cpu } = this.#context.environment
    const { replica, tokenCheckResults, divergence } = requireReadyReplica(partition, request)
    const { log, bounds, truncations } = replica
    // The last stable offset for read_committed, and otherwise the high watermark.
    const endOffset = bounds[consumerBound(request.isolation)]
    const committed = { offset: endOffset, leaderEpoch: log.epochs.epochAt(endOffset - 1) }
    const body = {
      verdicts: tokenCheckResults,
      committed,
      firstOffset: endOffset,
      divergence,
      highWatermark: bounds.highWatermark,
    }
    if (divergence !== null || tokenCheckResults.some((status) => status !== 'met'))
      return { body, payload: [] }
    const requireSameLog = (): void => {
      if (!replica.hasEnded && replica.truncations === truncations) return
      throw new VltavaError('NOT_LEADER_OR_FOLLOWER', 'The leader changed during the read.', {
        definite: true,
      })
    }
    // An erasure removes all earlier records of a key. This view of the log hides the erased records that the cleaner has yet to remove.
    const source = unerased(replica, partition, this.#erasures)
    const located = resolveStartOffset(source, request, endOffset)
    const firstOffset = typeof located === 'number' ? located : await located
    try {
      if (request.keys !== undefined && request.limit > 0) {
        requireSameLog()
        const { maxBytes, limit: maxRecords, waitsForStore } = request
        const filter = new KeyFilter(request.keys)
        const range = {
          firstOffset,
          endOffset,
          isolation: consumerBound(request.isolation),
          maxBytes,
          maxRecords,
        }
        const payload = await this.#filteredReads.read({
          ...range,
          partition,
          replica,
          filter,
          waitsForStore,
        })
        return { body: { ...body, firstOffset }, payload, scannedBytes: filter.scannedBytes }
      }
      const page = await readBatches(source, { ...request, firstOffset, endOffset, requireSameLog, cpu })
      requireSameLog()
      return { body: { ...body, firstOffset: page.firstOffset }, payload: page.payload }
    } catch (error) {
      // If the leader changed during the read, report that instead of the error that it caused.
      if (error instanceof VltavaError) requireSameLog()
      throw error
    }
  }
}

/** Reads of the latest records or of the client's own writes get priority, because a user is probably waiting. */
function pointReadPriority({ from, after }: Request): ReadPriority {
  return from.type === 'last' || after.length > 0 ? 'tailing' : 'backlog'
}

/** The offset at which the read begins. `place` is an explicit offset. A search in the log may return a promise. */
function resolveStartOffset(
  replica: Replica,
  { from: start, isolation, limit, waitsForStore }: Request,
  endOffset: Offset,
): Offset | Promise<Offset> {
  const { log } = replica
  if (start.type === 'beginning') return log.logStartOffset
  if (start.type === 'place') return start.offset
  if (start.type === 'last') {
    // A read of no records has reserved no memory for a scan.
    const maxBytes = limit === 0 ? 0 : HIDDEN_SCAN_MAX_BYTES
    const range = { fromOffset: endOffset, untilOffset: 0, count: start.count }
    const walk = { ...range, isolation: consumerBound(isolation), maxBytes, waitsForStore }
    // Not every offset is a record, so this walks backwards and counts records. If the walk stops early, each offset that it has not
    // reached counts as one.
    return walkRecords(replica, walk).then((walked) => estimatedEnd(walk, walked))
  }
  if (waitsForStore !== true && hasOnlyRemoteFrom(log, 0)) throw requireRemoteReads(replica).wouldWait
  // The search goes on behind an open transaction, or the next page would have records from before the time.
  const { highWatermark } = replica.bounds
  const search = { timestampMs: start.timestampMs, endOffset: highWatermark }
  const find = timestampSearchFor(consumerBound(isolation))
  return find(replica, search).then((found) => found?.offset ?? highWatermark)
}

/**
 * Reads across segments until it reaches `limit` records, `maxBytes` or `endOffset`. The bytes of transaction markers and aborted batches
 * count against `HIDDEN_SCAN_MAX_BYTES` instead. The first read has at most 32 KiB, and each further one four times as much.
 */
async function readBatches(
  replica: Replica,
  range: Pick<Request, 'from' | 'limit' | 'maxBytes' | 'isolation' | 'waitsForStore'> & {
    readonly firstOffset: Offset
    readonly endOffset: Offset
    readonly cpu: ChecksumsAndCodecs
    readonly requireSameLog: () => void
  },
): Promise<{ readonly firstOffset: Offset; readonly payload: readonly Uint8Array[] }> {
  const parts: Uint8Array[] = []
  const { endOffset, cpu, waitsForStore } = range
  const isolation = consumerBound(range.isolation)
  let hiddenBytes = 0
  let { firstOffset, firstOffset: offset, limit: recordsLeft, maxBytes: bytesLeft } = range
  for (
    let stepBytes = FIRST_READ_BYTES;
    recordsLeft > 0 && bytesLeft > 0 && offset < endOffset && hiddenBytes < HIDDEN_SCAN_MAX_BYTES;
    stepBytes *= 4
  ) {
    range.requireSameLog()
    const maxBytes = Math.min(stepBytes, bytesLeft)
    const asksForAllBytesLeft = maxBytes === bytesLeft
    // When reading the last N records, read at least one batch so that it is validated. A corrupt length field would otherwise
    // look like a batch that exceeds `maxBytes`, and no later page would expose it.
    const mustValidate = range.from.type === 'last' && asksForAllBytesLeft
    const atLeastOneBatch = parts.length === 0 || mustValidate
    const read = await replica.read({
      offset,
      endOffset,
      isolation,
      maxBytes,
      atLeastOneBatch,
      waitsForStore,
    })
    // The consumer's view has no transaction markers or aborted records. Their offsets go to empty batches, or to the last visible one.
    const chunks = hasTransactionalBatch(read.batches) ? toConsumerView(read, { cpu }) : read.batches
    hiddenBytes += totalBytes(read.batches) - totalBytes(chunks)
    if (parts.length > 0 && totalBytes(chunks) > bytesLeft) break
    if (chunks.length === 0 && asksForAllBytesLeft) break
    // Empty batches before the first record are left out, or they could fill the page.
    if (parts.length === 0 && chunks.length > 0 && countRecords(chunks) === 0) {
      hiddenBytes += totalBytes(chunks)
      offset = offsetAfter(chunks)
      firstOffset = offset
      continue
    }
    // Take whole batches until they have `limit` records. The first batch may begin before `offset`, and those records do not count.
    for (const chunk of chunks) {
      let end = 0
      for (; end < chunk.length && recordsLeft > 0; end += batchSizeOf(chunk, end)) {
        const offsetsBeforeStart = offset - baseOffsetOf(chunk, end)
        recordsLeft -= Math.max(0, recordsCountOf(chunk, end) - offsetsBeforeStart)
        offset = nextOffsetOf(chunk, end)
      }
      if (end > 0) parts.push(chunk.subarray(0, end))
      bytesLeft -= end
    }
  }
  return { firstOffset, payload: parts }
}

/** The fields that `read` and `get-keys` have in common. */
type TokenRequest = Pick<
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

/**
 * Parks a `read` or `get-keys` until the replica can serve it, or `maxWaitMs` is over. Above all, the replica must have committed the
 * positions of the consistency token.
 */
export async function whenReplicaReady(
  partition: Partition,
  request: TokenRequest,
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
export function requireReadyReplica(partition: Partition, request: TokenRequest): ReadyReplica {
  const ready = checkReplicaReady(partition, request)
  if (typeof ready === 'string') throw replicaBehindError(partition, request, ready)
  return ready
}

/**
 * Returns the replica, or a string with the reason why it cannot serve the read yet. Throws if waiting would not help. A `from` of type
 * `place` is an explicit offset with its leader epoch. The checks are, in this order: the leader epoch, a follower's contact with its
 * leader, the positions of the token, and the start position.
 */
function checkReplicaReady(
  partition: Partition,
  { currentLeaderEpoch, after, from, isolation }: TokenRequest,
): ReadyReplica | string {
  // `true` means that a follower may serve the read too.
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
  // null for a valid position, an error code, or where the reader's history diverges. Codes other than OFFSET_OUT_OF_RANGE mean "not yet".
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

function replicaBehindError(
  { highWatermark }: Partition,
  { after }: TokenRequest,
  reason: string,
): VltavaError {
  const needed = Math.max(0, ...after.map(({ offset }) => offset))
  const gap = needed > highWatermark ? `, ${needed - highWatermark} behind the token's ${needed}` : ''
  return new VltavaError(
    'REPLICA_BEHIND',
    `The replica has committed up to offset ${highWatermark}${gap}. ${reason}`,
  )
}

export const readPolicy: Policy<typeof read> = policy(
  ACTIONS.pointRead,
  ({ body, check, permissions, serve }) =>
    checkBeforeAndAfter(serve, () => {
      // A read of no records only waits for a consistency token.
      if (body.keys === undefined && body.limit > 0) throwIfDenied(check(body))
      else requireKeys(permissions.keyAccess('read', body.topicId), body.keys ?? [])
    }),
)
