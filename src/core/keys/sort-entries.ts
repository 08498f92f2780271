// Sorts the entries of a key index by hash, and then by offset, in about linear time. It distributes them into buckets by the top bits of
// their hashes, and sorts each bucket by insertion. Hashes are uniform, so each bucket has few keys.
import { compareEntries, copyEntry, ENTRY_WORDS } from './key-entry.ts'

/**
 * If insertion moves an entry further than this, its bucket has a key with many records. Insertion could then take quadratic time, so the
 * bucket gets a general sort instead.
 */
const INSERTION_DISTANCE_MAX = 32

/** Returns a sorted copy of the first `count` entries. Each takes `ENTRY_WORDS` words, and begins with its hash. */
export function sortEntries(words: Int32Array, count: number): Int32Array {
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
