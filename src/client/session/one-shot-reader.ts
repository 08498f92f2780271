// Implements `client.read()`: a single read of one partition, without a consumer. It resolves the partition, waits for the chosen replica,
// and falls back to the leader if that replica lags or fails, unless the caller has named it.
import type { ChecksumsAndCodecs } from '../../base/cpu.ts'
import { decompressRecords } from '../../formats/record/batch-compression.ts'
import { partitionForKey } from '../../formats/record/key-partition.ts'
import { toVltavaError, VltavaError } from '../../model/errors.ts'
import type { LeaderEpoch, NodeId, Offset, PartitionIndex } from '../../model/ids.ts'
import { Call } from '../cluster/call.ts'
import type { ClientContext } from '../cluster/client-context.ts'
import { type BrokerView, leaderOf, noLeaderError, type TopicView } from '../cluster/cluster-view.ts'
import { brokerTimeoutMs, retryAction, retryDelayMs } from '../cluster/retry.ts'
import { noSuchPartitionError } from '../cluster/start-position.ts'
import { CallAbort } from '../common/abort.ts'
import { requireOwnRequest } from '../common/environment.ts'
import type { ConsumerRecord } from '../common/records.ts'
import { BatchCursor, RefCountedResponseBuffer, readFetchedBatches } from '../consumer/consumer-batch.ts'
import { chosenPartitions, encodeFilterKeys } from '../reads/key-filter.ts'
import { ON_HELD_BACK } from '../reads/open-transactions.ts'
import { hostsOf } from '../reads/replica-choice.ts'
import {
  isTokenError,
  REPLICA_WAIT_MAX_MS,
  type ReplicaReadResponse,
  readReplica,
} from '../reads/replica-read.ts'
import {
  positionsContradictingMetadata,
  recheckTokenWithFreshMetadata,
  TokenPositions,
} from '../reads/token-positions.ts'
import {
  type ReadOptions,
  type ResolvedReadOptions,
  resolveReadOptions,
  toWireStart,
} from './read-options.ts'
import { ReadRoutingCache } from './read-routing-cache.ts'

/** The result of `client.read()`. */
export interface ReadResult {
  /** The records, in offset order. */
  readonly records: readonly ConsumerRecord[]
  /** Pass it as `from` to read the next page. */
  readonly nextOffset: Offset
  /**
   * The leader epoch before `nextOffset`; absent if it is unknown. With `from: { offset: nextOffset, leaderEpoch }`, the next read
   * fails with LOG_TRUNCATED if the log has lost what this one returned.
   */
  readonly leaderEpoch?: LeaderEpoch | undefined
  /**
   * A consistency token: pass it as `after` so that a later read returns nothing older. It also covers this read's `after` token,
   * as far as the token size limit allows.
   */
  readonly token: string
  /** The replica's high watermark, or with read_committed its last stable offset. Read on while `nextOffset` is below it. */
  readonly highWatermark: Offset
  /** The broker that served the read. */
  readonly brokerId: NodeId
}

export class OneShotReader {
  readonly #context: ClientContext
  readonly #routing: ReadRoutingCache

  constructor(context: ClientContext) {
    this.#context = context
    this.#routing = new ReadRoutingCache(context)
  }

  /** `session` holds the log positions that a session has seen. The read waits until the replica has them, then moves them. */
  async read(given: ReadOptions, session: TokenPositions | null): Promise<ReadResult> {
    const options = resolveReadOptions(given)
    const context = this.#context
    const abort = new CallAbort(context.abortListeners, options.signal, 'read')
    abort.throwIfAborted()
    requireOwnRequest(context)
    // `own` becomes the result's token. It has only this call's `after` and what this read has seen, without the rest of the session.
    const own = new TokenPositions().addToken(options.after)
    const tokenPositions = session?.addToken(options.after) ?? own
    context.metadata.retain(options.topic)
    try {
      const response = await new ReadCall(context, this.#routing, options, abort, tokenPositions).run()
      const { reachedTokenPositions, committed, brokerId } = response
      const page = decodePage(response, options, context.environment.cpu)
      // The page ends at the last stable offset, and an open transaction may hide records after it.
      if (page.nextOffset >= committed.offset && (response.highWatermark ?? Infinity) > committed.offset)
        (given as { readonly [ON_HELD_BACK]?: () => void })[ON_HELD_BACK]?.()
      session?.replaceVerifiedPositions(reachedTokenPositions, committed)
      own.replaceVerifiedPositions(own.forPartition(committed.topic.topicId, committed.partition), committed)
      // `true` drops the oldest partitions from a token that would be too large.
      return { ...page, token: own.token(true), highWatermark: committed.offset, brokerId }
    } finally {
      context.metadata.release(options.topic)
    }
  }

  close(): void {
    this.#routing.close()
  }
}

/** The timeout on top of the request's `maxWaitMs`. It doubles after each timeout, in case the network is slow. */
const INITIAL_TIMEOUT_MARGIN_MS = 2_000

interface ReadTarget {
  readonly topic: TopicView
  readonly partition: PartitionIndex
}

type ReadResponse = ReplicaReadResponse & { readonly brokerId: NodeId }

/** One call of `read`, with its retries. */
class ReadCall {
  readonly #context: ClientContext
  readonly #routing: ReadRoutingCache
  readonly #options: ResolvedReadOptions
  readonly #abort: CallAbort
  /** The log positions from the caller's tokens. A replica that has not reached them within `maxWaitMs` responds with REPLICA_BEHIND. */
  readonly #tokenPositions: TokenPositions
  readonly #keys: readonly Uint8Array[] | undefined
  readonly #deadlineMs: number
  #timeoutMarginMs = INITIAL_TIMEOUT_MARGIN_MS
  #failedAttemptCount = 0

  constructor(
    context: ClientContext,
    routing: ReadRoutingCache,
    options: ResolvedReadOptions,
    abort: CallAbort,
    tokenPositions: TokenPositions,
  ) {
    this.#context = context
    this.#routing = routing
    this.#options = options
    this.#abort = abort
    this.#tokenPositions = tokenPositions
    this.#keys = encodeFilterKeys(options, context.environment.cpu)
    this.#deadlineMs = this.#nowMs() + options.timeoutMs
  }

  /**
   * There are two time limits. `waitEndMs` ends the wait for a replica to catch up, and `#deadlineMs` ends the whole call. A leader that
   * stands in for a replica may wait until the latter.
   */
  async run(): Promise<ReadResponse> {
    const { readFrom } = this.#options
    const target = await this.#resolveTopicPartition()
    const waitEndMs = Math.min(this.#nowMs() + this.#options.maxWaitMs, this.#deadlineMs)
    if (readFrom === 'leader') return this.#readFromLeader(waitEndMs)
    if (typeof readFrom === 'number') return this.#readFromReplica(readFrom, waitEndMs)
    const replica = this.#routing.chooseReplica(target.topic, target.partition, readFrom)
    if (replica === null) return this.#readFromLeader(this.#deadlineMs)
    try {
      return await this.#readFromReplica(replica.brokerId, waitEndMs)
    } catch (thrown) {
      const error = toVltavaError(thrown)
      if (isTokenError(error) || error.code === 'ABORTED') throw error
      const response = await this.#readFromLeader(this.#deadlineMs)
      // Avoid the replica only if the leader served the same read; otherwise one invalid request would divert all other reads.
      if (error.code !== 'SERVER_BUSY') this.#routing.avoidReplica(replica)
      return response
    }
  }

  /**
   * Reads from one replica until `waitEndMs`. If the caller has named it, every retriable error is retried. Otherwise only REPLICA_BEHIND
   * is, and `run` turns to the leader after other errors.
   */
  async #readFromReplica(brokerId: NodeId, waitEndMs: number): Promise<ReadResponse> {
    const isNamed = this.#options.readFrom === brokerId
    for (;;) {
      const target = await this.#resolveTopicPartition()
      const result = await this.#request(this.#context.metadata.view.broker(brokerId), {
        ...target,
        waitEndMs,
      })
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
    const leader = leaderOf(this.#context.metadata.view, target.topic, target.partition)
    // This request neither waits nor returns records.
    const result = await this.#request(leader, { ...target, waitEndMs: 0, limit: 0 })
    if (!(result instanceof VltavaError) || result.retriable) return
    if (isTokenError(result) || result.code === 'OFFSET_OUT_OF_RANGE') throw result
  }

  async #readFromLeader(waitEndMs: number): Promise<ReadResponse> {
    for (;;) {
      const target = await this.#resolveTopicPartition()
      const leader = leaderOf(this.#context.metadata.view, target.topic, target.partition)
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
    const { topic, partition, waitEndMs, limit = this.#options.limit } = attempt
    const nowMs = this.#nowMs()
    // An unresponsive follower gets half of the remaining time, leaving the rest for the leader.
    const isLastResort =
      broker?.brokerId === this.#options.readFrom || broker?.brokerId === topic.partitions[partition]!.leader
    const leftMs = Math.max(1, (this.#deadlineMs - nowMs) / (isLastResort ? 1 : 2))
    const maxWaitMs = Math.ceil(Math.max(0, Math.min(waitEndMs - nowMs, REPLICA_WAIT_MAX_MS, leftMs / 2)))
    const timeoutMs = Math.ceil(Math.min(leftMs, maxWaitMs + this.#timeoutMarginMs))
    const { from, maxBytes, isolation } = this.#options
    const range = { from: toWireStart(from), limit, maxBytes, isolation, keys: this.#keys }
    try {
      if (broker === null) throw noLeaderError(this.#context.metadata.view, topic.name, partition)
      const request = {
        broker,
        topic,
        partition,
        tokenPositions: this.#tokenPositions,
        range,
        maxWaitMs,
        timeoutMs,
      }
      return { ...(await readReplica(this.#context, request, this.#abort)), brokerId: broker.brokerId }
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
      if (retryAction(cause) === 'refresh') this.#context.metadata.requestRefresh(broker?.brokerId ?? null)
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
    const { topic: name } = this.#options
    const cached = await this.#routing.topic(name, this.#deadlineMs, this.#abort)
    const mismatched = positionsContradictingMetadata(
      this.#tokenPositions,
      cached,
      this.#context.metadata.view.clusterId!,
    )
    const guess = this.#resolvePartition(cached)
    if (typeof guess === 'number' && mismatched.length === 0) return { topic: cached, partition: guess }
    const recheck = new Call(this.#context, this.#deadlineMs - this.#nowMs(), this.#abort)
    const topic = await recheckTokenWithFreshMetadata(recheck, {
      tokenPositions: this.#tokenPositions,
      mismatched,
      name,
    })
    const partition = this.#resolvePartition(topic)
    if (typeof partition !== 'number') throw partition
    return { topic, partition }
  }

  #resolvePartition(topic: TopicView): PartitionIndex | VltavaError {
    const { name, partitions } = topic
    const { key, readFrom } = this.#options
    const partitionsCount = partitions.length
    const ofKeys = chosenPartitions({ from: this.#options.from, partitions: null }, this.#keys, topic)
    if (this.#options.partition === null && key === undefined && (ofKeys?.length ?? partitionsCount) > 1)
      return new VltavaError(
        'INVALID_ARGUMENT',
        this.#keys !== undefined
          ? `read: the keys can be in several partitions of topic "${name}". Give "partition", or use a consumer with "keys".`
          : `read: topic "${name}" has ${partitionsCount} partitions; give "partition" or "key".`,
      )
    const partition =
      key === undefined
        ? (this.#options.partition ?? ofKeys?.[0] ?? 0)
        : partitionForKey(this.#keys![0]!, partitionsCount)
    const replicas = partitions[partition]?.replicas
    if (replicas === undefined) return noSuchPartitionError(name, partition, partitionsCount)
    if (typeof readFrom !== 'number' || hostsOf(this.#context.metadata.view, replicas).includes(readFrom))
      return partition
    const detail = `Broker ${readFrom} has no replica of topic "${name}" partition ${partition}; read from one of ${replicas.join(', ')}.`
    return new VltavaError('NOT_LEADER_OR_FOLLOWER', detail, { definite: true })
  }

  #backOff(): Promise<void> {
    const delayMs = retryDelayMs(
      ++this.#failedAttemptCount,
      this.#context.settings,
      this.#context.environment.random,
    )
    return this.#abort.step(() => this.#routing.sleep(Math.min(delayMs, this.#deadlineMs - this.#nowMs())))
  }

  /** Whether it is too late for another request. In the last tenth of the call's timeout, it would time out and hide the real error. */
  #isExpired(endMs: number): boolean {
    const { timeoutMs } = this.#options
    return this.#nowMs() >= Math.min(endMs, this.#deadlineMs - timeoutMs + brokerTimeoutMs(timeoutMs))
  }

  #nowMs(): number {
    return this.#context.environment.clock.monotonicMs()
  }
}

function decodePage(
  response: ReadResponse,
  { topic, limit, maxBytes }: ResolvedReadOptions,
  cpu: ChecksumsAndCodecs,
): Pick<ReadResult, 'records' | 'nextOffset' | 'leaderEpoch'> {
  const { batches, firstOffset, leaderEpoch, committed } = response
  const { partition, offset: highWatermark } = committed
  const frame = new RefCountedResponseBuffer(batches.length)
  const records: ConsumerRecord[] = []
  let nextOffset = firstOffset
  // Without a batch, the epoch before `nextOffset` is known only at the high watermark, for which the response has it.
  let lastEpoch = nextOffset === highWatermark && nextOffset > 0 ? committed.leaderEpoch : -1
  let bytes = 0
  for (const batch of readFetchedBatches(batches, { fetchOffset: firstOffset, leaderEpoch, frame, cpu })) {
    if (!batch.isControlOrEmpty) {
      const decompressed = decompressRecords(batch.bytes, cpu)
      bytes += (decompressed ?? batch.bytes).length
      if (bytes > maxBytes && records.length > 0) break
      const cursor = new BatchCursor({ ...batch, topic, partition, decompressed, highWatermark }, cpu)
      while (cursor.next()) {
        if (records.push(cursor.record()) === limit)
          return { records, nextOffset: cursor.offset + 1, leaderEpoch: batch.leaderEpoch }
      }
    }
    nextOffset = batch.nextOffset
    lastEpoch = batch.leaderEpoch
  }
  return { records, nextOffset, ...(lastEpoch >= 0 && { leaderEpoch: lastEpoch }) }
}
