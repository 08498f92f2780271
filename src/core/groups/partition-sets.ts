// Converts between two forms of a set of partitions: a list by topic, and a set of keys, which are strings that each name one partition.
import { groupBy } from '../../base/group-by.ts'
import {
  type PartitionIndex,
  type PartitionKey,
  partitionKey,
  partitionOfKey,
  type TopicId,
} from '../../model/ids.ts'
import type { TopicCatalog } from './context.ts'
import type { AssignedTopic } from './group-view.ts'

export type PartitionSet = readonly {
  readonly topicId: TopicId
  readonly partitions: readonly PartitionIndex[]
}[]

export function toKeys(set: PartitionSet): ReadonlySet<PartitionKey> {
  const keys = new Set<PartitionKey>()
  for (const { topicId, partitions } of set)
    for (const partition of partitions) keys.add(partitionKey(topicId, partition))
  return keys
}

export function toPartitionSet(keys: Iterable<PartitionKey>): PartitionSet {
  const topics = groupBy(Array.from(keys, partitionOfKey), ({ topicId }) => topicId)
  return Array.from(topics, ([topicId, partitions]) => ({
    topicId,
    partitions: partitions.map(({ partition }) => partition).sort((a, b) => a - b),
  }))
}

/** Adds the names of the topics, and leaves out those that no longer exist. */
export function toAssignedTopics(
  keys: Iterable<PartitionKey>,
  catalog: TopicCatalog,
): readonly AssignedTopic[] {
  return toPartitionSet(keys).flatMap(({ topicId, partitions }) => {
    const topic = catalog.byId(topicId)
    return topic === null ? [] : [{ topic: topic.name, topicId, partitions }]
  })
}
