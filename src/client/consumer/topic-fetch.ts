// The per-topic part of the Fetcher: plans requests, looks up start offsets, and buffers the fetched batches.

import type { ResponseOf } from '../../formats/protocol/api.ts'
import { fromWireError } from '../../formats/protocol/error-schema.ts'
import type { fetch } from '../../formats/protocol/fetch.ts'
import { toVltavaError, VltavaError } from '../../model/errors.ts'
import type { NodeId, Offset, TopicId } from '../../model/ids.ts'
import { Call } from '../cluster/call.ts'
import type { ClientContext } from '../cluster/client-context.ts'
import { noLeaderError, type TopicView } from '../cluster/cluster-view.ts'
import { queryOffsets } from '../cluster/partition-offsets.ts'
import { resolveStartOffset, toOffsetSpec } from '../cluster/start-position.ts'
import { type TopicIdentity, topicIdentity } from '../common/token.ts'
import type { TokenPositions } from '../reads/token-positions.ts'
import { ConsistencyTokenWaiter } from './consistency-token-waiter.ts'
import type { FetchOptions } from './consumer-options.ts'
import { retriableIfCorrupt } from './fetch-error-rules.ts'
import { type BrokerFetchPlan, type FetchPlan, planFetches } from './fetch-plan.ts'
import { isRequestStillValid, type PendingPartitionRequest } from './fetch-session-handler.ts'
import { type RefCountedResponseBuffer, readFetchedBatches } from './fetched-batches.ts'
import { OpenTransactionTracker } from './open-transaction-tracker.ts'
import { type ConfirmMembership, PartitionErrorHandler } from './partition-error-handler.ts'
import type { PartitionState } from './partition-state.ts'
import { ReplicaLagPoller } from './replica-lag-poller.ts'
import { SubscriptionState } from './subscription-state.ts'

/** How long a paused partition keeps its buffered records. Evicted ones must be refetched, so a short pause evicts nothing. */
const PAUSED_EVICTION_DELAY_MS = 1_000

/** How a consumer binds a topic name to a topic and its partitions. An error that a method throws is fatal. */
export interface TopicResolver {
  readonly name: string
  readonly topicId: TopicId | null
  /** Whether partitions that are added to the topic will be consumed too. */
  readonly readsAllPartitions: boolean
  lookup(nowMs: number): TopicView | null
  /** Subscribes to the topic's new partitions before each fetch. Absent if the consumer assigns partitions itself. */
  addPartitions?(topic: TopicView, subscription: SubscriptionState): void
}

export interface TopicFetchOptions {
  readonly context: ClientContext
  readonly options: FetchOptions
  /**
   * The log positions of the consumer's consistency token (`after`). A replica must have reached them before the consumer reads from it.
   */
  readonly tokenPositions: TokenPositions
  readonly onProgress: () => void
  readonly onFatal: (error: VltavaError) => void
  /**
   * For a group consumer. A truncated log fails a partition only once this confirms that the consumer is still a member, because a forced
   * recovery on a standby truncates the logs and also removes the members.
   */
  readonly confirmMembership?: ConfirmMembership | undefined
}

export class TopicFetch {
  readonly name: string
  readonly readsAllPartitions: boolean
  readonly subscription: SubscriptionState = new SubscriptionState()
  /** Identifies the topic in consistency tokens; null until its metadata arrives. */
  identity: TopicIdentity | null = null
  brokersCount = 0
  readonly #options: TopicFetchOptions
  readonly #resolver: TopicResolver
  readonly #errorHandler: PartitionErrorHandler
  readonly #consistencyTokenWaiter: ConsistencyTokenWaiter
  /** Each paused partition's position, and since when it has held buffer space at that position. */
  readonly #pausedPositions = new WeakMap<
    PartitionState,
    { readonly offset: Offset; readonly sinceMs: number }
  >()
  #replicaLagPoller: ReplicaLagPoller | null = null
  #transactionTracker: OpenTransactionTracker | null = null
  #topicView: TopicView | null = null
  #hasFailed = false

  constructor(resolver: TopicResolver, topicOptions: TopicFetchOptions) {
    const { context, options, tokenPositions, onProgress } = topicOptions
    this.name = resolver.name
    this.readsAllPartitions = resolver.readsAllPartitions
    this.#resolver = resolver
    this.#options = topicOptions
    this.#errorHandler = new PartitionErrorHandler(
      context,
      { ...options, topic: this.name, confirmMembership: topicOptions.confirmMembership },
      this.subscription,
    )
    this.#consistencyTokenWaiter = new ConsistencyTokenWaiter({
      context,
      tokenPositions,
      isolation: options.isolation,
      onFailed: (pending, error) => this.requestFailed(pending, error),
      onRejected: (state, error) =>
        state === null ? this.#fail(error) : this.#errorHandler.handleLeaderError(state, error),
      onProgress,
    })
    context.metadata.retain(this.name)
  }

  get topicId(): TopicId | null {
    return this.#resolver.topicId
  }

  get isFetchable(): boolean {
    return this.#topicView !== null
  }

  /**
   * Decides which partitions need a request, and at which broker. Returns null while the topic cannot be read, as before its metadata
   * arrives.
   */
  plan(nowMs: number, metadataUpdated: boolean): Pick<FetchPlan, 'byBroker' | 'earliestRetryAtMs'> | null {
    const previousView = this.#topicView
    this.#topicView = this.#resolveTopic(nowMs)
    const topic = this.#topicView
    if (topic === null) return null
    const { context, options } = this.#options
    const { metadata, environment, settings } = context
    const { readFrom } = options
    if (readFrom !== 'leader')
      this.#replicaLagPoller ??= new ReplicaLagPoller(context, this.name, this.subscription)
    const { planQueue } = this.subscription
    // New metadata can make any request in flight obsolete.
    const plansAll = metadataUpdated || topic !== previousView
    const partitions = plansAll ? this.subscription.partitions() : planQueue.due()
    const plan = planFetches(
      partitions,
      { view: metadata.view, topic, nowMs, readFrom, rack: settings.rack, random: environment.random },
      (state) => !this.#consistencyTokenWaiter.mayFetchPartition(state, topic),
      plansAll ? [] : planQueue.busyBrokers,
    )
    this.brokersCount = plan.brokersCount
    if (plan.lacksPreferredReplica) metadata.requestRefresh()
    let { earliestRetryAtMs } = plan
    for (const state of plan.leaderlessPartitions) {
      const { retry } = state.fetch
      retry.recordAttempt(topic.partitions[state.partition]?.leaderEpoch ?? retry.lastAttemptEpoch)
      this.#errorHandler.handleLeaderError(state, noLeaderError(metadata.view, this.name, state.partition))
      earliestRetryAtMs = Math.min(earliestRetryAtMs, retry.notBeforeMs)
    }
    for (const state of plan.withStaleLeaderEpoch) {
      this.#errorHandler.handleStaleLeaderEpoch(state, topic.partitions[state.partition]!.leaderEpoch)
      earliestRetryAtMs = Math.min(earliestRetryAtMs, state.fetch.retry.notBeforeMs)
    }
    return { byBroker: plan.byBroker, earliestRetryAtMs }
  }

  /** Sends the offset lookups and consistency token checks planned for a broker. Returns the partitions to fetch from it. */
  sendPreFetchRequests({ broker, locate, confirm, fetch: due }: BrokerFetchPlan): readonly PartitionState[] {
    if (locate.length > 0) this.#lookUpOffsets(broker.brokerId, locate)
    for (const state of confirm)
      this.#consistencyTokenWaiter.awaitReplicaCatchUp(
        this.beginPartitionRequest(state, broker.brokerId),
        broker,
        this.#topicView!,
      )
    if (!this.#options.options.causal) return due
    // With `causal`, skip a partition that has buffered records, or whose next record waits for one that it depends on (`blockedOn`).
    return due.filter(({ position, blockedOn }) => blockedOn === null && !position.hasBufferedRecords)
  }

  beginPartitionRequest(state: PartitionState, brokerId: NodeId): PendingPartitionRequest {
    const { leader, leaderEpoch } = this.#topicView!.partitions[state.partition]!
    const request = { brokerId, leaderEpoch, fromReplica: brokerId !== leader }
    state.fetch.beginRequest(request)
    return { state, request }
  }

  /** Validates and buffers one partition's batches. Returns false if the partition got an error instead. */
  handleResponse(
    pending: PendingPartitionRequest,
    response: ResponseOf<typeof fetch>['partitions'][number],
    { batches, frame }: { readonly batches: Uint8Array; readonly frame: RefCountedResponseBuffer },
  ): boolean {
    const { state, request } = pending
    const { brokerId, leaderEpoch, fromReplica } = request
    const { diverging, logStartOffset } = response
    const { cpu, log } = this.#options.context.environment
    // Only the leader's response may reset the position: a follower's log may begin and end elsewhere (REP-34).
    if (response.error !== null) {
      const error = retriableIfCorrupt(fromWireError(response.error))
      if (error.code !== 'OFFSET_OUT_OF_RANGE' || fromReplica) this.requestFailed(pending, error)
      else this.#errorHandler.handleOffsetOutOfRange(state, { error, logStartOffset })
      return false
    }
    if (diverging !== null) {
      const detail = `Broker ${brokerId} holds leader epoch ${diverging.epoch} up to offset ${diverging.endOffset} only.`
      if (fromReplica) this.requestFailed(pending, new VltavaError('LOG_TRUNCATED', detail))
      else this.#errorHandler.handleLogDivergence(state, diverging)
      return false
    }
    try {
      const { fetchOffset } = state.position
      this.subscription.addFetchedBatches(
        state,
        readFetchedBatches(batches, { fetchOffset, leaderEpoch, frame, cpu }),
      )
    } catch (thrown) {
      if (!(thrown instanceof VltavaError)) throw thrown
      this.requestFailed(pending, thrown)
      return false
    }
    if (fromReplica && batches.length > 0 && state.replicaSelector.recordServingFollower(brokerId))
      log.debug('consume-from-replica', { topic: this.name, partition: state.partition, brokerId })
    state.fetch.recordSuccess(response.highWatermark)
    state.fetch.unstableEndOffset = response.unstableEndOffset ?? 0
    if (response.openTransaction === undefined) state.fetch.openTransaction = null
    else {
      this.#transactionTracker ??= new OpenTransactionTracker(
        this.#options.context,
        this.topicId!,
        this.subscription,
      )
      this.#transactionTracker.track(state, response.openTransaction)
    }
    return true
  }

  requestFailed({ state, request }: PendingPartitionRequest, error: VltavaError): void {
    if (request.fromReplica) this.#errorHandler.handleFollowerError(state, request.brokerId, error)
    else this.#errorHandler.handleLeaderError(state, error)
  }

  /** Counts a failed connection attempt as an error of the partitions that were waiting for it. */
  dialFailed(brokerId: NodeId, error: VltavaError): void {
    const topic = this.#options.context.metadata.view.topic(this.name)
    for (const state of this.subscription.partitions()) {
      const view = topic?.partitions[state.partition]
      const isWaiting = state.phase !== 'failed' && state.fetch.inFlightRequest === null
      if (view === undefined || state.replicaSelector.brokerId !== brokerId || !isWaiting) continue
      state.fetch.retry.recordAttempt(view.leaderEpoch)
      if (view.leader === brokerId) this.#errorHandler.handleLeaderError(state, error)
      else this.#errorHandler.handleFollowerError(state, brokerId, error)
    }
  }

  /**
   * Drops the buffered records of long-paused partitions. Call when another partition lacks buffer space for a fetch.
   * @returns when to call again; Infinity if there is nothing to drop.
   */
  evictPausedRecords(nowMs: number): number {
    let dueMs = Number.POSITIVE_INFINITY
    for (const state of this.subscription.partitions()) {
      const { isPaused, position, failure } = state
      if (!isPaused || !position.hasBufferedRecords || failure !== null) continue
      const before = this.#pausedPositions.get(state)
      const sinceMs = before?.offset === position.offset ? before.sinceMs : nowMs
      this.#pausedPositions.set(state, { offset: position.offset, sinceMs })
      if (nowMs >= sinceMs + PAUSED_EVICTION_DELAY_MS) this.subscription.dropFetchedBatches(state)
      dueMs = Math.min(dueMs, Math.max(nowMs, sinceMs + PAUSED_EVICTION_DELAY_MS))
    }
    return dueMs
  }

  close(): void {
    this.#replicaLagPoller?.close()
    this.#transactionTracker?.close()
    this.#options.context.metadata.release(this.name)
  }

  #resolveTopic(nowMs: number): TopicView | null {
    if (this.#hasFailed) return null
    const { metadata } = this.#options.context
    try {
      const topic = this.#resolver.lookup(nowMs)
      if (topic === null) return null
      metadata.refreshIfOld(topic, nowMs)
      if (!this.#consistencyTokenWaiter.isValidFor(topic)) return null
      this.identity ??= topicIdentity(metadata.view.clusterId!, topic)
      this.#resolver.addPartitions?.(topic, this.subscription)
      return topic
    } catch (thrown) {
      this.#fail(toVltavaError(thrown))
      return null
    }
  }

  #lookUpOffsets(brokerId: NodeId, states: readonly PartitionState[]): void {
    const { context, options, onProgress } = this.#options
    const requests = states.map((state) => this.beginPartitionRequest(state, brokerId))
    const queries = new Map(
      states.map(({ partition, position }) => [partition, toOffsetSpec(position.pendingStartPosition!)!]),
    )
    const snapshot = { view: context.metadata.view, topic: this.#topicView! }
    queryOffsets(new Call(context), snapshot, queries, options.isolation).then((results) => {
      for (const { state } of requests.filter(isRequestStillValid)) {
        state.fetch.endRequest()
        const result = results.get(state.partition)!
        if (result instanceof VltavaError)
          this.#errorHandler.handleLeaderError(state, retriableIfCorrupt(result))
        else
          this.subscription.setStartOffset(
            state,
            resolveStartOffset(state.position.pendingStartPosition!, result),
          )
      }
      onProgress()
    }, throwUncaught)
  }

  #fail(error: VltavaError): void {
    this.#hasFailed = true
    this.#options.onFatal(error)
  }
}

export function throwUncaught(error: unknown): never {
  throw error
}
