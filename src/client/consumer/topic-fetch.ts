// The per-topic part of the Fetcher. It plans which partitions need a request, and at which broker. Before a partition's first fetch, it
// looks up the start offset, and waits until the replica has the records of the consistency token (`after`). It then buffers the fetched
// batches, or handles the partition's error: it retries with backoff, fails the partition, or resets its position (REP-13, REP-33).
//
// A consistency token lists log positions that a user has written or read. Each partition has a `PartitionState`. Its `position` has the
// next offset to deliver (`offset`), and the one after the buffered batches (`fetchOffset`). Its `fetch` has the request in flight and the
// backoff, and its `replicaSelector` chooses the broker to read from.
import { queueMicrotask } from '../../base/async/microtask.ts'
import { messageWithCauses } from '../../base/errors.ts'
import { fromWireError, type ResponseOf } from '../../formats/protocol/api.ts'
import type { fetch } from '../../formats/protocol/fetch.ts'
import { toVltavaError, VltavaError } from '../../model/errors.ts'
import type { LeaderEpoch, NodeId, Offset, TopicId } from '../../model/ids.ts'
import { Call } from '../cluster/call.ts'
import { type BrokerView, leaderOf, noLeaderError, type TopicView } from '../cluster/cluster-view.ts'
import { queryOffsets } from '../cluster/partition-offsets.ts'
import { retryAction } from '../cluster/retry.ts'
import { resolveStartOffset, toOffsetSpec } from '../cluster/start-position.ts'
import { type TopicIdentity, topicIdentity } from '../common/token.ts'
import { readableReplicas } from '../reads/replica-choice.ts'
import { EMPTY_READ_RANGE, isTokenError, REPLICA_WAIT_MAX_MS, readReplica } from '../reads/replica-read.ts'
import { positionsContradictingMetadata, recheckTokenWithFreshMetadata } from '../reads/token-positions.ts'
import { type RefCountedResponseBuffer, readFetchedBatches } from './consumer-batch.ts'
import type { ConsumerContext } from './consumer-context.ts'
import { OpenTransactionTracker, ReplicaLagPoller } from './consumer-health.ts'
import {
  divergencePoint,
  type EpochEnd,
  isFetchErrorFinal,
  isOutOfRangeFinal,
  logTruncatedError,
  offsetOutOfRangeError,
  retriableIfCorrupt,
  withPartitionContext,
} from './fetch-rules.ts'
import { isRequestStillValid, type PendingPartitionRequest } from './fetch-session-handler.ts'
import { type PartitionState, type ReplicaSelectionContext, SubscriptionState } from './subscription-state.ts'

/** How long a paused partition keeps its buffered records. Evicted ones must be refetched, so a short pause evicts nothing. */
const PAUSED_EVICTION_DELAY_MS = 1_000

const RESPONSE_TIMEOUT_MARGIN_MS = 5_000

/**
 * How long a *standby*, a node that copies all partitions in another region, gets to reach the consumer's position. A consumer that
 * switches from the leader is ahead of it by the round trips of its link. With a single retry it would fall back to the leader each time,
 * and never return to the standby.
 */
const STANDBY_CATCH_UP_MS = 1_000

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

export class TopicFetch {
  readonly name: string
  readonly readsAllPartitions: boolean
  readonly subscription: SubscriptionState = new SubscriptionState()
  /** Identifies the topic in consistency tokens; null until its metadata arrives. */
  identity: TopicIdentity | null = null
  /** How many brokers the partitions are read from, as of the last plan. The Fetcher divides the buffer by it. */
  brokersCount = 0
  readonly #context: ConsumerContext
  readonly #resolver: TopicResolver
  readonly #onProgress: () => void
  /** The partitions whose replica is known to have the records of the consistency token. */
  readonly #confirmedPartitions = new WeakSet<PartitionState>()
  /** When each partition in `#failTruncated` began to wait for the confirmation of the membership. */
  readonly #divergedAtMs = new WeakMap<PartitionState, number>()
  /** Each paused partition's position, and since when it has held buffer space at that position. */
  readonly #pausedPositions = new WeakMap<
    PartitionState,
    { readonly offset: Offset; readonly sinceMs: number }
  >()
  #replicaLagPoller: ReplicaLagPoller | null = null
  #transactionTracker: OpenTransactionTracker | null = null
  #topicView: TopicView | null = null
  #tokenState: 'unknown' | 'pending' | 'valid' = 'unknown'
  #hasFailed = false

  constructor(context: ConsumerContext, resolver: TopicResolver, onProgress: () => void) {
    this.name = resolver.name
    this.readsAllPartitions = resolver.readsAllPartitions
    this.#context = context
    this.#resolver = resolver
    this.#onProgress = onProgress
    context.client.metadata.retain(this.name)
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
    const { client, options } = this.#context
    const { metadata, environment, settings } = client
    const { readFrom } = options
    if (readFrom !== 'leader')
      this.#replicaLagPoller ??= new ReplicaLagPoller(client, this.name, this.subscription)
    const { planQueue } = this.subscription
    // New metadata can make any request in flight obsolete.
    const plansAll = metadataUpdated || topic !== previousView
    // `due` returns only the partitions that need a request and have none in flight.
    const partitions = plansAll ? this.subscription.partitions() : planQueue.due()
    const plan = planFetches(
      partitions,
      { view: metadata.view, topic, nowMs, readFrom, rack: settings.rack, random: environment.random },
      (state) => this.#awaitsToken(state, topic),
      plansAll ? [] : planQueue.busyBrokers,
    )
    this.brokersCount = plan.brokersCount
    if (plan.lacksPreferredReplica) metadata.requestRefresh()
    let { earliestRetryAtMs } = plan
    for (const state of plan.leaderlessPartitions) {
      const { retry } = state.fetch
      retry.recordAttempt(topic.partitions[state.partition]?.leaderEpoch ?? retry.lastAttemptEpoch)
      this.#handleLeaderError(state, noLeaderError(metadata.view, this.name, state.partition))
      earliestRetryAtMs = Math.min(earliestRetryAtMs, retry.notBeforeMs)
    }
    for (const state of plan.withStaleLeaderEpoch) {
      this.#handleStaleLeaderEpoch(state, topic.partitions[state.partition]!.leaderEpoch)
      earliestRetryAtMs = Math.min(earliestRetryAtMs, state.fetch.retry.notBeforeMs)
    }
    return { byBroker: plan.byBroker, earliestRetryAtMs }
  }

  /** Sends the offset lookups and consistency token checks planned for a broker. Returns the partitions to fetch from it. */
  sendPreFetchRequests({ broker, locate, confirm, fetch: due }: BrokerFetchPlan): readonly PartitionState[] {
    if (locate.length > 0) this.#lookUpOffsets(broker.brokerId, locate)
    for (const state of confirm) this.#awaitReplicaCatchUp(state, broker)
    if (!this.#context.options.causal) return due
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
    const { cpu, log } = this.#context.client.environment
    // Only the leader's response may reset the position: a follower's log may begin and end elsewhere (REP-34).
    if (response.error !== null) {
      const error = retriableIfCorrupt(fromWireError(response.error))
      if (error.code !== 'OFFSET_OUT_OF_RANGE' || fromReplica) this.requestFailed(pending, error)
      else this.#handleOffsetOutOfRange(state, { error, logStartOffset })
      return false
    }
    if (diverging !== null) {
      const detail = `Broker ${brokerId} holds leader epoch ${diverging.epoch} up to offset ${diverging.endOffset} only.`
      if (fromReplica) this.requestFailed(pending, new VltavaError('LOG_TRUNCATED', detail))
      else this.#handleLogDivergence(state, diverging)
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
        this.#context.client,
        this.topicId!,
        this.subscription,
      )
      this.#transactionTracker.track(state, response.openTransaction)
    }
    return true
  }

  requestFailed({ state, request }: PendingPartitionRequest, error: VltavaError): void {
    if (request.fromReplica) this.#handleFollowerError(state, request.brokerId, error)
    else this.#handleLeaderError(state, error)
  }

  /** Counts a failed connection attempt as an error of the partitions that were waiting for it. */
  dialFailed(brokerId: NodeId, error: VltavaError): void {
    const topic = this.#context.client.metadata.view.topic(this.name)
    for (const state of this.subscription.partitions()) {
      const view = topic?.partitions[state.partition]
      const isWaiting = state.phase !== 'failed' && state.fetch.inFlightRequest === null
      if (view === undefined || state.replicaSelector.brokerId !== brokerId || !isWaiting) continue
      state.fetch.retry.recordAttempt(view.leaderEpoch)
      if (view.leader === brokerId) this.#handleLeaderError(state, error)
      else this.#handleFollowerError(state, brokerId, error)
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
    this.#context.client.metadata.release(this.name)
  }

  /** Returns the topic's metadata once the token is `valid`, and subscribes to new partitions; null until then, and after a fatal error. */
  #resolveTopic(nowMs: number): TopicView | null {
    if (this.#hasFailed) return null
    const { metadata } = this.#context.client
    try {
      const topic = this.#resolver.lookup(nowMs)
      if (topic === null) return null
      metadata.refreshIfOld(topic, nowMs)
      if (this.#tokenState === 'unknown')
        this.#validateToken(topic).catch((thrown: unknown) => this.#fail(toVltavaError(thrown)))
      if (this.#tokenState !== 'valid') return null
      this.identity ??= topicIdentity(metadata.view.clusterId!, topic)
      this.#resolver.addPartitions?.(topic, this.subscription)
      return topic
    } catch (thrown) {
      this.#fail(toVltavaError(thrown))
      return null
    }
  }

  /**
   * Checks the consistency token against the topic's metadata. After a mismatch, the cached metadata may just be stale. So the token is
   * `pending` while fresh metadata is fetched, and is then either rejected, or checked again at the next planning.
   */
  async #validateToken(cached: TopicView): Promise<void> {
    const { client, tokenPositions } = this.#context
    const mismatched = positionsContradictingMetadata(tokenPositions, cached, client.metadata.view.clusterId!)
    this.#tokenState = mismatched.length === 0 ? 'valid' : 'pending'
    if (this.#tokenState === 'valid') return
    await recheckTokenWithFreshMetadata(new Call(client), { tokenPositions, mismatched, name: cached.name })
    this.#tokenState = 'unknown'
  }

  /** Whether a replica must yet confirm the token's records in this partition. One that the token does not name is confirmed for good. */
  #awaitsToken(state: PartitionState, { topicId }: TopicView): boolean {
    if (this.#confirmedPartitions.has(state)) return false
    if (this.#context.tokenPositions.forPartition(topicId, state.partition).length > 0) return true
    this.#confirmedPartitions.add(state)
    return false
  }

  /** Sends a read of no records, to which the replica responds once it has the token's records. The partition may be fetched after that. */
  #awaitReplicaCatchUp(state: PartitionState, broker: BrokerView): void {
    const { client, options, tokenPositions } = this.#context
    const pending = this.beginPartitionRequest(state, broker.brokerId)
    const onResponse = (error: VltavaError | null): void => {
      // A rejected consistency token is reported only once, so handle the error even if a seek has invalidated the request.
      const isRejected = error !== null && isTokenError(error)
      if (!isRejected && !isRequestStillValid(pending)) return
      state.fetch.endRequest()
      if (error === null) this.#confirmedPartitions.add(state)
      else if (isRejected) this.#handleLeaderError(state, error)
      // A retry or the leader may still confirm the token.
      else this.requestFailed(pending, error)
      this.#onProgress()
    }
    readReplica(client, {
      broker,
      topic: this.#topicView!,
      partition: state.partition,
      tokenPositions,
      range: { ...EMPTY_READ_RANGE, isolation: options.isolation },
      maxWaitMs: REPLICA_WAIT_MAX_MS,
      timeoutMs: REPLICA_WAIT_MAX_MS + RESPONSE_TIMEOUT_MARGIN_MS,
    }).then(
      () => onResponse(null),
      (thrown: unknown) => onResponse(toVltavaError(thrown)),
    )
  }

  #lookUpOffsets(brokerId: NodeId, states: readonly PartitionState[]): void {
    const { client, options } = this.#context
    const requests = states.map((state) => this.beginPartitionRequest(state, brokerId))
    const queries = new Map(
      states.map(({ partition, position }) => [partition, toOffsetSpec(position.pendingStartPosition!)!]),
    )
    const snapshot = { view: client.metadata.view, topic: this.#topicView! }
    queryOffsets(new Call(client), snapshot, queries, options.isolation).then((results) => {
      for (const { state } of requests.filter(isRequestStillValid)) {
        state.fetch.endRequest()
        const result = results.get(state.partition)!
        if (result instanceof VltavaError) this.#handleLeaderError(state, retriableIfCorrupt(result))
        else
          this.subscription.setStartOffset(
            state,
            resolveStartOffset(state.position.pendingStartPosition!, result),
          )
      }
      this.#onProgress()
    }, throwUncaught)
  }

  #fail(error: VltavaError): void {
    this.#hasFailed = true
    this.#context.fail(error)
  }

  #handleLeaderError(state: PartitionState, error: VltavaError): void {
    const nowMs = this.#context.client.environment.clock.monotonicMs()
    if (
      isFetchErrorFinal(error, nowMs - (state.fetch.errorStreak?.sinceMs ?? nowMs), this.#context.options)
    ) {
      this.subscription.fail(state, withPartitionContext(this.name, state, error))
      return
    }
    this.#scheduleRetry(state, error)
    // A leader that times out, or cannot tell whether an offset is committed, may have been deposed.
    if (['OFFSET_NOT_AVAILABLE', 'REPLICA_BEHIND', 'REQUEST_TIMED_OUT'].includes(error.code))
      this.#refreshLeader(state)
    else if (retryAction(error) === 'refresh') this.#context.client.metadata.requestRefresh()
  }

  /**
   * Falls back to the leader. OFFSET_NOT_AVAILABLE is first retried once, or longer at a standby, because a follower's high watermark lags.
   */
  #handleFollowerError(state: PartitionState, brokerId: NodeId, error: VltavaError): void {
    const { partition, fetch, replicaSelector } = state
    const { clock, random, log } = this.#context.client.environment
    const nowMs = clock.monotonicMs()
    const awaitsStandby =
      this.#context.client.metadata.view.broker(brokerId)?.isStandby === true &&
      nowMs - (fetch.errorStreak?.sinceMs ?? nowMs) < STANDBY_CATCH_UP_MS
    if (error.code === 'OFFSET_NOT_AVAILABLE' && (fetch.retry.failures === 0 || awaitsStandby)) {
      this.#scheduleRetry(state, error)
      return
    }
    replicaSelector.recordReplicaFailure(brokerId, nowMs, random)
    fetch.retry.endBackoff(nowMs)
    log.debug('consume-from-leader', { topic: this.name, partition, brokerId, code: error.code })
    if (error.code !== 'OFFSET_NOT_AVAILABLE') this.#context.client.metadata.requestRefresh()
  }

  /** The cached metadata has an older leader epoch than the last fetched record, so wait for the newer leader (KIP-320). */
  #handleStaleLeaderEpoch(state: PartitionState, leaderEpoch: LeaderEpoch): void {
    const detail =
      `Partition ${state.partition} of topic "${this.name}" was read up to leader epoch ` +
      `${state.position.lastFetchedEpoch}, but no leader after epoch ${leaderEpoch} is known. When this lasts, the position ` +
      'belongs to another topic of this name.'
    state.fetch.retry.recordAttempt(leaderEpoch)
    this.#scheduleRetry(state, new VltavaError('UNKNOWN_LEADER_EPOCH', detail))
    this.#refreshLeader(state)
  }

  /** Retries while the error may come from a deposed leader. Then it resets the position, or fails the partition, by `autoOffsetReset`. */
  #handleOffsetOutOfRange(
    state: PartitionState,
    response: { readonly error: VltavaError; readonly logStartOffset: Offset },
  ): void {
    const { clock, log } = this.#context.client.environment
    const topic = this.name
    const { autoOffsetReset } = this.#context.options
    const { partition, position, fetch } = state
    const { fetchOffset } = position
    const { error, logStartOffset } = response
    const nowMs = clock.monotonicMs()
    const sinceMs = fetch.outOfRangeSinceMs ?? nowMs
    const isRefreshed = (this.#cachedTopic()?.refreshedAtMs ?? -Infinity) >= sinceMs
    if (!isOutOfRangeFinal(position, logStartOffset, nowMs - sinceMs, isRefreshed, this.#context.options)) {
      fetch.outOfRangeSinceMs = sinceMs
      this.#scheduleRetry(state, error)
      this.#refreshLeader(state)
    } else if (autoOffsetReset === 'none') {
      this.subscription.fail(state, offsetOutOfRangeError(topic, state, error))
    } else if (position.hasBufferedRecords) {
      this.#retryAfterBufferDrains(state)
    } else {
      log.warn('offset-reset', { topic, partition, fetchOffset, autoOffsetReset })
      this.subscription.requestOffsetReset(state, autoOffsetReset === 'earliest' ? 'beginning' : 'end')
    }
  }

  /**
   * Goes back to where the leader's log diverges from the consumed records; with `autoOffsetReset` `none`, it fails the partition. An
   * unclean election or a restored disk has lost those records (REP-13), and continuing would miss the ones written in their place. `end`
   * is the leader's highest epoch up to `lastFetchedEpoch`, with its end offset.
   */
  #handleLogDivergence(state: PartitionState, end: EpochEnd): void {
    const { partition, position } = state
    if (position.hasBufferedRecords) {
      this.#retryAfterBufferDrains(state)
      return
    }
    const topic = this.name
    const { autoOffsetReset } = this.#context.options
    const { fetchOffset, lastFetchedEpoch } = position
    if (autoOffsetReset === 'none') {
      this.#failTruncated(state, logTruncatedError(topic, state, end))
      return
    }
    const divergence = divergencePoint(position, end)
    const { offset: divergenceOffset, leaderEpoch } = divergence
    const where = {
      topic,
      partition,
      fetchOffset,
      fetchEpoch: lastFetchedEpoch,
      divergenceOffset,
      leaderEpoch,
    }
    this.#context.client.environment.log.warn('log-truncated', where)
    this.subscription.seek(state, divergence)
  }

  /**
   * Fails a partition whose log was truncated, but first retries until a group consumer has confirmed that it is still a member. A recovery
   * from a standby takes the committed offsets back together with the log, and removes the members of all groups. Such a member must not
   * fail: it is about to lose the partition, and to start again at the committed offset.
   */
  #failTruncated(state: PartitionState, error: VltavaError): void {
    const sinceMs = this.#divergedAtMs.get(state) ?? this.#context.client.environment.clock.monotonicMs()
    if (!this.#context.confirmMembership(sinceMs)) {
      this.#divergedAtMs.set(state, sinceMs)
      this.#scheduleRetry(state, error)
      return
    }
    this.#divergedAtMs.delete(state)
    this.subscription.fail(state, error)
  }

  /** An offset reset may move backwards, so postpone it until the buffered records are delivered. */
  #retryAfterBufferDrains({ fetch }: PartitionState): void {
    fetch.retry.backOffUntil(
      this.#context.client.environment.clock.monotonicMs() + this.#context.options.retryBackoffMs,
    )
  }

  #scheduleRetry({ partition, fetch }: PartitionState, error: VltavaError): void {
    const { clock, random, log } = this.#context.client.environment
    const topic = this.name
    const { problemAfterMs, onProblem } = this.#context.options
    const nowMs = clock.monotonicMs()
    fetch.retry.backOffUntil(nowMs + fetch.retry.nextBackoffMs(this.#context.options, random))
    log.debug('consume-retry', { topic, partition, failures: fetch.retry.failures, code: error.code })
    const errorStreak = fetch.recordFailure(error, nowMs)
    if (nowMs - errorStreak.reportedAtMs < problemAfterMs) return
    fetch.errorStreak = { ...errorStreak, reportedAtMs: nowMs }
    const problem = { topic, partition, error, forMs: Math.round(nowMs - errorStreak.sinceMs) }
    log.warn('partition-not-readable', { ...problem, error: messageWithCauses(error) })
    // Defer the user's callback, so that it cannot throw into the fetch loop.
    if (onProblem !== null) queueMicrotask(() => onProblem(problem))
  }

  #refreshLeader(state: PartitionState): void {
    const leader = this.#cachedTopic()?.partitions[state.partition]?.leader ?? null
    this.#context.client.metadata.requestRefresh(leader)
  }

  #cachedTopic(): TopicView | null {
    return this.#context.client.metadata.view.topic(this.name)
  }
}

export interface BrokerFetchPlan {
  readonly broker: BrokerView
  /** Partitions that need an offset lookup. These always go to the leader, since only it knows the log end. */
  readonly locate: PartitionState[]
  /** Partitions for which the broker must first confirm that it has the records named by the consistency token (`after`). */
  readonly confirm: PartitionState[]
  readonly fetch: PartitionState[]
}

interface FetchPlan {
  readonly byBroker: ReadonlyMap<NodeId, BrokerFetchPlan>
  readonly leaderlessPartitions: readonly PartitionState[]
  /** Partitions whose leader epoch in the metadata is older than that of their last fetched record. */
  readonly withStaleLeaderEpoch: readonly PartitionState[]
  /** When the earliest retry backoff ends; Infinity if no partition is backing off. */
  readonly earliestRetryAtMs: number
  /** Whether a preferred replica is out of sync, so that the metadata should be refreshed. */
  readonly lacksPreferredReplica: boolean
  readonly brokersCount: number
}

const REQUEST_KIND_BY_PHASE = { locating: 'locate', fetching: 'fetch' } as const

/**
 * Assigns each partition that needs a request to a broker and a kind of request. It does no I/O, but updates the partitions' state.
 * @param busyBrokers the brokers that have requests in flight for partitions other than `partitions`
 */
export function planFetches(
  partitions: Iterable<PartitionState>,
  context: ReplicaSelectionContext,
  awaitsToken: (state: PartitionState) => boolean = () => false,
  busyBrokers: Iterable<NodeId> = [],
): FetchPlan {
  const { view, topic, nowMs, random } = context
  const byBroker = new Map<NodeId, BrokerFetchPlan>()
  const brokers = new Set(busyBrokers)
  const leaderlessPartitions: PartitionState[] = []
  const withStaleLeaderEpoch: PartitionState[] = []
  let lacksPreferredReplica = false
  let earliestRetryAtMs = Number.POSITIVE_INFINITY
  for (const state of partitions) {
    const { partition, phase, position, fetch, replicaSelector } = state
    // A partition is `locating` while the offset at which it starts must be looked up, and `fetching` once that is known.
    if (phase === 'failed' || !state.needsRequests) continue
    const leaderEpoch = topic.partitions[partition]?.leaderEpoch ?? -1
    fetch.retry.endBackoffIfNewLeader(leaderEpoch, nowMs)
    if (isInFlightFetchObsolete(state, leaderEpoch, context)) fetch.endRequest()
    if (fetch.inFlightRequest !== null) {
      brokers.add(fetch.inFlightRequest.brokerId)
      continue
    }
    const step = awaitsToken(state) ? 'confirm' : REQUEST_KIND_BY_PHASE[phase]
    const broker = step === 'locate' ? leaderOf(view, topic, partition) : replicaSelector.choose(context)
    if (broker !== null) brokers.add(broker.brokerId)
    if (fetch.retry.notBeforeMs > nowMs) {
      earliestRetryAtMs = Math.min(earliestRetryAtMs, fetch.retry.notBeforeMs)
    } else if (broker === null) {
      leaderlessPartitions.push(state)
    } else if (phase === 'fetching' && leaderEpoch < position.lastFetchedEpoch) {
      withStaleLeaderEpoch.push(state)
    } else {
      const plan = byBroker.get(broker.brokerId) ?? { broker, locate: [], confirm: [], fetch: [] }
      byBroker.set(broker.brokerId, plan)
      replicaSelector.setFetchBroker(broker.brokerId, broker.brokerId === topic.partitions[partition]?.leader)
      plan[step].push(state)
      if (phase === 'fetching' && replicaSelector.lacksPreferredReplica(context)) {
        lacksPreferredReplica = true
        // Read from the leader for a while, or every fetch would refresh the metadata until the preferred replica is in sync.
        replicaSelector.fallBackToLeader(nowMs, random)
      }
    }
  }
  return {
    byBroker,
    leaderlessPartitions,
    withStaleLeaderEpoch,
    earliestRetryAtMs,
    lacksPreferredReplica,
    brokersCount: brokers.size,
  }
}

/** Whether the in-flight request may never get a response: the leader changed, or the replica is no longer readable. */
function isInFlightFetchObsolete(
  { partition, fetch: { inFlightRequest } }: PartitionState,
  leaderEpoch: LeaderEpoch,
  { view, topic }: ReplicaSelectionContext,
): boolean {
  if (inFlightRequest === null) return false
  if (leaderEpoch > inFlightRequest.leaderEpoch) return true
  const { brokerId, fromReplica } = inFlightRequest
  return (
    fromReplica && !readableReplicas(view, topic, partition).some((broker) => broker.brokerId === brokerId)
  )
}

export function throwUncaught(error: unknown): never {
  throw error
}
