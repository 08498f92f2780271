// A feed caches the latest records of one key or partition, so that its live readers (long polls and event streams) do not each have to
// read the log. partition-feeds.ts fills it from a consumer, one chunk of records for each batch, and the oldest chunks are evicted.
//
// A feed covers a reader if it has every record from that reader's position on. A reader that is not covered reads the log, and gets any
// error from there. So no records are kept for a stalled reader.
import { LinkedQueue, QueueNode } from '../../base/linked-queue.ts'
import type { ConsumerRecord } from '../../client/common/records.ts'
import type { EpochPosition } from '../../model/errors.ts'
import type { Offset } from '../../model/ids.ts'
import { isErasure } from '../../model/keys.ts'
import { PAGE_BYTES, SMALL_PAGE_BYTES } from '../common/budgets.ts'

/** The limit for the small chunks of all feeds, and again for the large ones. A reader that keeps up needs a chunk only for a moment. */
const BUFFER_MAX_BYTES = 2 * 1024 * 1024

/** The objects of one record on the heap. */
const RECORD_OVERHEAD_BYTES = 1024

export interface RecordPage {
  readonly records: readonly ConsumerRecord[]
  /** After the last offset that was searched. */
  readonly end: EpochPosition
  readonly isAtEnd: boolean
  /** Whether an open transaction may hide records after this end. */
  readonly isHeldBack?: boolean
}

interface Chunk {
  readonly records: readonly ConsumerRecord[]
  readonly end: EpochPosition
  readonly sizeBytes: number
}

export function recordSizeBytes(
  { key, value, headers }: ConsumerRecord,
  overheadBytes = RECORD_OVERHEAD_BYTES,
): number {
  const headerBytes = headers.reduce(
    (sum, header) => sum + header.key.length + (header.value?.length ?? 0),
    0,
  )
  return (key?.length ?? 0) + (value?.length ?? 0) + headerBytes + overheadBytes
}

/**
 * Limits the memory of all feeds together. A busy feed gets its records in large chunks. Large chunks evict only each other, so that the
 * readers of quiet feeds stay covered (HTTP-12).
 */
export class FeedBuffer {
  readonly small = new ChunkQueue()
  readonly large = new ChunkQueue()
}

class ChunkQueue {
  readonly #chunks = new LinkedQueue<{ readonly sizeBytes: number; readonly evict: () => void }>()
  #sizeBytes = 0

  add(sizeBytes: number, evict: () => void): void {
    this.#chunks.add(new QueueNode({ sizeBytes, evict }))
    this.#sizeBytes += sizeBytes
    while (this.#sizeBytes > BUFFER_MAX_BYTES) {
      const oldest = this.#chunks.shift()!
      this.#sizeBytes -= oldest.sizeBytes
      oldest.evict()
    }
  }
}

export class Feed {
  /** The key as a string with one character for each byte; null for the whole partition. */
  readonly key: string | null
  readonly listeners = new Set<() => void>()
  /** The feed has every record from `#startOffset` up to here. */
  end: EpochPosition
  isClosed = false
  /** Whether the feed has had a reader since partition-feeds.ts last looked for unused feeds. */
  wasUsed = true
  readonly #buffer: FeedBuffer
  readonly #chunks: Chunk[] = []
  #startOffset: Offset
  /** Where the previous leader epoch was last seen. */
  #previousEnd: EpochPosition | null = null

  constructor(key: string | null, start: EpochPosition, buffer: FeedBuffer) {
    this.key = key
    this.end = start
    this.#startOffset = start.offset
    this.#buffer = buffer
  }

  /**
   * The records from a position on. Returns null if the feed does not cover the position. It does the same if it cannot tell from the
   * leader epoch that the position belongs to this log, and not to records that were lost (HTTP-06).
   */
  read(from: EpochPosition): RecordPage | null {
    const previous = this.#previousEnd
    const isSameLog =
      from.leaderEpoch === this.end.leaderEpoch ||
      (from.leaderEpoch === previous?.leaderEpoch && from.offset <= previous.offset)
    if (this.isClosed || !isSameLog || from.offset < this.#startOffset) return null
    const chunks = this.#chunks
    const records: ConsumerRecord[] = []
    let index = chunks.findLastIndex(({ end }) => end.offset <= from.offset) + 1
    for (let sizeBytes = 0; index < chunks.length && sizeBytes < PAGE_BYTES; index++) {
      for (const record of chunks[index]!.records) if (record.offset >= from.offset) records.push(record)
      sizeBytes += chunks[index]!.sizeBytes
    }
    if (index < chunks.length) return { records, end: chunks[index - 1]!.end, isAtEnd: false }
    return { records, end: this.end.offset > from.offset ? this.end : from, isAtEnd: true }
  }

  /** Adds the feed's records of a batch that covers the log from `startOffset` to `end`. */
  add(records: readonly ConsumerRecord[], startOffset: Offset, end: EpochPosition): void {
    // Close the feed if a batch of a newer leader epoch begins before its end. A consumer that also serves older feeds starts at an earlier
    // position, so it has not checked that this feed's position has survived the change of the leader.
    if (startOffset < this.end.offset && end.leaderEpoch > this.end.leaderEpoch) this.close()
    if (this.isClosed || end.offset <= this.end.offset) return
    const { offset: firstOffset } = this.end
    if (end.leaderEpoch !== this.end.leaderEpoch) this.#previousEnd = this.end
    this.end = end
    if (records.length > 0) this.#keep(records.filter(({ offset }) => offset >= firstOffset).map(copyRecord))
  }

  /** Stores the records as one chunk, and wakes the readers. An erasure marker among them evicts the earlier chunks. */
  #keep(added: readonly ConsumerRecord[]): void {
    if (added.length === 0) return
    const { end } = this
    const erasure = added.findLast(isErasure)
    if (erasure !== undefined) this.#dropBelow(erasure.offset)
    const sizeBytes = added.reduce((sum, record) => sum + recordSizeBytes(record), 0)
    this.#chunks.push({ records: added, end, sizeBytes })
    this.#buffer[sizeBytes > SMALL_PAGE_BYTES ? 'large' : 'small'].add(sizeBytes, this.#evictorOf(end.offset))
    for (const listener of this.listeners) listener()
  }

  close(): void {
    this.isClosed = true
    this.#chunks.length = 0
    for (const listener of this.listeners) listener()
  }

  /** A method of its own, so that the closure keeps no records alive. */
  #evictorOf(offset: Offset): () => void {
    return () => this.#dropBelow(offset)
  }

  #dropBelow(offset: Offset): void {
    const chunks = this.#chunks
    // Nothing lies between the last chunk and the offset, so a reader that has that chunk stays covered.
    while (chunks.length > 0 && chunks[0]!.end.offset <= offset)
      this.#startOffset = chunks.shift()!.records.at(-1)!.offset + 1
  }
}

/** A consumed record is a view that would keep its whole fetch response in memory. */
function copyRecord(record: ConsumerRecord): ConsumerRecord {
  const { topic, partition, offset, leaderEpoch, timestampMs } = record
  const copy = (bytes: Uint8Array | null): Uint8Array | null => bytes && new Uint8Array(bytes)
  const headers = record.headers.map((header) => ({ key: header.key, value: copy(header.value) }))
  const [key, value] = [copy(record.key), copy(record.value)]
  return { topic, partition, offset, leaderEpoch, timestampMs, key, value, headers }
}
