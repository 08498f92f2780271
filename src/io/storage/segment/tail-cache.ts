// Caches the latest batches of each log, so that followers and tailing consumers need no file read. All logs of a data directory share one
// budget, and the oldest entry of any log is evicted first. A large append stays in the buffer in which it arrived. Small appends are
// copied into chunks, because the objects around a small batch take several times its size.
// The network layer reuses its receive buffers. So each entry, and each view that a read returns, is registered as a loan, and a buffer is
// not reused until all its loans have ended (ADR 110).

import { assert } from '../../../base/assert.ts'
import { type ReceiveBuffers, UNPOOLED_BUFFERS } from '../../../base/receive-buffers.ts'
import { batchSizeOf, nextOffsetOf } from '../../../formats/record/batch-format.ts'
import type { Offset } from '../../../model/ids.ts'

/** A view keeps its whole buffer alive, so views smaller than this fraction of their buffer are copied. */
const UNCOPIED_VIEW_MIN_BUFFER_FRACTION = 1 / 4
const SMALL_APPEND_MAX_BYTES = 2 * 1024
/** The size limit of a buffer that packs small appends; a read has to scan such a buffer from its start. */
const CHUNK_MAX_BYTES = 16 * 1024
/** The memory of a cache entry besides its bytes: the object, its view, its ArrayBuffer, and list slots. */
export const ENTRY_OVERHEAD_BYTES = 512

const NO_BYTES = new Uint8Array(0)

/** A buffer that counts against the tail cache budget. */
export interface BudgetEntry {
  readonly ownerCache: { dropFirst(entry: BudgetEntry): void }
  /** Empty once the entry is evicted. */
  bytes: Uint8Array
  /** The neighbours in a doubly linked list of the cache entries of all logs, in creation order. */
  olderEntry: BudgetEntry | null
  newerEntry: BudgetEntry | null
}

/** The batches of one large append, or of consecutive small ones. */
interface TailCacheEntry extends BudgetEntry {
  /** Free bytes in the chunk after `bytes`. Used bytes never change, because responses may still reference them. */
  freeChunkBytes: number
  readonly baseOffset: Offset
  endOffset: Offset
  /** Where the last read of a part of this entry began. Tailing readers ask for that batch or a later one next. */
  readHintOffset: Offset
  readHintPosition: number
}

export interface ReadRange {
  /** The first batch contains this offset. */
  readonly offset: Offset
  /** Exclusive: no returned batch extends beyond it. */
  readonly endOffset: Offset
  readonly maxBytes: number
  /** Whether the first batch may be larger than `maxBytes`. */
  readonly atLeastOneBatch: boolean
}

/** The offset after the last of these verified batches. */
export function offsetAfter(batches: readonly Uint8Array[]): Offset {
  return nextOffsetOf(lastBatchOf(batches), 0)
}

export function lastBatchOf(batches: readonly Uint8Array[]): Uint8Array {
  const last = batches.at(-1)!
  let at = 0
  while (at + batchSizeOf(last, at) < last.length) at += batchSizeOf(last, at)
  return at === 0 ? last : last.subarray(at)
}

export class TailCacheBudget {
  readonly limitBytes: number
  readonly receiveBuffers: ReceiveBuffers
  /** A linked list, so that any entry can be removed in constant time. */
  #oldestEntry: BudgetEntry | null = null
  #newestEntry: BudgetEntry | null = null
  #usedBytes = 0
  readonly #bufferRefCounts = new Map<ArrayBufferLike, number>()

  constructor(maxBytes: number, receiveBuffers: ReceiveBuffers = UNPOOLED_BUFFERS) {
    this.receiveBuffers = receiveBuffers
    this.limitBytes = maxBytes
  }

  /** The full size of each referenced buffer, counted once, plus the overhead of each entry. */
  get usedBytes(): number {
    return this.#usedBytes
  }

  add(entry: BudgetEntry): void {
    entry.olderEntry = this.#newestEntry
    if (this.#newestEntry === null) this.#oldestEntry = entry
    else this.#newestEntry.newerEntry = entry
    this.#newestEntry = entry
    const { buffer } = entry.bytes
    const views = this.#bufferRefCounts.get(buffer) ?? 0
    this.#bufferRefCounts.set(buffer, views + 1)
    this.#usedBytes += ENTRY_OVERHEAD_BYTES + (views === 0 ? buffer.byteLength : 0)
    while (this.#usedBytes > this.limitBytes) {
      assert(this.#oldestEntry !== null, 'the tail budget is used up by parts that are gone')
      this.#oldestEntry.ownerCache.dropFirst(this.#oldestEntry)
    }
  }

  release(entry: BudgetEntry): void {
    const { olderEntry, newerEntry } = entry
    if (olderEntry === null) this.#oldestEntry = newerEntry
    else olderEntry.newerEntry = newerEntry
    if (newerEntry === null) this.#newestEntry = olderEntry
    else newerEntry.olderEntry = olderEntry
    const { buffer } = entry.bytes
    this.receiveBuffers.endLoan(entry.bytes)
    // The TailCache keeps a dropped entry in its array for a while, so release its references.
    entry.bytes = NO_BYTES
    entry.olderEntry = null
    entry.newerEntry = null
    const views = this.#bufferRefCounts.get(buffer)!
    if (views > 1) this.#bufferRefCounts.set(buffer, views - 1)
    else this.#bufferRefCounts.delete(buffer)
    this.#usedBytes -= ENTRY_OVERHEAD_BYTES + (views === 1 ? buffer.byteLength : 0)
  }
}

/** The latest batches of one log, without gaps. After a truncation inside an entry they end before the log end offset. */
export class TailCache {
  readonly #budget: TailCacheBudget
  /** In offset order. */
  #entries: TailCacheEntry[] = []
  #firstLiveEntryIndex = 0

  constructor(budget: TailCacheBudget) {
    this.#budget = budget
  }

  /** Caches a written append. Its bytes must not change afterwards. */
  add({ bytes, baseOffset, endOffset }: Pick<TailCacheEntry, 'bytes' | 'baseOffset' | 'endOffset'>): void {
    // Clear the cache if this append does not follow its last entry, as happens when a truncation has dropped a whole entry.
    const last = this.#entries.at(-1)
    if (last !== undefined && last.endOffset !== baseOffset) this.truncate(0)
    const previous = this.#entries.at(-1)
    if (previous !== undefined && bytes.length <= previous.freeChunkBytes) {
      appendToChunk(previous, bytes, endOffset)
      return
    }
    const isSmall = bytes.length <= SMALL_APPEND_MAX_BYTES
    const kept = isSmall ? copyToNewChunk(bytes, previous) : borrowOrCopy(bytes, this.#budget.receiveBuffers)
    const freeChunkBytes = isSmall ? kept.buffer.byteLength - kept.length : 0
    const entry: TailCacheEntry = {
      ownerCache: this,
      bytes: kept,
      freeChunkBytes,
      baseOffset,
      endOffset,
      readHintOffset: baseOffset,
      readHintPosition: 0,
      olderEntry: null,
      newerEntry: null,
    }
    this.#entries.push(entry)
    this.#budget.add(entry)
  }

  /** Returns null unless the cache has the first offset of the range. The result has at most one view for each entry. */
  read(range: ReadRange): Uint8Array[] | null {
    const first = this.#entries[this.#firstLiveEntryIndex]
    if (first === undefined || range.offset < first.baseOffset) return null
    if (range.offset >= this.#entries.at(-1)!.endOffset) return null
    const views: Uint8Array[] = []
    let leftBytes = range.maxBytes
    for (let i = this.#indexOf(range.offset); i < this.#entries.length; i++) {
      const entry = this.#entries[i]!
      const isWhole = entry.baseOffset >= range.offset && entry.endOffset <= range.endOffset
      const mayExceed = views.length === 0 && range.atLeastOneBatch
      const view =
        isWhole && entry.bytes.length <= leftBytes
          ? entry.bytes
          : selectBatches(entry, {
              offset: range.offset,
              endOffset: range.endOffset,
              maxBytes: leftBytes,
              atLeastOneBatch: mayExceed,
            })
      if (view.length > 0) views.push(this.#budget.receiveBuffers.lend(view))
      leftBytes -= view.length
      if (!reachesEntryEnd(entry, view)) break
    }
    return views
  }

  truncate(offset: Offset): void {
    while (this.#entries.length > this.#firstLiveEntryIndex && this.#entries.at(-1)!.endOffset > offset) {
      this.#budget.release(this.#entries.pop()!)
    }
    if (this.#entries.length > this.#firstLiveEntryIndex) return
    this.#entries.length = 0
    this.#firstLiveEntryIndex = 0
  }

  /** Drops the entries that start below `offset`, after compaction has removed records there. */
  dropBelow(offset: Offset): void {
    for (;;) {
      const entry = this.#entries[this.#firstLiveEntryIndex]
      if (entry === undefined || entry.baseOffset >= offset) return
      this.dropFirst(entry)
    }
  }

  /** Evicts the first entry. The budget's oldest entry is always the first one of its log. */
  dropFirst(entry: TailCacheEntry): void {
    assert(this.#entries[this.#firstLiveEntryIndex] === entry, 'the hot tail drops its parts in order')
    this.#budget.release(entry)
    this.#firstLiveEntryIndex++
    // Shrink the array once half of it is evicted: eviction stays amortized O(1), and an empty cache holds no memory.
    if (this.#firstLiveEntryIndex < this.#entries.length / 2) return
    this.#entries = this.#entries.slice(this.#firstLiveEntryIndex)
    this.#firstLiveEntryIndex = 0
  }

  #indexOf(offset: Offset): number {
    let low = this.#firstLiveEntryIndex
    let high = this.#entries.length
    while (low < high) {
      const middle = (low + high) >>> 1
      if (this.#entries[middle]!.endOffset <= offset) low = middle + 1
      else high = middle
    }
    return low
  }
}

/** Chunks double in size while a log keeps getting small appends, so a log that gets few of them wastes little. */
function copyToNewChunk(bytes: Uint8Array, previous: TailCacheEntry | undefined): Uint8Array {
  const isAfterSmall = previous !== undefined && previous.bytes.length <= CHUNK_MAX_BYTES
  const chunkBytes = isAfterSmall ? Math.min(2 * previous.bytes.length, CHUNK_MAX_BYTES) : 0
  const chunk = new Uint8Array(Math.max(bytes.length, chunkBytes))
  chunk.set(bytes)
  return chunk.subarray(0, bytes.length)
}

function appendToChunk(chunk: TailCacheEntry, bytes: Uint8Array, endOffset: Offset): void {
  const usedBytes = chunk.bytes.length
  chunk.bytes = new Uint8Array(chunk.bytes.buffer, 0, usedBytes + bytes.length)
  chunk.bytes.set(bytes, usedBytes)
  chunk.freeChunkBytes -= bytes.length
  chunk.endOffset = endOffset
}

function borrowOrCopy(bytes: Uint8Array, buffers: ReceiveBuffers): Uint8Array {
  return bytes.length < bytes.buffer.byteLength * UNCOPIED_VIEW_MIN_BUFFER_FRACTION
    ? buffers.lendCopy(bytes)
    : buffers.lend(bytes)
}

/** Whether `view` ends where the cache entry ends, so that a read can continue in the next entry. */
function reachesEntryEnd(entry: TailCacheEntry, view: Uint8Array): boolean {
  return view.byteOffset + view.length === entry.bytes.byteOffset + entry.bytes.length
}

/** The batches of the range as one view, which may be empty. */
function selectBatches(entry: TailCacheEntry, range: ReadRange): Uint8Array {
  const { bytes } = entry
  let start = range.offset >= entry.readHintOffset ? entry.readHintPosition : 0
  while (start < bytes.length && nextOffsetOf(bytes, start) <= range.offset)
    start += batchSizeOf(bytes, start)
  entry.readHintOffset = range.offset
  entry.readHintPosition = start
  let end = start
  while (end < bytes.length && nextOffsetOf(bytes, end) <= range.endOffset) {
    const sizeBytes = batchSizeOf(bytes, end)
    const mayExceed = end === start && range.atLeastOneBatch
    if (end - start + sizeBytes > range.maxBytes && !mayExceed) break
    end += sizeBytes
  }
  return bytes.subarray(start, end)
}
