// The elements of a raw Snappy block, which follow its length.
import { copyLiterals, copyMatch, DECLINED, isOutsideWindow } from './copy'

const TAG_TYPE_LITERALS: usize = 0
const TAG_TYPE_MATCH_11_BITS: usize = 1
const TAG_LITERALS_MAX: usize = 60

export function decodeSnappyBlock(input: usize, inputEnd: usize, output: usize, outputEnd: usize): usize {
  let from = input
  let to = output
  while (from < inputEnd) {
    const tag = usize(load<u8>(from++))
    const kind = tag & 3
    let count = (tag >> 2) + 1
    if (kind === TAG_TYPE_LITERALS) {
      if (count > TAG_LITERALS_MAX) {
        const lengthBytes = count - TAG_LITERALS_MAX
        count = inline.always(loadUint(from, lengthBytes))
        // The sums below must not overflow.
        if (count >= inputEnd) return DECLINED
        count++
        from += lengthBytes
      }
      if (from + count > inputEnd || to + count > outputEnd) return DECLINED
      inline.always(copyLiterals(to, from, count))
      from += count
    } else {
      // A mask instead of a branch, because the processor cannot predict the type of a match.
      const shortMask = usize(-i32(kind === TAG_TYPE_MATCH_11_BITS))
      const distanceBytes = usize(1) << (kind - 1)
      const distance = inline.always(loadUint(from, distanceBytes)) | (((tag >> 5) << 8) & shortMask)
      count += (((tag >> 2) & 7) + 4 - count) & shortMask
      if (isOutsideWindow(to, distance, output) || to + count > outputEnd) return DECLINED
      inline.always(copyMatch(to, distance, count))
      from += distanceBytes
    }
    to += count
  }
  return from === inputEnd ? to : DECLINED
}

/** A little-endian number of 1 to 4 bytes. */
function loadUint(at: usize, count: usize): usize {
  return load<u32>(at) & (u32.MAX_VALUE >> (32 - 8 * u32(count)))
}
