import type { AuthorizedPartition } from '../../guard/acl/native-policies.ts'
import { VltavaError } from '../../model/errors.ts'
import { partitionKey } from '../../model/ids.ts'
import { budgetBytes } from '../../model/memory-budgets.ts'
import type { PendingResponse } from '../../net/pending-response.ts'
import type { RequestOf } from '../../protocol/api.ts'
import type { fetch } from '../../protocol/fetch.ts'
import { offsetAfter } from '../../storage/partition-log/read-ahead.ts'
import type { ReadBuffers } from '../../storage/segment/read-buffers.ts'
import type { BrokerCounters } from '../common/broker-counters.ts'
import type { BrokerEnvironment } from '../common/broker-environment.ts'
import { toPartitionError } from '../common/partition-error.ts'
import type { ParkedFetches } from '../partition/delayed-requests.ts'
import type { PartitionRegistry } from '../partition/partition-registry.ts'
import type { ReadableReplica } from '../partition/readable-replica.ts'
import { describeBounds, type ReadLimit } from '../partition/replica-read.ts'
import { FetchHandler, type FetchResult } from './fetch-handler.ts'
import type { FetchSessions } from './fetch-sessions.ts'
import type { FetchRequest, FetchStrategy } from './fetch-strategy.ts'
import {
  countRecords,
  dataResult,
  errorResult,
  type PartitionData,
  ZERO_REPLICA_BOUNDS,
} from './partition-data.ts'
import type { FetchConnection, ResponseMemoryBudget } from './response-memory-budget.ts'
import { WaitingFetches } from './waiting-fetches.ts'

type Request = RequestOf<typeof fetch> & Pick<FetchRequest, 'reportsAllPartitions' | 'reportsLogStartMoves'>

export type ConsumerPosition = Request['partitions'][number] &
  AuthorizedPartition & {
    /** Whether an offset beyond the high watermark waits, as in Kafka, instead of failing with OFFSET_NOT_AVAILABLE. */
    readonly awaitsCommit?: boolean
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
  readonly #handler: FetchHandler<Request, ConsumerPosition>
  readonly #readBuffers: ReadBuffers | undefined

  constructor({ environment, registry, counters, budget, readBuffers }: ConsumerFetchOptions) {
    this.#readBuffers = readBuffers
    this.waitingFetches = new WaitingFetches(environment)
    this.#handler = new FetchHandler({
      clock: environment.clock,
      strategy: new ConsumerStrategy(registry, counters),
      budget,
      servesFollowers: false,
      sessionsMaxBytes: budgetBytes('fetch_sessions', environment.process.memoryMaxBytes),
    })
    this.sessions = this.#handler.sessions
  }

  handle(
    request: Request,
    connection: FetchConnection,
    response?: PendingResponse,
  ): FetchResult | Promise<FetchResult> {
    const result = this.waitingFetches.serve(request, connection, (bounded) =>
      this.#handler.handle(bounded, connection, response),
    )
    // Only a socket copies the bytes and reports when it is done; other channels may pass the views on. A fetch that completes
    // synchronously has read no file.
    if (result instanceof Promise && response?.output.sendQueue)
      result.then(
        ({ payload }) => this.#recycleWhenSent(payload, response),
        () => {},
      )
    return result
  }

  #recycleWhenSent(payload: readonly Uint8Array[], response: PendingResponse): void {
    const buffers = this.#readBuffers
    if (buffers !== undefined && payload.some((view) => buffers.isLent(view)))
      response.whenSent(() => buffers.recycle(payload))
  }
}

class ConsumerStrategy implements FetchStrategy<Request, ConsumerPosition> {
  readonly #registry: PartitionRegistry
  readonly #counters: BrokerCounters

  constructor(registry: PartitionRegistry, counters: BrokerCounters) {
    this.#registry = registry
    this.#counters = counters
  }

  createReadPosition(partition: ConsumerPosition): ConsumerPosition {
    return partition
  }

  servingRole({ topicId, partition, fromReplica }: ConsumerPosition): ReadableReplica | null {
    return this.#registry.find(partitionKey(topicId, partition))?.readableReplica(fromReplica) ?? null
  }

  waitListsFor({ topicId, partition }: ConsumerPosition): readonly ParkedFetches[] {
    const hosted = this.#registry.find(partitionKey(topicId, partition))
    return hosted === null ? [] : [hosted.highWatermarkWaiters]
  }

  read(position: ConsumerPosition, limit: ReadLimit): PartitionData | Promise<PartitionData> {
    const { fetchOffset: offset } = position
    let bounds = ZERO_REPLICA_BOUNDS
    const failed = (thrown: unknown): PartitionData =>
      errorResult({ error: toPartitionError(thrown) }, bounds)
    try {
      const error = position.authorize?.() ?? null
      if (error !== null) return errorResult({ error })
      const partition = this.#registry.require(partitionKey(position.topicId, position.partition))
      const replica = partition.readableReplica(position.fromReplica) ?? partition.requireLeader()
      replica.checkEpoch(position.currentLeaderEpoch)
      bounds = replica.bounds
      const check = replica.checkPosition(position)
      if (check === 'OFFSET_NOT_AVAILABLE' && position.awaitsCommit === true)
        return dataResult({ batches: [], bounds })
      if (typeof check === 'string')
        throw new VltavaError(check, `Offset ${offset} cannot be read: ${describeBounds(bounds)}.`)
      if (check !== null)
        return errorResult({ diverging: { epoch: check.epoch, endOffset: check.endOffset } }, bounds)
      const { maxBytes, atLeastOneBatch } = limit
      const result = replica.read({ offset, isolation: 'highWatermark', maxBytes, atLeastOneBatch })
      return result instanceof Promise ? result.then(dataResult, failed) : dataResult(result)
    } catch (thrown) {
      return failed(thrown)
    }
  }

  hasRecordsToRead(position: ConsumerPosition): boolean {
    return position.fetchOffset < (this.servingRole(position)?.highWatermark ?? 0)
  }

  hasMoreAfter({ batches, bounds }: PartitionData): boolean {
    return offsetAfter(batches) < bounds.highWatermark
  }

  onResponse(
    { topicId, partition }: ConsumerPosition,
    { error, batches, batchesBytes }: PartitionData,
  ): void {
    // Requests for partitions that are not hosted here must not create counters.
    if (this.#registry.find(partitionKey(topicId, partition)) === null) return
    const counters = this.#counters.topic(topicId)
    counters.fetchRequests++
    counters.messagesOut += countRecords(batches)
    counters.bytesOut += batchesBytes
    if (error !== null) counters.failedFetchRequests++
  }
}
