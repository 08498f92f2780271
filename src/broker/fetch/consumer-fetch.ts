import type { GuardedPosition } from '../../guard/rules/native-table.ts'
import { VltavaError } from '../../model/errors.ts'
import { type Offset, partitionKey } from '../../model/ids.ts'
import { budgetBytes } from '../../model/memory-budgets.ts'
import type { PendingResponse } from '../../net/pending-response.ts'
import type { RequestOf } from '../../protocol/api.ts'
import type { fetch } from '../../protocol/fetch.ts'
import { batchSizeOf, nextOffsetOf } from '../../record/batch-format.ts'
import type { BrokerCounters } from '../common/broker-counters.ts'
import type { BrokerEnvironment } from '../common/broker-environment.ts'
import { partitionErrorOf } from '../common/partition-error.ts'
import type { ParkedFetches } from '../partition/delayed-requests.ts'
import type { PartitionRegistry } from '../partition/partition-registry.ts'
import type { ReadableReplica } from '../partition/readable-replica.ts'
import {
  type FetchAnswer,
  NO_BOUNDS,
  type PartitionData,
  type PartitionReads,
  type PartitionResponse,
  type ReadLimit,
  recordsIn,
  recordsOf,
  refusalOf,
} from './answer-fetch.ts'
import { FetchSessions } from './fetch-sessions.ts'
import type { FetchReader, ResponseBudget } from './response-budget.ts'
import { WaitingFetches } from './waiting-fetches.ts'

type Request = RequestOf<typeof fetch>

export type ConsumerPosition = Request['partitions'][number] &
  GuardedPosition & {
    /** Whether a reader beyond the high watermark waits for it, as in Kafka, instead of getting OFFSET_NOT_AVAILABLE. */
    readonly awaitsCommit?: boolean
  }

export interface ConsumerFetchOptions {
  readonly environment: BrokerEnvironment
  readonly registry: PartitionRegistry
  readonly counters: BrokerCounters
  readonly budget: ResponseBudget
}

/** Serves consumers: committed records only, from the leader, or from a follower where the consumer says so. */
export class ConsumerFetch implements PartitionReads<Request, ConsumerPosition, FetchReader> {
  readonly sessions: FetchSessions<Request, ConsumerPosition, FetchReader>
  readonly waitingFetches: WaitingFetches
  readonly #registry: PartitionRegistry
  readonly #counters: BrokerCounters

  constructor({ environment, registry, counters, budget }: ConsumerFetchOptions) {
    this.#registry = registry
    this.#counters = counters
    this.waitingFetches = new WaitingFetches(environment)
    this.sessions = new FetchSessions({
      clock: environment.clock,
      reads: this,
      budget,
      servesFollowers: false,
      maxBytes: budgetBytes('fetch_sessions', environment.process.memoryMaxBytes),
    })
  }

  handle(
    request: Request,
    connection: FetchReader,
    response?: PendingResponse,
  ): FetchAnswer | Promise<FetchAnswer> {
    return this.waitingFetches.serve(request, connection, (bounded) =>
      this.sessions.answer(bounded, connection, response),
    )
  }

  takePosition(partition: ConsumerPosition): ConsumerPosition {
    return partition
  }

  /** null where this broker does not serve the partition. */
  roleOf({ topicId, partition, fromReplica }: ConsumerPosition): ReadableReplica | null {
    return this.#registry.find(partitionKey(topicId, partition))?.readsOf(fromReplica) ?? null
  }

  parkOn({ topicId, partition }: ConsumerPosition): readonly ParkedFetches[] {
    const hosted = this.#registry.find(partitionKey(topicId, partition))
    return hosted === null ? [] : [hosted.committedFetches]
  }

  hasRecords(position: ConsumerPosition): boolean {
    return position.fetchOffset < (this.roleOf(position)?.highWatermark ?? 0)
  }

  endsEarly(batches: readonly Uint8Array[], { highWatermark }: PartitionResponse): boolean {
    const last = batches.at(-1)!
    let at = 0
    while (at + batchSizeOf(last, at) < last.length) at += batchSizeOf(last, at)
    return nextOffsetOf(last, at) < highWatermark
  }

  answered(
    { topicId, partition }: ConsumerPosition,
    { error, batchesBytes }: PartitionResponse,
    batches: readonly Uint8Array[],
  ): void {
    // Partitions that are not hosted here must not make counters grow.
    if (this.#registry.find(partitionKey(topicId, partition)) === null) return
    const counted = this.#counters.topic(topicId)
    counted.fetchRequests++
    counted.messagesOut += recordsIn(batches)
    counted.bytesOut += batchesBytes
    if (error !== null) counted.failedFetchRequests++
  }

  read(position: ConsumerPosition, limit: ReadLimit): PartitionData | Promise<PartitionData> {
    const { fetchOffset } = position
    let bounds = NO_BOUNDS
    const failed = (thrown: unknown): PartitionData => refusalOf({ error: partitionErrorOf(thrown) }, bounds)
    try {
      const error = position.refusal?.() ?? null
      if (error !== null) return refusalOf({ error }, bounds)
      const partition = this.#registry.require(partitionKey(position.topicId, position.partition))
      const replica = partition.readsOf(position.fromReplica) ?? partition.requireLeader()
      replica.checkEpoch(position.currentLeaderEpoch)
      const { log, truncations, highWatermark } = replica
      bounds = { highWatermark, logStartOffset: log.logStartOffset, compactedBelow: 0 }
      const refused = replica.readCheck(position)
      if (refused === 'OFFSET_NOT_AVAILABLE' && position.awaitsCommit === true) return recordsOf([], bounds)
      if (typeof refused === 'string')
        throw new VltavaError(refused, describeBounds(fetchOffset, highWatermark, log))
      if (refused !== null) {
        return refusalOf({ diverging: { epoch: refused.epoch, endOffset: refused.endOffset } }, bounds)
      }
      const { maxBytes, atLeastOneBatch } = limit
      if (fetchOffset >= highWatermark || maxBytes <= 0) return recordsOf([], bounds)
      const batches = log.read({ offset: fetchOffset, endOffset: highWatermark, maxBytes, atLeastOneBatch })
      if (!(batches instanceof Promise)) return recordsOf(batches, bounds)
      // While the files were read the role may have ended, and another leader may have put other records there.
      return batches.then((cold) => {
        if (replica.hasEnded) return failed(new VltavaError('NOT_LEADER_OR_FOLLOWER'))
        return replica.truncations === truncations
          ? recordsOf(cold, bounds)
          : failed(new VltavaError('OFFSET_NOT_AVAILABLE'))
      }, failed)
    } catch (thrown) {
      return failed(thrown)
    }
  }
}

export function describeBounds(
  offset: Offset,
  highWatermark: Offset,
  log: { readonly logStartOffset: Offset; readonly logEndOffset: Offset },
): string {
  return `Offset ${offset} cannot be read: the log goes from ${log.logStartOffset} to ${log.logEndOffset}, committed up to ${highWatermark}.`
}
