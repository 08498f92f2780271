// Caches topic metadata and replica health between `client.read()` calls, so that a read takes one round trip.
//
// The metadata itself is in `context.metadata`, which tracks a topic from `retain` until the matching `release`. This class retains the
// most recently read topics. The *preferred* replicas of a partition are the readable ones that the option `readFrom` selects.
import { VltavaError } from '../../model/errors.ts'
import type { NodeId, PartitionIndex } from '../../model/ids.ts'
import type { ClientContext } from '../cluster/client-context.ts'
import {
  type BrokerView,
  type TopicView,
  UNKNOWN_TOPIC_WAIT_MS,
  unknownTopicError,
} from '../cluster/cluster-view.ts'
import type { CallAbort } from '../common/abort.ts'
import { closedError } from '../common/options.ts'
import { lacksPreferredReplica, preferredReplicas, type ReadFrom } from '../reads/replica-choice.ts'

const CACHED_TOPICS_MAX = 500

/** How long a failed or lagging replica is avoided, and how often to check whether a replica is back in sync. */
const AVOID_REPLICA_MS = 5_000

export class ReadRoutingCache {
  readonly #context: ClientContext
  /** Topic names, least recently used first. */
  readonly #cachedTopics = new Set<string>()
  readonly #avoidReplicaUntilMs = new Map<NodeId, number>()
  readonly #pendingSleepResolvers = new Set<() => void>()
  #isClosed = false

  constructor(context: ClientContext) {
    this.#context = context
  }

  /**
   * Waits for the topic's metadata. The caller must have called `metadata.retain`.
   * @throws VltavaError UNKNOWN_TOPIC_OR_PARTITION, BOOTSTRAP_UNREACHABLE, REQUEST_TIMED_OUT, ABORTED, CLOSED
   */
  async topic(name: string, deadlineMs: number, abort: CallAbort): Promise<TopicView> {
    const { metadata, environment } = this.#context
    for (;;) {
      if (this.#isClosed) throw closedError('client')
      const nowMs = environment.clock.monotonicMs()
      const topic = metadata.view.topic(name)
      if (topic !== null) {
        metadata.refreshIfOld(topic, nowMs)
        this.#cacheTopic(name)
        return topic
      }
      this.#evictTopic(name)
      metadata.requestTopic(name)
      const isLate = nowMs >= deadlineMs
      // `abort.step` rejects with ABORTED as soon as the caller's signal aborts.
      if (!isLate) await abort.step(() => this.sleep(deadlineMs - nowMs))
      const error = metadata.view.topic(name) === null ? this.#missingTopicError(name, isLate) : null
      if (error !== null) throw error
    }
  }

  /** Picks a random preferred replica; null if the leader must be used. */
  chooseReplica(topic: TopicView, partition: PartitionIndex, readFrom: ReadFrom): BrokerView | null {
    const { metadata, settings, environment } = this.#context
    const nowMs = environment.clock.monotonicMs()
    const choice = { view: metadata.view, topic, readFrom, rack: settings.rack }
    // If `readFrom` selects followers but none of them is known to be in sync, newer metadata may show one.
    if (nowMs - topic.refreshedAtMs > AVOID_REPLICA_MS && lacksPreferredReplica(partition, choice))
      metadata.requestRefresh()
    const replicas = preferredReplicas(partition, choice).filter(
      ({ brokerId }) => nowMs >= (this.#avoidReplicaUntilMs.get(brokerId) ?? nowMs),
    )
    return replicas.length === 0 ? null : replicas[environment.random.below(replicas.length)]!
  }

  avoidReplica({ brokerId }: BrokerView): void {
    this.#avoidReplicaUntilMs.set(brokerId, this.#context.environment.clock.monotonicMs() + AVOID_REPLICA_MS)
  }

  /** Resolves after this time, on a metadata update, or when the client closes. */
  sleep(delayMs: number): Promise<void> {
    if (this.#isClosed) return Promise.resolve()
    return new Promise((resolve) => {
      const resume = (): void => {
        timer.cancel()
        stopListening()
        this.#pendingSleepResolvers.delete(resume)
        resolve()
      }
      const timer = this.#context.environment.clock.setTimer(delayMs, resume)
      const stopListening = this.#context.metadata.onUpdate(resume)
      this.#pendingSleepResolvers.add(resume)
    })
  }

  close(): void {
    this.#isClosed = true
    for (const resume of this.#pendingSleepResolvers) resume()
  }

  #missingTopicError(name: string, isLate: boolean): VltavaError | null {
    const { metadata, environment } = this.#context
    // `unknown` has the error that a broker reported for the topic. A topic that does not exist fails only after `waitMs`, because a new
    // one takes a moment to reach all brokers.
    const unknown = metadata.view.unknownTopic(name)
    const state = { nowMs: environment.clock.monotonicMs(), waitMs: isLate ? 0 : UNKNOWN_TOPIC_WAIT_MS }
    const error =
      unknown === null ? metadata.bootstrapFailure : unknownTopicError(name, { ...state, unknown })
    if (error !== null || !isLate) return error
    const detail = `The metadata of topic "${name}" did not arrive within timeoutMs.`
    return metadata.lastFailure ?? new VltavaError('REQUEST_TIMED_OUT', detail, { definite: true })
  }

  #cacheTopic(name: string): void {
    if (!this.#cachedTopics.delete(name)) this.#context.metadata.retain(name)
    this.#cachedTopics.add(name)
    if (this.#cachedTopics.size > CACHED_TOPICS_MAX)
      this.#evictTopic(this.#cachedTopics.values().next().value!)
  }

  #evictTopic(name: string): void {
    if (this.#cachedTopics.delete(name)) this.#context.metadata.release(name)
  }
}
