import { messageWithCauses } from '../../base/errors.ts'
import { RateLimitedLog } from '../../base/log.ts'
import type { BrokerNode } from '../../broker/broker-node.ts'
import { createTopic } from '../../formats/protocol/topics.ts'
import { VltavaError } from '../../model/errors.ts'
import { KAFKA_AUTO_CREATES_MAX } from '../../model/limits.ts'
import { KAFKA_ERRORS, toKafkaError } from '../serving/kafka-errors.ts'

/** The longest that a Metadata request, and those queued behind it, wait for topic creation. */
const CREATE_TIMEOUT_MS = 2_000

/** Implements auto.create.topics.enable. Concurrent callers share one controller request per topic. */
export class AutoTopicCreator {
  readonly #broker: BrokerNode
  readonly #warnings: RateLimitedLog
  readonly #pendingCreations = new Map<string, Promise<number>>()

  constructor(broker: BrokerNode) {
    this.#broker = broker
    this.#warnings = new RateLimitedLog(broker.environment)
  }

  /** Returns the error code to report if the topic is still missing afterwards. */
  create(name: string): number | Promise<number> {
    if (!this.#pendingCreations.has(name) && this.#pendingCreations.size < KAFKA_AUTO_CREATES_MAX)
      this.#pendingCreations.set(
        name,
        this.#create(name).finally(() => this.#pendingCreations.delete(name)),
      )
    return this.#pendingCreations.get(name) ?? KAFKA_ERRORS.LEADER_NOT_AVAILABLE
  }

  async #create(name: string): Promise<number> {
    const partitions = this.#broker.settings.defaultPartitions
    const defaults = { replicationFactor: null, configs: [], observers: 0, isAutomatic: true }
    try {
      await this.#broker.forward(createTopic, { name, partitions, ...defaults, timeoutMs: CREATE_TIMEOUT_MS })
    } catch (thrown) {
      if (!(thrown instanceof VltavaError)) throw thrown
      if (!thrown.retriable && thrown.code !== 'TOPIC_ALREADY_EXISTS') {
        // Log the reason, because Metadata has no error message field.
        this.#warnings.warn('topic-not-made', { topic: name, reason: messageWithCauses(thrown) })
        // As without auto-creation, the client waits until the topic exists.
        if (thrown.code === 'INVALID_CONFIG') return KAFKA_ERRORS.UNKNOWN_TOPIC_OR_PARTITION
        return toKafkaError(thrown, 'admin').errorCode
      }
    }
    return KAFKA_ERRORS.LEADER_NOT_AVAILABLE
  }
}
