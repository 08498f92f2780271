import { createTopic } from '../../formats/protocol/topics.ts'
import { toVltavaError, VltavaError } from '../../model/errors.ts'
import type { TopicId } from '../../model/ids.ts'
import { addKeyIndexCommand } from '../../model/key-check.ts'
import { hasKeyIndex } from '../../model/keys.ts'
import { waitForQueuesCommand, waitsForQueues } from '../../model/queues/queue-retention.ts'
import { type Call, CONTROLLER, fetchTopic } from '../cluster/call.ts'
import { replicationFactorOf, type TopicView } from '../cluster/cluster-view.ts'
import { withPlainNumbers } from '../common/config-text.ts'
import type { resolveCreateTopic, TimeoutOptions } from './admin-options.ts'
import { awaitPropagation } from './propagation.ts'

/** The result of `admin.createTopic`. With `ifNotExists`, it may describe a topic that already existed. */
export interface CreatedTopic {
  /** The id of the topic. */
  readonly topicId: TopicId
  /** The number of partitions. */
  readonly partitions: number
  /** Replicas per partition, not counting observers. */
  readonly replicationFactor: number
}

type NewTopic = Omit<ReturnType<typeof resolveCreateTopic>, keyof TimeoutOptions>

/**
 * Creates a topic, and waits until the brokers know it. With `ifNotExists`, it returns an existing topic after calling `onExisting`.
 *
 * `queue` says that the topic's retention must wait until its queues have finished the records, and `keyIndex` that it must have a key
 * index. The caller has already added the matching configs to `topic.configs`. An existing topic that lacks one of those is an error.
 */
export async function requestTopicCreation(
  call: Call,
  { queue, keyIndex, ...topic }: NewTopic,
  onExisting?: (existing: TopicView) => Promise<void>,
): Promise<CreatedTopic> {
  const configs = Object.entries(withPlainNumbers(topic.configs)).map(([name, value]) => ({ name, value }))
  try {
    const response = await call.send(createTopic, { ...topic, configs, isAutomatic: false }, CONTROLLER)
    const { metadataOffset, topicId, partitions, replicationFactor } = response
    call.context.metadata.invalidateTopic(topic.name)
    await awaitPropagation(call, metadataOffset, { awaitLeadersOf: topic.name })
    return { topicId, partitions, replicationFactor }
  } catch (error) {
    if (!(topic.ifNotExists && toVltavaError(error).code === 'TOPIC_ALREADY_EXISTS')) throw error
    const { topic: existing } = await fetchTopic(call, topic.name)
    const { topicId, partitions } = existing
    if (queue && !waitsForQueues(existing.configs))
      throw new VltavaError(
        'INVALID_CONFIG',
        `Topic ${topic.name} exists already, and its retention does not wait for queues. To change that, run: ${waitForQueuesCommand(topic.name)}`,
      )
    if (keyIndex && !hasKeyIndex(existing.configs))
      throw new VltavaError(
        'INVALID_CONFIG',
        `Topic ${topic.name} exists already without a key index. To add one, run: ${addKeyIndexCommand(topic.name)}`,
      )
    await onExisting?.(existing)
    const [first] = partitions
    const replicationFactor = first === undefined ? 0 : replicationFactorOf(first)
    return { topicId, partitions: partitions.length, replicationFactor }
  }
}
