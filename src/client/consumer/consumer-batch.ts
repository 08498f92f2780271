import type { ChecksumsAndCodecs } from '../../base/cpu.ts'
import {
  baseOffsetOf,
  lastOffsetDeltaOf,
  maxTimestampOf,
  nextOffsetOf,
  recordsCountOf,
} from '../../formats/record/batch-format.ts'
import type { LeaderEpoch, Offset, PartitionIndex } from '../../model/ids.ts'
import type { ConsumerRecord } from '../common/records.ts'
import { BatchCursor, type BatchSlice } from './batch-cursor.ts'

/** The records of one batch in offset order: the batch as it was produced, minus any records already consumed. */
export class ConsumerBatch {
  readonly #slice: BatchSlice
  readonly #cpu: ChecksumsAndCodecs
  #records: readonly ConsumerRecord[] | null

  /** Internal. Pass `records` if they are already decoded. */
  constructor(slice: BatchSlice, cpu: ChecksumsAndCodecs, records: readonly ConsumerRecord[] | null = null) {
    this.#records = records
    this.#slice = slice
    this.#cpu = cpu
  }

  /** Internal: returns the batch's first offset, its leader epoch and its maximum timestamp. */
  static startOf(batch: ConsumerBatch): Pick<ConsumerRecord, 'offset' | 'leaderEpoch' | 'timestampMs'> {
    const { firstOffset, leaderEpoch, bytes } = batch.#slice
    return { offset: firstOffset, leaderEpoch, timestampMs: maxTimestampOf(bytes, 0) }
  }

  /** The name of the topic. */
  get topic(): string {
    return this.#slice.topic
  }

  /** The number of the partition, from 0. */
  get partition(): PartitionIndex {
    return this.#slice.partition
  }

  /** The offset of the first record; `nextOffset` if the batch has none. */
  get firstOffset(): Offset {
    return this.#hasNoOffsetGaps ? this.#firstUnreadOffset : (this.records[0]?.offset ?? this.nextOffset)
  }

  /** Where the next batch begins: after the last record, and possibly after transaction markers and aborted records. */
  get nextOffset(): Offset {
    return this.#slice.nextOffset
  }

  /** The epoch of the leader that wrote the batch. */
  get leaderEpoch(): LeaderEpoch {
    return this.#slice.leaderEpoch
  }

  /** The end of the partition when the batch was fetched: its high watermark, or with read_committed its last stable offset. */
  get highWatermark(): Offset {
    return this.#slice.highWatermark
  }

  /** Stored (compressed) size of the whole record batch, in bytes. */
  get sizeBytes(): number {
    return this.#slice.bytes.length
  }

  /** The number of records in the batch. */
  get recordsCount(): number {
    const { bytes, firstOffset, nextOffset } = this.#slice
    if (this.#hasNoOffsetGaps) return nextOffset - this.#firstUnreadOffset
    const isWhole = firstOffset <= baseOffsetOf(bytes, 0) && nextOffset === nextOffsetOf(bytes, 0)
    return isWhole ? recordsCountOf(bytes, 0) : this.records.length
  }

  /**
   * The records, decoded on first access. Their keys and values are views, not copies; see ConsumerRecord.
   * @throws VltavaError INVALID_RECORD if a record is malformed
   */
  get records(): readonly ConsumerRecord[] {
    if (this.#records !== null) return this.#records
    const cursor = this.cursor()
    const records: ConsumerRecord[] = []
    while (cursor.next()) records.push(cursor.record())
    this.#records = records
    return records
  }

  /**
   * A new cursor before the first of `records`. It is the fastest way to read them, because it allocates nothing per record.
   * @throws VltavaError INVALID_RECORD if the batch is malformed
   */
  cursor(): BatchCursor {
    return new BatchCursor(this.#slice, this.#cpu)
  }

  get #hasNoOffsetGaps(): boolean {
    const { bytes } = this.#slice
    return recordsCountOf(bytes, 0) > lastOffsetDeltaOf(bytes, 0)
  }

  get #firstUnreadOffset(): Offset {
    return Math.max(this.#slice.firstOffset, baseOffsetOf(this.#slice.bytes, 0))
  }

  /** Iterates over `records`. */
  [Symbol.iterator](): Iterator<ConsumerRecord> {
    return this.records[Symbol.iterator]()
  }
}
