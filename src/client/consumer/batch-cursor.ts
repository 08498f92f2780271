import type { ChecksumsAndCodecs } from '../../base/cpu.ts'
import type { RecordHeader } from '../../formats/record/batch-builder.ts'
import { RecordCursor } from '../../formats/record/record-cursor.ts'
import type { Offset, PartitionIndex } from '../../model/ids.ts'
import type { ConsumerRecord } from '../common/records.ts'
import type { FetchedBatch } from './fetched-batches.ts'

/** The part of a fetched batch that is being delivered: its records from `firstOffset` up to `nextOffset`. */
export interface BatchSlice extends Omit<FetchedBatch, 'isControlOrEmpty' | 'responseBuffer'> {
  readonly topic: string
  readonly partition: PartitionIndex
  readonly decompressed: Uint8Array | undefined
  readonly highWatermark: Offset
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
