// Greedy LZ77 match finder for the Snappy and LZ4 compressors, with one candidate per hash.
import type { CodecInput } from './codec-input.ts'

/** Maximum block size, so that positions and distances fit in 16 bits. */
const BLOCK_BYTES = 64 * 1024
export const MATCH_MIN_BYTES = 4

/** LZ4 demands that no match begins in the last 12 bytes of a block, and that its last 5 bytes are literals. */
const NO_MATCH_AT_END_BYTES = 12
const LAST_LITERALS_BYTES = 5
const HASH_BITS = 13

export class MatchFinder {
  /** Set by `findNextMatch`: the number of literal bytes before the match, the match distance, and the match length. */
  literalBytes = 0
  matchDistance = 0
  matchBytes = 0
  readonly #positionsByHash = new Uint16Array(1 << HASH_BITS)
  #blockStart = 0

  /** Consumes the next block of the input and resets the hash table. */
  takeBlock(input: CodecInput): CodecInput {
    this.#positionsByHash.fill(0)
    this.#blockStart = input.position
    return input.readSlice(Math.min(BLOCK_BYTES, input.remaining))
  }

  /** Looks for the next repeat of earlier bytes, without advancing `block`. Returns whether one was found. */
  findNextMatch(block: CodecInput): boolean {
    const { view, position, end } = block
    const positions = this.#positionsByHash
    const start = this.#blockStart
    // The step grows while nothing matches, so incompressible data is skipped quickly.
    for (let at = position, misses = 0; at < end - NO_MATCH_AT_END_BYTES; at += 1 + (misses++ >> 5)) {
      const word = view.getInt32(at, true)
      // Hash six bytes rather than four, which finds fewer but longer matches.
      const hash =
        (Math.imul(word, 0x9e3779b1) + Math.imul(view.getUint16(at + 4, true), 0x85ebca77)) >>>
        (32 - HASH_BITS)
      const candidate = start + positions[hash]!
      positions[hash] = at - start
      if (candidate < at && view.getInt32(candidate, true) === word) {
        this.#extendMatch(block, at, at - candidate)
        return true
      }
    }
    return false
  }

  #extendMatch({ bytes, view, position, end }: CodecInput, at: number, matchDistance: number): void {
    const limit = end - LAST_LITERALS_BYTES
    let to = at + MATCH_MIN_BYTES
    while (to + 4 <= limit && view.getInt32(to, true) === view.getInt32(to - matchDistance, true)) to += 4
    while (to < limit && bytes[to] === bytes[to - matchDistance]) to++
    const floor = Math.max(position, this.#blockStart + matchDistance)
    let from = at
    while (from > floor && bytes[from - 1] === bytes[from - 1 - matchDistance]) from--
    this.literalBytes = from - position
    this.matchDistance = matchDistance
    this.matchBytes = to - from
  }
}
