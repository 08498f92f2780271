// The tail of a key index: its newest entries, which are in memory and not yet in a run (a sorted file). An entry says at which offset the
// hash of a key or an id occurs in the log. The entries are in offset order, with a chained hash table over them.
//
// An entry is ENTRY_WORDS 32-bit words. Word 0 is the `high` part of its hash, by whose top bits the sort distributes the entries. Word 1
// is the `low` part, which chooses the bucket of the hash table. The other words hold the rest of the hash, the offset and the record's
// details.
import type { Offset } from '../../model/ids.ts'
import type { OffsetRange } from '../../model/object-storage/offset-ranges.ts'
import {
  compareEntries,
  compareToHash,
  copyEntry,
  ENTRY_WORDS,
  type KeyEntry,
  type KeyHash,
  offsetAt,
  readEntry,
  writeEntry,
} from './key-entry.ts'

/** The memory for one entry, its link in the chain, and its bucket. */
export const TAIL_BYTES_PER_ENTRY = 4 * (ENTRY_WORDS + 2)

const CAPACITY_MIN = 16

export class KeyTail implements OffsetRange {
  startOffset: Offset
  /** Every key and id from `startOffset` up to here has an entry. */
  endOffset: Offset
  #count = 0
  /** The entries, with ENTRY_WORDS numbers for each. */
  #words = new Int32Array(0)
  /** The number of each bucket's newest entry, and of each entry's predecessor in its bucket; -1 for none. */
  #buckets = new Int32Array(0)
  #links = new Int32Array(0)

  constructor(startOffset: Offset) {
    this.startOffset = startOffset
    this.endOffset = startOffset
  }

  get count(): number {
    return this.#count
  }

  get sizeBytes(): number {
    return this.#links.length * TAIL_BYTES_PER_ENTRY
  }

  add(hash: KeyHash, entry: KeyEntry): void {
    if (this.#count === this.#links.length) this.#rebuild(0, this.#count, this.#count + 1)
    writeEntry(this.#words, this.#count * ENTRY_WORDS, hash, entry)
    this.#link(this.#count++)
  }

  latest(hash: KeyHash, range: OffsetRange): KeyEntry | null {
    const found = this.#findFrom(this.#newestInBucket(hash), hash, range)
    return found < 0 ? null : readEntry(this.#words, found * ENTRY_WORDS)
  }

  /** The offsets within the range at which the hash occurs, ascending. */
  offsetsOf(hash: KeyHash, range: OffsetRange): Offset[] {
    const offsets: Offset[] = []
    let found = this.#findFrom(this.#newestInBucket(hash), hash, range)
    for (; found >= 0; found = this.#findFrom(this.#links[found]!, hash, range))
      offsets.push(offsetAt(this.#words, found * ENTRY_WORDS))
    return offsets.reverse()
  }

  /** A copy of the entries below the offset, in the order of a run. */
  sortedBelow(endOffset: Offset): Int32Array {
    return sortEntries(this.#words, this.#countBelow(endOffset))
  }

  removeBelow(offset: Offset): void {
    this.#rebuild(this.#countBelow(offset), this.#count)
    this.startOffset = offset
  }

  truncateTo(offset: Offset): void {
    this.#rebuild(0, this.#countBelow(offset))
    this.endOffset = offset
  }

  #newestInBucket({ low }: KeyHash): number {
    return this.#count === 0 ? -1 : this.#buckets[low & (this.#buckets.length - 1)]!
  }

  /**
   * Follows a bucket's chain to older entries. Returns the number of the first that has the hash and lies in the range; -1 if none does.
   */
  #findFrom(first: number, hash: KeyHash, { startOffset, endOffset }: OffsetRange): number {
    for (let i = first; i >= 0; i = this.#links[i]!) {
      const offset = offsetAt(this.#words, i * ENTRY_WORDS)
      if (offset < startOffset) break
      if (offset < endOffset && compareToHash(this.#words, i * ENTRY_WORDS, hash) === 0) return i
    }
    return -1
  }

  #countBelow(offset: Offset): number {
    let count = this.#count
    while (count > 0 && offsetAt(this.#words, (count - 1) * ENTRY_WORDS) >= offset) count--
    return count
  }

  /** Rebuilds the arrays and the hash table with only the entries from number `start` up to `end`, and room for `capacityMin`. */
  #rebuild(start: number, end: number, capacityMin = end - start): void {
    const capacity = capacityMin === 0 ? 0 : Math.max(CAPACITY_MIN, 2 ** Math.ceil(Math.log2(capacityMin)))
    const kept = this.#words.subarray(start * ENTRY_WORDS, end * ENTRY_WORDS)
    this.#words = new Int32Array(capacity * ENTRY_WORDS)
    this.#words.set(kept)
    this.#buckets = new Int32Array(capacity).fill(-1)
    this.#links = new Int32Array(capacity)
    this.#count = end - start
    for (let i = 0; i < this.#count; i++) this.#link(i)
  }

  #link(i: number): void {
    const bucket = this.#words[i * ENTRY_WORDS + 1]! & (this.#buckets.length - 1)
    this.#links[i] = this.#buckets[bucket]!
    this.#buckets[bucket] = i
  }
}

/**
 * If insertion moves an entry further than this, its bucket has a key with many records. Insertion could then take quadratic time, so the
 * bucket gets a general sort instead.
 */
const INSERTION_DISTANCE_MAX = 32

/**
 * Returns a copy of the first `count` entries, sorted by hash, and then by offset, in about linear time. It distributes them into buckets
 * by the top bits of their hashes, and sorts each bucket by insertion. Hashes are uniform, so each bucket has few keys.
 */
function sortEntries(words: Int32Array, count: number): Int32Array {
  // A bucket is chosen by as many top bits of the hash as `count` has binary digits, so there are one to two buckets for each entry.
  const shift = Math.clz32(count | 1)
  const bounds = bucketStarts(words, count, shift)
  const order = distribute(words, count, shift, bounds)
  const sorted = new Int32Array(count * ENTRY_WORDS)
  for (let bucket = 0, start = 0; start < count; start = bounds[bucket++]!) {
    const end = bounds[bucket]!
    if (end - start > 1) sortBucket(words, order, start, end)
    for (let i = start; i < end; i++) copyEntry(words, order[i]!, sorted, i * ENTRY_WORDS)
  }
  return sorted
}

/** Flips the sign bit, so that negative words come first. */
function bucketOf(word: number, shift: number): number {
  return (word ^ (1 << 31)) >>> shift
}

function bucketStarts(words: Int32Array, count: number, shift: number): Int32Array {
  const starts = new Int32Array((1 << (32 - shift)) + 1)
  for (let i = 0; i < count; i++) starts[bucketOf(words[i * ENTRY_WORDS]!, shift) + 1]!++
  for (let bucket = 1; bucket < starts.length; bucket++) starts[bucket]! += starts[bucket - 1]!
  return starts
}

/** Returns the positions of the entries, by bucket. It moves each bound from the start of its bucket to the end. */
function distribute(words: Int32Array, count: number, shift: number, bounds: Int32Array): Int32Array {
  const order = new Int32Array(count)
  for (let at = 0; at < count * ENTRY_WORDS; at += ENTRY_WORDS)
    order[bounds[bucketOf(words[at]!, shift)]!++] = at
  return order
}

function sortBucket(words: Int32Array, order: Int32Array, start: number, end: number): void {
  for (let i = start + 1; i < end; i++) {
    const at = order[i]!
    let to = i
    for (; to > start && compareEntries(words, order[to - 1]!, words, at) > 0; to--)
      order[to] = order[to - 1]!
    order[to] = at
    if (i - to <= INSERTION_DISTANCE_MAX) continue
    order.subarray(start, end).sort((a, b) => compareEntries(words, a, words, b))
    return
  }
}
