// The fetch loop of the `Reader`, the small read-only client for browsers. It looks up start offsets and fetches batches from partition
// leaders, with one sessionless long poll per broker, or several with `keys`. It fetches only while no batch is buffered, so a partition's
// position is also its fetch offset whenever a response arrives. reader-consumer.ts calls `sendRequests` for each round. A failed partition
// is retried after the next update of `TopicMetadata`, at the end of this file.
//
// reader-consumer.ts also takes the batches out of `batches`, and moves a partition's position past each one that it delivers. With the
// option `keys`, the brokers return only the records with those keys.

import { queueMicrotask } from '../../base/async/microtask.ts'
import { InterruptibleSleep } from '../../base/async/waiting.ts'
import { messageWithCauses } from '../../base/errors.ts'
import { fromWireError, type ResponseOf } from '../../formats/protocol/api.ts'
import { fetch, listOffsets } from '../../formats/protocol/fetch.ts'
import { toVltavaError, VltavaError } from '../../model/errors.ts'
import type { LeaderEpoch, NodeId, Offset, PartitionIndex, TopicId } from '../../model/ids.ts'
import { metadataRequest } from '../cluster/any-broker.ts'
import {
  type BrokerView,
  ClusterView,
  leaderOf,
  type MetadataChange,
  noLeaderError,
  type TopicView,
  UNKNOWN_TOPIC_WAIT_MS,
  unknownTopicError,
} from '../cluster/cluster-view.ts'
import { retryDelayMs } from '../cluster/retry.ts'
import {
  readsAllPartitions,
  resolveStartOffset,
  type StartPosition,
  startingPositions,
  toOffsetSpec,
} from '../cluster/start-position.ts'
import { warnIfStateExpires } from '../cluster/topic-warnings.ts'
import { type FetchedBatch, readFetchedBatches } from '../consumer/consumer-batch.ts'
import {
  divergencePoint,
  EMPTY_RESPONSE_BACKOFF_MS,
  isFetchErrorFinal,
  isOutOfRangeFinal,
  logTruncatedError,
  offsetOutOfRangeError,
  PollBackoff,
  recreatedTopicError,
  retriableIfCorrupt,
  withPartitionContext,
} from '../consumer/fetch-rules.ts'
import { PartitionPosition } from '../consumer/subscription-state.ts'
import { chosenPartitions, encodeFilterKeys, filteredWaitMs } from '../reads/key-filter.ts'
import type { PartitionEnd } from '../reads/transaction-wait.ts'
import type { ReaderContext } from './reader-context.ts'
import type { ResolvedReaderConsumerOptions } from './reader-options.ts'

/** After failed fetches, which may have been too large for the link, `maxBytes` is lowered as far as this. */
const FETCH_MIN_BYTES = 16 * 1024

/** Timeout of a metadata request per broker, before the next one is tried. */
const ATTEMPT_TIMEOUT_MS = 5_000

export interface ReaderPartition {
  readonly partition: PartitionIndex
  readonly position: PartitionPosition
  isPaused: boolean
  /** Only the response to this request is accepted. After an error it stays set until the next metadata update. */
  request: PartitionRequest | null
  errorStreak: { readonly sinceMs: number; reportedAtMs: number; lastError: VltavaError } | null
  outOfRangeSinceMs: number | null
}

interface PartitionRequest {
  readonly state: ReaderPartition
  readonly brokerId: NodeId | undefined
  readonly leaderEpoch: LeaderEpoch
  hasFailed: boolean
}

export interface BufferedBatch extends FetchedBatch<null> {
  readonly state: ReaderPartition
  readonly highWatermark: Offset
}

export class ReaderFetcher {
  /** In fetch order: a partition that receives records moves to the end, so that it cannot starve the others. */
  readonly partitions = new Map<PartitionIndex, ReaderPartition>()
  readonly batches: BufferedBatch[] = []
  /** What the last offset lookup of each partition reported. */
  readonly ends = new Map<PartitionIndex, PartitionEnd & { readonly logStartOffset: Offset }>()
  /** Ends the consumer once the buffered batches are delivered. */
  failure: VltavaError | null = null
  readonly metadata: TopicMetadata
  readonly #context: ReaderContext
  readonly #options: ResolvedReaderConsumerOptions
  readonly #keys: readonly Uint8Array[] | undefined
  readonly #startedAtMs: number
  readonly #onProgress: () => void
  readonly #pollBackoffs = new Map<NodeId, PollBackoff>()
  #topicId: TopicId | null = null
  /** The limit of the next fetch. A failure quarters it, and a prompt response doubles it, up to the option `maxBytes`. */
  #maxBytes: number
  #isStopped = false

  constructor(context: ReaderContext, options: ResolvedReaderConsumerOptions, onProgress: () => void) {
    this.#context = context
    this.#options = options
    this.#keys = encodeFilterKeys(options, context.environment.cpu)
    this.#startedAtMs = context.environment.clock.monotonicMs()
    this.#onProgress = onProgress
    this.#maxBytes = options.maxBytes
    this.metadata = new TopicMetadata(
      context,
      options.topic,
      () => this.#applyMetadata(),
      (error) => this.#fail(error),
    )
  }

  /** Sends the offset lookups that are due, and with `wantsRecords` the fetches too. */
  sendRequests(wantsRecords: boolean): void {
    const { view } = this.metadata
    const topic = view.topic(this.#options.topic)
    if (topic === null || this.#isStopped) return
    const states = [...this.partitions.values()].filter(({ isPaused }) => !isPaused)
    const busyBrokers = new Set(
      states.map(({ request }) => (request?.hasFailed ? undefined : request?.brokerId)),
    )
    // With `keys`, a long poll is too long for another partition to wait for its end.
    if (this.#keys !== undefined) busyBrokers.clear()
    const byLeader = new Map<BrokerView, PartitionRequest[]>()
    // Partitions with a start such as 'end' need an offset lookup first. If there are any, this pass sends only those lookups, and a second
    // pass sends the fetches.
    const isLocating = states.some(
      (state) => state.request === null && state.position.pendingStartPosition !== null,
    )
    for (const state of states) {
      const { partition, position } = state
      const leader = leaderOf(view, topic, partition)
      const isDue = isLocating
        ? position.pendingStartPosition !== null
        : wantsRecords && (leader === null || !busyBrokers.has(leader.brokerId))
      if (state.request !== null || !isDue) continue
      const leaderEpoch = topic.partitions[partition]!.leaderEpoch
      const request = { state, brokerId: leader?.brokerId, leaderEpoch, hasFailed: false }
      state.request = request
      if (leader === null) this.#retry(request, noLeaderError(view, topic.name, partition))
      // A leader that is older than the last record read has been deposed (KIP-320).
      else if (leaderEpoch < position.leaderEpoch)
        this.#retry(request, new VltavaError('UNKNOWN_LEADER_EPOCH'))
      else if (byLeader.has(leader)) byLeader.get(leader)!.push(request)
      else byLeader.set(leader, [request])
    }
    for (const [leader, requests] of byLeader) {
      const sent = isLocating ? this.#lookUpOffsets(leader, requests) : this.#fetch(leader, requests)
      sent.then(this.#onProgress, (thrown: unknown) => {
        for (const request of requests) if (isCurrent(request)) this.#retry(request, toVltavaError(thrown))
        this.#onProgress()
      })
    }
    if (isLocating && wantsRecords) this.sendRequests(true)
  }

  #fail(error: VltavaError): void {
    if (!this.#isStopped) this.failure = error
    this.stop()
    this.#onProgress()
  }

  stop(): void {
    this.#isStopped = true
    this.metadata.close()
    for (const state of this.partitions.values()) state.request = null
  }

  #applyMetadata(): void {
    const topic = this.metadata.view.topic(this.#options.topic)
    if (topic === null || this.#isStopped) return
    this.#addPartitions(topic)
    for (const state of this.partitions.values()) {
      const { request, partition } = state
      if (request?.hasFailed || request?.leaderEpoch !== topic.partitions[partition]?.leaderEpoch)
        state.request = null
    }
    this.#onProgress()
  }

  #addPartitions(topic: TopicView): void {
    const { name, topicId, partitions } = topic
    const { from } = this.#options
    const chosen = chosenPartitions(this.#options, this.#keys, topic)
    const add = (partition: PartitionIndex, start: StartPosition): void => {
      // With `isEndLookup`, this fetcher only serves to find the end offsets, and `from` merely chooses the partitions.
      const position = new PartitionPosition(this.#options.isEndLookup ? 'end' : start)
      this.partitions.set(partition, {
        partition,
        position,
        isPaused: false,
        request: null,
        errorStreak: null,
        outOfRangeSinceMs: null,
      })
    }
    if (this.#topicId === null) {
      const starts = startingPositions(from, { name, partitionsCount: partitions.length, chosen })
      for (const [partition, start] of starts) add(partition, start)
      this.#topicId = topicId
      if (this.#keys !== undefined && from === 'beginning') warnIfStateExpires(this.#context.warnings, topic)
    }
    if (topicId !== this.#topicId) throw recreatedTopicError(name)
    // Partitions added later are read from the beginning, whatever `from` says: all their records are newer than the consumer.
    while (readsAllPartitions(from, chosen) && this.partitions.size < partitions.length)
      add(this.partitions.size, 'beginning')
  }

  #identify({ state, leaderEpoch }: PartitionRequest): {
    readonly topicId: TopicId
    readonly partition: PartitionIndex
    readonly currentLeaderEpoch: LeaderEpoch
  } {
    return { topicId: this.#topicId!, partition: state.partition, currentLeaderEpoch: leaderEpoch }
  }

  async #lookUpOffsets(leader: BrokerView, requests: readonly PartitionRequest[]): Promise<void> {
    const partitions = requests.map((request) => ({
      ...this.#identify(request),
      spec: toOffsetSpec(request.state.position.pendingStartPosition!)!,
    }))
    const connection = await this.#context.connections.dial(leader)
    const { requestTimeoutMs: timeoutMs, isolation } = this.#options
    const { body } = await connection.request(listOffsets, { partitions, isolation }, { timeoutMs })
    if (body.partitions.length !== requests.length) throw new VltavaError('PROTOCOL_VIOLATION')
    for (const [i, request] of requests.entries()) {
      const result = body.partitions[i]!
      const { position } = request.state
      if (!isCurrent(request)) continue
      if (result.error === null) {
        this.ends.set(request.state.partition, result)
        position.moveTo({
          offset: resolveStartOffset(position.pendingStartPosition!, result),
          leaderEpoch: -1,
        })
        this.#succeed(request)
      } else this.#retry(request, fromWireError(result.error))
    }
  }

  async #fetch(leader: BrokerView, requests: readonly PartitionRequest[]): Promise<void> {
    const { connections, environment } = this.#context
    const { clock } = environment
    const { maxWaitMs: limitMs, requestTimeoutMs, maxBytes: limitBytes, isolation } = this.#options
    const keys = this.#keys
    // With `keys`, the long polls start short, and grow with the age of the reader up to the limit.
    const maxWaitMs = keys ? filteredWaitMs(limitMs, clock.monotonicMs() - this.#startedAtMs) : limitMs
    const maxBytes = this.#maxBytes
    const partitions = requests.map((request) => {
      const { offset: fetchOffset, leaderEpoch: lastFetchedEpoch } = request.state.position
      return {
        ...this.#identify(request),
        fetchOffset,
        lastFetchedEpoch,
        maxBytes,
        fromReplica: false,
        isolation,
      }
    })
    const connection = await connections.dial(leader)
    const sentAtMs = clock.monotonicMs()
    const backoff = this.#pollBackoffs.get(leader.brokerId) ?? new PollBackoff()
    this.#pollBackoffs.set(leader.brokerId, backoff)
    const { body, payload } = await connections.longPolls
      .send(connection, {
        // Long polls take turns within their lane, so the readers that got nothing last time do not delay one that has a backlog.
        lane: backoff.isIdle ? 'idle-reader' : 'backlog',
        maxWaitMs,
        isWanted: () => requests.some(isCurrent),
        send: (waitMs) =>
          connection.request(
            fetch,
            { maxWaitMs: waitMs, minBytes: 1, maxBytes, partitions, session: null, forgotten: [], keys },
            { timeoutMs: maxWaitMs + requestTimeoutMs },
          ),
      })
      .catch((thrown: unknown) => {
        this.#maxBytes = Math.min(limitBytes, Math.max(FETCH_MIN_BYTES, maxBytes >> 2))
        throw thrown
      })
    const payloadBytes = body.partitions.reduce((sum, { batchesBytes }) => sum + batchesBytes, 0)
    if (body.partitions.length !== requests.length || payloadBytes !== payload.length)
      throw new VltavaError('PROTOCOL_VIOLATION')
    const elapsedMs = clock.monotonicMs() - sentAtMs
    // Pause if the broker has responded early with nothing for this reader, which would otherwise poll in a tight loop.
    const pauseMs = Math.max(
      payloadBytes === 0 && elapsedMs < Math.max(1, maxWaitMs) ? EMPTY_RESPONSE_BACKOFF_MS : 0,
      backoff.afterResponse(body.partitions, payload, maxWaitMs, elapsedMs),
    )
    if (pauseMs > 0) await new Promise<void>((resolve) => clock.setTimer(pauseMs, resolve))
    else if (elapsedMs < requestTimeoutMs / 4) this.#maxBytes = Math.min(limitBytes, 2 * maxBytes)
    let end = 0
    for (const [i, request] of requests.entries()) {
      const result = body.partitions[i]!
      end += result.batchesBytes
      try {
        if (isCurrent(request))
          this.#handleResult(request, result, payload.subarray(end - result.batchesBytes, end))
      } catch (thrown) {
        this.#retry(request, toVltavaError(thrown))
      }
    }
  }

  /**
   * Buffers one partition's batches, or applies `autoOffsetReset` if its position is not in the log. It throws errors that `#retry` is to
   * judge.
   */
  #handleResult(
    request: PartitionRequest,
    result: ResponseOf<typeof fetch>['partitions'][number],
    bytes: Uint8Array,
  ): void {
    const { state, leaderEpoch } = request
    const { partition, position } = state
    const { topic, autoOffsetReset } = this.#options
    const { cpu, log } = this.#context.environment
    const { diverging, highWatermark } = result
    const fetchOffset = position.offset
    if (result.error !== null) {
      const error = fromWireError(result.error)
      if (error.code !== 'OFFSET_OUT_OF_RANGE') throw error
      if (this.#mayBeDeposedLeader(state, result.logStartOffset))
        throw new VltavaError(error.code, error.message, { retriable: true })
      if (autoOffsetReset === 'none') {
        this.#fail(offsetOutOfRangeError(topic, state, error))
        return
      }
      log.warn('offset-reset', { topic, partition, fetchOffset, autoOffsetReset })
      position.pendingStartPosition = autoOffsetReset === 'earliest' ? 'beginning' : 'end'
    } else if (diverging !== null) {
      if (autoOffsetReset === 'none') {
        this.#fail(logTruncatedError(topic, state, diverging))
        return
      }
      position.moveTo(divergencePoint(position, diverging))
      log.warn('log-truncated', { topic, partition, fetchOffset, divergenceOffset: position.offset })
    } else {
      for (const batch of readFetchedBatches(bytes, { fetchOffset, leaderEpoch, frame: null, cpu }))
        this.batches.push({ ...batch, state, highWatermark })
      if (bytes.length > 0 && this.partitions.delete(partition)) this.partitions.set(partition, state)
    }
    this.#succeed(request)
  }

  /** Whether OFFSET_OUT_OF_RANGE is to be retried for now, because it may come from a deposed leader with a shorter log. */
  #mayBeDeposedLeader(state: ReaderPartition, logStartOffset: Offset): boolean {
    const nowMs = this.#context.environment.clock.monotonicMs()
    state.outOfRangeSinceMs ??= nowMs
    const sinceMs = state.outOfRangeSinceMs
    const isRefreshed = (this.metadata.view.topic(this.#options.topic)?.refreshedAtMs ?? -Infinity) >= sinceMs
    return !isOutOfRangeFinal(state.position, logStartOffset, nowMs - sinceMs, isRefreshed, this.#options)
  }

  #succeed({ state }: PartitionRequest): void {
    state.request = null
    state.errorStreak = null
    state.outOfRangeSinceMs = null
  }

  /** Retries after the next metadata update, unless the error is permanent. */
  #retry(request: PartitionRequest, error: VltavaError): void {
    const { state } = request
    const { topic, problemAfterMs, onProblem } = this.#options
    const { clock, log } = this.#context.environment
    const nowMs = clock.monotonicMs()
    state.errorStreak ??= { sinceMs: nowMs, reportedAtMs: nowMs, lastError: error }
    const streak = state.errorStreak
    const forMs = nowMs - streak.sinceMs
    if (isFetchErrorFinal(retriableIfCorrupt(error), forMs, this.#options)) {
      this.#fail(withPartitionContext(topic, state, error))
      return
    }
    streak.lastError = error
    request.hasFailed = true
    this.metadata.requestRefresh(request.brokerId)
    if (nowMs - streak.reportedAtMs < problemAfterMs) return
    streak.reportedAtMs = nowMs
    const problem = { topic, partition: state.partition, error, forMs }
    log.warn('partition-not-readable', { ...problem, error: messageWithCauses(error) })
    if (onProblem !== null) queueMicrotask(() => onProblem(problem))
  }
}

function isCurrent(request: PartitionRequest): boolean {
  return request.state.request === request
}

/**
 * Keeps the metadata of one topic fresh. At most one request is in flight, and requests back off while nothing changes. A failed partition
 * is retried after the next update, so this is also the backoff of fetches.
 */
export class TopicMetadata {
  /** The metadata of this topic. The context has another `view`, which the whole reader shares to find the brokers. */
  readonly view = new ClusterView()
  lastFailure: VltavaError | undefined
  readonly #context: ReaderContext
  readonly #name: string
  readonly #onUpdate: () => void
  readonly #backoffSleeper: InterruptibleSleep
  readonly #idleSleeper: InterruptibleSleep
  #brokersToTryLast = new Set<NodeId>()
  #isStale = true

  /** @param onUpdate called after each request, successful or not, and after a notification of new leaders */
  constructor(
    context: ReaderContext,
    name: string,
    onUpdate: () => void,
    onFatal: (error: VltavaError) => void,
  ) {
    this.#context = context
    this.#name = name
    this.#onUpdate = onUpdate
    this.#backoffSleeper = new InterruptibleSleep(context.environment.clock)
    this.#idleSleeper = new InterruptibleSleep(context.environment.clock)
    context.connections.metadataListeners.add(this.#applyChange)
    this.#run().catch((thrown: unknown) => onFatal(toVltavaError(thrown)))
  }

  /** @param tryLast a broker whose metadata may be stale, such as a deposed leader */
  requestRefresh(tryLast?: NodeId): void {
    if (tryLast !== undefined) this.#brokersToTryLast.add(tryLast)
    this.#isStale = true
    this.#idleSleeper.wake()
  }

  close(): void {
    this.#context.connections.metadataListeners.delete(this.#applyChange)
    this.#backoffSleeper.stop()
    this.#idleSleeper.stop()
  }

  readonly #applyChange = (change: MetadataChange): void => {
    // A notification that arrives before the first response may be newer than that response.
    if (this.view.topic(this.#name) === null || this.view.topicsOutdatedBy(change).length > 0)
      this.requestRefresh()
    if (this.view.applyMetadataChange(change).size > 0) this.#onUpdate()
  }

  /**
   * Refreshes the metadata, backs off, and then sleeps until a refresh is requested or the metadata is old. It throws if the topic stays
   * unknown for too long, or after an error that is not retriable.
   */
  async #run(): Promise<void> {
    const { environment, settings, view } = this.#context
    const { clock, random } = environment
    let lastKnownAtMs = clock.monotonicMs()
    let attempts = 0
    while (!this.#backoffSleeper.isStopped) {
      this.#isStale = false
      const timeoutMs = (): number =>
        view.clusterId === null ? settings.bootstrapTimeoutMs : settings.requestTimeoutMs
      let failure: VltavaError | undefined
      try {
        if (await this.#refresh(timeoutMs())) attempts = 0
      } catch (thrown) {
        failure = toVltavaError(thrown)
        if (!failure.retriable) throw failure
      }
      this.lastFailure = failure
      const nowMs = clock.monotonicMs()
      if (this.view.topic(this.#name) === null) {
        const unknown = this.view.unknownTopic(this.#name)
        const error =
          unknown && unknownTopicError(this.#name, { unknown, nowMs, waitMs: UNKNOWN_TOPIC_WAIT_MS })
        if (error !== null) throw error
        if (nowMs - lastKnownAtMs >= timeoutMs())
          throw failure ?? unknown?.error ?? new VltavaError('REQUEST_TIMED_OUT')
        this.#isStale = true
      } else {
        lastKnownAtMs = nowMs
        this.#isStale ||= failure !== undefined
      }
      this.#onUpdate()
      await this.#backoffSleeper.sleep(retryDelayMs(++attempts, settings, random))
      if (this.#isStale) continue
      await this.#idleSleeper.sleep(settings.metadataMaxAgeMs)
      // The cluster was healthy in between, so the next failure is retried quickly again.
      if (clock.monotonicMs() - nowMs > 2 * settings.retryBackoffMaxMs) attempts = 0
    }
  }

  /** Returns whether the topic has new leaders, has appeared or has disappeared. */
  async #refresh(timeoutMs: number): Promise<boolean> {
    const { environment, anyBroker, view } = this.#context
    const { clock } = environment
    const tryLast = this.#brokersToTryLast
    this.#brokersToTryLast = new Set()
    const response = await anyBroker.send({
      request: metadataRequest(view, [this.#name]),
      attemptTimeoutMs: ATTEMPT_TIMEOUT_MS,
      deadlineMs: clock.monotonicMs() + timeoutMs,
      tryLast,
    })
    // The last argument selects the topics to cache. So the shared view takes only the cluster and its brokers, and needs no time.
    view.applyResponse(response, 0, () => false)
    return this.view.applyResponse(response, clock.monotonicMs(), (name) => name === this.#name)
  }
}
