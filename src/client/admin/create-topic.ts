import { toVltavaError } from '../../model/errors.ts'
import type { TopicId } from '../../model/ids.ts'
import { createTopic } from '../../protocol/topics.ts'
import type { Call } from '../cluster/call.ts'
import { CONTROLLER, fetchTopic } from '../cluster/routes.ts'
import { withPlainNumbers } from '../common/config-units.ts'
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

export async function requestTopicCreation(call: Call, topic: NewTopic): Promise<CreatedTopic> {
  const configs = Object.entries(withPlainNumbers(topic.configs)).map(([name, value]) => ({ name, value }))
  try {
    const response = await call.send(createTopic, { ...topic, configs, isAutomatic: false }, CONTROLLER)
    const { metadataOffset, topicId, partitions, replicationFactor } = response
    call.context.metadata.invalidateTopic(topic.name)
    await awaitPropagation(call, metadataOffset, topic.name)
    return { topicId, partitions, replicationFactor }
  } catch (error) {
    if (!(topic.ifNotExists && toVltavaError(error).code === 'TOPIC_ALREADY_EXISTS')) throw error
    const { topicId, partitions } = (await fetchTopic(call, topic.name)).topic
    const [first] = partitions
    const replicationFactor = first === undefined ? 0 : first.replicas.length - first.observers.length
    return { topicId, partitions: partitions.length, replicationFactor }
  }
}
