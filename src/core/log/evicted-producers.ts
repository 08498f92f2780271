// When memory is short, a log evicts the state of idempotent producers before they expire. It can then no longer recognise their retries as
// duplicates, and must refuse any batch that may be one (ADR 37).
//
// For that, it summarises the evicted producers as a few id ranges, each with the largest record timestamp of its producers. A retry has
// the id and timestamps of its original, so every retry of an evicted producer falls into a range. A new batch almost never does: a new
// producer has a higher id, and an idle one returns with later timestamps.
import { PRODUCER_IDS_PER_BLOCK } from '../../model/limits.ts'
import type { ProducerEntry } from './producer-table.ts'

export interface EvictedIdRange {
  firstProducerId: number
  lastProducerId: number
  maxTimestampMs: number
  /** When the log last saw one of these producers, in monotonic milliseconds. */
  seenAtMs: number
}

/** The most producer id ranges that may still be widened. Each broker's block of ids usually makes one range. */
const GROWABLE_ID_RANGES_MAX = 64
/** An evicted producer whose timestamp is further than this from every id range gets a new range, in case its clock is wrong. */
const RANGE_MERGE_TIMESTAMP_GAP_MAX_MS = 3_600_000
/** Estimate for an object with four boxed numbers, plus its array slot. */
const ID_RANGE_MEMORY_BYTES = 128

export class EvictedProducers {
  #growableIdRanges: EvictedIdRange[] = []
  /** Ranges that are no longer widened, so that they expire even while evictions continue. */
  #frozenIdRanges: EvictedIdRange[] = []

  constructor(ranges: readonly EvictedIdRange[] = []) {
    for (const range of ranges) {
      if (this.#frozenIdRanges.length < GROWABLE_ID_RANGES_MAX) this.#frozenIdRanges.push({ ...range })
      else this.#addRange({ ...range })
    }
  }

  get ranges(): readonly EvictedIdRange[] {
    return [...this.#frozenIdRanges, ...this.#growableIdRanges].map((range) => ({ ...range }))
  }

  get isEmpty(): boolean {
    return this.sizeBytes === 0
  }

  get sizeBytes(): number {
    return (this.#growableIdRanges.length + this.#frozenIdRanges.length) * ID_RANGE_MEMORY_BYTES
  }

  add(producerId: number, { maxTimestampMs, seenAtMs }: ProducerEntry): void {
    this.#addRange({ firstProducerId: producerId, lastProducerId: producerId, maxTimestampMs, seenAtMs })
  }

  /** Whether a batch with this producer id and timestamp could be the retry of an evicted producer. */
  mayBeRetry(producerId: number, timestampMs: number): boolean {
    const covers = (range: EvictedIdRange): boolean =>
      range.firstProducerId <= producerId &&
      producerId <= range.lastProducerId &&
      timestampMs <= range.maxTimestampMs
    return this.#growableIdRanges.some(covers) || this.#frozenIdRanges.some(covers)
  }

  /** Drops the ranges whose producers were all last seen before this time. Once no frozen range is left, the growable ones are frozen. */
  expire(beforeMs: number): void {
    if (this.isEmpty) return
    const isCurrent = ({ seenAtMs }: EvictedIdRange): boolean => seenAtMs >= beforeMs
    this.#growableIdRanges = this.#growableIdRanges.filter(isCurrent)
    this.#frozenIdRanges = this.#frozenIdRanges.filter(isCurrent)
    if (this.#frozenIdRanges.length > 0) return
    this.#frozenIdRanges = this.#growableIdRanges
    this.#growableIdRanges = []
  }

  /** Adds a producer id range, or widens the nearest one, which is safe: it only makes more batches look like retries. */
  #addRange(added: EvictedIdRange): void {
    let nearest: EvictedIdRange | null = null
    for (const range of this.#growableIdRanges) {
      if (nearest === null || idRangeMergeCost(range, added) < idRangeMergeCost(nearest, added))
        nearest = range
    }
    const canAddRange = this.#growableIdRanges.length < GROWABLE_ID_RANGES_MAX
    if (
      nearest === null ||
      (canAddRange && idRangeMergeCost(nearest, added) > RANGE_MERGE_TIMESTAMP_GAP_MAX_MS)
    ) {
      this.#growableIdRanges.push(added)
      return
    }
    nearest.firstProducerId = Math.min(nearest.firstProducerId, added.firstProducerId)
    nearest.lastProducerId = Math.max(nearest.lastProducerId, added.lastProducerId)
    nearest.maxTimestampMs = Math.max(nearest.maxTimestampMs, added.maxTimestampMs)
    nearest.seenAtMs = Math.max(nearest.seenAtMs, added.seenAtMs)
  }
}

/**
 * The cost of merging two ranges: the distance of their timestamps. Producer ids are allocated in blocks, and a merge across blocks costs
 * more than any such distance, because the result would cover unassigned ids.
 */
function idRangeMergeCost(a: EvictedIdRange, b: EvictedIdRange): number {
  const blocksApart = Math.abs(
    producerIdBlockIndex(a.lastProducerId) - producerIdBlockIndex(b.lastProducerId),
  )
  return blocksApart * Number.MAX_SAFE_INTEGER + Math.abs(a.maxTimestampMs - b.maxTimestampMs)
}

function producerIdBlockIndex(producerId: number): number {
  return Math.floor(producerId / PRODUCER_IDS_PER_BLOCK)
}
