// A batch on its way from a fetch response to the application. `readFetchedBatches` splits the response and validates each batch, which is
// then buffered as a `FetchedBatch`. The part of it that is delivered is a `BatchSlice`, whose records the application reads through a
// `ConsumerBatch` or a `BatchCursor`.
import type { ChecksumsAndCodecs } from '../../base/cpu.ts'
import type { RecordHeader } from '../../formats/record/batch-builder.ts'
import {
  baseOffsetOf,
  isControl,
  isEmptyBatch,
  lastOffsetDeltaOf,
  leaderEpochOf,
  maxTimestampOf,
  nextOffsetOf,
  recordsCountOf,
} from '../../formats/record/batch-format.ts'
import { RecordCursor } from '../../formats/record/batch-reader.ts'
import { validateFetchedBatch } from '../../formats/record/batch-validation.ts'
import { VltavaError } from '../../model/errors.ts'
import type { LeaderEpoch, Offset, PartitionIndex } from '../../model/ids.ts'
import type { ConsumerRecord } from '../common/records.ts'

/** A validated batch of a fetch response. `Frame` is null in the `Reader` (the small browser client), which never reuses a response. */
export interface FetchedBatch<Frame = RefCountedResponseBuffer> {
  readonly bytes: Uint8Array
  /** The first offset to deliver; the batch may begin before it. */
  readonly firstOffset: Offset
  readonly nextOffset: Offset
  readonly leaderEpoch: LeaderEpoch
  /** Control batches and empty batches have no records to deliver; they only advance the position. */
  readonly isControlOrEmpty: boolean
  readonly responseBuffer: Frame
}

/**
 * Splits one partition's concatenated batches. Each needs a valid checksum and must follow the previous one without an offset gap:
 * compaction leaves empty batches, not gaps. If it throws CORRUPT_MESSAGE or INVALID_RECORD, none of them may be used.
 */
export function readFetchedBatches<Frame>(
  bytes: Uint8Array,
  fetched: {
    readonly fetchOffset: Offset
    readonly leaderEpoch: LeaderEpoch
    readonly frame: Frame
    readonly cpu: ChecksumsAndCodecs
  },
): readonly FetchedBatch<Frame>[] {
  const { fetchOffset, frame: responseBuffer, cpu } = fetched
  const batches: FetchedBatch<Frame>[] = []
  let expectedOffset = fetchOffset
  for (let position = 0; position < bytes.length; ) {
    const sizeBytes = validateFetchedBatch(bytes, position, cpu)
    const baseOffset = baseOffsetOf(bytes, position)
    const nextOffset = nextOffsetOf(bytes, position)
    const isContiguous =
      batches.length === 0
        ? baseOffset <= expectedOffset && expectedOffset < nextOffset
        : baseOffset === expectedOffset
    if (!isContiguous) {
      throw new VltavaError(
        'CORRUPT_MESSAGE',
        `The broker answered a record batch with offsets ${baseOffset} to ${nextOffset - 1} where offset ${expectedOffset} is due.`,
      )
    }
    const leaderEpoch = leaderEpochOf(bytes, position)
    // Reject a batch with a newer epoch than the leader's: the checksum does not cover that field, and the consumer would wait
    // forever for a leader of that epoch.
    if (leaderEpoch > fetched.leaderEpoch) {
      throw new VltavaError(
        'CORRUPT_MESSAGE',
        `The leader of epoch ${fetched.leaderEpoch} answered a record batch of leader epoch ${leaderEpoch}.`,
      )
    }
    batches.push({
      bytes: bytes.subarray(position, position + sizeBytes),
      firstOffset: expectedOffset,
      nextOffset,
      leaderEpoch,
      isControlOrEmpty: isControl(bytes, position) || isEmptyBatch(bytes, position),
      responseBuffer,
    })
    expectedOffset = nextOffset
    position += sizeBytes
  }
  return batches
}

/** Reference-counts the memory of a fetch response, which is held until its last batch is released. */
export class RefCountedResponseBuffer {
  readonly sizeBytes: number
  #references = 0
  #recycle: (() => void) | null

  /** @param recycle lets the connection overwrite the response. */
  constructor(sizeBytes: number, recycle: (() => void) | null = null) {
    this.sizeBytes = sizeBytes
    this.#recycle = recycle
  }

  /** Call when the application gets a batch that it may keep. */
  preventRecycling(): void {
    this.#recycle = null
  }

  recycleIfReleased(): void {
    if (this.#references > 0) return
    this.#recycle?.()
    this.#recycle = null
  }

  /** Returns whether this is the first reference. */
  retain(): boolean {
    this.#references++
    return this.#references === 1
  }

  /** Returns whether this was the last reference. */
  release(): boolean {
    this.#references--
    return this.#references === 0
  }
}

/** Copies bytes out of a response; the copy of a Buffer is also a Buffer. (`Buffer.slice` would not copy.) */
export function copyBytes(bytes: Uint8Array, start?: number, end?: number): Uint8Array {
  return Uint8Array.prototype.slice.call(bytes, start, end)
}

/** The part of a fetched batch that is being delivered: its records from `firstOffset` up to `nextOffset`. */
export interface BatchSlice extends Omit<FetchedBatch, 'isControlOrEmpty' | 'responseBuffer'> {
  readonly topic: string
  readonly partition: PartitionIndex
  readonly decompressed: Uint8Array | undefined
  readonly highWatermark: Offset
}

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

/**
 * Walks the records of a batch without allocating anything per record. Create one with `batch.cursor()`.
 *
 * The getters and methods describe the current record, so use them only after `next()` has returned true. A cursor does not move
 * the consumer's position: the batch is consumed and committed as a whole.
 */
export class BatchCursor {
  /** The buffer that `keyPosition` and `valuePosition` index into, already decompressed. Do not modify it. */
  readonly bytes: Uint8Array
  readonly #slice: BatchSlice
  readonly #cpu: ChecksumsAndCodecs
  readonly #cursor: RecordCursor

  /** Internal; use `batch.cursor()`. */
  constructor(slice: BatchSlice, cpu: ChecksumsAndCodecs) {
    this.#slice = slice
    this.#cpu = cpu
    this.#cursor = new RecordCursor(slice.bytes, slice.decompressed)
    this.bytes = this.#cursor.bytes
  }

  /**
   * Moves to the next record. Returns false after the last one.
   * @throws VltavaError INVALID_RECORD if the record is malformed
   */
  next(): boolean {
    const cursor = this.#cursor
    do if (!cursor.next()) return false
    while (cursor.offset < this.#slice.firstOffset)
    return cursor.offset < this.#slice.nextOffset
  }

  /** The offset of the record. */
  get offset(): Offset {
    return this.#cursor.offset
  }

  /** Milliseconds since 1970. */
  get timestampMs(): number {
    return this.#cursor.timestampMs
  }

  /** Where the key begins in `bytes`. */
  get keyPosition(): number {
    return this.#cursor.keyPosition
  }

  /** In bytes; -1 if the key is null. */
  get keyLength(): number {
    return this.#cursor.keyBytes
  }

  /** Where the value begins in `bytes`. */
  get valuePosition(): number {
    return this.#cursor.valuePosition
  }

  /** In bytes; -1 if the value is null (a tombstone). */
  get valueLength(): number {
    return this.#cursor.valueBytes
  }

  /** The number of headers. */
  get headersCount(): number {
    return this.#cursor.headersCount
  }

  /** Creates a view of the key, which stays valid after `next()`. */
  key(): Uint8Array | null {
    return this.#cursor.key()
  }

  /** Creates a view of the value, which stays valid after `next()`. */
  value(): Uint8Array | null {
    return this.#cursor.value()
  }

  /** Decodes the headers. Their values are views. */
  headers(): readonly RecordHeader[] {
    return this.#cursor.headers(this.#cpu)
  }

  /** Creates the record that the record loop would deliver, for example to keep it or to pass it to `tokenOf`. */
  record(): ConsumerRecord {
    const cursor = this.#cursor
    const { topic, partition, leaderEpoch } = this.#slice
    return {
      topic,
      partition,
      offset: cursor.offset,
      leaderEpoch,
      timestampMs: cursor.timestampMs,
      key: cursor.key(),
      value: cursor.value(),
      headers: cursor.headers(this.#cpu),
    }
  }
}

/** The part of a cursor that yields whole records. */
export type RecordSource = Pick<BatchCursor, 'next' | 'record'>

/** Returns null after the last record. Throws INVALID_RECORD. */
export function nextRecord(source: RecordSource): ConsumerRecord | null {
  return source.next() ? source.record() : null
}
