import type { PartitionIndex } from '../../model/ids.ts'

/** A partition of a topic. */
export interface TopicPartition {
  /** The name of the topic. */
  readonly topic: string
  /** The number of the partition, from 0. */
  readonly partition: PartitionIndex
}
