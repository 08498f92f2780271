import type { ConsumerRecord } from '../../client/common/records.ts'
import type { ConsumerBatch } from '../../client/consumer/consumer.ts'

export type OffsetsByPartition = ReadonlyMap<number, number>

/** How many more records --max-records allows. All topics share one instance. */
export interface RemainingRecordCount {
  left: number
}

/** Applies --max-records and --exit-at-end to the batches of one topic. */
export class ConsumeLimit {
  readonly #endOffsets: OffsetsByPartition | null
  readonly #unfinishedPartitions: Set<number>
  readonly #remainingRecords: RemainingRecordCount

  constructor(limit: {
    /** The offset at which to stop in each partition; null to read indefinitely. */
    readonly endOffsets: OffsetsByPartition | null
    /** The start offset of each partition; a missing partition starts at 0. */
    readonly startOffsets: OffsetsByPartition
    readonly remainingRecords: RemainingRecordCount
  }) {
    const { endOffsets, startOffsets, remainingRecords } = limit
    this.#endOffsets = endOffsets
    this.#remainingRecords = remainingRecords
    const isBehind = ([partition, end]: readonly [number, number]): boolean =>
      (startOffsets.get(partition) ?? 0) < end
    this.#unfinishedPartitions = new Set(
      [...(endOffsets ?? [])].filter(isBehind).map(([partition]) => partition),
    )
  }

  get isReached(): boolean {
    return (
      this.#remainingRecords.left <= 0 || (this.#endOffsets !== null && this.#unfinishedPartitions.size === 0)
    )
  }

  /** Returns the records of this batch that are within the limits. --exit-at-end skips partitions created after the start. */
  take(batch: Pick<ConsumerBatch, 'partition' | 'nextOffset' | 'records'>): readonly ConsumerRecord[] {
    const { partition, nextOffset } = batch
    const end = this.#endOffsets === null ? Number.POSITIVE_INFINITY : (this.#endOffsets.get(partition) ?? 0)
    const inRange = nextOffset > end ? batch.records.filter(({ offset }) => offset < end) : batch.records
    const { left } = this.#remainingRecords
    const records = inRange.length > left ? inRange.slice(0, left) : inRange
    this.#remainingRecords.left -= records.length
    if (nextOffset >= end) this.#unfinishedPartitions.delete(partition)
    return records
  }
}
