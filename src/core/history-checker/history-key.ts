// A history identifies a partition by the key `topic/partition`. Topic names contain no '/'.
import { VltavaError } from '../../model/errors.ts'
import type { PartitionIndex, TopicName } from '../../model/ids.ts'
import type { TopicPartitionKey } from './history.ts'

export function topicPartitionKey(topic: TopicName, partition: PartitionIndex): TopicPartitionKey {
  return `${topic}/${partition}`
}

export function parseTopicPartitionKey(key: TopicPartitionKey): {
  readonly topic: TopicName
  readonly partition: PartitionIndex
} {
  const slash = key.lastIndexOf('/')
  const partition = key.slice(slash + 1)
  if (slash < 1 || !/^\d{1,10}$/.test(partition)) {
    throw new VltavaError(
      'INVALID_ARGUMENT',
      `A key of a history must be topic/partition, such as orders/0, got ${JSON.stringify(key)}.`,
    )
  }
  return { topic: key.slice(0, slash), partition: Number(partition) }
}
