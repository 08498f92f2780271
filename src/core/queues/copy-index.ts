// Helps to find the copies of a job in a dead-letter topic or a retry topic (ADR 107). Those copies are in the order of their failures, so
// neither offset nor time narrows a search.
//
// The partition's leader therefore remembers, for each chunk of the log that it has read, a hash for each copy in it. A later search reads
// only the chunks that have the job's hash, and the offsets that no chunk covers yet.
import type { Offset } from '../../model/ids.ts'

/** The memory of a chunk besides its hashes. */
const CHUNK_OVERHEAD_BYTES = 200

interface Chunk {
  readonly firstOffset: Offset
  readonly endOffset: Offset
  readonly hashes: Uint32Array
}

export class CopyIndex {
  /** An empty index has a size too, so that a memory budget also limits the number of indexes. */
  sizeBytes: number = CHUNK_OVERHEAD_BYTES
  /** Ascending, and without overlaps. Nothing is known about the offsets between them. */
  readonly #chunks: Chunk[] = []

  static chunkBytes(hashCount: number): number {
    return CHUNK_OVERHEAD_BYTES + hashCount * Uint32Array.BYTES_PER_ELEMENT
  }

  /**
   * The next offsets from `offset` on that must be read to find the records with the hash. If `isIndexed`, they have such a record,
   * or one whose hash collides. Otherwise no chunk covers them, and they end at the next chunk, or never.
   */
  nextRange(
    hash: number,
    offset: Offset,
  ): { readonly firstOffset: Offset; readonly endOffset: Offset; readonly isIndexed: boolean } {
    let firstOffset = offset
    for (const chunk of this.#chunks) {
      if (chunk.endOffset <= firstOffset) continue
      if (chunk.firstOffset > firstOffset)
        return { firstOffset, endOffset: chunk.firstOffset, isIndexed: false }
      if (chunk.hashes.includes(hash)) return { firstOffset, endOffset: chunk.endOffset, isIndexed: true }
      firstOffset = chunk.endOffset
    }
    return { firstOffset, endOffset: Number.POSITIVE_INFINITY, isIndexed: false }
  }

  /** Adds a chunk, with the hashes of all copies in its range. A range that overlaps an existing chunk is ignored. */
  add(firstOffset: Offset, endOffset: Offset, hashes: readonly number[]): void {
    const chunks = this.#chunks
    const at = chunks.findLastIndex((chunk) => chunk.endOffset <= firstOffset) + 1
    if ((chunks[at]?.firstOffset ?? endOffset) < endOffset) return
    chunks.splice(at, 0, { firstOffset, endOffset, hashes: Uint32Array.from(hashes) })
    this.sizeBytes += CopyIndex.chunkBytes(hashes.length)
  }

  trim(logStartOffset: Offset): void {
    const count = this.#chunks.findLastIndex(({ endOffset }) => endOffset <= logStartOffset) + 1
    for (const { hashes } of this.#chunks.splice(0, count))
      this.sizeBytes -= CopyIndex.chunkBytes(hashes.length)
  }
}
