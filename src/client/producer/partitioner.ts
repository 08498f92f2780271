// Chooses the partition of keyless records as Kafka's default partitioner does: a sticky one, so that they share batches.
import { assert } from '../../base/assert.ts'
import type { Random } from '../../base/random.ts'
import type { PartitionIndex } from '../../model/ids.ts'

export interface StickyPartitionerInput {
  readonly partitionsCount: number
  /** The partitions with a leader. If empty, all are candidates, because one may get a leader before the deadline. */
  readonly available: readonly PartitionIndex[]
  readonly loadBytes: (partition: PartitionIndex) => number
  readonly random: Random
}

/**
 * Sends keyless records to one partition until a batch for that partition fills, completes or cannot be sent. Awaited sends and
 * bursts therefore spread over the partitions, while a slow stream of records shares batches.
 */
export class StickyPartitioner {
  #currentPartition: PartitionIndex | null = null

  partition(choice: StickyPartitionerInput): PartitionIndex {
    if (this.#currentPartition === null || this.#currentPartition >= choice.partitionsCount)
      this.#currentPartition = pickLessLoadedPartition(choice)
    return this.#currentPartition
  }

  /** Makes the next record pick a new partition. Does nothing unless `partition` is the current one. */
  switchFrom(partition: PartitionIndex): void {
    if (this.#currentPartition === partition) this.#currentPartition = null
  }
}

/** Picks the less loaded of two random partitions: nearly as even as comparing all, and it avoids slow partitions. */
function pickLessLoadedPartition(choice: StickyPartitionerInput): PartitionIndex {
  const { partitionsCount, available, loadBytes, random } = choice
  assert(partitionsCount > 0, 'a topic has at least one partition')
  const randomPartition = (): PartitionIndex =>
    available.length > 0 ? available[random.below(available.length)]! : random.below(partitionsCount)
  const first = randomPartition()
  const second = randomPartition()
  return loadBytes(second) < loadBytes(first) ? second : first
}
