import type { PartitionIndex } from '../../model/ids.ts'

/** A partition of a topic. */
export interface TopicPartition {
  readonly topic: string
  readonly partition: PartitionIndex
}
