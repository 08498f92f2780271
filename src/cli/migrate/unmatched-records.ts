// For `vltava migrate verify`: counts the records of a compacted partition that only the target cluster has. They can be superseded values,
// tombstones, or keys that the source lacks. Comparing the latest record of each key misses the first two kinds, but a consumer that reads
// from the start sees them.
import { countWhile } from '../../base/count-while.ts'
import { MIGRATE_DUPLICATE_WINDOW_RECORDS } from '../../model/limits.ts'
import { DeletionBudget, type PartitionPair, type RecordDigest, shortHash } from './comparison.ts'

export class UnmatchedRecords {
  count = 0
  /** Why one of them does not look like a record that the source has compacted away; empty if all do. */
  doubt = ''
  firstSourceTimestampMs: number | null = null
  readonly #pair: PartitionPair
  readonly #nextOffset = { source: 0, target: 0 }
  #sourceRecords = 0
  #newestSourceMs = -Infinity
  #unsorted: number[] = []
  #sorted: Float64Array | null = null
  #budget: DeletionBudget | null = null

  constructor(pair: PartitionPair) {
    this.#pair = pair
  }

  /** The caller must add all records of the source before any of the target. A log may be read again; each record counts once. */
  add(side: 'source' | 'target', record: RecordDigest): void {
    if (record.offset < this.#nextOffset[side]) return
    this.#nextOffset[side] = record.offset + 1
    if (side === 'target') {
      this.#addFromTarget(record)
      return
    }
    this.firstSourceTimestampMs ??= record.timestampMs
    this.#newestSourceMs = Math.max(this.#newestSourceMs, record.timestampMs)
    if (++this.#sourceRecords <= MIGRATE_DUPLICATE_WINDOW_RECORDS)
      this.#unsorted.push(shortHash(record.digest))
  }

  #addFromTarget(record: RecordDigest): void {
    if (this.#sorted === null) {
      this.#sorted = Float64Array.from(this.#unsorted).sort()
      this.#unsorted = []
    }
    if (includes(this.#sorted, shortHash(record.digest))) return
    this.count++
    const { source, retention } = this.#pair
    const isExpired = record.timestampMs < (retention?.expiredBeforeMs ?? -Infinity)
    if (record.timestampMs > this.#newestSourceMs && !isExpired)
      this.doubt ||= `the record at offset ${record.offset} of the target is newer than all records of the source`
    // The source's records beyond the limit are unknown here, so their copies count as unverified, and must not raise a doubt.
    this.#budget ??= new DeletionBudget(source.endOffset - this.#sorted.length)
    this.doubt ||= this.#budget.take(record)
  }
}

function includes(sorted: Float64Array, value: number): boolean {
  const index = countWhile(sorted.length, (i) => sorted[i]! < value)
  return sorted[index] === value
}
