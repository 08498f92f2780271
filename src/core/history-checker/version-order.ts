// A history lists what test clients did and observed. To check it for lost, duplicated or reordered records, this class rebuilds what a
// partition's log must have been. Jepsen calls that the version order.
import { assert } from '../../base/assert.ts'
import type { HistoryValue } from './history.ts'

/** A value at an offset, and the event that first observed it. */
export interface ObservedValue {
  readonly value: HistoryValue
  readonly event: number
}

interface OffsetObservations extends ObservedValue {
  /** Other values seen at this offset, with their event indexes; null in a correct log. */
  conflictingValues: Map<HistoryValue, number> | null
}

/**
 * CHK-1: the log of one partition, rebuilt from acknowledgements and reads. Offsets may have gaps (control batches, compaction),
 * so checks compare ranks: the rank of an offset is its index among all observed offsets.
 */
export class VersionOrder {
  readonly #observationsByOffset = new Map<number, OffsetObservations>()
  #offsets: readonly number[] = []
  readonly #rankByOffset = new Map<number, number>()
  readonly #firstRankByValue = new Map<HistoryValue, number>()
  readonly #ranksByDuplicateValue = new Map<HistoryValue, number[]>()

  observe(offset: number, observation: ObservedValue): void {
    const slot = this.#observationsByOffset.get(offset)
    if (slot === undefined) {
      this.#observationsByOffset.set(offset, { ...observation, conflictingValues: null })
      return
    }
    const { value, event } = observation
    if (slot.value === value || slot.conflictingValues?.has(value) === true) return
    slot.conflictingValues ??= new Map()
    slot.conflictingValues.set(value, event)
  }

  /** Call it once, after the last `observe` and before any other method. */
  sortAndRankOffsets(): void {
    assert(this.#offsets.length === 0, 'an order is sealed once')
    this.#offsets = [...this.#observationsByOffset.keys()].sort((a, b) => a - b)
    for (const [rank, offset] of this.#offsets.entries()) {
      const { value, conflictingValues } = this.#observationsByOffset.get(offset)!
      this.#rankByOffset.set(offset, rank)
      this.#recordValueAtRank(value, rank)
      for (const other of conflictingValues?.keys() ?? []) this.#recordValueAtRank(other, rank)
    }
  }

  #recordValueAtRank(value: HistoryValue, rank: number): void {
    const first = this.#firstRankByValue.get(value)
    const all = this.#ranksByDuplicateValue.get(value)
    if (first === undefined) this.#firstRankByValue.set(value, rank)
    else if (all === undefined) this.#ranksByDuplicateValue.set(value, [first, rank])
    else all.push(rank)
  }

  get length(): number {
    return this.#offsets.length
  }

  offsetAt(rank: number): number {
    return this.#offsets[rank]!
  }

  rankOf(offset: number): number | undefined {
    return this.#rankByOffset.get(offset)
  }

  /** All values observed at the offset with this rank (its index among the observed offsets). More than one is an anomaly. */
  valuesAt(rank: number): readonly ObservedValue[] {
    const { value, event, conflictingValues } = this.#observationsByOffset.get(this.#offsets[rank]!)!
    return [
      { value, event },
      ...[...(conflictingValues ?? [])].map(([other, seenBy]) => ({ value: other, event: seenBy })),
    ]
  }

  /** The history index of the event that first observed `value` at this rank. The value must have been observed there. */
  firstObservingEventIndex(value: HistoryValue, rank: number): number {
    const slot = this.#observationsByOffset.get(this.#offsets[rank]!)!
    return slot.value === value ? slot.event : slot.conflictingValues!.get(value)!
  }

  valueAt(rank: number): HistoryValue {
    return this.#observationsByOffset.get(this.#offsets[rank]!)!.value
  }

  *ranksWithConflictingValues(): Generator<number> {
    for (const [rank, offset] of this.#offsets.entries()) {
      if (this.#observationsByOffset.get(offset)!.conflictingValues !== null) yield rank
    }
  }

  /** The distinct values, ordered by the lowest offset of each. */
  values(): Iterable<HistoryValue> {
    return this.#firstRankByValue.keys()
  }

  /** Maps each value that appears at several offsets to the ranks of those offsets (their indexes among all observed offsets). */
  get duplicates(): ReadonlyMap<HistoryValue, readonly number[]> {
    return this.#ranksByDuplicateValue
  }

  firstRankOf(value: HistoryValue): number | undefined {
    return this.#firstRankByValue.get(value)
  }

  lastRankOf(value: HistoryValue): number | undefined {
    return this.#ranksByDuplicateValue.get(value)?.at(-1) ?? this.#firstRankByValue.get(value)
  }
}
