// Finds where a hash and an offset belong in a run, which is one sorted file of a key index. The search does no I/O: the caller reads the
// block that `nextBlock` names and passes it to `onBlock`, until `nextBlock` is -1. The fences in the run's header, which are samples of
// its hashes, narrow the search before the first read.

import { countWhile } from '../../base/count-while.ts'
import type { Offset } from '../../model/ids.ts'
import { compareToHash, ENTRY_WORDS, type KeyEntry, type KeyHash, offsetAt, readEntry } from './key-entry.ts'
import { BLOCK_ENTRIES, blockCountOf, type RunHeader } from './run-format.ts'

/** Hashes are uniform, so interpolation is quick unless a key has very many records. Bisection bounds that case. */
const INTERPOLATIONS_MAX = 4

export class RunSearch {
  /** Once the search has ended: how many entries sort before the hash and the offset. */
  countBefore = 0
  /** The last entry that sorts before the hash and the offset, if it has the same hash. */
  predecessor: KeyEntry | null = null
  readonly #count: number
  readonly #hash: KeyHash
  readonly #offset: Offset
  #firstBlock: number
  #endBlock: number
  #lowestHash: number
  #highestHash: number
  #stepCount = 0

  /**
   * Entries are sorted by the hash of their key, and then by offset. A fence is the high word of the first hash of every `fenceStride`th
   * block.
   */
  constructor({ count, fences, fenceStride }: RunHeader, hash: KeyHash, offset: Offset) {
    this.#count = count
    this.#hash = hash
    this.#offset = offset
    let end = countWhile(fences.length, (i) => fences[i]! < hash.high)
    const first = Math.max(0, end - 1)
    while (end < fences.length && fences[end] === hash.high) end++
    this.#firstBlock = first * fenceStride
    this.#endBlock = Math.min(end * fenceStride, blockCountOf(count))
    this.#lowestHash = fences[first] ?? 0
    this.#highestHash = fences[end] ?? 2 ** 31 - 1
  }

  /** -1 once the search has ended. */
  get nextBlock(): number {
    const blockCount = this.#endBlock - this.#firstBlock
    if (blockCount <= 0) return -1
    const share =
      this.#stepCount < INTERPOLATIONS_MAX
        ? (this.#hash.high - this.#lowestHash) / (this.#highestHash - this.#lowestHash + 1)
        : 0.5
    return this.#firstBlock + Math.floor(share * blockCount)
  }

  onBlock(block: number, words: Int32Array): void {
    this.#stepCount++
    const entryCount = Math.min(BLOCK_ENTRIES, this.#count - block * BLOCK_ENTRIES)
    const before = countWhile(
      entryCount,
      (i) =>
        (compareToHash(words, i * ENTRY_WORDS, this.#hash) ||
          offsetAt(words, i * ENTRY_WORDS) - this.#offset) < 0,
    )
    if (before === 0) {
      this.#endBlock = block
      this.#highestHash = words[0]!
      return
    }
    const at = (before - 1) * ENTRY_WORDS
    this.countBefore = block * BLOCK_ENTRIES + before
    this.predecessor = compareToHash(words, at, this.#hash) === 0 ? readEntry(words, at) : null
    this.#firstBlock = before < entryCount ? this.#endBlock : block + 1
    this.#lowestHash = words[at]!
  }
}
