// The consumer's side of a fetch. `FetchHandler` runs the steps that all fetches share; the strategy here reads one partition for a
// consumer, with its permissions, isolation level and key filter.
//
// Hidden offsets are those of transaction markers and aborted batches. Native clients get the consumer view of a log, in which empty
// batches take their place.

import type { TaskScope } from '../../base/async/task-scope.ts'
import { totalBytes } from '../../base/bytes.ts'
import { hasTransactionalBatch } from '../../core/log/aborted-transactions.ts'
import type { RequestOf, ResponseOf } from '../../formats/protocol/api.ts'
import type { fetch } from '../../formats/protocol/fetch.ts'
import { leaderEpochOf, nextOffsetOf } from '../../formats/record/batch-format.ts'
import type { PendingResponse } from '../../io/net/pending-response.ts'
import type { ReadBuffers } from '../../io/storage/segment/read-buffers.ts'
import { lastBatchOf, offsetAfter } from '../../io/storage/segment/tail-cache.ts'
import { VltavaError } from '../../model/errors.ts'
import type { Offset } from '../../model/ids.ts'
import { budgetBytes } from '../../model/memory-budgets.ts'
import { ACTIONS } from '../../security/acl/actions.ts'
import { checkBeforeAndAfter, type Policy, policy, requireKeys } from '../../security/acl/native-policy.ts'
import { type Permissions, UNRESTRICTED } from '../../security/acl/permissions.ts'
import type { BrokerCounters } from '../common/broker-counters.ts'
import type { BrokerEnvironment } from '../common/broker-environment.ts'
import { toPartitionError } from '../common/partition-error.ts'
import { ErasureLookup } from '../key-filter/erasure-lookup.ts'
import { KeyFilter } from '../key-filter/key-filter.ts'
import { unerased } from '../key-filter/unerased-log.ts'
import { isStoreUnavailable, toConsumerWireError } from '../object-storage/reads/read-errors.ts'
import type { ParkedFetches } from '../partition/delayed-requests.ts'
import {
  HIDDEN_SCAN_MAX_BYTES,
  mayHideOffsetsFrom,
  ScanQueue,
  scanHiddenOffsets,
} from '../partition/hidden-offsets.ts'
import type { Partition } from '../partition/partition.ts'
import type { PartitionRegistry } from '../partition/partition-registry.ts'
import {
  blockingTransaction,
  consumerBound,
  describeBounds,
  type ReadableReplica,
  type ReadLimit,
  type ReadResult,
  type ReplicaBounds,
} from '../partition/replica-read.ts'
import { toConsumerView } from './consumer-view.ts'
import { FetchHandler, type FetchResult } from './fetch-handler.ts'
import type { FetchSessions } from './fetch-sessions.ts'
import type { FetchRequest, FetchStrategy } from './fetch-strategy.ts'
import { FilteredReads } from './filtered-reads.ts'
import {
  countRecords,
  dataResult,
  errorResult,
  type PartitionData,
  type PartitionResponse,
  toPartitionResponse,
  ZERO_REPLICA_BOUNDS,
} from './partition-data.ts'
import { recycleWhenSent } from './recycle-when-sent.ts'
import type { FetchConnection, ResponseMemoryBudget } from './response-memory-budget.ts'
import { readSkippingEmptyBatches, resultOfEmptyBatches } from './skip-empty-batches.ts'
import { WaitingFetches } from './waiting-fetches.ts'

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

export interface ConsumerFetchOptions {
  readonly environment: BrokerEnvironment
  readonly registry: PartitionRegistry
  readonly counters: BrokerCounters
  readonly budget: ResponseMemoryBudget
  /** Gets back the buffers of file reads once their response is sent. */
  readonly readBuffers?: ReadBuffers
}

/** Serves committed records to consumers: from the leader, or from a follower if the consumer asks for that. */
export class ConsumerFetch {
  readonly sessions: FetchSessions<ConsumerPosition>
  readonly waitingFetches: WaitingFetches
  readonly filteredReads: FilteredReads
  readonly #handler: FetchHandler<Request, ConsumerPosition>

  constructor(options: ConsumerFetchOptions & { readonly tasks: TaskScope }) {
    const { environment, budget } = options
    this.waitingFetches = new WaitingFetches(environment)
    this.filteredReads = new FilteredReads(options)
    this.#handler = new FetchHandler({
      clock: environment.clock,
      strategy: new ConsumerStrategy(options, this.filteredReads),
      budget,
      servesFollowers: false,
      onPush: () => options.counters.pushes.consumer++,
      sessionsMaxBytes: budgetBytes('fetch_sessions', environment.process.memoryMaxBytes),
    })
    this.sessions = this.#handler.sessions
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
    return this.waitingFetches.serve(guarded, connection, (bounded) =>
      this.#handler.handle(bounded, connection, response),
    )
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
    const result = await this.waitingFetches.serve({ ...request, partitions }, connection, (bounded) =>
      this.#handler.handle(bounded, connection, response),
    )
    return { ...result, scannedBytes: keyFilter.scannedBytes }
  }
}

class ConsumerStrategy implements FetchStrategy<Request, ConsumerPosition> {
  readonly #registry: PartitionRegistry
  readonly #counters: BrokerCounters
  readonly #environment: BrokerEnvironment
  readonly #scans = new ScanQueue()
  readonly #erasures = new ErasureLookup()
  readonly #readBuffers: ReadBuffers | undefined
  readonly #filteredReads: FilteredReads

  constructor(
    { environment, registry, counters, readBuffers }: ConsumerFetchOptions,
    filteredReads: FilteredReads,
  ) {
    this.#filteredReads = filteredReads
    this.#environment = environment
    this.#readBuffers = readBuffers
    this.#registry = registry
    this.#counters = counters
  }

  createReadPosition(partition: ConsumerPosition): ConsumerPosition {
    return partition
  }

  #find({ topicId, partition }: ConsumerPosition): Partition | null {
    return this.#registry.find(this.#registry.keyOf(topicId, partition))
  }

  servingRole(position: ConsumerPosition): ReadableReplica | null {
    return this.#find(position)?.readableReplica(position.fromReplica) ?? null
  }

  waitListsFor(position: ConsumerPosition): readonly ParkedFetches[] {
    const hosted = this.#find(position)
    if (hosted === null) return []
    const filter = position.keyFilter
    if (filter === undefined || this.servingRole(position) === null) return [hosted.highWatermarkWaiters]
    return this.#filteredReads.waitListsFor({ partition: hosted, filter, position })
  }

  /**
   * Reads one partition. `checkPosition` returns null for a readable offset, the name of an error, or else the epoch at which the
   * consumer's position diverges from this log.
   */
  read(position: ConsumerPosition, limit: ReadLimit): PartitionData | Promise<PartitionData> {
    const { fetchOffset: offset } = position
    let bounds = ZERO_REPLICA_BOUNDS
    let replica: ReadableReplica | undefined
    try {
      const error = position.permissions ? ACTIONS.fetch.check(position.permissions, position) : null
      if (error !== null) return errorResult({ error })
      const partition = this.#registry.require(this.#registry.keyOf(position.topicId, position.partition))
      replica = partition.readableReplica(position.fromReplica) ?? partition.requireLeader()
      replica.checkEpoch(position.currentLeaderEpoch)
      bounds = replica.bounds
      const check = replica.checkPosition(position)
      if (position.keyFilter !== undefined) {
        const filtered = { partition, replica, filter: position.keyFilter, position }
        if (check === null || this.#filteredReads.maySkipToLogStart(filtered)) {
          const data = this.#filteredReads.fetch(filtered, limit)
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
      const source = unerased({ replica, partition, cpu: this.#environment.cpu, lookup: this.#erasures })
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
        ? resultOfEmptyBatches(read, consumerBound(position.isolation), this.#environment.cpu)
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
    const { cpu } = this.#environment
    const batches = toConsumerView(read, { cpu, readBuffers: this.#readBuffers, hiddenUntil })
    return { ...dataResult({ ...read, batches }), storedBytes: totalBytes(read.batches) }
  }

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

  hasRecordsToRead(position: ConsumerPosition): boolean {
    const { fetchOffset, isolation } = position
    const replica = this.servingRole(position)
    if (replica === null || fetchOffset >= replica.highWatermark) return false
    return fetchOffset < replica.bounds[consumerBound(isolation)]
  }

  hasMoreAfter({ batches, bounds }: PartitionData, { isolation }: ConsumerPosition): boolean {
    return offsetAfter(batches) < bounds[consumerBound(isolation)]
  }

  /** The position that follows the batches of `data`; null if more records are readable already. */
  positionAfter(data: PartitionData, position: ConsumerPosition): ConsumerPosition | null {
    if (this.hasMoreAfter(data, position)) return null
    const last = lastBatchOf(data.batches)
    return { ...position, fetchOffset: nextOffsetOf(last, 0), lastFetchedEpoch: leaderEpochOf(last, 0) }
  }

  /**
   * If an open transaction holds back a native read_committed consumer, the response gives the last stable offset as the high watermark. It
   * adds the real one as `unstableEndOffset`, and describes that transaction.
   */
  toResponse(
    data: PartitionData,
    position: ConsumerPosition,
  ): PartitionResponse & ResponseOf<typeof fetch>['partitions'][number] {
    const { bounds, error } = data
    const response = toPartitionResponse(
      error === null ? data : { ...data, error: toConsumerWireError(error) },
    )
    const endOffset = bounds[consumerBound(position.isolation)]
    if (endOffset >= bounds.highWatermark || position.isUnfiltered === true) return response
    const log = this.servingRole(position)?.log
    const openTransaction = log && blockingTransaction(log, bounds, this.#environment.clock.wallMs())
    return { ...response, highWatermark: endOffset, unstableEndOffset: bounds.highWatermark, openTransaction }
  }

  onPayload(payload: readonly Uint8Array[], response: PendingResponse): void {
    recycleWhenSent(this.#readBuffers, payload, response)
  }

  onResponse(position: ConsumerPosition, { error, batches, batchesBytes }: PartitionData): void {
    // Requests for partitions that are not hosted here must not create counters.
    if (this.#find(position) === null) return
    const counters = this.#counters.topic(position.topicId)
    counters.fetchRequests++
    if (position.keyFilter !== undefined) counters.filteredFetchRequests++
    counters.messagesOut += countRecords(batches)
    counters.bytesOut += batchesBytes
    if (error !== null) counters.failedFetchRequests++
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

/**
 * Finds the end of the hidden offsets that directly follow a read; undefined if it is unknown or in another leader epoch.
 *
 * A client that sends no `isolation` is from before transactions, and never delivers an empty batch. Its loops notice the end of the log
 * only if the last batch with records covers the hidden offsets after it, even those that did not fit into the read.
 */
async function endOfHiddenOffsetsAfter(
  replica: ReadableReplica,
  { batches, bounds }: ReadResult,
): Promise<Offset | undefined> {
  const fromOffset = offsetAfter(batches)
  try {
    const { runEndOffset } = await scanHiddenOffsets(replica, {
      isolation: 'lastStableOffset',
      fromOffset,
      endOffset: bounds.lastStableOffset,
      maxBytes: HIDDEN_SCAN_MAX_BYTES,
      maxBytesWithRecord: 0,
    })
    const { epochs } = replica.log
    return epochs.epochAt(runEndOffset - 1) === epochs.epochAt(fromOffset - 1) ? runEndOffset : undefined
  } catch (thrown) {
    // The batches already read are valid. The next fetch reports the error.
    if (thrown instanceof VltavaError && thrown !== replica.remoteReads?.wouldWait) return undefined
    throw thrown
  }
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
