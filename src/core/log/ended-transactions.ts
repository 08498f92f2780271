// The offset ranges of a log's ended transactions, from the first record to the marker, in the order of their markers. They tell which
// transactions were still open at an earlier offset. The last stable offset needs that for the high watermark, and a truncation needs it
// for the new log end.
//
// Memory is bounded by merging old neighbours. A merged range errs on the safe side: it covers all of its transactions.
import type { Offset } from '../../model/ids.ts'

export interface TransactionRange {
  /** The producer's id, or MERGED for a range that stands for several transactions. */
  readonly producerId: number
  readonly producerEpoch: number
  readonly firstOffset: Offset
  /** For an ended transaction, the offset of its marker. For an open one, none of its records is beyond this offset. */
  readonly lastOffset: Offset
  /** The wall time at which this replica applied the first batch. Record timestamps are not trusted for an age. */
  readonly startedAtMs: number
}

export const MERGED = -1

/** This number of the latest transactions is never merged. Only uncommitted markers are normally truncated, and there are few of them. */
export const EXACT_RANGES = 64
/** The most ranges that are kept besides the exact ones. All ranges together take about 10 KB. */
const MERGED_RANGES_MAX = 48

export class EndedTransactions {
  #ranges: TransactionRange[]

  constructor(ranges: readonly TransactionRange[] = []) {
    this.#ranges = [...ranges]
  }

  get ranges(): readonly TransactionRange[] {
    return this.#ranges
  }

  /**
   * Adds a transaction whose commit or abort marker was just applied.
   * @param highWatermark no ranges are merged across it, because the last stable offset would go back.
   */
  add(range: TransactionRange, highWatermark: Offset): void {
    this.#ranges.push(range)
    if (this.#ranges.length > EXACT_RANGES + MERGED_RANGES_MAX) this.#mergeOnePair(highWatermark)
  }

  /** Where the oldest transaction began that was still open at `offset`; `offset` itself if none was. A merged range can make it lower. */
  firstOffsetOpenAt(offset: Offset): Offset {
    const ranges = this.#ranges
    let lowest = offset
    for (let i = ranges.length - 1; i >= 0 && ranges[i]!.lastOffset >= offset; i--)
      lowest = Math.min(lowest, ranges[i]!.firstOffset)
    return lowest
  }

  /** Removes the markers at or beyond `endOffset`, and returns those of their ranges that start below it. */
  truncateTo(endOffset: Offset): TransactionRange[] {
    const keptCount = this.#ranges.findLastIndex(({ lastOffset }) => lastOffset < endOffset) + 1
    const cut = this.#ranges.splice(keptCount).filter(({ firstOffset }) => firstOffset < endOffset)
    // A merged range that is cut may also stand for transactions whose markers stay, so its part below the new end is kept.
    if (cut[0]?.producerId === MERGED) this.#ranges.push({ ...cut[0], lastOffset: endOffset - 1 })
    return cut
  }

  removeBelow(offset: Offset): void {
    this.#ranges = this.#ranges.filter(({ lastOffset }) => lastOffset >= offset)
  }

  /**
   * Merges two old neighbours into one range. It picks the pair that is shortest for its distance from the log end, so the error stays a
   * fraction of that distance.
   */
  #mergeOnePair(highWatermark: Offset): void {
    const ranges = this.#ranges
    const newestOffset = ranges.at(-1)!.lastOffset
    let best = 0
    let bestCost = Number.POSITIVE_INFINITY
    for (let i = 0; i < MERGED_RANGES_MAX; i++) {
      const { lastOffset } = ranges[i + 1]!
      if (ranges[i]!.lastOffset < highWatermark && highWatermark <= lastOffset) continue
      const startOffset = i === 0 ? ranges[0]!.firstOffset : ranges[i - 1]!.lastOffset
      const cost = (lastOffset - startOffset) / (newestOffset - lastOffset)
      if (cost >= bestCost) continue
      best = i
      bestCost = cost
    }
    ranges.splice(best, 2, {
      producerId: MERGED,
      producerEpoch: 0,
      firstOffset: Math.min(ranges[best]!.firstOffset, ranges[best + 1]!.firstOffset),
      lastOffset: ranges[best + 1]!.lastOffset,
      startedAtMs: 0,
    })
  }
}
