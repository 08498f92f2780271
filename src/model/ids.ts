// The types of ids, offsets and epochs, and the ways to name a partition in a map or a message.
// A flavoured (weakly branded) type accepts a plain number or string but no other flavour: an offset is not an epoch.

declare const flavour: unique symbol
type Flavoured<T, Name extends string> = T & { readonly [flavour]?: Name }

/** A logical record number, from 0. End offsets are exclusive. Safe integer. */
export type Offset = Flavoured<number, 'Offset'>
/** Incremented on each leader change of a partition, from 0. */
export type LeaderEpoch = Flavoured<number, 'LeaderEpoch'>
/** Incremented on each committed change of a partition's leader or ISR, from 0. */
export type PartitionEpoch = Flavoured<number, 'PartitionEpoch'>
/** The metadata offset of a broker's registration. Each registration in the cluster has a higher one. */
export type BrokerEpoch = Flavoured<number, 'BrokerEpoch'>
/** The id of a broker or controller, 0 to 2^31-1. */
export type NodeId = Flavoured<number, 'NodeId'>
export type PartitionIndex = Flavoured<number, 'PartitionIndex'>
/** The index of an entry in the metadata log, from 1. */
export type MetadataOffset = Flavoured<number, 'MetadataOffset'>
/** 128 random bits as 22 characters of base64url. Never used again, even for a new topic with the same name. */
export type TopicId = Flavoured<string, 'TopicId'>
export type TopicName = Flavoured<string, 'TopicName'>
/** 128 random bits as 22 characters of base64url. */
export type ClusterId = Flavoured<string, 'ClusterId'>
/** Identifies one data directory; created with it. */
export type DirectoryId = Flavoured<string, 'DirectoryId'>
/** Identifies a node process; changes on every restart. */
export type IncarnationId = Flavoured<string, 'IncarnationId'>

export interface TopicPartition {
  readonly topicId: TopicId
  readonly partition: PartitionIndex
}

/** A string key for maps; unique because topic ids contain no '/'. */
export type PartitionKey = Flavoured<string, 'PartitionKey'>

export function partitionKey(topicId: TopicId, partition: PartitionIndex): PartitionKey {
  return `${topicId}/${partition}`
}

export function partitionOfKey(key: PartitionKey): TopicPartition {
  const [topicId, partition] = key.split('/') as [string, string]
  return { topicId, partition: Number(partition) }
}

/** How messages name a partition, such as `orders/3`. */
export function partitionName({ topic, partition }: { topic: string; partition: number }): string {
  return `${topic}/${partition}`
}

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
