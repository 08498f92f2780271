// Huffman-coded literals (RFC 8878 section 4.2), with the rules of strict-codecs.ts.
import { bitsAt, endMarkOf, firstBitOf, highestBit, wordAt } from './bits'
import { DECLINED } from './copy'
import {
  ALPHABET_BYTES,
  baseValueOf,
  defineSymbol,
  FSE_TABLE_BYTES,
  nextState,
  readFseTable,
  sizeLog2Of,
  stateAt,
  stateBitsOf,
} from './zstd-fse'

const CODE_BITS_MAX: i32 = 11
const WEIGHTS_MAX: i32 = 255
const WEIGHT_TABLE_LOG2_MAX: i32 = 6
const FOUR_STREAMS_MIN_LITERALS: usize = 6
/** One read has enough bits for this many codes. */
const GROUP_LITERALS: usize = 5

/** `symbol << 8 | code length` as a u16, for each value of the next CODE_BITS_MAX bits. */
const TABLE = memory.data(2 << CODE_BITS_MAX)
/** A u8 for each symbol. */
const WEIGHTS = memory.data(WEIGHTS_MAX + 1)
/** An i32 for each weight: first its number of symbols, then the index of its next entry in TABLE. */
const BY_WEIGHT = memory.data(4 * 16)
const WEIGHT_TABLE = memory.data(FSE_TABLE_BYTES)
const WEIGHT_ALPHABET = memory.data(ALPHABET_BYTES)
for (let weight = 0; weight <= CODE_BITS_MAX; weight++) defineSymbol(WEIGHT_ALPHABET, weight, weight, 0)

/** Builds the table from its description, and returns the end of that. */
export function readHuffmanTable(input: usize, inputEnd: usize): usize {
  const header = i32(load<u8>(input))
  const start = input + 1
  const end = start + (header < 128 ? header : (header - 126) >> 1)
  if (end > inputEnd) return DECLINED
  const count = header < 128 ? readCompressedWeights(start, end) : readPlainWeights(start, header - 127)
  return buildTable(count) ? end : DECLINED
}

function readPlainWeights(input: usize, count: i32): i32 {
  for (let i = 0; i < count; i++)
    store<u8>(WEIGHTS + i, (i32(load<u8>(input + (i >> 1))) >> (i & 1 ? 0 : 4)) & 15)
  return count
}

/** Two states alternate until one reads past the end of the stream. Returns the number of weights; 0 if they are malformed. */
function readCompressedWeights(input: usize, inputEnd: usize): i32 {
  const start = readFseTable(
    input,
    inputEnd,
    WEIGHT_TABLE,
    WEIGHT_ALPHABET,
    CODE_BITS_MAX + 1,
    WEIGHT_TABLE_LOG2_MAX,
  )
  if (start === DECLINED) return 0
  const sizeLog2 = sizeLog2Of(WEIGHT_TABLE)
  let bit = endMarkOf(start, inputEnd) - 2 * sizeLog2
  if (bit < firstBitOf(start)) return 0
  let state = stateAt(WEIGHT_TABLE, bitsAt(bit + sizeLog2, sizeLog2))
  let other = stateAt(WEIGHT_TABLE, bitsAt(bit, sizeLog2))
  for (let count = 0; count < WEIGHTS_MAX; ) {
    store<u8>(WEIGHTS + count++, baseValueOf(state))
    if (bit < firstBitOf(start)) return count
    bit -= stateBitsOf(state)
    const next = nextState(state, wordAt(bit))
    state = other
    other = next
  }
  return 0
}

/** Weight w takes 2^(w-1) shares of the table. One more symbol, whose weight is not stored, takes the rest. */
function buildTable(storedCount: i32): bool {
  let taken = 0
  for (let symbol = 0; symbol < storedCount; symbol++) taken += (1 << weightOf(symbol)) >> 1
  const sizeLog2 = highestBit(taken) + 1
  const rest = (1 << sizeLog2) - taken
  if (taken === 0 || sizeLog2 > CODE_BITS_MAX || popcnt(rest) !== 1) return false
  store<u8>(WEIGHTS + storedCount, highestBit(rest) + 1)

  memory.fill(BY_WEIGHT, 0, 4 * 16)
  for (let symbol = 0; symbol <= storedCount; symbol++) {
    const slot = BY_WEIGHT + 4 * weightOf(symbol)
    store<i32>(slot, load<i32>(slot) + 1)
  }
  // libzstd needs a symbol of weight 1.
  if (load<i32>(BY_WEIGHT + 4) === 0) return false
  for (let weight = 1, index = 0; weight <= sizeLog2; weight++) {
    const count = load<i32>(BY_WEIGHT + 4 * weight)
    store<i32>(BY_WEIGHT + 4 * weight, index)
    index += count << (CODE_BITS_MAX - (sizeLog2 + 1 - weight))
  }
  for (let symbol = 0; symbol <= storedCount; symbol++) {
    const weight = weightOf(symbol)
    if (weight === 0) continue
    const codeBits = sizeLog2 + 1 - weight
    const start = load<i32>(BY_WEIGHT + 4 * weight)
    const end = start + (1 << (CODE_BITS_MAX - codeBits))
    for (let index = start; index < end; index++) store<u16>(TABLE + 2 * index, (symbol << 8) | codeBits)
    store<i32>(BY_WEIGHT + 4 * weight, end)
  }
  return true
}

function weightOf(symbol: i32): i32 {
  return load<u8>(WEIGHTS + symbol)
}

export function decodeOneStream(input: usize, inputEnd: usize, output: usize, count: usize): bool {
  return finishStream(input, endMarkOf(input, inputEnd), output, output + count)
}

/** Alternates between the streams, so that the processor overlaps their table lookups. */
export function decodeFourStreams(input: usize, inputEnd: usize, output: usize, count: usize): bool {
  const start1 = input + 6
  const start2 = start1 + load<u16>(input)
  const start3 = start2 + load<u16>(input, 2)
  const start4 = start3 + load<u16>(input, 4)
  if (start4 >= inputEnd || count < FOUR_STREAMS_MIN_LITERALS) return false
  let bit1 = endMarkOf(start1, start2)
  let bit2 = endMarkOf(start2, start3)
  let bit3 = endMarkOf(start3, start4)
  let bit4 = endMarkOf(start4, inputEnd)
  const share = (count + 3) >> 2
  const firstBit = firstBitOf(input)
  let to = output
  for (; to + 3 * share + GROUP_LITERALS <= output + count; to += GROUP_LITERALS) {
    // This only keeps the reads inside the input. `finishStream` finds a stream that ran into its neighbor.
    if (((bit1 - firstBit) | (bit2 - firstBit) | (bit3 - firstBit) | (bit4 - firstBit)) < 0) return false
    bit1 = inline.always(decodeGroup(bit1, to))
    bit2 = inline.always(decodeGroup(bit2, to + share))
    bit3 = inline.always(decodeGroup(bit3, to + 2 * share))
    bit4 = inline.always(decodeGroup(bit4, to + 3 * share))
  }
  return (
    finishStream(start1, bit1, to, output + share) &&
    finishStream(start2, bit2, to + share, output + 2 * share) &&
    finishStream(start3, bit3, to + 2 * share, output + 3 * share) &&
    finishStream(start4, bit4, to + 3 * share, output + count)
  )
}

/** Decodes GROUP_LITERALS codes, and returns the position below them. */
function decodeGroup(bit: i32, to: usize): i32 {
  // The lowest set bit moves up with each code, and so counts their bits.
  let word = (wordAt(bit - 56) << 8) | 1
  word = inline.always(decodeCode(word, to))
  word = inline.always(decodeCode(word, to + 1))
  word = inline.always(decodeCode(word, to + 2))
  word = inline.always(decodeCode(word, to + 3))
  word = inline.always(decodeCode(word, to + 4))
  return bit - i32(ctz(word))
}

/** Decodes the code at the top of the word, and shifts it out. */
function decodeCode(word: u64, to: usize): u64 {
  const entry = u64(load<u16>(2 * usize(word >> (64 - CODE_BITS_MAX)), TABLE))
  store<u8>(to, entry >> 8)
  return word << (entry & 63)
}

/** Whether the remaining codes fill the output and use up the stream exactly. libzstd's fast loop omits this check. */
function finishStream(input: usize, fromBit: i32, output: usize, outputEnd: usize): bool {
  let bit = fromBit
  for (let to = output; to < outputEnd && bit >= firstBitOf(input); to++) {
    const entry = i32(load<u16>(TABLE + 2 * bitsAt(bit - CODE_BITS_MAX, CODE_BITS_MAX)))
    store<u8>(to, entry >> 8)
    bit -= entry & 0xff
  }
  return bit === firstBitOf(input)
}
