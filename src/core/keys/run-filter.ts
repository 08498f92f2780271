// A Bloom filter of the hashes in a run, which is one sorted file of a key index. It spares most lookups of an absent key from reading the
// file. Each hash sets eight bits in four adjacent words, and about three in a thousand absent hashes pass.
import { ENTRY_WORDS, type KeyHash } from './key-entry.ts'
import { BLOCK_ENTRIES, BLOCK_WORDS } from './run-format.ts'

const GROUP_WORDS = 4
const ENTRIES_PER_GROUP = 8

export function filterBytes(entryCount: number): number {
  return 4 * GROUP_WORDS * (1 + Math.floor(entryCount / ENTRIES_PER_GROUP))
}

export class RunFilter {
  readonly #words: Int32Array

  constructor(entryCount: number) {
    this.#words = new Int32Array(filterBytes(entryCount) / 4)
  }

  /** The unused end of a run's last block adds a few hashes, which is harmless. */
  addBlocks(blocks: Int32Array): void {
    for (let start = 0; start < blocks.length; start += BLOCK_WORDS)
      for (let at = start; at < start + BLOCK_ENTRIES * ENTRY_WORDS; at += ENTRY_WORDS)
        this.#add(blocks[at]!, blocks[at + 1]!)
  }

  mayContain({ high, low }: KeyHash): boolean {
    const group = this.#groupOf(high)
    for (let word = 0; word < GROUP_WORDS; word++)
      if ((~this.#words[group + word]! & maskOf(high, low, word)) !== 0) return false
    return true
  }

  #add(high: number, low: number): void {
    const group = this.#groupOf(high)
    for (let word = 0; word < GROUP_WORDS; word++) this.#words[group + word]! |= maskOf(high, low, word)
  }

  /** The index of the first of a hash's four words. It scales `high`, a signed 32-bit number, to the number of such groups. */
  #groupOf(high: number): number {
    return GROUP_WORDS * Math.floor((high / 2 ** 32 + 0.5) * (this.#words.length / GROUP_WORDS))
  }
}

/** Each word takes ten other bits of the hash. A shift uses only the lowest five bits of its count. */
function maskOf(high: number, low: number, word: number): number {
  const bits = word === GROUP_WORDS - 1 ? high : low >>> (10 * word)
  return (1 << bits) | (1 << (bits >>> 5))
}
