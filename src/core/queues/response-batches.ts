// Collects the record batches for the response to a queue's fetch, in one partition. The share partition chooses the offsets to deliver,
// and calls `take` for each *run*: a range of consecutive offsets within one batch that either all have a record to deliver, or all have
// none. `build` then returns the batches.
import { countWhile } from '../../base/collections.ts'
import type { ChecksumsAndCodecs } from '../../base/cpu.ts'
import { decompressRecords } from '../../formats/record/batch-compression.ts'
import { withRecords } from '../../formats/record/batch-filter.ts'
import {
  baseOffsetOf,
  compressionOf,
  HEADER_BYTES,
  isErasureMarker,
  nextOffsetOf,
  recordsCountOf,
  updateCrc,
} from '../../formats/record/batch-format.ts'
import { forEachBatch, RecordCursor } from '../../formats/record/batch-reader.ts'
import { murmur2 } from '../../formats/record/key-partition.ts'
import type { Offset } from '../../model/ids.ts'
import { AbortedBatches, type AbortedTransaction } from '../log/aborted-transactions.ts'
import { NO_KEY } from './key-order.ts'
import type { OffsetRange } from './record-ranges.ts'
import type { KeyRun, OffsetRun, RecordSource } from './share-partition.ts'

/**
 * `batch`: stored batches, with `maxRecords` rounded up to the end of one (Kafka's batch_optimized). `exact`: stored batches, of
 * which only `maxRecords` are acquired (record_limit). `cut`: like `exact`, in batches that hold only the acquired records.
 */
export type AcquireMode = 'batch' | 'exact' | 'cut'

export interface ResponseBatchesOptions {
  readonly mode: AcquireMode
  readonly maxBytes: number
  /** Whether the first batch, or with `cut` the first record, may exceed `maxBytes`. */
  readonly mayExceed: boolean
  /** Whether erasure markers are finished without a delivery, so that they use up no limit of the queue. */
  readonly skipsErasures?: boolean | undefined
  /** Returns the batch that holds the offset; null if it cannot be read now. */
  readonly batchAt: (offset: Offset) => ReadBatch | null
}

export class ResponseBatches implements RecordSource {
  readonly #options: ResponseBatchesOptions
  readonly #taken: { readonly batch: ReadBatch; readonly runs: OffsetRange[] }[] = []
  #sizeBytes = 0

  constructor(options: ResponseBatchesOptions) {
    this.#options = options
  }

  get sizeBytes(): number {
    return this.#sizeBytes
  }

  /**
   * Adds the run that begins at the offset, with at most `wanted` records, or `max` in the mode `batch`. A run without `hasRecords` has
   * nothing to deliver, and adds nothing. Returns null if the offset cannot be read now, or the response is full.
   */
  take(offset: Offset, { wanted, max }: { readonly wanted: number; readonly max: number }): OffsetRun | null {
    const { mode, maxBytes, mayExceed, skipsErasures, batchAt } = this.#options
    const last = this.#taken.at(-1)
    const isSameBatch = last !== undefined && offset <= last.batch.lastOffset
    const batch = isSameBatch ? last.batch : batchAt(offset)
    if (batch === null) return null
    if (skipsErasures && isErasureMarker(batch.stored, 0)) return { lastOffset: offset, hasRecords: false }
    const run = batch.runAt(offset, mode === 'batch' ? max : wanted)
    if (!run.hasRecords) return run
    const freeBytes = maxBytes - this.#sizeBytes
    const whole = { firstOffset: offset, lastOffset: run.lastOffset }
    // A stored batch is sent whole, so only its first run adds bytes. With `cut`, each run adds the bytes of its own records.
    let { count, sizeBytes } = {
      count: run.lastOffset - offset + 1,
      sizeBytes: isSameBatch ? 0 : batch.stored.length,
    }
    if (mode === 'cut') ({ count, sizeBytes } = batch.fit(whole, freeBytes))
    if (sizeBytes > 0 && sizeBytes > freeBytes && !(mayExceed && last === undefined)) return null
    const taken = { firstOffset: offset, lastOffset: offset + Math.max(count, 1) - 1 }
    if (isSameBatch) last.runs.push(taken)
    else this.#taken.push({ batch, runs: [taken] })
    this.#sizeBytes += sizeBytes
    return { lastOffset: taken.lastOffset, hasRecords: true }
  }

  /** The hashes of the keys from the offset on, for a queue that orders by key. It adds nothing to the response. */
  keysAt(offset: Offset, maxRecords: number): KeyRun | null {
    return this.#options.batchAt(offset)?.keysAt(offset, maxRecords) ?? null
  }

  build(): Uint8Array[] {
    return this.#taken.map(({ batch, runs }) =>
      this.#options.mode === 'cut' ? batch.cut(runs) : batch.stored,
    )
  }
}

interface OpenedBatch {
  /** The batch, or its decompressed records. */
  readonly bytes: Uint8Array
  /** Where each record begins in `bytes`, and where the last one ends. */
  readonly positions: Uint32Array
  readonly offsetDeltas: Uint32Array
}

interface BatchOpener {
  readonly cpu: ChecksumsAndCodecs
  /** Reports the memory that opening a batch has added. */
  onOpened(sizeBytes: number): void
}

export function toReadBatches(
  read: { readonly batches: readonly Uint8Array[]; readonly aborted?: readonly AbortedTransaction[] },
  opener: BatchOpener,
): ReadBatch[] {
  const aborted = new AbortedBatches(read.aborted)
  const batches: ReadBatch[] = []
  for (const part of read.batches)
    forEachBatch(part, (at, sizeBytes) => {
      batches.push(new ReadBatch(part.subarray(at, at + sizeBytes), aborted.isHidden(part, at), opener))
    })
  return batches
}

/**
 * A record batch that the leader has read for a share partition, whose members may each get a part of it. Opening a batch means
 * decompressing it and finding its records. That is done only if the records are needed one by one, and then only once, however many
 * members get a part.
 */
export class ReadBatch {
  readonly stored: Uint8Array
  readonly baseOffset: Offset
  readonly lastOffset: Offset
  /** Whether the batch has nothing to deliver: it is a marker, aborted or empty. */
  readonly #isHidden: boolean
  /** Whether compaction has removed some of the records. */
  readonly #hasGaps: boolean
  readonly #opener: BatchOpener
  #opened: OpenedBatch | null = null
  #keyHashes: Int32Array | null = null

  constructor(stored: Uint8Array, isHidden: boolean, opener: BatchOpener) {
    this.stored = stored
    this.baseOffset = baseOffsetOf(stored, 0)
    this.lastOffset = nextOffsetOf(stored, 0) - 1
    this.#isHidden = isHidden
    this.#hasGaps = recordsCountOf(stored, 0) <= this.lastOffset - this.baseOffset
    this.#opener = opener
  }

  /** The run that begins at the offset and ends within this batch. One with records has `maxRecords` at most. */
  runAt(offset: Offset, maxRecords: number): OffsetRun {
    if (this.#isHidden) return { lastOffset: this.lastOffset, hasRecords: false }
    if (!this.#hasGaps)
      return { lastOffset: Math.min(this.lastOffset, offset + maxRecords - 1), hasRecords: true }
    const { offsetDeltas } = this.#open()
    const index = this.#indexAt(offset)
    const delta = offset - this.baseOffset
    if (index === offsetDeltas.length) return { lastOffset: this.lastOffset, hasRecords: false }
    if (offsetDeltas[index] !== delta)
      return { lastOffset: this.baseOffset + offsetDeltas[index]! - 1, hasRecords: false }
    let count = 1
    while (count < maxRecords && offsetDeltas[index + count] === delta + count) count++
    return { lastOffset: offset + count - 1, hasRecords: true }
  }

  /** Like `runAt`, with the hashes of the keys. */
  keysAt(offset: Offset, maxRecords: number): KeyRun {
    const { lastOffset, hasRecords } = this.runAt(offset, maxRecords)
    if (!hasRecords) return { lastOffset, keyHashes: null }
    this.#keyHashes ??= this.#hashKeys()
    const index = this.#indexAt(offset)
    return { lastOffset, keyHashes: this.#keyHashes.subarray(index, index + lastOffset - offset + 1) }
  }

  /** How many records of a run fit into `maxBytes` uncompressed, and their size. If none fits, the size is that of the first record. */
  fit(run: OffsetRange, maxBytes: number): { readonly count: number; readonly sizeBytes: number } {
    const total = run.lastOffset - run.firstOffset + 1
    if (this.#isStoredForm([run]) && this.stored.length <= maxBytes)
      return { count: total, sizeBytes: this.stored.length }
    const { positions } = this.#open()
    const index = this.#indexAt(run.firstOffset)
    const sizeOf = (count: number): number => HEADER_BYTES + positions[index + count]! - positions[index]!
    let count = sizeOf(total) <= maxBytes ? total : 0
    while (count < total && sizeOf(count + 1) <= maxBytes) count++
    return { count, sizeBytes: sizeOf(Math.max(count, 1)) }
  }

  /** An uncompressed batch with only the records of these ascending runs. Like a compacted one, it keeps its range of offsets. */
  cut(runs: readonly OffsetRange[]): Uint8Array {
    if (this.#isStoredForm(runs)) return this.stored
    const { bytes, positions } = this.#open()
    let recordsCount = 0
    const parts = runs.map(({ firstOffset, lastOffset }) => {
      const index = this.#indexAt(firstOffset)
      const count = lastOffset - firstOffset + 1
      recordsCount += count
      return bytes.subarray(positions[index], positions[index + count])
    })
    return updateCrc(withRecords(this.stored, parts, recordsCount), this.#opener.cpu)
  }

  #hashKeys(): Int32Array {
    const cursor = new RecordCursor(this.stored, this.#open().bytes)
    const hashes = new Int32Array(cursor.recordsCount)
    for (let index = 0; cursor.next(); index++) {
      const key = cursor.key()
      // The keys of one partition tend to agree in their lowest bits. Dropping two also keeps the hash a small integer.
      hashes[index] = key === null ? NO_KEY : murmur2(key) >>> 2
    }
    this.#opener.onOpened(hashes.byteLength)
    return hashes
  }

  /** Whether the runs are the whole batch, and it is uncompressed, so that it can be sent as it is stored. */
  #isStoredForm([first]: readonly OffsetRange[]): boolean {
    const isWhole = first?.firstOffset === this.baseOffset && first.lastOffset === this.lastOffset
    return isWhole && compressionOf(this.stored, 0) === 'none'
  }

  /** The index of the first record at or after the offset. */
  #indexAt(offset: Offset): number {
    const delta = offset - this.baseOffset
    if (!this.#hasGaps) return delta
    const { offsetDeltas } = this.#open()
    return countWhile(offsetDeltas.length, (i) => offsetDeltas[i]! < delta)
  }

  #open(): OpenedBatch {
    if (this.#opened !== null) return this.#opened
    const decompressed = decompressRecords(this.stored, this.#opener.cpu)
    const cursor = new RecordCursor(this.stored, decompressed)
    const positions = new Uint32Array(cursor.recordsCount + 1)
    const offsetDeltas = new Uint32Array(this.#hasGaps ? cursor.recordsCount : 0)
    for (let index = 0; cursor.next(); index++) {
      positions[index] = cursor.recordPosition
      positions[index + 1] = cursor.recordEnd
      if (this.#hasGaps) offsetDeltas[index] = cursor.offset - this.baseOffset
    }
    this.#opened = { bytes: cursor.bytes, positions, offsetDeltas }
    this.#opener.onOpened(
      (decompressed?.buffer.byteLength ?? 0) + positions.byteLength + offsetDeltas.byteLength,
    )
    return this.#opened
  }
}
