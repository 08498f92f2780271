// Tracks a consumer's topics in the metadata: which are missing, and which partitions were created after the consumer started.
import type { VltavaError } from '../../model/errors.ts'
import type { TopicId } from '../../model/ids.ts'
import { type TopicView, UNKNOWN_TOPIC_WAIT_MS, unknownTopicError } from '../cluster/cluster-view.ts'
import type { StartPosition } from '../cluster/start-position.ts'
import type { GroupContext } from './group-context.ts'
import type { AssignedPartition } from './owned-partition.ts'

type InitialTopicState = { readonly topicId: TopicId; readonly partitionsCount: number } | null

export class TopicWatcher {
  readonly #context: GroupContext
  readonly #onChanged: () => void
  readonly #existingTopics = new Map<string, TopicView>()
  readonly #errorByMissingTopic = new Map<string, VltavaError>()
  /** Each topic as the consumer first saw it; null if it was missing. */
  readonly #initialStateByTopic = new Map<string, InitialTopicState>()
  #stopListening: (() => void) | null = null

  /** @param onChanged called when a topic appears, disappears or gains partitions. */
  constructor(context: GroupContext, onChanged: () => void) {
    this.#context = context
    this.#onChanged = onChanged
  }

  get hasMetadataForAllTopics(): boolean {
    return this.#existingTopics.size + this.#errorByMissingTopic.size === this.#context.options.topics.length
  }

  get missingTopicError(): VltavaError | null {
    return this.#errorByMissingTopic.size === 0 ? null : [...this.#errorByMissingTopic.values()][0]!
  }

  partitions(): readonly AssignedPartition[] {
    return [...this.#existingTopics.values()].flatMap(({ name, topicId, partitions }) =>
      partitions.map(({ partition }) => ({ topic: name, topicId, partition })),
    )
  }

  /** Where a partition without a committed offset starts. `from` does not apply if it was created after the consumer started. */
  startPosition({ topic, topicId, partition }: AssignedPartition): StartPosition {
    const { from, topicsFromBeginning } = this.#context.options
    const first = this.#initialStateByTopic.get(topic)
    const isNew = first !== undefined && (first?.topicId !== topicId || partition >= first.partitionsCount)
    return isNew || topicsFromBeginning.includes(topic) ? 'beginning' : from
  }

  /** Refreshes metadata if the coordinator reports a known topic as missing, since brokers do not push topic deletions. */
  onTopicsReportedMissing(topics: readonly string[]): void {
    if (topics.some((topic) => this.#existingTopics.has(topic)))
      this.#context.client.metadata.requestRefresh()
  }

  start(): void {
    const { client, options } = this.#context
    for (const topic of options.topics) client.metadata.retain(topic)
    this.#stopListening = client.metadata.onUpdate(() => this.#checkForTopicChanges())
    this.#checkForTopicChanges()
  }

  close(): void {
    if (this.#stopListening === null) return
    const { client, options } = this.#context
    this.#stopListening()
    for (const topic of options.topics) client.metadata.release(topic)
  }

  #checkForTopicChanges(): void {
    const { client, options, changeNotifier, fail } = this.#context
    // A topic authorization error is fatal even with `waitForTopics`, which only waits for missing topics to be created.
    const denied = options.topics
      .map((name) => client.metadata.view.unknownTopic(name)?.error)
      .find((error) => error?.code === 'TOPIC_AUTHORIZATION_FAILED')
    const failure = denied ?? client.metadata.bootstrapFailure
    if (failure !== null) {
      fail(failure)
      return
    }
    if (options.topics.filter((name) => this.#updateTopicState(name)).length === 0) return
    this.#onChanged()
    changeNotifier.notify()
  }

  #updateTopicState(name: string): boolean {
    const { client, clock } = this.#context
    const { metadata } = client
    const topic = metadata.view.topic(name)
    if (topic !== null) {
      const before = this.#existingTopics.get(name)
      const { topicId, partitions } = topic
      if (!this.#initialStateByTopic.has(name))
        this.#initialStateByTopic.set(name, { topicId, partitionsCount: partitions.length })
      this.#existingTopics.set(name, topic)
      this.#errorByMissingTopic.delete(name)
      return before?.topicId !== topicId || before.partitions.length !== partitions.length
    }
    metadata.requestRefresh()
    const unknown = metadata.view.unknownTopic(name)
    if (unknown === null || this.#errorByMissingTopic.has(name)) return false
    if (!this.#initialStateByTopic.has(name)) this.#initialStateByTopic.set(name, null)
    const nowMs = clock.monotonicMs()
    const error = unknownTopicError(name, { unknown, nowMs, waitMs: UNKNOWN_TOPIC_WAIT_MS })
    if (error === null) return false
    this.#existingTopics.delete(name)
    this.#errorByMissingTopic.set(name, error)
    return true
  }
}
