// A log keeps only this of the producers that it evicted before they expired: a few ranges of ids, each with the largest record
// timestamp of its producers. A retry has the id and the timestamps of its original, so every retry of an evicted producer falls
// into a range. A new batch almost never does: a new producer has a higher id, and an idle one returns with later timestamps (ADR 37).
import { PRODUCER_IDS_PER_BLOCK } from '../model/limits.ts'
import type { ProducerEntry } from './producer-table.ts'

export interface EvictedRange {
  /** Both inclusive. */
  firstProducerId: number
  lastProducerId: number
  maxTimestampMs: number
  /** When the log last saw one of these producers, in monotonic milliseconds. */
  seenAtMs: number
}

/** Ranges that take further producers. Each running broker hands out ids from one block, which usually makes one range. */
const OPEN_RANGES_MAX = 64
/** A producer whose timestamps are this far off gets its own range, so that its clock casts no doubt on the others. */
const TIMESTAMP_DISTANCE_MAX_MS = 3_600_000
/** An object with four boxed numbers, and its place in a list. */
const RANGE_BYTES = 128

export class EvictedProducers {
  #open: EvictedRange[] = []
  /** These take no more producers, so that they expire even while evictions go on. */
  #closed: EvictedRange[] = []

  /** @param ranges of a snapshot. */
  constructor(ranges: readonly EvictedRange[] = []) {
    for (const range of ranges) {
      if (this.#closed.length < OPEN_RANGES_MAX) this.#closed.push({ ...range })
      else this.#addRange({ ...range })
    }
  }

  /** A copy, the oldest first. */
  get ranges(): readonly EvictedRange[] {
    return [...this.#closed, ...this.#open].map((range) => ({ ...range }))
  }

  get isEmpty(): boolean {
    return this.sizeBytes === 0
  }

  get sizeBytes(): number {
    return (this.#open.length + this.#closed.length) * RANGE_BYTES
  }

  add(producerId: number, { maxTimestampMs, seenAtMs }: ProducerEntry): void {
    this.#addRange({ firstProducerId: producerId, lastProducerId: producerId, maxTimestampMs, seenAtMs })
  }

  /** Whether a batch of this producer with a record of this timestamp may have been in an evicted entry. */
  mayHaveHeld(producerId: number, timestampMs: number): boolean {
    const covers = (range: EvictedRange): boolean =>
      range.firstProducerId <= producerId &&
      producerId <= range.lastProducerId &&
      timestampMs <= range.maxTimestampMs
    return this.#open.some(covers) || this.#closed.some(covers)
  }

  /** Forgets the ranges whose producers were all last seen before this time. */
  expire(beforeMs: number): void {
    if (this.isEmpty) return
    const isCurrent = ({ seenAtMs }: EvictedRange): boolean => seenAtMs >= beforeMs
    this.#open = this.#open.filter(isCurrent)
    this.#closed = this.#closed.filter(isCurrent)
    if (this.#closed.length > 0) return
    this.#closed = this.#open
    this.#open = []
  }

  /** Widening a range is always safe: it can only make more batches look like retries. */
  #addRange(added: EvictedRange): void {
    let nearest: EvictedRange | null = null
    for (const range of this.#open) {
      if (nearest === null || distance(range, added) < distance(nearest, added)) nearest = range
    }
    const hasFreePlace = this.#open.length < OPEN_RANGES_MAX
    if (nearest === null || (hasFreePlace && distance(nearest, added) > TIMESTAMP_DISTANCE_MAX_MS)) {
      this.#open.push(added)
      return
    }
    nearest.firstProducerId = Math.min(nearest.firstProducerId, added.firstProducerId)
    nearest.lastProducerId = Math.max(nearest.lastProducerId, added.lastProducerId)
    nearest.maxTimestampMs = Math.max(nearest.maxTimestampMs, added.maxTimestampMs)
    nearest.seenAtMs = Math.max(nearest.seenAtMs, added.seenAtMs)
  }
}

/** Another block is further away than any timestamp: a range across blocks covers ids that are yet to be handed out. */
function distance(a: EvictedRange, b: EvictedRange): number {
  const blocksApart = Math.abs(idBlock(a.lastProducerId) - idBlock(b.lastProducerId))
  return blocksApart * Number.MAX_SAFE_INTEGER + Math.abs(a.maxTimestampMs - b.maxTimestampMs)
}

function idBlock(producerId: number): number {
  return Math.floor(producerId / PRODUCER_IDS_PER_BLOCK)
}
