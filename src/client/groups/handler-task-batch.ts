// Divides the records that a batch worker has taken from one partition into calls of its handler. The worker may take more records than one
// call should get, above all while failed batches are being halved to find the record at fault. A HandlerTask passes the leading records to
// the handler, and leaves the rest to a new task. So each successful call has its own offset to commit, its own abort signal and, with
// `exactlyOnce`, its own output.
import type { Offset, PartitionKey } from '../../model/ids.ts'
import type { ConsumerRecord } from '../common/records.ts'
import type { BatchLimits, PolledRecords } from '../consumer/record-delivery.ts'
import { type OwnedPartition, partitionKeyOf } from './owned-partition.ts'
import { copyRecord, recordDataBytes, recordMemoryBytes } from './record-memory.ts'

export class HandlerTaskBatch {
  readonly #owned: OwnedPartition
  readonly #sizing: BatchSizing
  readonly #sizer: BatchSizer
  readonly #fitsMaxBytes: boolean
  #records: readonly ConsumerRecord[]
  #startIndex = 0
  #count = 0
  #hasFailed = false
  #copyBytes = 0
  #lastFailedOffset: Offset = -1

  constructor({ records, sizeBytes }: PolledRecords, owned: OwnedPartition, sizing: BatchSizing) {
    this.#records = records
    this.#fitsMaxBytes = sizeBytes <= sizing.limits.maxBytes
    this.#owned = owned
    this.#sizing = sizing
    this.#sizer = sizing.sizerOf(owned)
  }

  /** The oldest unprocessed record. */
  get first(): ConsumerRecord {
    return this.#records[this.#startIndex]!
  }

  /** The number of records in the current call. */
  get count(): number {
    return this.#count
  }

  /**
   * Whether the current call may be retried with the same records. A batch of reduced size may not, because each step of the halving would
   * then wait out every backoff.
   */
  get mayRetry(): boolean {
    return this.#count === 1 || !this.#sizer.isReduced
  }

  /** Whether the next call begins with a record of a failed call. Unlike the attempt number, this outlasts a split. */
  get isRetry(): boolean {
    return this.first.offset <= this.#lastFailedOffset
  }

  /** Call after every failure of the current call. */
  noteFailure(): void {
    const last = this.#records[this.#startIndex + this.#count - 1]
    this.#lastFailedOffset = Math.max(this.#lastFailedOffset, last?.offset ?? -1)
  }

  /** Returns the records of the next call: at least one. */
  beginCall(): readonly ConsumerRecord[] {
    const records = this.#records
    const start = this.#startIndex
    const limit = this.#sizing.isIsolated(this.#owned, this.first.offset) ? 1 : this.#sizer.limit
    const maxEnd = Math.min(records.length, start + limit)
    let freeBytes = this.#sizing.limits.maxBytes - recordDataBytes(this.first)
    let end = this.#fitsMaxBytes ? maxEnd : start + 1
    for (; end < maxEnd; end++) {
      freeBytes -= recordDataBytes(records[end]!)
      if (freeBytes < 0) break
    }
    this.#count = end - start
    this.#hasFailed = false
    return records.slice(start, end)
  }

  /** Leaves all but the first `count` records of the current call to later calls. */
  shortenCall(count: number): void {
    this.#count = count
  }

  /** Call when the handler has failed, and will not get the same records again. */
  failCall(): void {
    this.#hasFailed = true
    this.#sizer.bisect(this.#count)
  }

  /** Moves past the records of the current call, which are processed or dead-lettered. Returns whether any are left. */
  finishCall(): boolean {
    if (!this.#hasFailed) this.#sizer.onSucceeded(this.#count)
    this.#startIndex += this.#count
    return this.#startIndex < this.#records.length
  }

  /** Returns a function after which the records of the current call go to the handler alone, if they are read again. */
  isolator(): () => void {
    return this.#sizing.isolator(this.#owned, this.#records[this.#startIndex + this.#count - 1]!.offset)
  }

  /** Copies the unprocessed records out of their fetch responses, once. Returns the memory of the copies. */
  copyRecords(): number {
    if (this.#copyBytes > 0) return this.#copyBytes
    this.#records = this.#records.slice(this.#startIndex).map(copyRecord)
    this.#startIndex = 0
    for (const record of this.#records) this.#copyBytes += recordMemoryBytes(record)
    return this.#copyBytes
  }
}

/** The sizes of the calls for each partition. They are kept outside the batch, whose records may be evicted and fetched again. */
export class BatchSizing {
  readonly limits: BatchLimits
  readonly #sizers = new WeakMap<OwnedPartition, BatchSizer>()
  /**
   * Records up to these offsets are "isolated": they go to the handler one by one. With `exactlyOnce`, the output of a call can be refused
   * after the call has returned, and only calls with single records show which record is at fault. Unlike a `BatchSizer`, these offsets
   * must survive when the worker drops its partitions and reads them again from the committed offsets.
   */
  readonly #isolatedOffsets = new Map<PartitionKey, Offset>()

  constructor(limits: BatchLimits) {
    this.limits = limits
  }

  sizerOf(owned: OwnedPartition): BatchSizer {
    const sizer = this.#sizers.get(owned) ?? new BatchSizer(this.limits.maxRecords)
    this.#sizers.set(owned, sizer)
    return sizer
  }

  isIsolated(owned: OwnedPartition, offset: Offset): boolean {
    return (
      this.#isolatedOffsets.size > 0 && offset <= (this.#isolatedOffsets.get(partitionKeyOf(owned)) ?? -1)
    )
  }

  /** Returns a function that isolates the records up to the offset. It keeps none of them in memory. */
  isolator(owned: OwnedPartition, offset: Offset): () => void {
    return () => {
      if (!this.isIsolated(owned, offset)) this.#isolatedOffsets.set(partitionKeyOf(owned), offset)
    }
  }
}

/**
 * Chooses how many records of one partition the handler gets in its next call (ADR 109). When a batch fails, the worker does not know which
 * record is at fault. So it halves the batches until that record fails alone, and only that record becomes a dead letter. Afterwards each
 * successful call doubles the size again, up to the maximum.
 */
class BatchSizer {
  readonly #maxRecords: number
  limit: number
  /** How many of the next records were in the last batch that failed. */
  #suspectCount = 0

  constructor(maxRecords: number) {
    this.#maxRecords = maxRecords
    this.limit = maxRecords
  }

  get isReduced(): boolean {
    return this.limit < this.#maxRecords
  }

  onSucceeded(count: number): void {
    if (count < this.#suspectCount) this.bisect(this.#suspectCount - count)
    else {
      this.#suspectCount = 0
      this.limit = Math.min(2 * this.limit, this.#maxRecords)
    }
  }

  /**
   * Call when a batch of this many records has failed. After a single record has failed, the next one is also handled alone. So an outage
   * makes no more dead letters than it would without batches.
   */
  bisect(suspectCount: number): void {
    this.#suspectCount = suspectCount
    this.limit = Math.ceil(suspectCount / 2)
  }
}
