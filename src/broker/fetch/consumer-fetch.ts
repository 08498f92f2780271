// The consumer's side of a fetch. `handle` passes a request through `WaitingFetchBudget.serve`, at the end of this file, to
// `FetchHandler.handle`. That runs the steps that all fetches share, and calls `read` here for each partition, which applies the consumer's
// permissions, isolation level and key filter.
//
// Hidden offsets are those of transaction markers and aborted batches. Native clients get the consumer view of a log, in which empty
// batches take their place.
import { totalBytes } from '../../base/bytes.ts'
import { RateLimitedLog } from '../../base/log.ts'
import { hasTransactionalBatch } from '../../core/log/aborted-transactions.ts'
import type { RequestOf, ResponseOf } from '../../formats/protocol/api.ts'
import type { fetch } from '../../formats/protocol/fetch.ts'
import { leaderEpochOf, nextOffsetOf } from '../../formats/record/batch-format.ts'
import type { PendingResponse } from '../../io/net/pending-response.ts'
import { lastBatchOf, offsetAfter } from '../../io/storage/segment/tail-cache.ts'
import { VltavaError } from '../../model/errors.ts'
import type { Offset } from '../../model/ids.ts'
import { budgetBytes, MEMORY_BYTES_PER_ITEM, type MemoryUse } from '../../model/memory-budgets.ts'
import { ACTIONS } from '../../security/acl/actions.ts'
import { checkBeforeAndAfter, type Policy, policy, requireKeys } from '../../security/acl/native-policy.ts'
import { type Permissions, UNRESTRICTED } from '../../security/acl/permissions.ts'
import type { BrokerEnvironment } from '../common/broker-environment.ts'
import { toPartitionError } from '../common/partition-error.ts'
import { KeyFilter } from '../key-filter/key-scanner.ts'
import { ErasureLookup, unerased } from '../key-filter/unerased-log.ts'
import { isStoreUnavailable, toConsumerWireError } from '../object-storage/reads/remote-reads.ts'
import type { ParkedFetches } from '../partition/delayed-requests.ts'
import { mayHideOffsetsFrom, ScanQueue } from '../partition/hidden-offsets.ts'
import type { Partition } from '../partition/partition.ts'
import type { HostingContext } from '../partition/partition-registry.ts'
import {
  blockingTransaction,
  consumerBound,
  describeBounds,
  type ReadableReplica,
  type ReadLimit,
  type ReadResult,
  type ReplicaBounds,
} from '../partition/replica-read.ts'
import {
  endOfHiddenOffsetsAfter,
  readSkippingEmptyBatches,
  resultOfEmptyBatches,
  toConsumerView,
} from './consumer-view.ts'
import {
  countRecords,
  dataResult,
  errorResult,
  type FetchRequest,
  type FetchResult,
  type PartitionData,
  type PartitionResponse,
  toPartitionResponse,
  ZERO_REPLICA_BOUNDS,
} from './fetch-data.ts'
import { FetchHandler, type FetchStrategy } from './fetch-handler.ts'
import type { FetchPartitions, FetchSessions } from './fetch-sessions.ts'
import { FilteredReads } from './filtered-reads.ts'
import type { FetchConnection, ResponseMemoryBudget } from './response-memory-budget.ts'

type Request = RequestOf<typeof fetch> & Pick<FetchRequest, 'reportsAllPartitions' | 'reportsLogStartMoves'>

export type ConsumerPosition = Request['partitions'][number] & {
  /**
   * Set by `ConsumerFetch.handle` if ACLs restrict the caller. The fetch session keeps the permissions, and each read checks them (SEC-28).
   */
  readonly permissions?: Permissions
  /** Whether an offset beyond the high watermark waits, as in Kafka, instead of failing with OFFSET_NOT_AVAILABLE. */
  readonly awaitsCommit?: boolean
  /** Whether the client drops markers and aborted batches itself and accepts offset gaps, as Kafka's do. */
  readonly isUnfiltered?: boolean
  /** Set by `ConsumerFetch.handle` if the request names keys. */
  readonly keyFilter?: KeyFilter
}

/** Serves committed records to consumers: from the leader, or from a follower if the consumer asks for that. */
export class ConsumerFetch implements FetchStrategy<Request, ConsumerPosition> {
  readonly fetcher = 'consumer'
  readonly sessions: FetchSessions<ConsumerPosition>
  readonly waitingFetchBudget: WaitingFetchBudget
  readonly filteredReads: FilteredReads
  readonly #context: HostingContext
  /** Runs the scans for hidden offsets one at a time, because no budget covers their memory. */
  readonly #scans = new ScanQueue()
  readonly #erasures = new ErasureLookup()

  constructor(context: HostingContext, budget: ResponseMemoryBudget) {
    const { environment } = context
    const handler = new FetchHandler(
      context,
      budget,
      this,
      budgetBytes('fetch_sessions', environment.process.memoryMaxBytes),
    )
    this.#context = context
    this.sessions = handler.sessions
    this.waitingFetchBudget = new WaitingFetchBudget(environment, handler)
    this.filteredReads = new FilteredReads(context)
  }

  handle(
    request: Request,
    permissions: Permissions,
    connection: FetchConnection,
    response?: PendingResponse,
  ): FetchResult | Promise<FetchResult> {
    if (request.keys !== undefined)
      return this.#handleFiltered(request, new KeyFilter(request.keys), connection, response)
    const guarded =
      permissions === UNRESTRICTED
        ? request
        : { ...request, partitions: request.partitions.map((entry) => ({ ...entry, permissions })) }
    return this.waitingFetchBudget.serve(guarded, connection, response)
  }

  /** Serves a fetch that names keys. Such a request has no session, so the API's policy authorizes it as a whole. */
  async #handleFiltered(
    request: Request,
    keyFilter: KeyFilter,
    connection: FetchConnection,
    response?: PendingResponse,
  ): Promise<FetchResult> {
    if (request.session !== null)
      throw new VltavaError('INVALID_REQUEST', 'A fetch with keys cannot use a fetch session.')
    const partitions = request.partitions.map((entry) => ({ ...entry, keyFilter }))
    const result = await this.waitingFetchBudget.serve({ ...request, partitions }, connection, response)
    return { ...result, scannedBytes: keyFilter.scannedBytes }
  }

  /** Registers each partition of the request with the handler, along with the lists in which the fetch waits for its records. */
  addPartitions(request: Request, partitions: FetchPartitions<ConsumerPosition>): void {
    for (const position of request.partitions) {
      const role = partitions.isSession ? this.#servingReplica(position) : null
      partitions.add(position, position, role, this.#waitListsFor(position))
    }
  }

  #waitListsFor(position: ConsumerPosition): readonly ParkedFetches[] {
    const hosted = this.#find(position)
    if (hosted === null) return []
    const filter = position.keyFilter
    if (filter === undefined || this.#servingReplica(position) === null) return [hosted.highWatermarkWaiters]
    return this.filteredReads.waitListsFor({ partition: hosted, filter, position })
  }

  /** A cheap check that `read` would return no records and no error. It is false if in doubt. */
  isCaughtUp(position: ConsumerPosition): boolean {
    const { fetchOffset, currentLeaderEpoch, permissions } = position
    const leader = this.#find(position)?.readableReplica(false) ?? null
    return (
      leader !== null &&
      fetchOffset === leader.highWatermark &&
      currentLeaderEpoch === leader.leaderEpoch &&
      leader.checkPosition(position) === null &&
      (permissions === undefined || ACTIONS.fetch.check(permissions, position) === null)
    )
  }

  /**
   * Reads one partition. `checkPosition` returns null for a readable offset, the name of an error, or else the epoch at which the
   * consumer's position diverges from this log.
   */
  read(position: ConsumerPosition, limit: ReadLimit): PartitionData | Promise<PartitionData> {
    const { registry } = this.#context
    const { fetchOffset: offset } = position
    let bounds = ZERO_REPLICA_BOUNDS
    let replica: ReadableReplica | undefined
    try {
      const error = position.permissions ? ACTIONS.fetch.check(position.permissions, position) : null
      if (error !== null) return errorResult({ error })
      const partition = registry.require(registry.keyOf(position.topicId, position.partition))
      replica = partition.readableReplica(position.fromReplica) ?? partition.requireLeader()
      replica.checkEpoch(position.currentLeaderEpoch)
      bounds = replica.bounds
      const check = replica.checkPosition(position)
      if (position.keyFilter !== undefined) {
        const filtered = { partition, replica, filter: position.keyFilter, position }
        // A position below the log start may skip ahead if the deleted offsets are known to have had none of the keys. Any other unreadable
        // position gets the same result as without a filter, below.
        if (check === null || this.filteredReads.maySkipToLogStart(filtered)) {
          const data = this.filteredReads.fetch(filtered, limit)
          return data instanceof Promise
            ? data.catch((thrown: unknown) => failedRead(thrown, replica, bounds))
            : data
        }
      }
      if (check === 'OFFSET_NOT_AVAILABLE' && position.awaitsCommit === true)
        return dataResult({ batches: [], bounds })
      if (typeof check === 'string')
        throw new VltavaError(check, `Offset ${offset} cannot be read: ${describeBounds(bounds)}.`)
      if (check !== null)
        return errorResult({ diverging: { epoch: check.epoch, endOffset: check.endOffset } }, bounds)
      const { maxBytes, atLeastOneBatch } = limit
      const isolation = consumerBound(position.isolation)
      const request = { offset, isolation, maxBytes, atLeastOneBatch }
      // In a topic with a key index, a key can be erased. `source` drops its records until the cleaner has removed them from the log.
      const source = unerased(replica, partition, this.#erasures)
      const read =
        position.isUnfiltered === true ? readSkippingEmptyBatches(source, request) : source.read(request)
      if (!(read instanceof Promise)) return this.#toData(replica, position, read)
      return read.then(
        (result) => this.#toData(replica!, position, result),
        (thrown: unknown) => failedRead(thrown, replica, bounds),
      )
    } catch (thrown) {
      return failedRead(thrown, replica, bounds)
    }
  }

  /**
   * Turns a read into the partition's result. An unfiltered client gets the stored batches, except after a read of nothing but empty
   * batches, for which Kafka's clients need a special response. Any other client gets the consumer view, if the read may have hidden
   * offsets. For a client from before transactions, which sends no `isolation`, the view also covers the hidden offsets that directly
   * follow the read (`looksAhead`).
   */
  #toData(
    replica: ReadableReplica,
    position: ConsumerPosition,
    read: ReadResult,
  ): PartitionData | Promise<PartitionData> {
    const { batches, bounds, aborted, isRemote } = read
    const emptyResult =
      position.isUnfiltered === true
        ? resultOfEmptyBatches(read, consumerBound(position.isolation), this.#context.environment.cpu)
        : null
    if (emptyResult !== null) return emptyResult
    const mayHaveTransactions = isRemote === true || replica.log.transactions.isUsed
    if (position.isUnfiltered === true || batches.length === 0 || !mayHaveTransactions)
      return aborted === undefined ? dataResult(read) : { ...dataResult(read), aborted }
    if (!mayHideOffsetsFrom(replica, position.fetchOffset) && !hasTransactionalBatch(batches))
      return dataResult(read)
    const { lastStableOffset } = bounds
    const looksAhead =
      position.isolation === undefined &&
      offsetAfter(batches) < lastStableOffset &&
      mayHideOffsetsFrom(replica, lastStableOffset - 1)
    if (!looksAhead) return this.#toView(read)
    return this.#scans
      .run(() => endOfHiddenOffsetsAfter(replica, read))
      .then(
        (hiddenUntil) => this.#toView(read, hiddenUntil),
        (thrown: unknown) => failedRead(thrown, replica, bounds),
      )
  }

  #toView(read: ReadResult, hiddenUntil?: Offset): PartitionData {
    const { cpu } = this.#context.environment
    const batches = toConsumerView(read, {
      cpu,
      readBuffers: this.#context.directory.readBuffers,
      hiddenUntil,
    })
    return { ...dataResult({ ...read, batches }), storedBytes: totalBytes(read.batches) }
  }

  /** Whether the read that returned this data has left records that the consumer may read. */
  hasMore(position: ConsumerPosition, { batches, batchesBytes, bounds }: PartitionData): boolean {
    const { fetchOffset, isolation } = position
    if (batchesBytes > 0) return offsetAfter(batches) < bounds[consumerBound(isolation)]
    const replica = this.#servingReplica(position)
    if (replica === null || fetchOffset >= replica.highWatermark) return false
    return fetchOffset < replica.bounds[consumerBound(isolation)]
  }

  /**
   * If an open transaction holds back a native read_committed consumer, the response gives the last stable offset as the high watermark. It
   * adds the real one as `unstableEndOffset`, and describes that transaction.
   */
  toResponse(
    position: ConsumerPosition,
    data: PartitionData,
  ): PartitionResponse & ResponseOf<typeof fetch>['partitions'][number] {
    this.#count(position, data)
    const { bounds, error } = data
    const response = toPartitionResponse(
      error === null ? data : { ...data, error: toConsumerWireError(error) },
    )
    const endOffset = bounds[consumerBound(position.isolation)]
    if (endOffset >= bounds.highWatermark || position.isUnfiltered === true) return response
    const log = this.#servingReplica(position)?.log
    const openTransaction = log && blockingTransaction(log, bounds, this.#context.environment.clock.wallMs())
    return { ...response, highWatermark: endOffset, unstableEndOffset: bounds.highWatermark, openTransaction }
  }

  #count(position: ConsumerPosition, { error, batches, batchesBytes }: PartitionData): void {
    // Requests for partitions that are not hosted here must not create counters.
    if (this.#find(position) === null) return
    const counters = this.#context.counters.topic(position.topicId)
    counters.fetchRequests++
    if (position.keyFilter !== undefined) counters.filteredFetchRequests++
    counters.messagesOut += countRecords(batches)
    counters.bytesOut += batchesBytes
    if (error !== null) counters.failedFetchRequests++
  }

  /**
   * The position from which the broker may push the next response without a new request. null if readable records are left: the consumer
   * must then send its next fetch offset.
   */
  positionAfter(position: ConsumerPosition, data: PartitionData): ConsumerPosition | null {
    if (this.hasMore(position, data)) return null
    const last = lastBatchOf(data.batches)
    return { ...position, fetchOffset: nextOffsetOf(last, 0), lastFetchedEpoch: leaderEpochOf(last, 0) }
  }

  #find({ topicId, partition }: ConsumerPosition): Partition | null {
    const { registry } = this.#context
    return registry.find(registry.keyOf(topicId, partition))
  }

  #servingReplica(position: ConsumerPosition): ReadableReplica | null {
    return this.#find(position)?.readableReplica(position.fromReplica) ?? null
  }
}

/**
 * Converts a read's exception to the partition's result. `wouldWait` means that the records are being loaded from the object store, and
 * gives an empty result. An outage of that store does not complete the fetch early, because Kafka's clients would retry without a pause
 * (OBJ-15).
 */
function failedRead(
  thrown: unknown,
  replica: ReadableReplica | undefined,
  bounds: ReplicaBounds,
): PartitionData {
  if (thrown === replica?.remoteReads?.wouldWait) return dataResult({ batches: [], bounds })
  const result = errorResult({ error: toPartitionError(thrown) }, bounds)
  return isStoreUnavailable(thrown) ? { ...result, mustCompleteNow: false } : result
}

export const fetchPolicy: Policy<typeof fetch> = policy(
  ACTIONS.fetch,
  ({ body: { keys, partitions }, permissions, serve }) => {
    // A partition stays in its fetch session across requests, so the handler authorizes it before each log read (SEC-28).
    if (keys === undefined) return serve()
    const topicIds = new Set(partitions.map(({ topicId }) => topicId))
    return checkBeforeAndAfter(serve, () => {
      for (const topicId of topicIds) requireKeys(permissions.keyAccess('read', topicId), keys)
    })
  },
)

/** Each connection may always park one fetch with up to this many partitions, which needs less memory than the connection. */
const SMALL_FETCH_PARTITIONS_MAX = 16
/** The longest delay of a Kafka client's next request, after a fetch that could not wait. It is Kafka's default of fetch.max.wait.ms. */
const POLL_DELAY_MAX_MS = 500
const MEMORY_EXHAUSTED_REASON =
  'Fetches return without waiting for records, so readers poll and get them later. Add brokers, or give them more memory.'

/**
 * The memory budget for consumer fetches that have no fetch session, and are parked, which means that they wait for records. Each holds a
 * few objects per partition, so their memory grows with consumers times partitions.
 */
class WaitingFetchBudget {
  readonly #handler: FetchHandler<Request, ConsumerPosition>
  readonly #limitBytes: number
  readonly #warningLog: RateLimitedLog
  readonly #waitingCountByConnection = new WeakMap<FetchConnection, number>()
  #usedBytes = 0

  constructor(environment: BrokerEnvironment, handler: FetchHandler<Request, ConsumerPosition>) {
    this.#handler = handler
    this.#limitBytes = budgetBytes('waiting_fetches', environment.process.memoryMaxBytes)
    this.#warningLog = new RateLimitedLog(environment)
  }

  get memory(): MemoryUse {
    return { usedBytes: this.#usedBytes, limitBytes: this.#limitBytes }
  }

  /** Passes a fetch to the handler, and charges it while it is parked. Over the budget, it returns at once with the available records. */
  serve(
    request: Request,
    connection: FetchConnection,
    pending: PendingResponse | undefined,
  ): FetchResult | Promise<FetchResult> {
    // Fetches in an existing session are exempt. A request for a new session is charged, because it is served without one if the
    // session cache is full.
    if ((request.session?.epoch ?? 0) > 0) return this.#handler.handle(request, connection, pending)
    const partitions = request.partitions.length
    const keysBytes = request.keys === undefined ? 0 : memoryOfKeys(request.keys, partitions)
    const contentBytes = partitions * MEMORY_BYTES_PER_ITEM.waitingPartition + keysBytes
    const isExempt =
      contentBytes <= SMALL_FETCH_PARTITIONS_MAX * MEMORY_BYTES_PER_ITEM.waitingPartition &&
      !this.#waitingCountByConnection.get(connection)
    const mayWait = isExempt || this.#usedBytes < this.#limitBytes
    if (!mayWait)
      this.#warningLog.warn('memory-budget-exhausted', {
        budget: 'waiting_fetches',
        reason: MEMORY_EXHAUSTED_REASON,
      })
    const response = this.#handler.handle(
      mayWait ? request : { ...request, minBytes: 0 },
      connection,
      pending,
    )
    if (!(response instanceof Promise)) {
      // Kafka's clients would fetch again at once. So delay their next request: delaying this response would use the very memory that is
      // lacking.
      if (
        !mayWait &&
        request.minBytes > 0 &&
        response.payload.length === 0 &&
        response.body.sessionId === null
      )
        connection.delayNextRequest?.(Math.min(request.maxWaitMs, POLL_DELAY_MAX_MS))
      return response
    }
    const count = (change: 1 | -1): void => {
      this.#usedBytes += change * (MEMORY_BYTES_PER_ITEM.waitingFetch + contentBytes)
      this.#waitingCountByConnection.set(
        connection,
        (this.#waitingCountByConnection.get(connection) ?? 0) + change,
      )
    }
    const release = (): void => count(-1)
    count(1)
    response.then(release, release)
    return response
  }
}

/** A filter holds each key as bytes and as a string. */
function memoryOfKeys(keys: readonly Uint8Array[], partitions: number): number {
  return keys.reduce((sum, { length }) => sum + 2 * length + partitions * MEMORY_BYTES_PER_ITEM.waitingKey, 0)
}
