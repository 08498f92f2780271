// Collects the record batches for the response to a queue's fetch, in one partition. The share partition chooses the offsets to deliver,
// and calls `take` for each *run*, which is a series of consecutive offsets within one batch. `build` then returns the batches.
import { isErasureMarker } from '../../formats/record/erasure-marker.ts'
import type { Offset } from '../../model/ids.ts'
import type { OffsetRange, ReadBatch } from './read-batch.ts'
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
