import type { PartitionIndex, TopicId, TopicPartition } from './ids.ts'

/** A map by topic and partition, for the partitions of requests: building and hashing a PartitionKey for each costs far more. */
export class PartitionMap<V> {
  readonly #topics = new Map<TopicId, Map<PartitionIndex, V>>()
  #size = 0

  get size(): number {
    return this.#size
  }

  get(topicId: TopicId, partition: PartitionIndex): V | undefined {
    return this.#topics.get(topicId)?.get(partition)
  }

  set({ topicId, partition }: TopicPartition, value: V): void {
    const partitions = this.#topics.get(topicId) ?? new Map<PartitionIndex, V>()
    if (!partitions.has(partition)) this.#size++
    this.#topics.set(topicId, partitions.set(partition, value))
  }

  delete({ topicId, partition }: TopicPartition): void {
    const partitions = this.#topics.get(topicId)
    if (partitions?.delete(partition) !== true) return
    this.#size--
    if (partitions.size === 0) this.#topics.delete(topicId)
  }
}
