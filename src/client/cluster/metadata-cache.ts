// Keeps the client's metadata fresh: refreshes it on demand, applies the notifications that brokers push, and notifies listeners.
// It caches only the topics that are in use, from `retain` to `release`. At most one request is in flight. A newly used topic is requested
// at once, unless requests are failing, and a request that may have missed a change is repeated at once. Other refreshes wait for a
// backoff, which grows with failures and with responses that change nothing.

import { ProcessFreezeDetector } from '../../base/async/deadlines.ts'
import type { Timer } from '../../base/clock.ts'
import { messageWithCauses } from '../../base/errors.ts'
import { tlsFailureCause } from '../../io/net/tls.ts'
import { toVltavaError, type VltavaError } from '../../model/errors.ts'
import type { MetadataOffset, NodeId, TopicId } from '../../model/ids.ts'
import { TOPICS_PER_REQUEST_MAX } from '../../model/limits.ts'
import type { ResolvedClientSettings } from '../common/client-options.ts'
import type { ClientEnvironment } from '../common/environment.ts'
import { type AnyBrokerSender, metadataRequest } from './any-broker.ts'
import type { ClusterView, MetadataChange, TopicView } from './cluster-view.ts'
import { isConnectionRefusal, retryDelayMs } from './retry.ts'

/** Timeout per broker before the next one is tried. A healthy broker responds from memory within a millisecond. */
const ATTEMPT_TIMEOUT_MS = 5_000

/** The backoff for a missing topic stops growing at this attempt (200 ms by default). */
const MISSING_TOPIC_BACKOFF_STEPS_MAX = 3

export class MetadataCache {
  /**
   * The cached brokers and topics. Its `clusterId` is null until the first response, which ends the *bootstrap*. Its `invalidate` forgets a
   * topic, or the error that a broker gave for it.
   */
  readonly view: ClusterView
  readonly #environment: ClientEnvironment
  readonly #settings: ResolvedClientSettings
  readonly #anyBroker: AnyBrokerSender
  readonly #topicRefCounts = new Map<string, number>()
  readonly #listeners = new Set<() => void>()
  readonly #notificationListeners = new Set<(change: MetadataChange) => void>()
  readonly #brokersToTryLast = new Set<NodeId>()
  /** The changes of uncached topics that were announced during the refresh in flight. Its response may be older than they are. */
  readonly #uncachedChanges = new Map<TopicId, MetadataOffset>()
  #isRefreshInFlight = false
  /**
   * Set if the request in flight omits a newly used topic or predates a known change. If it succeeds, the next follows without a backoff.
   */
  #needsAnotherRefresh = false
  /** The topics of the next request; null for all that are in use. Asking for all each time would cost the square of their number. */
  #wantedTopics: Set<string> | null = new Set()
  /** The same for the request in flight. */
  #requestedTopics: ReadonlySet<string> | null = null
  #refreshTimer: Timer | null = null
  #nextRefreshAllowedAtMs = Number.NEGATIVE_INFINITY
  #consecutiveFailures = 0
  /** Counts consecutive metadata responses that changed nothing; the refresh backoff grows with it. */
  #unchangedResponseCount = 0
  #lastFailure: VltavaError | null = null
  /** The last failure, if it was a refusal such as a wrong password. `retain` clears it, so that a new caller tries again. */
  #refusal: VltavaError | null = null
  readonly #freezeDetector: ProcessFreezeDetector
  /** When the first refresh began, less `frozenMs` at that time. Adding the current `frozenMs` skips the pauses of the process since. */
  #bootstrapStartExcludingPausesMs: number | null = null
  #isClosed = false

  constructor(
    environment: ClientEnvironment,
    settings: ResolvedClientSettings,
    anyBroker: AnyBrokerSender,
    view: ClusterView,
  ) {
    this.#environment = environment
    this.#settings = settings
    this.#anyBroker = anyBroker
    this.view = view
    this.#freezeDetector = new ProcessFreezeDetector(environment.clock)
  }

  /** Total time that the process was paused while waiting for metadata. Metadata deadlines exclude it. */
  get frozenMs(): number {
    return this.#freezeDetector.frozenMs
  }

  get #effectiveBootstrapStartMs(): number | null {
    return this.#bootstrapStartExcludingPausesMs === null
      ? null
      : this.#bootstrapStartExcludingPausesMs + this.frozenMs
  }

  get lastFailure(): VltavaError | null {
    return this.#lastFailure
  }

  /** The last error once bootstrapping has failed for `bootstrapTimeoutMs`, or any refusal of a connection; else null. */
  get bootstrapFailure(): VltavaError | null {
    if (this.#refusal !== null) return this.#refusal
    if (this.view.clusterId !== null || this.#effectiveBootstrapStartMs === null) return null
    // TLS failed with every bootstrap server, which retrying cannot fix.
    if (tlsFailureCause(this.#lastFailure) !== null) return this.#lastFailure
    const triedMs = this.#environment.clock.monotonicMs() - this.#effectiveBootstrapStartMs
    return triedMs >= this.#settings.bootstrapTimeoutMs ? this.#lastFailure : null
  }

  /** Calls back after every metadata change and every completed request, successful or not. Returns an unsubscribe function. */
  onUpdate(listener: () => void): () => void {
    this.#listeners.add(listener)
    return () => this.#listeners.delete(listener)
  }

  /** Calls back with every notification of a broker, even one about topics that are not cached. Returns an unsubscribe function. */
  onNotification(listener: (change: MetadataChange) => void): () => void {
    this.#notificationListeners.add(listener)
    return () => this.#notificationListeners.delete(listener)
  }

  /** Tracks the topic's metadata until a matching `release`. */
  retain(topic: string): void {
    this.#refusal = null
    this.#clearStaleFailures()
    this.#topicRefCounts.set(topic, (this.#topicRefCounts.get(topic) ?? 0) + 1)
    if (this.view.topic(topic) !== null) return
    // Drop a cached error, because an ACL or the topic may have been added since. While refreshes go on, that would prolong the wait of
    // those who ask for a missing topic, and its error is fresh anyway.
    const isRefreshing = this.#isRefreshInFlight || this.#refreshTimer !== null
    if (!isRefreshing || this.view.unknownTopic(topic)?.error.code === 'TOPIC_AUTHORIZATION_FAILED')
      this.view.invalidate(topic)
    this.#wantedTopics?.add(topic)
    if (this.#isRefreshInFlight) this.#needsAnotherRefresh = true
    else if (this.#consecutiveFailures === 0) this.#startRefresh()
    else this.requestRefresh()
  }

  release(topic: string): void {
    const refCount = this.#topicRefCounts.get(topic) ?? 0
    if (refCount > 1) {
      this.#topicRefCounts.set(topic, refCount - 1)
    } else {
      this.#topicRefCounts.delete(topic)
      this.view.invalidate(topic)
    }
  }

  /** Refreshes metadata older than `metadataMaxAgeMs`. Producers and consumers call this regularly. */
  refreshIfOld(topic: TopicView, nowMs: number): void {
    if (nowMs - topic.refreshedAtMs > this.#settings.metadataMaxAgeMs) this.requestRefresh()
  }

  /** Concurrent calls share one request, whose success or failure notifies the listeners. `tryLast` may have stale metadata. */
  requestRefresh(tryLast: NodeId | null = null): void {
    if (tryLast !== null) this.#brokersToTryLast.add(tryLast)
    if (this.#isRefreshInFlight && this.#requestedTopics === null) return
    this.#wantedTopics = null
    this.#scheduleRefresh()
  }

  /** Like `requestRefresh`, for a caller that waits for one topic. */
  requestTopic(name: string): void {
    if (this.#isRefreshInFlight && (this.#requestedTopics?.has(name) ?? true)) return
    this.#wantedTopics?.add(name)
    this.#scheduleRefresh()
  }

  #scheduleRefresh(): void {
    if (this.#isClosed || this.#isRefreshInFlight || this.#refreshTimer !== null) return
    const waitMs = this.#nextRefreshAllowedAtMs - this.#environment.clock.monotonicMs()
    if (waitMs <= 0) {
      this.#startRefresh()
      return
    }
    this.#freezeDetector.start()
    this.#refreshTimer = this.#environment.clock.setTimer(waitMs, () => {
      this.#refreshTimer = null
      this.#startRefresh()
    })
  }

  /** Refreshes the metadata if `found`, taken from another request's response, has more partitions than the cached topic. */
  refreshIfPartitionsAdded(found: TopicView): void {
    const known = this.view.topic(found.name)
    if (known !== null && found.partitions.length > known.partitions.length)
      this.#requestNewerMetadata(found.name)
  }

  /** Invalidates a topic that this client changed with an admin call, so that producers wait for newer metadata. */
  invalidateTopic(name: string): void {
    this.view.invalidate(name)
    if (this.#isClosed || !this.#topicRefCounts.has(name)) return
    this.#notifyListeners()
    this.#requestNewerMetadata(name)
  }

  /** Applies a broker's notification. It has no details of added partitions or changed configs, so those cause a refresh. */
  applyMetadataChange(change: MetadataChange): void {
    if (this.#isClosed) return
    for (const listener of this.#notificationListeners) listener(change)
    if (this.#isRefreshInFlight) this.#noteUncachedTopics(change)
    const outdated = this.view.topicsOutdatedBy(change)
    if (outdated.length > 0) this.#requestNewerMetadata(...outdated)
    const changed = this.view.applyMetadataChange(change)
    if (changed.size === 0) return
    this.#unchangedResponseCount = 0
    this.#environment.log.debug('metadata-hint', {
      metadataOffset: change.metadataOffset,
      topics: [...changed],
    })
    this.#notifyListeners()
  }

  close(): void {
    this.#isClosed = true
    this.#refreshTimer?.cancel()
    this.#refreshTimer = null
    this.#freezeDetector.stop()
    this.#listeners.clear()
  }

  #noteUncachedTopics({ metadataOffset, partitions, configuredTopics }: MetadataChange): void {
    for (const topicId of [...partitions.map((one) => one.topicId), ...configuredTopics])
      if (this.view.topicById(topicId) === undefined)
        this.#uncachedChanges.set(topicId, Math.max(metadataOffset, this.#uncachedChanges.get(topicId) ?? 0))
  }

  /** Forgets old failures (say, of an earlier serverless invocation), so that a new caller gets a fresh attempt. */
  #clearStaleFailures(): void {
    const { clock } = this.#environment
    if (this.#consecutiveFailures === 0 || this.#isRefreshInFlight || this.#refreshTimer !== null) return
    if (clock.monotonicMs() < this.#nextRefreshAllowedAtMs + this.#settings.retryBackoffMaxMs) return
    this.#consecutiveFailures = 0
    this.#lastFailure = null
    this.#bootstrapStartExcludingPausesMs = null
  }

  /** Like `requestTopic`, but does not rely on a request in flight, whose response may be too old. */
  #requestNewerMetadata(...names: readonly string[]): void {
    for (const name of names) this.#wantedTopics?.add(name)
    if (this.#isRefreshInFlight) this.#needsAnotherRefresh = true
    else this.#scheduleRefresh()
  }

  #startRefresh(): void {
    if (this.#isClosed || this.#isRefreshInFlight) return
    this.#refreshTimer?.cancel()
    this.#refreshTimer = null
    this.#isRefreshInFlight = true
    this.#freezeDetector.start()
    this.#needsAnotherRefresh = false
    this.#refresh().then(
      () => this.#onRefreshDone(null),
      (error: unknown) => this.#onRefreshDone(toVltavaError(error)),
    )
  }

  async #refresh(): Promise<void> {
    const { clock } = this.#environment
    const startedMs = clock.monotonicMs()
    this.#bootstrapStartExcludingPausesMs ??= startedMs - this.frozenMs
    const topics = this.#takeWantedTopics()
    const tryLast = new Set(this.#brokersToTryLast)
    this.#brokersToTryLast.clear()
    const response = await this.#anyBroker.send({
      // null asks for all topics of the cluster. A response that is older than what the client has seen fails, and the next broker is
      // tried.
      request: metadataRequest(this.view, topics.length > TOPICS_PER_REQUEST_MAX ? null : topics),
      attemptTimeoutMs: Math.min(ATTEMPT_TIMEOUT_MS, this.#settings.requestTimeoutMs),
      deadlineMs: this.#requestDeadlineMs(startedMs),
      tryLast,
    })
    if (this.#isClosed) return
    const hasChanged = this.view.applyResponse(response, clock.monotonicMs(), (name) =>
      this.#topicRefCounts.has(name),
    )
    // A topic that this response has brought into the cache is requested again if a newer change was announced meanwhile.
    for (const [topicId, metadataOffset] of this.#uncachedChanges) {
      const name = this.view.topicById(topicId)?.name
      if (metadataOffset > response.metadataOffset && name !== undefined) this.#requestNewerMetadata(name)
    }
    this.#unchangedResponseCount = hasChanged ? 0 : this.#unchangedResponseCount + 1
  }

  /** After a failure it takes all topics, because those of the failed request are still wanted. */
  #takeWantedTopics(): readonly string[] {
    const wanted = this.#consecutiveFailures > 0 ? null : this.#wantedTopics
    const topics = [...(wanted ?? this.#topicRefCounts.keys())].filter((name) =>
      this.#topicRefCounts.has(name),
    )
    this.#requestedTopics = topics.length < this.#topicRefCounts.size ? wanted : null
    this.#wantedTopics = new Set()
    return topics
  }

  /** While bootstrapping, limits a request to roughly the rest of `bootstrapTimeoutMs`. */
  #requestDeadlineMs(startedMs: number): number {
    const { requestTimeoutMs, bootstrapTimeoutMs, connectTimeoutMs } = this.#settings
    const deadlineMs = startedMs + requestTimeoutMs
    if (this.view.clusterId !== null) return deadlineMs
    const bootstrapDeadlineMs = (this.#effectiveBootstrapStartMs ?? startedMs) + bootstrapTimeoutMs
    return Math.min(deadlineMs, Math.max(bootstrapDeadlineMs, startedMs + connectTimeoutMs))
  }

  #onRefreshDone(failure: VltavaError | null): void {
    const { clock, random, log } = this.#environment
    this.#isRefreshInFlight = false
    this.#uncachedChanges.clear()
    this.#freezeDetector.stop()
    if (this.#isClosed) return
    this.#consecutiveFailures = failure === null ? 0 : this.#consecutiveFailures + 1
    this.#lastFailure = failure
    this.#refusal = isConnectionRefusal(failure) ? failure : null
    if (failure !== null)
      log.warn('metadata-refresh-failed', { code: failure.code, detail: messageWithCauses(failure) })
    // Back off even after a success, since all clients may be polling for a change that the brokers do not have yet. A missing
    // topic may just have been created, so its backoff is capped.
    const isTopicMissing = [...this.#topicRefCounts.keys()].some((name) => this.view.topic(name) === null)
    const unchanged = isTopicMissing
      ? Math.min(this.#unchangedResponseCount, MISSING_TOPIC_BACKOFF_STEPS_MAX)
      : this.#unchangedResponseCount
    const pauseMs = retryDelayMs(Math.max(1, this.#consecutiveFailures, unchanged), this.#settings, random)
    this.#nextRefreshAllowedAtMs = clock.monotonicMs() + pauseMs
    const needsAnother = this.#needsAnotherRefresh
    this.#notifyListeners()
    if (needsAnother && failure === null) this.#startRefresh()
    else if (needsAnother || this.#wantedTopics?.size !== 0) this.#scheduleRefresh()
  }

  #notifyListeners(): void {
    for (const listener of [...this.#listeners]) listener()
  }
}
