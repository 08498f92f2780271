import { assert } from '../base/assert.ts'
import type { HistoryValue } from './history.ts'

/** A value at an offset, and the event that first observed it. */
export interface Observation {
  readonly value: HistoryValue
  readonly event: number
}

interface OffsetObservations extends Observation {
  /** Conflicting values at the same offset, with their events; null in a correct log. */
  others: Map<HistoryValue, number> | null
}

/**
 * CHK-1: the log of one partition, rebuilt from acknowledgements and reads. Offsets may have gaps (control batches, compaction),
 * so checks compare ranks: the rank of an offset is its index among all observed offsets.
 */
export class VersionOrder {
  readonly #byOffset = new Map<number, OffsetObservations>()
  #offsets: readonly number[] = []
  readonly #ranks = new Map<number, number>()
  readonly #firstRanks = new Map<HistoryValue, number>()
  readonly #duplicateRanks = new Map<HistoryValue, number[]>()

  observe(offset: number, observation: Observation): void {
    const slot = this.#byOffset.get(offset)
    if (slot === undefined) {
      this.#byOffset.set(offset, { ...observation, others: null })
      return
    }
    const { value, event } = observation
    if (slot.value === value || slot.others?.has(value) === true) return
    slot.others ??= new Map()
    slot.others.set(value, event)
  }

  /** Sorts the offsets. Call it once, after the last `observe` and before any other method. */
  seal(): void {
    assert(this.#offsets.length === 0, 'an order is sealed once')
    this.#offsets = [...this.#byOffset.keys()].sort((a, b) => a - b)
    for (const [rank, offset] of this.#offsets.entries()) {
      const { value, others } = this.#byOffset.get(offset)!
      this.#ranks.set(offset, rank)
      this.#addRank(value, rank)
      for (const other of others?.keys() ?? []) this.#addRank(other, rank)
    }
  }

  #addRank(value: HistoryValue, rank: number): void {
    const first = this.#firstRanks.get(value)
    const all = this.#duplicateRanks.get(value)
    if (first === undefined) this.#firstRanks.set(value, rank)
    else if (all === undefined) this.#duplicateRanks.set(value, [first, rank])
    else all.push(rank)
  }

  get length(): number {
    return this.#offsets.length
  }

  offsetAt(rank: number): number {
    return this.#offsets[rank]!
  }

  rankOf(offset: number): number | undefined {
    return this.#ranks.get(offset)
  }

  /** All values observed at the offset with this rank (its index among the observed offsets). More than one is an anomaly. */
  valuesAt(rank: number): readonly Observation[] {
    const { value, event, others } = this.#byOffset.get(this.#offsets[rank]!)!
    return [
      { value, event },
      ...[...(others ?? [])].map(([other, seenBy]) => ({ value: other, event: seenBy })),
    ]
  }

  /** The index of the history event that first observed this value at this log position. The value must be there. */
  eventOf(value: HistoryValue, rank: number): number {
    const slot = this.#byOffset.get(this.#offsets[rank]!)!
    return slot.value === value ? slot.event : slot.others!.get(value)!
  }

  valueAt(rank: number): HistoryValue {
    return this.#byOffset.get(this.#offsets[rank]!)!.value
  }

  *conflicts(): Generator<number> {
    for (const [rank, offset] of this.#offsets.entries()) {
      if (this.#byOffset.get(offset)!.others !== null) yield rank
    }
  }

  /** The distinct values, ordered by the lowest offset of each. */
  values(): Iterable<HistoryValue> {
    return this.#firstRanks.keys()
  }

  /** The values that appear at several offsets, with the indexes of those among all observed offsets. */
  get duplicates(): ReadonlyMap<HistoryValue, readonly number[]> {
    return this.#duplicateRanks
  }

  firstRankOf(value: HistoryValue): number | undefined {
    return this.#firstRanks.get(value)
  }

  lastRankOf(value: HistoryValue): number | undefined {
    return this.#duplicateRanks.get(value)?.at(-1) ?? this.#firstRanks.get(value)
  }
}
