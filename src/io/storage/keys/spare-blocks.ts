// Reuses the read buffers of lookups in a key index, because allocating a buffer costs more than filling it from the page cache.
import { BLOCK_WORDS } from '../../../core/keys/run-format.ts'

const SPARE_BLOCKS_MAX = 64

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
