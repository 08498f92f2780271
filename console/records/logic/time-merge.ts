import type { ConsumerRecord } from '../../../src/client/browser.ts'
import { BUFFER_MAX_BYTES, PAGE_ROWS, PARALLEL_READS_MAX } from './limits.ts'
import { type OffsetRange, PartitionCursor, type ScanOptions } from './partition-cursor.ts'

/** Merges partitions by timestamp. Offset order within a partition is preserved even if producer clocks disagree. */
export class TimeMerge {
  readonly totalOffsets: number
  #cursors: readonly PartitionCursor[]

  constructor(ranges: readonly OffsetRange[], scan: ScanOptions) {
    const nonEmpty = ranges.filter(({ start, end }) => start < end)
    const shares = {
      firstStep: Math.ceil((2 * PAGE_ROWS) / nonEmpty.length),
      heldMaxBytes: BUFFER_MAX_BYTES / nonEmpty.length,
    }
    this.#cursors = nonEmpty.map((range) => new PartitionCursor(range, { ...scan, ...shares }))
    this.totalOffsets = this.unreadOffsets
  }

  get unreadOffsets(): number {
    return this.#cursors.reduce((sum, cursor) => sum + cursor.unreadOffsets, 0)
  }

  get isDone(): boolean {
    return this.#cursors.length === 0
  }

  /** @returns the next match; null when done, or when `advance` must first read a partition that may have an earlier one. */
  take(): ConsumerRecord | null {
    const record = this.#cursors[0]?.hasMatch ? this.#cursors[0].take() : null
    if (record !== null) this.#sortCursors()
    return record
  }

  /** Reads more from the partitions that are furthest behind. Calls must not overlap. */
  async advance(): Promise<void> {
    const due = this.#cursors.filter((cursor) => !cursor.hasMatch).slice(0, PARALLEL_READS_MAX)
    const results = await Promise.allSettled(due.map((cursor) => cursor.advance()))
    this.#sortCursors()
    for (const result of results) if (result.status === 'rejected') throw result.reason
  }

  /** The list is almost sorted, so this takes linear time. */
  #sortCursors(): void {
    this.#cursors = this.#cursors
      .filter((cursor) => cursor.hasMatch || cursor.unreadOffsets > 0)
      .sort((a, b) => a.rank - b.rank || Number(b.hasMatch) - Number(a.hasMatch))
  }
}
