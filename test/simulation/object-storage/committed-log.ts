// The bytes of every batch that a partition ever committed, and what a reader must get from any prefix of them.
import { toBase64Url } from '../../../src/base/bytes.ts'
import { baseOffsetOf, nextOffsetOf } from '../../../src/formats/record/batch-format.ts'
import {
  forEachBatch,
  type RecordView,
  readBatchHeader,
  readRecords,
} from '../../../src/formats/record/batch-reader.ts'
import { createNodeCpu } from '../../../src/io/platform/node/node-cpu.ts'
import type { Offset } from '../../../src/model/ids.ts'
import { demand } from '../invariants/violation.ts'
import type { ModelRecord, PartitionModel } from '../modelled/partition-model.ts'

const cpu = createNodeCpu()

export type ReadRecord = Pick<RecordView, 'offset' | 'timestampMs' | 'key' | 'value'>

/** The part of a partition that a backup holds. */
export interface Cut {
  readonly startOffset: Offset
  readonly highWatermark: Offset
}

export class CommittedLog {
  readonly model: PartitionModel
  /** By base offset, in order. */
  readonly batches = new Map<Offset, Uint8Array>()
  /** By offset, with the markers. */
  readonly records: RecordView[] = []

  constructor(model: PartitionModel) {
    this.model = model
  }

  add(batch: Uint8Array): void {
    const copy = Uint8Array.from(batch)
    this.batches.set(baseOffsetOf(copy, 0), copy)
    this.records.push(...readRecords(copy, { cpu }))
  }

  checkBatch(who: string, invariant: string, batch: Uint8Array): void {
    const offset = baseOffsetOf(batch, 0)
    demand(
      isSameBytes(batch, this.batches.get(offset) ?? null),
      invariant,
      () =>
        `${this.model.name}: ${who} has a batch from ${offset} to ${nextOffsetOf(batch, 0)} that was not committed`,
    )
  }

  checkRecord(who: string, invariant: string, { offset, timestampMs, key, value }: ReadRecord): void {
    const committed = this.records[offset]
    demand(
      committed?.timestampMs === timestampMs &&
        isSameBytes(key, committed.key) &&
        isSameBytes(value, committed.value),
      invariant,
      () => `${this.model.name}: ${who} has another record at offset ${offset} than was committed`,
    )
  }

  /** The records that count after a restore: a transaction whose marker came after the cut is aborted. */
  visibleAt({ startOffset, highWatermark }: Cut): readonly ModelRecord[] {
    return this.model
      .records(startOffset, highWatermark)
      .filter(
        ({ transaction }) =>
          transaction === null ||
          (transaction.outcome === 'committed' && transaction.markerOffset < highWatermark),
      )
  }

  /** A restore must yield the records of the cut. Of a compacted topic, it must yield the value that each key had there. */
  checkRestored(who: string, invariant: string, cut: Cut, records: readonly ReadRecord[]): void {
    const { name, isCompacted } = this.model
    const visible = this.visibleAt(cut)
    const missing = new Set(visible.map(({ offset }) => offset))
    for (const record of records) {
      demand(
        missing.delete(record.offset),
        invariant,
        () =>
          `${name}: ${who} has offset ${record.offset} twice, or although it was not committed at the cut ${cut.highWatermark}`,
      )
      this.checkRecord(who, invariant, record)
    }
    const keys = new Set(
      records.flatMap(({ key, value }) => (key === null || value === null ? [] : [toBase64Url(key)])),
    )
    const required = isCompacted
      ? [...new Map(visible.map((record) => [record.key, record])).values()].filter(
          ({ key, isTombstone }) => !isTombstone || keys.has(key),
        )
      : visible
    for (const { offset } of required)
      demand(
        !missing.has(offset),
        invariant,
        () =>
          `${name}: ${who} lacks offset ${offset} of the cut from ${cut.startOffset} to ${cut.highWatermark}`,
      )
  }
}

export function splitBatches(bytes: Uint8Array): readonly Uint8Array[] {
  const batches: Uint8Array[] = []
  forEachBatch(bytes, (position, sizeBytes) => batches.push(bytes.subarray(position, position + sizeBytes)))
  return batches
}

export function dataRecordsOf(bytes: Uint8Array): readonly RecordView[] {
  return splitBatches(bytes).flatMap((batch) =>
    readBatchHeader(batch, 0).isControl ? [] : readRecords(batch, { cpu }),
  )
}

export function isSameBytes(a: Uint8Array | null, b: Uint8Array | null): boolean {
  return a === null || b === null ? a === b : Buffer.compare(a, b) === 0
}
