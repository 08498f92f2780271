// Resolves the topic of a single-topic Consumer: waits for its metadata, subscribes to the partitions that the options select,
// and follows added partitions. A missing or re-created topic is fatal.

import { VltavaError } from '../../model/errors.ts'
import type { TopicId } from '../../model/ids.ts'
import type { ClientContext } from '../cluster/client-context.ts'
import { type TopicView, UNKNOWN_TOPIC_WAIT_MS, unknownTopicError } from '../cluster/cluster-view.ts'
import { readsAllPartitions, startingPositions } from '../cluster/start-position.ts'
import { warnIfStateExpires } from '../cluster/topic-warnings.ts'
import { chosenPartitions } from '../reads/key-filter.ts'
import type { ResolvedConsumerOptions } from './consumer-options.ts'
import type { SubscriptionState } from './subscription-state.ts'
import type { TopicResolver } from './topic-fetch.ts'

export interface TopicDiscoveryOptions {
  readonly context: ClientContext
  readonly options: ResolvedConsumerOptions
  readonly keys: readonly Uint8Array[] | undefined
  /** Called once, when the partitions are known and before the first request for them. An error that it throws is fatal. */
  readonly onSubscribed: (subscription: SubscriptionState) => void
  readonly wakeAt: (dueMs: number) => void
}

export class TopicDiscovery implements TopicResolver {
  readonly name: string
  readonly readsAllPartitions: boolean
  topicId: TopicId | null = null
  readonly #options: TopicDiscoveryOptions
  /** The deadline for the first metadata, excluding time in which the process was frozen. */
  readonly #deadlineExcludingPausesMs: number
  #partitionsCount = 0

  constructor(discovery: TopicDiscoveryOptions) {
    const { context, options } = discovery
    this.name = options.topic
    this.readsAllPartitions = readsAllPartitions(options.from, options.partitions)
    this.#options = discovery
    this.#deadlineExcludingPausesMs =
      context.environment.clock.monotonicMs() - context.metadata.frozenMs + options.requestTimeoutMs
  }

  lookup(nowMs: number): TopicView | null {
    const { context, options, wakeAt } = this.#options
    const { metadata } = context
    const topic = metadata.view.topic(this.name)
    if (topic !== null) return topic
    const isStarting = this.topicId === null
    const unknown = metadata.view.unknownTopic(this.name)
    if (unknown !== null) {
      const error = unknownTopicError(this.name, { nowMs, waitMs: UNKNOWN_TOPIC_WAIT_MS, unknown })
      if (error !== null) throw error
    } else if (isStarting && metadata.bootstrapFailure !== null) {
      throw metadata.bootstrapFailure
    } else if (isStarting && nowMs >= this.#firstMetadataDeadlineMs) {
      const detail = `The metadata of topic "${this.name}" did not arrive within ${options.requestTimeoutMs} ms.`
      throw metadata.lastFailure ?? new VltavaError('REQUEST_TIMED_OUT', detail, { definite: true })
    }
    metadata.requestTopic(this.name)
    const dueMs = unknown === null ? this.#firstMetadataDeadlineMs : unknown.sinceMs + UNKNOWN_TOPIC_WAIT_MS
    // A wake-up time in the past would spin the loop, so wait for a metadata update instead.
    if (isStarting && dueMs > nowMs) wakeAt(dueMs)
    return null
  }

  addPartitions(topic: TopicView, subscription: SubscriptionState): void {
    const { name, topicId, partitions } = topic
    const { context, options, keys, onSubscribed } = this.#options
    const partitionsCount = partitions.length
    if (this.topicId === null) {
      const starts = startingPositions(options.from, {
        name,
        partitionsCount,
        chosen: chosenPartitions(options, keys, topic),
      })
      for (const [partition, start] of starts) subscription.add(partition, start)
      this.topicId = topicId
      this.#partitionsCount = partitionsCount
      if (keys !== undefined && options.from === 'beginning') warnIfStateExpires(context.warnings, topic)
      onSubscribed(subscription)
    } else if (topicId !== this.topicId) {
      throw recreatedTopicError(name)
    }
    // Partitions added later are read from the beginning, whatever `from` says: all their records are newer than the consumer.
    while (this.readsAllPartitions && this.#partitionsCount < partitionsCount)
      subscription.add(this.#partitionsCount++, 'beginning')
  }

  get #firstMetadataDeadlineMs(): number {
    return this.#deadlineExcludingPausesMs + this.#options.context.metadata.frozenMs
  }
}

export function recreatedTopicError(name: string): VltavaError {
  const detail = `Topic "${name}" was deleted and created again; its offsets mean other records now. Make a new consumer.`
  return new VltavaError('UNKNOWN_TOPIC_OR_PARTITION', detail)
}
