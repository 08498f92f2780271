// An independent LZ4 block, with the rules of strict-codecs.ts for its end.
import { copyLiterals, copyMatch, DECLINED, isOutsideWindow } from './copy'

const EXTENDED_LENGTH_MARKER: usize = 15
const MATCH_MIN_BYTES: usize = 4
const LAST_LITERALS_MIN_BYTES: usize = 5
const LAST_MATCH_MARGIN_BYTES: usize = 12

/** Neither range may exceed the frame's block size. That is at most 4 MiB, so no length overflows. */
export function decodeLz4Block(input: usize, inputEnd: usize, output: usize, outputEnd: usize): usize {
  let from = input
  let to = output
  while (from < inputEnd) {
    const token = usize(load<u8>(from++))
    let literalBytes = token >> 4
    if (literalBytes === EXTENDED_LENGTH_MARKER) {
      do literalBytes += load<u8>(from)
      while (load<u8>(from++) === 255 && from < inputEnd)
    }
    if (from + literalBytes >= inputEnd) {
      if (from + literalBytes > inputEnd || to + literalBytes > outputEnd) return DECLINED
      if (to > output && literalBytes < LAST_LITERALS_MIN_BYTES) return DECLINED
      memory.copy(to, from, literalBytes)
      return to + literalBytes
    }
    if (to + literalBytes + LAST_MATCH_MARGIN_BYTES > outputEnd) return DECLINED
    inline.always(copyLiterals(to, from, literalBytes))
    to += literalBytes
    from += literalBytes

    // If these reads pass the end of the input, so does `from`, which ends the loop.
    const distance = usize(load<u16>(from))
    from += 2
    let matchBytes = (token & 15) + MATCH_MIN_BYTES
    if ((token & 15) === EXTENDED_LENGTH_MARKER) {
      do matchBytes += load<u8>(from)
      while (load<u8>(from++) === 255 && from < inputEnd)
    }
    if (isOutsideWindow(to, distance, output) || to + matchBytes > outputEnd) return DECLINED
    inline.always(copyMatch(to, distance, matchBytes))
    to += matchBytes
  }
  return DECLINED
}
