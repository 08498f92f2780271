// The offsets that open transactions have written for one group. They are pending: they take effect only if their transaction commits.
//
// Among the offset records of a partition that are not aborted, the last one in the log wins, in whatever order the transactions end.
// Otherwise compaction, which keeps the last record of a key, would change the result (TX-25). A pending offset that can no longer win is
// dropped at once, so no log positions need to be kept.
import type { PartitionIndex, TopicName } from '../../model/ids.ts'
import type { CommittedOffset, NamedPartition } from './group-records.ts'
import { committedOffsetBytes, HEAP_BYTES_PER_PENDING_OFFSET } from './memory-sizes.ts'

export interface PendingOffset extends NamedPartition {
  readonly producerId: number
  readonly value: CommittedOffset
}

export class PendingOffsets {
  /** Each list is in log order, and has at most one offset of a producer. */
  readonly #byPartition = new Map<string, PendingOffset[]>()
  readonly #byProducerId = new Map<number, Set<PendingOffset>>()
  #memoryBytes = 0

  get partitionCount(): number {
    return this.#byPartition.size
  }

  get memoryBytes(): number {
    return this.#memoryBytes
  }

  of(topic: TopicName, partition: PartitionIndex): readonly PendingOffset[] {
    return this.#byPartition.get(keyOf(topic, partition)) ?? []
  }

  /** The oldest pending offset of each partition. */
  partitions(): readonly PendingOffset[] {
    return Array.from(this.#byPartition.values(), ([oldest]) => oldest!)
  }

  add(offset: PendingOffset): void {
    const { topic, partition, producerId } = offset
    this.#drop(offset, (other) => other.producerId === producerId)
    this.#byPartition.set(keyOf(topic, partition), this.of(topic, partition).concat(offset))
    this.#byProducerId.set(producerId, (this.#byProducerId.get(producerId) ?? new Set()).add(offset))
    this.#memoryBytes += bytesOf(offset)
  }

  /** Drops the partition's pending offsets. Call it for each offset record outside a transaction, including tombstones. */
  supersede(target: NamedPartition): void {
    this.#drop(target, () => true)
  }

  /** Ends a producer's transaction, and returns the offsets that take effect. */
  end(producerId: number, commit: boolean): readonly PendingOffset[] {
    const ended = [...(this.#byProducerId.get(producerId) ?? [])]
    for (const offset of ended) {
      const position = this.of(offset.topic, offset.partition).indexOf(offset)
      this.#drop(offset, (_other, i) => (commit ? i <= position : i === position))
    }
    return commit ? ended : []
  }

  #drop({ topic, partition }: NamedPartition, matches: (offset: PendingOffset, i: number) => boolean): void {
    const kept: PendingOffset[] = []
    for (const [i, offset] of this.of(topic, partition).entries()) {
      if (matches(offset, i)) this.#forget(offset)
      else kept.push(offset)
    }
    if (kept.length === 0) this.#byPartition.delete(keyOf(topic, partition))
    else this.#byPartition.set(keyOf(topic, partition), kept)
  }

  #forget(offset: PendingOffset): void {
    const ofProducer = this.#byProducerId.get(offset.producerId)!
    ofProducer.delete(offset)
    if (ofProducer.size === 0) this.#byProducerId.delete(offset.producerId)
    this.#memoryBytes -= bytesOf(offset)
  }
}

function keyOf(topic: TopicName, partition: PartitionIndex): string {
  return `${partition}:${topic}`
}

function bytesOf({ value }: PendingOffset): number {
  return HEAP_BYTES_PER_PENDING_OFFSET + committedOffsetBytes(value)
}
