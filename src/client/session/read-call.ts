// One `client.read()` call: resolves the partition, waits for the chosen replica, and falls back to the leader if it lags.
//
// `tokenPositions` are the log positions from the caller's tokens. A replica that has not reached them within `maxWaitMs` responds with
// REPLICA_BEHIND.

import { partitionForKey } from '../../formats/record/key-partition.ts'
import { toVltavaError, VltavaError } from '../../model/errors.ts'
import type { NodeId, PartitionIndex } from '../../model/ids.ts'
import { Call } from '../cluster/call.ts'
import type { ClientContext } from '../cluster/client-context.ts'
import { type BrokerView, leaderOf, noLeaderError, type TopicView } from '../cluster/cluster-view.ts'
import { brokerTimeoutMs, retryAction, retryDelayMs } from '../cluster/retry.ts'
import { noSuchPartitionError } from '../cluster/start-position.ts'
import type { CallAbort } from '../common/abort.ts'
import { chosenPartitions, encodeFilterKeys } from '../reads/key-filter.ts'
import { hostsOf } from '../reads/replica-choice.ts'
import {
  isTokenError,
  REPLICA_WAIT_MAX_MS,
  type ReplicaReadResponse,
  readReplica,
} from '../reads/replica-read.ts'
import type { TokenPositions } from '../reads/token-positions.ts'
import { positionsContradictingMetadata, recheckTokenWithFreshMetadata } from '../reads/token-validation.ts'
import { type ResolvedReadOptions, toWireStart } from './read-options.ts'
import type { ReadRoutingCache } from './read-routing-cache.ts'

/** The timeout on top of the request's `maxWaitMs`. It doubles after each timeout, in case the network is slow. */
const INITIAL_TIMEOUT_MARGIN_MS = 2_000

export interface ReadCallOptions {
  readonly context: ClientContext
  readonly abort: CallAbort
  readonly routing: ReadRoutingCache
  readonly options: ResolvedReadOptions
  readonly tokenPositions: TokenPositions
}

interface ReadTarget {
  readonly topic: TopicView
  readonly partition: PartitionIndex
}

export type ReadResponse = ReplicaReadResponse & { readonly brokerId: NodeId }

export class ReadCall {
  readonly #call: ReadCallOptions
  readonly #keys: readonly Uint8Array[] | undefined
  readonly #deadlineMs: number
  #timeoutMarginMs = INITIAL_TIMEOUT_MARGIN_MS
  #failedAttemptCount = 0

  constructor(call: ReadCallOptions) {
    this.#call = call
    this.#keys = encodeFilterKeys(call.options, call.context.environment.cpu)
    this.#deadlineMs = this.#nowMs() + call.options.timeoutMs
  }

  async run(): Promise<ReadResponse> {
    const { routing, options } = this.#call
    const { readFrom } = options
    const target = await this.#resolveTopicPartition()
    const waitEndMs = Math.min(this.#nowMs() + options.maxWaitMs, this.#deadlineMs)
    if (readFrom === 'leader') return this.#readFromLeader(waitEndMs)
    if (typeof readFrom === 'number') return this.#readFromReplica(readFrom, waitEndMs)
    const replica = routing.chooseReplica(target.topic, target.partition, readFrom)
    if (replica === null) return this.#readFromLeader(this.#deadlineMs)
    try {
      return await this.#readFromReplica(replica.brokerId, waitEndMs)
    } catch (thrown) {
      const error = toVltavaError(thrown)
      if (isTokenError(error) || error.code === 'ABORTED') throw error
      const response = await this.#readFromLeader(this.#deadlineMs)
      // Avoid the replica only if the leader served the same read; otherwise one invalid request would divert all other reads.
      if (error.code !== 'SERVER_BUSY') routing.avoidReplica(replica)
      return response
    }
  }

  /**
   * Reads from one replica until `waitEndMs`. If the caller has named it, every retriable error is retried. Otherwise only REPLICA_BEHIND
   * is, and `run` turns to the leader after other errors.
   */
  async #readFromReplica(brokerId: NodeId, waitEndMs: number): Promise<ReadResponse> {
    const { context, options } = this.#call
    const isNamed = options.readFrom === brokerId
    for (;;) {
      const target = await this.#resolveTopicPartition()
      const result = await this.#request(context.metadata.view.broker(brokerId), { ...target, waitEndMs })
      if (!(result instanceof VltavaError)) return result
      const isBehind = result.code === 'REPLICA_BEHIND'
      const isExpired = this.#isExpired(waitEndMs)
      if (!result.retriable || (!isNamed && (isExpired || !isBehind))) throw result
      if (isBehind) await this.#checkWithLeader(target)
      else await this.#backOff()
      // Stale client metadata is not the replica's fault, so it is retried until the overall deadline.
      if (result.code === 'FENCED_LEADER_EPOCH' ? this.#isExpired(this.#deadlineMs) : isExpired) throw result
    }
  }

  /** Throws if the read can never succeed. Only the leader can tell a lost record from one that is still replicating. */
  async #checkWithLeader(target: ReadTarget): Promise<void> {
    const leader = leaderOf(this.#call.context.metadata.view, target.topic, target.partition)
    const result = await this.#request(leader, { ...target, waitEndMs: 0, limit: 0 })
    if (!(result instanceof VltavaError) || result.retriable) return
    if (isTokenError(result) || result.code === 'OFFSET_OUT_OF_RANGE') throw result
  }

  async #readFromLeader(waitEndMs: number): Promise<ReadResponse> {
    for (;;) {
      const target = await this.#resolveTopicPartition()
      const leader = leaderOf(this.#call.context.metadata.view, target.topic, target.partition)
      const result = await this.#request(leader, { ...target, waitEndMs })
      if (!(result instanceof VltavaError)) return result
      if (!result.retriable) throw result
      const isBehind = result.code === 'REPLICA_BEHIND'
      if (!isBehind) await this.#backOff()
      if (this.#isExpired(isBehind ? waitEndMs : this.#deadlineMs)) throw result
    }
  }

  async #request(
    broker: BrokerView | null,
    attempt: ReadTarget & { readonly waitEndMs: number; readonly limit?: number },
  ): Promise<ReadResponse | VltavaError> {
    const { context, options, tokenPositions } = this.#call
    const { topic, partition, waitEndMs, limit = options.limit } = attempt
    const nowMs = this.#nowMs()
    // An unresponsive follower gets half of the remaining time, leaving the rest for the leader.
    const isLastResort =
      broker?.brokerId === options.readFrom || broker?.brokerId === topic.partitions[partition]!.leader
    const leftMs = Math.max(1, (this.#deadlineMs - nowMs) / (isLastResort ? 1 : 2))
    const maxWaitMs = Math.ceil(Math.max(0, Math.min(waitEndMs - nowMs, REPLICA_WAIT_MAX_MS, leftMs / 2)))
    const timeoutMs = Math.ceil(Math.min(leftMs, maxWaitMs + this.#timeoutMarginMs))
    const { from, maxBytes, isolation } = options
    const range = { from: toWireStart(from), limit, maxBytes, isolation, keys: this.#keys }
    try {
      if (broker === null) throw noLeaderError(context.metadata.view, topic.name, partition)
      const request = { broker, topic, partition, tokenPositions, range, maxWaitMs, timeoutMs }
      return { ...(await readReplica(context, request, this.#call.abort)), brokerId: broker.brokerId }
    } catch (thrown) {
      const cause = toVltavaError(thrown)
      if (cause.code === 'ABORTED') throw cause
      const { code, divergence } = cause
      // Retry these two errors. A corrupt log gets repaired. And unless the caller gave an explicit offset (`place`), the broker has looked
      // up the start offset itself, and retention may have deleted it just afterwards.
      const isTransient =
        code === 'CORRUPT_MESSAGE' || (code === 'OFFSET_OUT_OF_RANGE' && range.from.type !== 'place')
      const retriable = cause.retriable || isTransient
      if (code === 'REQUEST_TIMED_OUT') this.#timeoutMarginMs *= 2
      // This broker may be isolated, so fetch metadata from the others first.
      if (retryAction(cause) === 'refresh') context.metadata.requestRefresh(broker?.brokerId ?? null)
      const where = `Topic "${topic.name}" partition ${partition}${broker === null ? '' : ` on broker ${broker.brokerId}`}`
      return new VltavaError(code, `${where}: ${cause.message}`, {
        cause,
        retriable,
        definite: true,
        ...(divergence && { divergence }),
      })
    }
  }

  /** Resolves the topic and partition. The cache may be stale, so the arguments are rejected only on fresh metadata. */
  async #resolveTopicPartition(): Promise<ReadTarget> {
    const { context, routing, options, tokenPositions } = this.#call
    const { topic: name } = options
    const cached = await routing.topic(name, this.#deadlineMs, this.#call.abort)
    const mismatched = positionsContradictingMetadata(
      tokenPositions,
      cached,
      context.metadata.view.clusterId!,
    )
    const guess = this.#resolvePartition(cached)
    if (typeof guess === 'number' && mismatched.length === 0) return { topic: cached, partition: guess }
    const recheck = new Call(context, this.#deadlineMs - this.#nowMs(), this.#call.abort)
    const topic = await recheckTokenWithFreshMetadata(recheck, { tokenPositions, mismatched, name })
    const partition = this.#resolvePartition(topic)
    if (typeof partition !== 'number') throw partition
    return { topic, partition }
  }

  #resolvePartition(topic: TopicView): PartitionIndex | VltavaError {
    const { name, partitions } = topic
    const { context, options } = this.#call
    const { key, readFrom } = options
    const partitionsCount = partitions.length
    const ofKeys = chosenPartitions({ from: options.from, partitions: null }, this.#keys, topic)
    if (options.partition === null && key === undefined && (ofKeys?.length ?? partitionsCount) > 1)
      return new VltavaError(
        'INVALID_ARGUMENT',
        this.#keys !== undefined
          ? `read: the keys can be in several partitions of topic "${name}". Give "partition", or use a consumer with "keys".`
          : `read: topic "${name}" has ${partitionsCount} partitions; give "partition" or "key".`,
      )
    const partition =
      key === undefined
        ? (options.partition ?? ofKeys?.[0] ?? 0)
        : partitionForKey(this.#keys![0]!, partitionsCount)
    const replicas = partitions[partition]?.replicas
    if (replicas === undefined) return noSuchPartitionError(name, { partition, partitionsCount })
    if (typeof readFrom !== 'number' || hostsOf(context.metadata.view, replicas).includes(readFrom))
      return partition
    const detail = `Broker ${readFrom} has no replica of topic "${name}" partition ${partition}; read from one of ${replicas.join(', ')}.`
    return new VltavaError('NOT_LEADER_OR_FOLLOWER', detail, { definite: true })
  }

  #backOff(): Promise<void> {
    const { context, routing } = this.#call
    const delayMs = retryDelayMs(++this.#failedAttemptCount, context.settings, context.environment.random)
    return this.#call.abort.step(() => routing.sleep(Math.min(delayMs, this.#deadlineMs - this.#nowMs())))
  }

  /** Whether it is too late for another request: near the end of the timeout, it would time out and hide the real error. */
  #isExpired(endMs: number): boolean {
    const { timeoutMs } = this.#call.options
    return this.#nowMs() >= Math.min(endMs, this.#deadlineMs - timeoutMs + brokerTimeoutMs(timeoutMs))
  }

  #nowMs(): number {
    return this.#call.context.environment.clock.monotonicMs()
  }
}
