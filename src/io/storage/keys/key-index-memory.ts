// The memory that all key indexes of a broker share. An index keeps its newest entries in memory (its tail), and writes them to a sorted
// file (a run) when the tail is large. Half of the budget is for the tails, and half for the Bloom filters of the runs.
import { type KeyTail, TAIL_BYTES_PER_ENTRY } from '../../../core/keys/key-tail.ts'
import { BLOCK_WORDS } from '../../../core/keys/runs.ts'

/** Sorting this many entries blocks the event loop for a few milliseconds. */
const TAIL_ENTRIES_MAX = 128 * 1024
/** Every tail may have this many entries, so that each index makes progress whatever the others use. They count as a replica's memory. */
const GUARANTEED_ENTRIES = 32

export type EntrySource = 'append' | 'catch-up'

export class KeyIndexBudget {
  readonly limitBytes: number
  /** The size at which a tail becomes a run. It leaves space for the records that arrive during the write. */
  readonly runEntries: number
  tailBytes = 0
  filterBytes = 0
  readonly #tailEntriesMax: number
  /** The bytes of the tails that exceed their guaranteed size. Only those limit `entriesMaxOf`, or small tails could use up its reserve. */
  #largeTailBytes = 0

  constructor(limitBytes: number) {
    this.limitBytes = limitBytes
    this.#tailEntriesMax = Math.min(TAIL_ENTRIES_MAX, capacityWithin(limitBytes / 4))
    this.runEntries = (3 * this.#tailEntriesMax) / 8
  }

  get usedBytes(): number {
    return this.tailBytes + this.filterBytes
  }

  /** Whether the largest tails must become runs, whatever their size. */
  get isLow(): boolean {
    return this.tailBytes > (3 * this.limitBytes) / 8
  }

  /** One filter gets at most half of the free filter memory, because the filter of a smaller run saves just as many reads. */
  admitsFilter(sizeBytes: number): boolean {
    return 2 * sizeBytes <= this.limitBytes / 2 - this.filterBytes
  }

  onTailResized(oldBytes: number, newBytes: number): void {
    this.tailBytes += newBytes - oldBytes
    this.#largeTailBytes += largeBytesOf(newBytes) - largeBytesOf(oldBytes)
  }

  /**
   * How many entries the tail may have now. Appends leave an eighth of the tails' memory as a reserve for indexes that catch up by reading
   * the log. Without it, such an index would read only a few entries at a time, and write a file for every few.
   */
  entriesMaxOf({ sizeBytes }: KeyTail, source: EntrySource = 'catch-up'): number {
    const tailsMaxBytes = ((source === 'append' ? 7 : 8) * this.limitBytes) / 16
    return Math.min(
      this.#tailEntriesMax,
      capacityWithin(largeBytesOf(sizeBytes) + Math.max(0, tailsMaxBytes - this.#largeTailBytes)),
    )
  }
}

function largeBytesOf(tailBytes: number): number {
  return tailBytes > GUARANTEED_ENTRIES * TAIL_BYTES_PER_ENTRY ? tailBytes : 0
}

/** A tail grows by doubling. */
function capacityWithin(sizeBytes: number): number {
  return 1 << (31 - Math.clz32(Math.max(GUARANTEED_ENTRIES, sizeBytes / TAIL_BYTES_PER_ENTRY)))
}

const SPARE_BLOCKS_MAX = 64

/** Reuses the read buffers of lookups in a key index, because allocating a buffer costs more than filling it from the page cache. */
export class SpareBlocks {
  readonly #blocks: Int32Array[] = []

  /** Its contents are arbitrary. */
  take(): Int32Array {
    return this.#blocks.pop() ?? new Int32Array(BLOCK_WORDS)
  }

  release(block: Int32Array): void {
    if (this.#blocks.length < SPARE_BLOCKS_MAX) this.#blocks.push(block)
  }
}
