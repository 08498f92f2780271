// The compressed blocks of a Zstandard frame (RFC 8878 section 3.1.1.3): literals, then sequences that mix them with matches.
import { bitsAt, endMarkOf, firstBitOf, lowBits, wordAt } from './bits'
import { copyLiterals, copyMatch, DECLINED, isOutsideWindow } from './copy'
import { decodeValue, nextState, sizeLog2Of, stateAt, stateBitsOf, valueBitsOf } from './zstd-fse'
import { decodeFourStreams, decodeOneStream, readHuffmanTable } from './zstd-huffman'
import {
  forgetSequenceTables,
  LITERAL_LENGTH,
  MATCH_LENGTH,
  NEW_TABLE_MODE,
  OFFSET,
  RAW_OR_PREDEFINED_MODE,
  RLE_MODE,
  readSequenceTables,
  tableOf,
} from './zstd-sequence-tables'

const LITERALS_MAX_BYTES: usize = 128 * 1024
const LITERALS = memory.data(i32(LITERALS_MAX_BYTES))
/** The last three match distances as u32, newest first. */
const REPEAT_OFFSETS = memory.data(3 * 4)

let hasHuffmanTable = false
/** The block's literals that are not yet in the output. */
let literalsStart: usize = 0
let literalsEnd: usize = 0

/** Forgets what the blocks of the previous frame left for their successors. */
export function startZstdFrame(): void {
  hasHuffmanTable = false
  forgetSequenceTables()
  store<u32>(REPEAT_OFFSETS, 1)
  store<u32>(REPEAT_OFFSETS, 4, 4)
  store<u32>(REPEAT_OFFSETS, 8, 8)
}

export function decodeZstdBlock(
  input: usize,
  inputEnd: usize,
  output: usize,
  outputEnd: usize,
  windowStart: usize,
): usize {
  const mode = i32(load<u8>(input)) & 3
  let at = mode <= RLE_MODE ? readPlainLiterals(input, mode) : readCodedLiterals(input, inputEnd, mode)
  if (at === DECLINED || at >= inputEnd) return DECLINED
  let count = i32(load<u8>(at++))
  if (count === 255) {
    count = i32(load<u16>(at)) + 0x7f00
    at += 2
  } else if (count >= 128) count = ((count - 128) << 8) + i32(load<u8>(at++))

  let to = output
  if (count > 0) {
    at = readSequenceTables(at, inputEnd)
    if (at === DECLINED) return DECLINED
    to = runSequences(at, inputEnd, output, outputEnd, windowStart, count)
  } else if (at !== inputEnd) return DECLINED
  const restBytes = literalsEnd - literalsStart
  if (to === DECLINED || to + restBytes > outputEnd) return DECLINED
  memory.copy(to, literalsStart, restBytes)
  return to + restBytes
}

/** Returns the end of the literals section, which may be beyond the block. */
function readPlainLiterals(input: usize, mode: i32): usize {
  const header = load<u64>(input)
  const format = lowBits(header >> 2, 2)
  const moreBytes = format & 1 ? (format + 1) >> 1 : 0
  const count = usize(format & 1 ? lowBits(header >> 4, 4 + 8 * moreBytes) : lowBits(header >> 3, 5))
  if (count > LITERALS_MAX_BYTES) return DECLINED
  const start = input + 1 + moreBytes
  literalsStart = mode === RAW_OR_PREDEFINED_MODE ? start : LITERALS
  literalsEnd = literalsStart + count
  if (mode === RAW_OR_PREDEFINED_MODE) return literalsEnd
  memory.fill(LITERALS, load<u8>(start), count)
  return start + 1
}

function readCodedLiterals(input: usize, inputEnd: usize, mode: i32): usize {
  // The header holds the decompressed and the compressed size, of 10, 14 or 18 bits each.
  const header = load<u64>(input)
  const format = lowBits(header >> 2, 2)
  const moreBytes = max(2, format + 1)
  const sizeBits = 4 * moreBytes + 2
  const count = usize(lowBits(header >> 4, sizeBits))
  let start = input + 1 + moreBytes
  const end = start + lowBits(header >> u64(4 + sizeBits), sizeBits)
  if (count > LITERALS_MAX_BYTES || end > inputEnd) return DECLINED
  if (mode === NEW_TABLE_MODE) {
    start = readHuffmanTable(start, end)
    hasHuffmanTable = start !== DECLINED
  }
  if (!hasHuffmanTable) return DECLINED
  literalsStart = LITERALS
  literalsEnd = LITERALS + count
  const isValid =
    format === 0
      ? decodeOneStream(start, end, LITERALS, count)
      : decodeFourStreams(start, end, LITERALS, count)
  return isValid ? end : DECLINED
}

function runSequences(
  input: usize,
  inputEnd: usize,
  output: usize,
  outputEnd: usize,
  windowStart: usize,
  count: i32,
): usize {
  const firstBit = firstBitOf(input)
  let bit = endMarkOf(input, inputEnd) - sizeLog2Of(tableOf(LITERAL_LENGTH))
  let literal = initialState(LITERAL_LENGTH, bit)
  bit -= sizeLog2Of(tableOf(OFFSET))
  let offset = initialState(OFFSET, bit)
  bit -= sizeLog2Of(tableOf(MATCH_LENGTH))
  let match = initialState(MATCH_LENGTH, bit)
  let from = literalsStart
  let to = output
  for (let left = count; bit >= firstBit; ) {
    // One word holds both lengths and an offset of 25 bits. A longer offset is outside the memory, whatever its bits are.
    bit -= valueBitsOf(offset) + valueBitsOf(match) + valueBitsOf(literal)
    let word = wordAt(bit)
    const literalBytes = decodeValue(literal, word)
    word >>= valueBitsOf(literal)
    const matchBytes = decodeValue(match, word)
    word >>= valueBitsOf(match)
    const offsetValue = decodeValue(offset, word)
    if (--left > 0) {
      bit -= stateBitsOf(literal) + stateBitsOf(match) + stateBitsOf(offset)
      const offsetWord = wordAt(bit)
      const matchWord = offsetWord >> stateBitsOf(offset)
      literal = nextState(literal, matchWord >> stateBitsOf(match))
      match = nextState(match, matchWord)
      offset = nextState(offset, offsetWord)
    }

    const distance = inline.always(resolveOffset(offsetValue, literalBytes))
    if (from + literalBytes > literalsEnd || to + literalBytes + matchBytes > outputEnd) return DECLINED
    inline.always(copyLiterals(to, from, literalBytes))
    from += literalBytes
    to += literalBytes
    if (isOutsideWindow(to, distance, windowStart)) return DECLINED
    inline.always(copyMatch(to, distance, matchBytes))
    to += matchBytes
    if (left === 0) break
  }
  literalsStart = from
  return bit === firstBit ? to : DECLINED
}

function initialState(field: i32, bit: i32): usize {
  return stateAt(tableOf(field), bitsAt(bit, sizeLog2Of(tableOf(field))))
}

/** A match's distance. Values 1 to 3 select a recent distance, shifted by one without literals (section 3.1.1.5). */
function resolveOffset(offsetValue: usize, literalBytes: usize): usize {
  const newest = load<usize>(REPEAT_OFFSETS)
  let distance = offsetValue - 3
  if (offsetValue > 3) store<usize>(REPEAT_OFFSETS, load<usize>(REPEAT_OFFSETS, 4), 8)
  else {
    const rank = offsetValue - usize(literalBytes > 0)
    if (rank === 0) return newest
    distance = rank === 3 ? newest - 1 : load<usize>(REPEAT_OFFSETS + 4 * rank)
    if (rank > 1) store<usize>(REPEAT_OFFSETS, load<usize>(REPEAT_OFFSETS, 4), 8)
  }
  store<usize>(REPEAT_OFFSETS, newest, 4)
  store<usize>(REPEAT_OFFSETS, distance)
  return distance
}
