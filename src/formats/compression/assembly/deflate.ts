// The deflate stream of a gzip member (RFC 1951). It declines whatever zlib refuses.
import { bitsAt, firstBitOf, lowBits, wordAt } from './bits'
import { copyMatch, DECLINED, isOutsideWindow } from './copy'
import {
  buildFixedCodes,
  codeBitsOf,
  DISTANCE_TABLE,
  END_OF_BLOCK,
  extraBitsOf,
  LITERAL,
  LITERAL_TABLE,
  lookUp,
  MATCH,
  readDynamicCodes,
} from './deflate-codes'

const STORED_BLOCK: i32 = 0
const FIXED_BLOCK: i32 = 1
const DYNAMIC_BLOCK: i32 = 2

/** Bounds CPU time: a block of ten bits costs tables of 2,000 entries, so later blocks must produce a minimum on average. */
const BLOCKS_BEFORE_MIN_SIZE_CHECK: usize = 16
const BYTES_PER_BLOCK_MIN: usize = 4096

let nextBit = 0

/** The stream must end in the last byte of the input. */
export function decodeDeflate(input: usize, inputEnd: usize, output: usize, outputEnd: usize): usize {
  const endBit = firstBitOf(inputEnd)
  let to = output
  nextBit = firstBitOf(input)
  for (
    let count: usize = 0;
    count < BLOCKS_BEFORE_MIN_SIZE_CHECK + (to - output) / BYTES_PER_BLOCK_MIN;
    count++
  ) {
    const isLast = bitsAt(nextBit, 1) === 1
    const kind = bitsAt(nextBit + 1, 2)
    nextBit += 3
    if (kind === FIXED_BLOCK) buildFixedCodes()
    else if (kind === DYNAMIC_BLOCK) nextBit = readDynamicCodes(nextBit, endBit)
    if (kind > DYNAMIC_BLOCK || nextBit < 0) return DECLINED
    to =
      kind === STORED_BLOCK
        ? copyStoredBlock(inputEnd, to, outputEnd)
        : decodeSymbols(endBit, to, outputEnd, output)
    if (to === DECLINED || nextBit > endBit) return DECLINED
    if (isLast) return endBit - nextBit < 8 ? to : DECLINED
  }
  return DECLINED
}

function copyStoredBlock(inputEnd: usize, output: usize, outputEnd: usize): usize {
  const header = usize((nextBit + 7) >> 3)
  const from = header + 4
  const count = usize(load<u16>(header))
  const complement = usize(load<u16>(header, 2))
  if (count + complement !== 0xffff || from + count > inputEnd || output + count > outputEnd) return DECLINED
  memory.copy(output, from, count)
  nextBit = firstBitOf(from + count)
  return output + count
}

function decodeSymbols(endBit: i32, output: usize, outputEnd: usize, windowStart: usize): usize {
  let bit = nextBit
  let to = output
  // One word holds a whole match, which has up to 48 bits.
  let word = wordAt(bit)
  let entry = inline.always(lookUp(LITERAL_TABLE, word))
  while (bit < endBit && to <= outputEnd) {
    bit += codeBitsOf(entry)
    word >>= codeBitsOf(entry)
    if (entry & LITERAL) {
      store<u8>(to++, entry >> 16)
      // The old word still holds the next code, so its lookup need not wait for the new one.
      entry = inline.always(lookUp(LITERAL_TABLE, word))
      word = wordAt(bit)
      continue
    }
    if ((entry & MATCH) === 0) {
      nextBit = bit
      return entry & END_OF_BLOCK ? to : DECLINED
    }
    const count = usize((entry >> 16) + lowBits(word, extraBitsOf(entry)))
    word >>= extraBitsOf(entry)
    const code = inline.always(lookUp(DISTANCE_TABLE, word))
    // An invalid code gives the distance 0.
    const distance = usize((code >> 16) + lowBits(word >> codeBitsOf(code), extraBitsOf(code)))
    bit += extraBitsOf(entry) + codeBitsOf(code) + extraBitsOf(code)
    word = wordAt(bit)
    entry = inline.always(lookUp(LITERAL_TABLE, word))
    if (isOutsideWindow(to, distance, windowStart) || to + count > outputEnd) return DECLINED
    inline.always(copyMatch(to, distance, count))
    to += count
  }
  return DECLINED
}
