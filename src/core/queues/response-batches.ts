// Collects the batches for the records that one fetch acquires in one partition.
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

  keysAt(offset: Offset, maxRecords: number): KeyRun | null {
    return this.#options.batchAt(offset)?.keysAt(offset, maxRecords) ?? null
  }

  build(): Uint8Array[] {
    return this.#taken.map(({ batch, runs }) =>
      this.#options.mode === 'cut' ? batch.cut(runs) : batch.stored,
    )
  }
}
