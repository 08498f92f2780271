import type { ConsumerRecord } from '../../client/common/records.ts'
import type { ConsumerBatch } from '../../client/consumer/consumer-batch.ts'

export type OffsetsByPartition = ReadonlyMap<number, number>

/** How many more records --max-records allows. All topics share one instance. */
export interface RemainingRecordCount {
  left: number
}

export interface ConsumeRange {
  /** The offset at which to stop in each partition; null to read indefinitely. */
  readonly endOffsets: OffsetsByPartition | null
  /** The start offset of each partition; a missing partition starts at 0. */
  readonly startOffsets: OffsetsByPartition
  /** Applies to the partitions with a start offset. Default: no limit. */
  readonly recordsPerPartitionMax?: number
}

/** Applies --max-records and --exit-at-end to the batches of one topic. */
export class ConsumeLimit {
  readonly #endOffsets: OffsetsByPartition | null
  /** The partitions that have not reached their end, each with the number of records that may still be printed from it. */
  readonly #unfinishedPartitions = new Map<number, number>()
  readonly #remainingRecords: RemainingRecordCount

  constructor(limit: ConsumeRange & { readonly remainingRecords: RemainingRecordCount }) {
    const {
      endOffsets,
      startOffsets,
      remainingRecords,
      recordsPerPartitionMax = Number.POSITIVE_INFINITY,
    } = limit
    this.#endOffsets = endOffsets
    this.#remainingRecords = remainingRecords
    for (const [partition, end] of endOffsets ?? []) {
      const start = startOffsets.get(partition)
      const recordsMax = start === undefined ? Number.POSITIVE_INFINITY : recordsPerPartitionMax
      if ((start ?? 0) < end && recordsMax > 0) this.#unfinishedPartitions.set(partition, recordsMax)
    }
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
    const leftInPartition =
      this.#endOffsets === null ? Number.POSITIVE_INFINITY : (this.#unfinishedPartitions.get(partition) ?? 0)
    const left = Math.min(this.#remainingRecords.left, leftInPartition)
    const records = inRange.length > left ? inRange.slice(0, left) : inRange
    this.#remainingRecords.left -= records.length
    if (nextOffset >= end || records.length >= leftInPartition) this.#unfinishedPartitions.delete(partition)
    else this.#unfinishedPartitions.set(partition, leftInPartition - records.length)
    return records
  }
}
