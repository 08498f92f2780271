// The Huffman codes of a deflate block (RFC 1951 sections 3.2.6 and 3.2.7), as decoding tables. An entry is an i32:
// `value << 16 | kind | extra bits << 8 | code length`. One without a kind is invalid.
import { bitsAt, lowBits, wordAt } from './bits'

export const LITERAL: i32 = 1 << 12
/** The length or the distance of a match. */
export const MATCH: i32 = 1 << 13
export const END_OF_BLOCK: i32 = 1 << 14
/** The code is longer than ROOT_BITS, and the value is the index of the subtable for its other bits. */
const SUBTABLE: i32 = 1 << 15

const CODE_BITS_MAX: i32 = 15
const ROOT_BITS: i32 = 10
const SUBTABLE_BITS: i32 = CODE_BITS_MAX - ROOT_BITS
/** The last two symbols of each alphabet are invalid. They only complete the fixed codes. */
const LITERAL_SYMBOLS: i32 = 288
const DISTANCE_SYMBOLS: i32 = 32
const CODE_LENGTH_SYMBOLS: i32 = 19
const END_SYMBOL: i32 = 256

/** Each has space for a subtable for every symbol. */
export const LITERAL_TABLE = memory.data(4 * ((1 << ROOT_BITS) + (LITERAL_SYMBOLS << SUBTABLE_BITS)))
export const DISTANCE_TABLE = memory.data(4 * ((1 << ROOT_BITS) + (DISTANCE_SYMBOLS << SUBTABLE_BITS)))
/** A u8 for each symbol. */
const CODE_LENGTHS = memory.data(LITERAL_SYMBOLS + DISTANCE_SYMBOLS)
const CODE_LENGTH_ORDER = memory.data<u8>([16, 17, 18, 0, 8, 7, 9, 6, 10, 5, 11, 4, 12, 3, 13, 2, 14, 1, 15])
/** An i32 for each code length: first its number of symbols, then its next code. */
const BY_LENGTH = memory.data(4 * (CODE_BITS_MAX + 1))

/** The entry of each symbol, without its code length. */
const LITERAL_ALPHABET = memory.data(4 * LITERAL_SYMBOLS)
const DISTANCE_ALPHABET = memory.data(4 * DISTANCE_SYMBOLS)
for (let byte = 0; byte < END_SYMBOL; byte++) store<i32>(LITERAL_ALPHABET + 4 * byte, (byte << 16) | LITERAL)
store<i32>(LITERAL_ALPHABET + 4 * END_SYMBOL, END_OF_BLOCK)
defineRanges(LITERAL_ALPHABET + 4 * 257, 28, 3, 4)
defineRanges(LITERAL_ALPHABET + 4 * 285, 1, 258, 4)
defineRanges(DISTANCE_ALPHABET, 30, 1, 2)

/** The symbols cover consecutive ranges. From the third group on, each group has one more extra bit. */
function defineRanges(entries: usize, count: i32, smallest: i32, groupSymbols: i32): void {
  for (let i = 0, value = smallest; i < count; i++) {
    const extraBits = max(0, i / groupSymbols - 1)
    store<i32>(entries + 4 * i, (value << 16) | MATCH | (extraBits << 8))
    value += 1 << extraBits
  }
}

/** The entry of the code at the low end of the word. */
export function lookUp(table: usize, word: u64): i32 {
  const entry = load<i32>(table + 4 * lowBits(word, ROOT_BITS))
  if ((entry & SUBTABLE) === 0) return entry
  return load<i32>(table + 4 * ((entry >> 16) + lowBits(word >> ROOT_BITS, SUBTABLE_BITS)))
}

export function codeBitsOf(entry: i32): i32 {
  return entry & 63
}

export function extraBitsOf(entry: i32): i32 {
  return (entry >> 8) & 15
}

export function buildFixedCodes(): void {
  memory.fill(CODE_LENGTHS, 8, LITERAL_SYMBOLS)
  memory.fill(CODE_LENGTHS + 144, 9, 112)
  memory.fill(CODE_LENGTHS + END_SYMBOL, 7, 24)
  memory.fill(CODE_LENGTHS + LITERAL_SYMBOLS, 5, DISTANCE_SYMBOLS)
  buildTables(LITERAL_SYMBOLS, DISTANCE_SYMBOLS)
}

/** Returns the position after the description of the codes; -1 if it is malformed. */
export function readDynamicCodes(startBit: i32, endBit: i32): i32 {
  const literalsCount = 257 + bitsAt(startBit, 5)
  const distancesCount = 1 + bitsAt(startBit + 5, 5)
  if (literalsCount > LITERAL_SYMBOLS - 2 || distancesCount > DISTANCE_SYMBOLS - 2) return -1
  let bit = startBit + 14
  memory.fill(CODE_LENGTHS, 0, CODE_LENGTH_SYMBOLS)
  for (let i = 0; i < 4 + bitsAt(startBit + 10, 4); i++, bit += 3)
    store<u8>(CODE_LENGTHS + load<u8>(CODE_LENGTH_ORDER + i), bitsAt(bit, 3))
  // The code lengths have a code of their own, which borrows the table of the literals.
  if (!buildTable(LITERAL_TABLE, LITERAL_ALPHABET, CODE_LENGTHS, CODE_LENGTH_SYMBOLS)) return -1
  for (let count = 0; count < literalsCount + distancesCount; ) {
    if (bit > endBit) return -1
    const entry = lookUp(LITERAL_TABLE, wordAt(bit))
    const symbol = entry >> 16
    bit += codeBitsOf(entry)
    if (symbol <= CODE_BITS_MAX) {
      store<u8>(CODE_LENGTHS + count++, symbol)
      continue
    }
    // 16 repeats the previous length; 17 and 18 are runs of zeros.
    const extraBits = symbol === 18 ? 7 : symbol - 14
    const repeats = (symbol === 18 ? 11 : 3) + bitsAt(bit, extraBits)
    bit += extraBits
    if ((symbol === 16 && count === 0) || count + repeats > literalsCount + distancesCount) return -1
    memory.fill(CODE_LENGTHS + count, symbol === 16 ? load<u8>(CODE_LENGTHS + count - 1) : 0, repeats)
    count += repeats
  }
  return buildTables(literalsCount, distancesCount) ? bit : -1
}

function buildTables(literalsCount: i32, distancesCount: i32): bool {
  return (
    buildTable(LITERAL_TABLE, LITERAL_ALPHABET, CODE_LENGTHS, literalsCount) &&
    buildTable(DISTANCE_TABLE, DISTANCE_ALPHABET, CODE_LENGTHS + literalsCount, distancesCount)
  )
}

/** Whether the lengths give a complete code. As in zlib, distances may also have no code, or a single one of one bit. */
function buildTable(table: usize, alphabet: usize, lengths: usize, count: i32): bool {
  memory.fill(BY_LENGTH, 0, 4 * (CODE_BITS_MAX + 1))
  for (let symbol = 0; symbol < count; symbol++) increment(BY_LENGTH + 4 * i32(load<u8>(lengths + symbol)))
  const usedCount = count - load<i32>(BY_LENGTH)
  const mayBeIncomplete = table === DISTANCE_TABLE && usedCount <= 1 && usedCount === load<i32>(BY_LENGTH + 4)
  let codesEnd = 0
  for (let length = 1; length <= CODE_BITS_MAX; length++) {
    const firstCode = 2 * codesEnd
    codesEnd = firstCode + load<i32>(BY_LENGTH + 4 * length)
    store<i32>(BY_LENGTH + 4 * length, firstCode)
  }
  if (codesEnd !== 1 << CODE_BITS_MAX && !mayBeIncomplete) return false

  memory.fill(table, 0, 4 << ROOT_BITS)
  for (let symbol = 0, freeIndex = 1 << ROOT_BITS; symbol < count; symbol++) {
    const length = i32(load<u8>(lengths + symbol))
    if (length === 0) continue
    const code = reverseBits(increment(BY_LENGTH + 4 * length), length)
    const entry = load<i32>(alphabet + 4 * symbol) | length
    if (length <= ROOT_BITS) {
      fillEntries(table, ROOT_BITS, code, length, entry)
      continue
    }
    const root = table + 4 * lowBits(code, ROOT_BITS)
    if (load<i32>(root) === 0) {
      store<i32>(root, (freeIndex << 16) | SUBTABLE)
      freeIndex += 1 << SUBTABLE_BITS
    }
    fillEntries(
      table + 4 * (load<i32>(root) >> 16),
      SUBTABLE_BITS,
      code >> ROOT_BITS,
      length - ROOT_BITS,
      entry,
    )
  }
  return true
}

/** Sets each entry whose index has the code in its low bits. */
function fillEntries(table: usize, tableBits: i32, code: i32, codeBits: i32, entry: i32): void {
  for (let index = code; index < 1 << tableBits; index += 1 << codeBits) store<i32>(table + 4 * index, entry)
}

/** Returns the previous value. */
function increment(counter: usize): i32 {
  const value = load<i32>(counter)
  store<i32>(counter, value + 1)
  return value
}

/** Codes are packed with their highest bit first, unlike everything else in the stream. */
function reverseBits(code: i32, length: i32): i32 {
  let bits = ((code & 0x5555) << 1) | ((code >> 1) & 0x5555)
  bits = ((bits & 0x3333) << 2) | ((bits >> 2) & 0x3333)
  bits = ((bits & 0x0f0f) << 4) | ((bits >> 4) & 0x0f0f)
  return (((bits & 0xff) << 8) | (bits >> 8)) >> (16 - length)
}
