// Scans an offset range of one partition, forward or backward, and buffers the matches until they are merged.
import type { ConsumerRecord, Offset, PartitionIndex, ReadResult } from '../../../src/client/browser.ts'
import { toVltavaError } from '../../../src/model/errors.ts'
import type { RecordFilter } from './filter.ts'
import { READ_MAX_BYTES, READ_RECORDS_MAX } from './limits.ts'
import { copyRecord, estimateMemoryBytes } from './row-buffer.ts'

type Page = Pick<ReadResult, 'records' | 'nextOffset' | 'highWatermark'>

export interface LogSource {
  read(partition: PartitionIndex, startOffset: Offset, limit: number): Promise<Page>
  logStart(partition: PartitionIndex): Promise<Offset>
}

/** An offset range; `end` is exclusive. */
export interface OffsetRange {
  readonly partition: PartitionIndex
  readonly start: Offset
  readonly end: Offset
}

export interface ScanOptions {
  readonly source: LogSource
  readonly filter: RecordFilter
  readonly isBackward: boolean
}

interface CursorOptions extends ScanOptions {
  readonly firstStep: number
  /** Byte limit of the buffered matches. One match is always allowed, whatever its size. */
  readonly heldMaxBytes: number
}

export class PartitionCursor {
  readonly #options: CursorOptions
  readonly #partition: PartitionIndex
  #start: Offset
  #end: Offset
  /** The number of offsets in the next read. It grows exponentially, which also skips the gaps of a compacted log quickly. */
  #step: number
  /** Buffered matches in reverse order: the next one is last. */
  #matches: ConsumerRecord[] = []
  #reachedMs: number

  constructor(range: OffsetRange, options: CursorOptions) {
    this.#options = options
    this.#partition = range.partition
    this.#start = range.start
    this.#end = range.end
    this.#step = options.firstStep
    this.#reachedMs = options.isBackward ? Number.MAX_VALUE : -Number.MAX_VALUE
  }

  get unreadOffsets(): number {
    return Math.max(0, this.#end - this.#start)
  }

  get hasMatch(): boolean {
    return this.#matches.length > 0
  }

  /** Merge priority, lowest first: based on the timestamp of the next match, or else of the last record scanned. */
  get rank(): number {
    const timeMs = this.#matches.at(-1)?.timestampMs ?? this.#reachedMs
    return this.#options.isBackward ? -timeMs : timeMs
  }

  take(): ConsumerRecord {
    return this.#matches.pop()!
  }

  /** Reads the next chunk. Call only when no match is buffered. On failure the cursor does not move. */
  async advance(): Promise<void> {
    try {
      this.#bufferMatches(await (this.#options.isBackward ? this.#readBackward() : this.#readForward()))
    } catch (error) {
      if (toVltavaError(error).code !== 'OFFSET_OUT_OF_RANGE') throw error
      // Retention may have deleted the range during the search.
      const start = await this.#options.source.logStart(this.#partition)
      if (start <= this.#start) throw error
      this.#start = start
    }
  }

  async #readForward(): Promise<readonly ConsumerRecord[]> {
    const { records, nextOffset } = await this.#read(this.#start)
    this.#start = nextOffset
    this.#step = Math.min(this.#step * 4, READ_RECORDS_MAX)
    return records
  }

  /** Logs can only be read forward. If the chunk takes several reads, only the last one's records are returned. */
  async #readBackward(): Promise<readonly ConsumerRecord[]> {
    let from = Math.max(this.#start, this.#end - this.#step)
    let page = await this.#read(from)
    const bytes = page.records.reduce((sum, record) => sum + estimateMemoryBytes(record), 0)
    // Leave headroom in the next read, because reads return whole batches.
    const growth = Math.min(4, READ_RECORDS_MAX / page.records.length, (0.7 * READ_MAX_BYTES) / bytes)
    const step = Math.max(1, Math.floor((Math.min(page.nextOffset, this.#end) - from) * growth))
    while (page.nextOffset < this.#end) {
      from = page.nextOffset
      page = await this.#read(from)
    }
    this.#step = step
    this.#end = from
    return page.records.toReversed()
  }

  async #read(startOffset: Offset): Promise<Page> {
    const limit = Math.min(this.#step, this.#end - startOffset, READ_RECORDS_MAX)
    const page = await this.#options.source.read(this.#partition, startOffset, limit)
    if (page.nextOffset > startOffset)
      return { ...page, records: page.records.filter(({ offset }) => offset < this.#end) }
    if (page.highWatermark >= this.#end) return { ...page, nextOffset: this.#end }
    throw new Error(
      `Partition ${this.#partition} now ends at offset ${page.highWatermark}, not at ${this.#end}. Search again.`,
    )
  }

  #bufferMatches(records: readonly ConsumerRecord[]): void {
    const { filter, heldMaxBytes, isBackward } = this.#options
    const matches: ConsumerRecord[] = []
    let bytes = 0
    for (const record of records) {
      this.#reachedMs = record.timestampMs
      if (!filter(record)) continue
      matches.push(copyRecord(record))
      bytes += estimateMemoryBytes(record)
      if (bytes < heldMaxBytes) continue
      // The buffer is full; the remaining records are read again later.
      if (isBackward) this.#end = record.offset
      else this.#start = record.offset + 1
      this.#step = records.indexOf(record) + 1
      break
    }
    this.#matches = matches.reverse()
  }
}
