// A Bloom filter of the hashes in a run, so that most lookups need not read it. Each hash sets four bits of one word, and about
// three in a hundred absent hashes pass.
import { ENTRY_WORDS, type KeyHash } from './key-entry.ts'
import { BLOCK_ENTRIES, BLOCK_WORDS } from './run-format.ts'

const ENTRIES_PER_WORD = 3

export function filterBytes(entryCount: number): number {
  return 4 * (1 + Math.floor(entryCount / ENTRIES_PER_WORD))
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
        this.#words[this.#wordOf(blocks[at]!)]! |= maskOf(blocks[at + 1]!)
  }

  mayContain({ high, low }: KeyHash): boolean {
    return (~this.#words[this.#wordOf(high)]! & maskOf(low)) === 0
  }

  #wordOf(high: number): number {
    return Math.floor((high / 2 ** 32 + 0.5) * this.#words.length)
  }
}

/** A shift uses only the lowest five bits of its count. */
function maskOf(low: number): number {
  return (1 << low) | (1 << (low >>> 5)) | (1 << (low >>> 10)) | (1 << (low >>> 15))
}
