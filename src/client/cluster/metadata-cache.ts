// Keeps the client's view of the cluster fresh: it requests metadata when a user finds the view outdated, applies the hints
// that brokers push, and tells its listeners. One request is in flight at a time.

import { FreezeWatch } from '../../base/async/freeze-watch.ts'
import type { Clock, Timer } from '../../base/clock.ts'
import { messageWithCauses } from '../../base/error-causes.ts'
import type { Log } from '../../base/log.ts'
import type { Random } from '../../base/random.ts'
import { toVltavaError, type VltavaError } from '../../model/errors.ts'
import type { NodeId } from '../../model/ids.ts'
import { TOPICS_PER_REQUEST_MAX } from '../../model/limits.ts'
import { tlsFailureCause } from '../../net/tls.ts'
import type { RequestOf } from '../../protocol/api.ts'
import type { metadataChanged } from '../../protocol/cluster-metadata.ts'
import type { ResolvedClientSettings } from '../common/client-options.ts'
import { type AnyBroker, metadataRequest } from './any-broker.ts'
import type { ClusterView, TopicView } from './cluster-view.ts'
import { isLoginRefused, retryPauseMs } from './retry.ts'

/** How long one broker may take before the next is asked. A healthy one answers from memory, in a millisecond. */
const ATTEMPT_TIMEOUT_MS = 5_000

/** Limits the pause between two requests about a missing topic: to 200 ms with the default back-off. */
const MISSING_TOPIC_ATTEMPT_MAX = 3

export interface MetadataCacheOptions {
  readonly clock: Clock
  readonly random: Random
  readonly log: Log
  readonly settings: ResolvedClientSettings
  readonly anyBroker: AnyBroker
  readonly view: ClusterView
}

export class MetadataCache {
  readonly view: ClusterView
  readonly #options: MetadataCacheOptions
  /** How many producers and consumers use each topic. */
  readonly #users = new Map<string, number>()
  readonly #listeners = new Set<() => void>()
  /** Brokers that the next request tries last. */
  readonly #notFirst = new Set<NodeId>()
  #isRunning = false
  /** The request in flight may miss the wanted news: it does not name a new topic, or was sent too early. */
  #askAgain = false
  #timer: Timer | null = null
  #notBeforeMs = Number.NEGATIVE_INFINITY
  #failures = 0
  /** Answers in a row without news. */
  #fruitless = 0
  #lastFailure: VltavaError | null = null
  /** The last failure, if it is a refused login. A new user of a topic gets an attempt of its own. */
  #refusedLogin: VltavaError | null = null
  /** Runs while a request is in flight or planned. */
  readonly #freezes: FreezeWatch
  /** When the bootstrap began, without the time in which the process was frozen. */
  #firstAskedAwakeMs: number | null = null
  #isClosed = false

  constructor(options: MetadataCacheOptions) {
    this.#options = options
    this.view = options.view
    this.#freezes = new FreezeWatch(options.clock)
  }

  /** The total time in which the process was frozen while metadata was awaited. A deadline for metadata does not count it. */
  get frozenMs(): number {
    return this.#freezes.frozenMs
  }

  get #firstAskedAtMs(): number | null {
    return this.#firstAskedAwakeMs === null ? null : this.#firstAskedAwakeMs + this.frozenMs
  }

  /** Why the newest request failed; null when it was answered. */
  get lastFailure(): VltavaError | null {
    return this.#lastFailure
  }

  /** Why no broker was ever reached; null until `bootstrapTimeoutMs` have passed. A refused login counts at once, and later too. */
  get bootstrapFailure(): VltavaError | null {
    if (this.#refusedLogin !== null) return this.#refusedLogin
    if (this.view.clusterId !== null || this.#firstAskedAtMs === null) return null
    // TLS has failed with every bootstrap server, and waiting mends no certificate.
    if (tlsFailureCause(this.#lastFailure) !== null) return this.#lastFailure
    const triedMs = this.#options.clock.monotonicMs() - this.#firstAskedAtMs
    return triedMs >= this.#options.settings.bootstrapTimeoutMs ? this.#lastFailure : null
  }

  /** Calls back after every change and after every request, answered or not. @returns a function that ends this. */
  onUpdate(listener: () => void): () => void {
    this.#listeners.add(listener)
    return () => this.#listeners.delete(listener)
  }

  /** Keeps metadata of the topic, until `leave`. */
  join(topic: string): void {
    this.#refusedLogin = null
    this.#forgetOldFailures()
    this.#users.set(topic, (this.#users.get(topic) ?? 0) + 1)
    if (this.view.topic(topic) !== null) return
    // A rule may have come since, and the new user would fail before the next answer.
    if (this.view.unknownTopic(topic)?.error.code === 'TOPIC_AUTHORIZATION_FAILED') this.view.forget(topic)
    if (this.#isRunning) this.#askAgain = true
    else if (this.#failures === 0) this.#start()
    else this.requestRefresh()
  }

  leave(topic: string): void {
    const users = this.#users.get(topic) ?? 0
    if (users > 1) {
      this.#users.set(topic, users - 1)
    } else {
      this.#users.delete(topic)
      this.view.forget(topic)
    }
  }

  /** Requests metadata when that of the topic is old. Users of a topic call it regularly. */
  refreshIfOld(topic: TopicView, nowMs: number): void {
    if (nowMs - topic.refreshedAtMs > this.#options.settings.metadataMaxAgeMs) this.requestRefresh()
  }

  /**
   * Requests fresh metadata soon; many calls share one request. Listeners are called when it was answered or failed.
   * @param notFirst a broker that may have outdated metadata: it is tried last.
   */
  requestRefresh(notFirst: NodeId | null = null): void {
    if (notFirst !== null) this.#notFirst.add(notFirst)
    if (this.#isClosed || this.#isRunning || this.#timer !== null) return
    const waitMs = this.#notBeforeMs - this.#options.clock.monotonicMs()
    if (waitMs <= 0) {
      this.#start()
      return
    }
    this.#freezes.start()
    this.#timer = this.#options.clock.setTimer(waitMs, () => {
      this.#timer = null
      this.#start()
    })
  }

  /** Requests metadata when another answer shows more partitions of a topic than are known here. */
  refreshIfFewer(found: TopicView): void {
    const known = this.view.topic(found.name)
    if (known !== null && found.partitions.length > known.partitions.length) this.#requestNewer()
  }

  /** Forgets a topic that an admin call of this client has changed. Records wait until a broker answers that knows the change. */
  topicChanged(name: string): void {
    this.view.forget(name)
    if (this.#isClosed || !this.#users.has(name)) return
    this.#tell()
    this.#requestNewer()
  }

  /** Applies a pushed hint at once. Hints do not describe added partitions and changed settings, so those are requested. */
  applyHint(hint: RequestOf<typeof metadataChanged>): void {
    if (this.#isClosed) return
    if (this.view.isIncomplete(hint)) this.#requestNewer()
    const changed = this.view.applyHint(hint)
    if (changed.size === 0) return
    this.#fruitless = 0
    this.#options.log.debug('metadata-hint', { metadataOffset: hint.metadataOffset, topics: [...changed] })
    this.#tell()
  }

  close(): void {
    this.#isClosed = true
    this.#timer?.cancel()
    this.#timer = null
    this.#freezes.stop()
    this.#listeners.clear()
  }

  /** Failures from long ago, as from an earlier call of a serverless function, must not fail a new user before its own attempts. */
  #forgetOldFailures(): void {
    const { clock, settings } = this.#options
    if (this.#failures === 0 || this.#isRunning || this.#timer !== null) return
    if (clock.monotonicMs() < this.#notBeforeMs + settings.retryBackoffMaxMs) return
    this.#failures = 0
    this.#lastFailure = null
    this.#firstAskedAwakeMs = null
  }

  /** As `requestRefresh`, but does not rely on the request in flight, whose answer may be too old. */
  #requestNewer(): void {
    if (this.#isRunning) this.#askAgain = true
    else this.requestRefresh()
  }

  #start(): void {
    if (this.#isClosed || this.#isRunning) return
    this.#timer?.cancel()
    this.#timer = null
    this.#isRunning = true
    this.#freezes.start()
    this.#askAgain = false
    this.#refresh().then(
      () => this.#ended(null),
      (error: unknown) => this.#ended(toVltavaError(error)),
    )
  }

  async #refresh(): Promise<void> {
    const { clock, settings, anyBroker } = this.#options
    const startedMs = clock.monotonicMs()
    this.#firstAskedAwakeMs ??= startedMs - this.frozenMs
    const topics = [...this.#users.keys()]
    const notFirst = new Set(this.#notFirst)
    this.#notFirst.clear()
    const answer = await anyBroker.ask({
      request: metadataRequest(this.view, topics.length > TOPICS_PER_REQUEST_MAX ? null : topics),
      attemptTimeoutMs: Math.min(ATTEMPT_TIMEOUT_MS, settings.requestTimeoutMs),
      deadlineMs: this.#askDeadlineMs(startedMs),
      notFirst,
    })
    if (this.#isClosed) return
    const hasChanged = this.view.applyAnswer(answer, clock.monotonicMs(), (name) => this.#users.has(name))
    this.#fruitless = hasChanged ? 0 : this.#fruitless + 1
  }

  /** Until the first answer, a request does not last much longer than `bootstrapTimeoutMs` allow. */
  #askDeadlineMs(startedMs: number): number {
    const { requestTimeoutMs, bootstrapTimeoutMs, connectTimeoutMs } = this.#options.settings
    const deadlineMs = startedMs + requestTimeoutMs
    if (this.view.clusterId !== null) return deadlineMs
    const bootstrapDeadlineMs = (this.#firstAskedAtMs ?? startedMs) + bootstrapTimeoutMs
    return Math.min(deadlineMs, Math.max(bootstrapDeadlineMs, startedMs + connectTimeoutMs))
  }

  #ended(failure: VltavaError | null): void {
    const { clock, random, settings, log } = this.#options
    this.#isRunning = false
    this.#freezes.stop()
    if (this.#isClosed) return
    this.#failures = failure === null ? 0 : this.#failures + 1
    this.#lastFailure = failure
    this.#refusedLogin = isLoginRefused(failure) ? failure : null
    if (failure !== null)
      log.warn('metadata-refresh-failed', { code: failure.code, detail: messageWithCauses(failure) })
    // Pauses after an answer too: all clients may be waiting for news that the brokers do not have yet. A missing topic may
    // just have been created, so its pauses are shorter.
    const isTopicMissing = [...this.#users.keys()].some((name) => this.view.topic(name) === null)
    const fruitless = isTopicMissing ? Math.min(this.#fruitless, MISSING_TOPIC_ATTEMPT_MAX) : this.#fruitless
    const pauseMs = retryPauseMs(Math.max(1, this.#failures, fruitless), settings, random)
    this.#notBeforeMs = clock.monotonicMs() + pauseMs
    const askAgain = this.#askAgain
    this.#tell()
    if (askAgain && failure === null) this.#start()
    else if (askAgain) this.requestRefresh()
  }

  #tell(): void {
    for (const listener of [...this.#listeners]) listener()
  }
}
