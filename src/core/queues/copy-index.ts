// Tells which parts of a dead-letter or retry log may have a copy of a job, by one hash for each record (ADR 107).
import type { Offset } from '../../model/ids.ts'

/** The objects of a chunk besides its hashes. */
const CHUNK_OVERHEAD_BYTES = 200

interface Chunk {
  readonly firstOffset: Offset
  readonly endOffset: Offset
  readonly hashes: Uint32Array
}

export class CopyIndex {
  /** An empty index counts too, so that their number is limited. */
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

  /** @param hashes of all copies in the range. A range that overlaps a chunk is ignored. */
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
