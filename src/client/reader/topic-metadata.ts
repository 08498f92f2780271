// Keeps the metadata of one topic fresh for a reader's consumer. At most one request is in flight, and requests back off while
// nothing changes. A failed partition is retried after the next update, so this is also the backoff of fetches.
import { InterruptibleSleep } from '../../base/async/interruptible-sleep.ts'
import { toVltavaError, VltavaError } from '../../model/errors.ts'
import type { NodeId } from '../../model/ids.ts'
import { metadataRequest } from '../cluster/any-broker.ts'
import {
  ClusterView,
  type MetadataChange,
  UNKNOWN_TOPIC_WAIT_MS,
  unknownTopicError,
} from '../cluster/cluster-view.ts'
import { retryDelayMs } from '../cluster/retry.ts'
import type { ReaderContext } from './reader-context.ts'

/** Timeout per broker before the next one is tried. */
const ATTEMPT_TIMEOUT_MS = 5_000

export interface TopicMetadataListener {
  /** Called after each request, successful or not, and after a notification of new leaders. */
  readonly onUpdate: () => void
  readonly onFatal: (error: VltavaError) => void
}

export class TopicMetadata {
  /** The metadata of this topic. The context has another `view`, which the whole reader shares to find the brokers. */
  readonly view = new ClusterView()
  lastFailure: VltavaError | undefined
  readonly #context: ReaderContext
  readonly #name: string
  readonly #listener: TopicMetadataListener
  readonly #backoffSleeper: InterruptibleSleep
  readonly #idleSleeper: InterruptibleSleep
  #brokersToTryLast = new Set<NodeId>()
  #isStale = true

  constructor(context: ReaderContext, name: string, listener: TopicMetadataListener) {
    this.#context = context
    this.#name = name
    this.#listener = listener
    this.#backoffSleeper = new InterruptibleSleep(context.environment.clock)
    this.#idleSleeper = new InterruptibleSleep(context.environment.clock)
    context.connections.metadataListeners.add(this.#applyChange)
    this.#run().catch((thrown: unknown) => listener.onFatal(toVltavaError(thrown)))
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
    if (this.view.applyMetadataChange(change).size > 0) this.#listener.onUpdate()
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
      this.#listener.onUpdate()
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
    view.applyResponse(response, 0, () => false)
    return this.view.applyResponse(response, clock.monotonicMs(), (name) => name === this.#name)
  }
}
