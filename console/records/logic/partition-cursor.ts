// Walks through a range of one partition in either direction, and holds the matches until their turn.
import type { ConsumerRecord, Offset, PartitionIndex, ReadResult } from '../../../src/client/browser.ts'
import { toVltavaError } from '../../../src/model/errors.ts'
import type { RecordFilter } from './filter.ts'
import { detached, memoryBytesOf } from './held-rows.ts'
import { READ_MAX_BYTES, READ_RECORDS_MAX } from './limits.ts'

type Page = Pick<ReadResult, 'records' | 'nextOffset' | 'highWatermark'>

export interface LogSource {
  read(partition: PartitionIndex, startOffset: Offset, limit: number): Promise<Page>
  logStart(partition: PartitionIndex): Promise<Offset>
}

/** The end is exclusive. */
export interface Range {
  readonly partition: PartitionIndex
  readonly start: Offset
  readonly end: Offset
}

export interface Walk {
  readonly source: LogSource
  readonly filter: RecordFilter
  readonly isBackward: boolean
}

interface CursorOptions extends Walk {
  readonly firstStep: number
  /** The cursor holds one match in any case. */
  readonly heldMaxBytes: number
}

export class PartitionCursor {
  readonly #options: CursorOptions
  readonly #partition: PartitionIndex
  #start: Offset
  #end: Offset
  /** Offsets of the next read. It grows quickly, which also crosses the gaps of a compacted log. */
  #step: number
  /** The next one stands last. */
  #matches: ConsumerRecord[] = []
  #reachedMs: number

  constructor(range: Range, options: CursorOptions) {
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

  /** The cursor with the lowest rank has its turn: by the time of its next match, or else by how far it has read. */
  get rank(): number {
    const timeMs = this.#matches.at(-1)?.timestampMs ?? this.#reachedMs
    return this.#options.isBackward ? -timeMs : timeMs
  }

  take(): ConsumerRecord {
    return this.#matches.pop()!
  }

  /** For a cursor without a match. After a failure it stands where it stood. */
  async advance(): Promise<void> {
    try {
      this.#keep(await (this.#options.isBackward ? this.#readBackward() : this.#readForward()))
    } catch (error) {
      if (toVltavaError(error).code !== 'OFFSET_OUT_OF_RANGE') throw error
      // Retention may have overtaken the search.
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

  /** A log is read forward only. If a step takes several reads, only the last one counts. */
  async #readBackward(): Promise<readonly ConsumerRecord[]> {
    let from = Math.max(this.#start, this.#end - this.#step)
    let page = await this.#read(from)
    const bytes = page.records.reduce((sum, record) => sum + memoryBytesOf(record), 0)
    // The next step leaves room, because a read brings whole batches.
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

  #keep(records: readonly ConsumerRecord[]): void {
    const { filter, heldMaxBytes, isBackward } = this.#options
    const matches: ConsumerRecord[] = []
    let bytes = 0
    for (const record of records) {
      this.#reachedMs = record.timestampMs
      if (!filter(record)) continue
      matches.push(detached(record))
      bytes += memoryBytesOf(record)
      if (bytes < heldMaxBytes) continue
      // The rest is read again later.
      if (isBackward) this.#end = record.offset
      else this.#start = record.offset + 1
      this.#step = records.indexOf(record) + 1
      break
    }
    this.#matches = matches.reverse()
  }
}
