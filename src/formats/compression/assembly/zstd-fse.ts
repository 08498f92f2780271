// Finite state entropy tables (RFC 8878 section 4.1). A table is its size's logarithm, followed by an entry for each state. A state
// is the address of its entry, which holds:
//
//    0  u32  the smallest value of its symbol    4  u8  the number of bits to add to it    8  u32  their mask
//   12  u32  the lowest next state               5  u8  the number of bits to add to it    6  u16  their mask
import { bitsAt, firstBitOf, highestBit } from './bits'
import { DECLINED } from './copy'

const ENTRY_BYTES: i32 = 16
export const FSE_TABLE_BYTES: i32 = ENTRY_BYTES * (1 + 512)
/** Match lengths have 53 symbols, and a description is declined at most four symbols late. */
const SYMBOLS_MAX: i32 = 64
export const ALPHABET_BYTES: i32 = ENTRY_BYTES * SYMBOLS_MAX

/** An i16 for each symbol. */
const COUNTS = memory.data(2 * SYMBOLS_MAX)
const RANKS = memory.data(2 * SYMBOLS_MAX)

export function sizeLog2Of(table: usize): i32 {
  return load<i32>(table)
}

export function stateAt(table: usize, index: i32): usize {
  return table + ENTRY_BYTES * (1 + index)
}

export function baseValueOf(state: usize): usize {
  return load<u32>(state)
}

export function valueBitsOf(state: usize): i32 {
  return load<u8>(state, 4)
}

export function stateBitsOf(state: usize): i32 {
  return load<u8>(state, 5)
}

/** Takes its bits from the low end of the word, as does `nextState`. */
export function decodeValue(state: usize, word: u64): usize {
  return baseValueOf(state) + (u32(word) & load<u32>(state, 8))
}

export function nextState(state: usize, word: u64): usize {
  return load<usize>(state, 12) + ENTRY_BYTES * (i32(word) & i32(load<u16>(state, 6)))
}

/** An alphabet has an entry for each symbol, without the next state. */
export function defineSymbol(alphabet: usize, symbol: i32, baseValue: i32, valueBits: i32): void {
  store<u32>(alphabet + ENTRY_BYTES * symbol, baseValue)
  store<u8>(alphabet + ENTRY_BYTES * symbol, valueBits, 4)
  store<u32>(alphabet + ENTRY_BYTES * symbol, (1 << valueBits) - 1, 8)
}

export function buildRleTable(table: usize, alphabet: usize, symbol: i32): void {
  store<i32>(table, 0)
  const state = stateAt(table, 0)
  v128.store(state, v128.load(alphabet + ENTRY_BYTES * symbol))
  store<usize>(state, state, 12)
}

/** @param counts an i16 for each symbol, summing to 2^sizeLog2; -1 means "less than 1" and takes one state. */
export function buildFseTable(
  table: usize,
  alphabet: usize,
  counts: usize,
  symbolsCount: i32,
  sizeLog2: i32,
): void {
  const size = 1 << sizeLog2
  store<i32>(table, sizeLog2)
  let rareFrom = size
  for (let symbol = 0; symbol < symbolsCount; symbol++) {
    const count = i32(load<i16>(counts + 2 * symbol))
    if (count === -1) store<i32>(stateAt(table, --rareFrom), symbol)
    store<i16>(RANKS + 2 * symbol, abs(count))
  }
  const step = (size >> 1) + (size >> 3) + 3
  for (let symbol = 0, index = 0; symbol < symbolsCount; symbol++) {
    for (let left = i32(load<i16>(counts + 2 * symbol)); left > 0; left--) {
      store<i32>(stateAt(table, index), symbol)
      do index = (index + step) & (size - 1)
      while (index >= rareFrom)
    }
  }
  for (let index = 0; index < size; index++) {
    const state = stateAt(table, index)
    const symbol = load<i32>(state)
    const rank = i32(load<i16>(RANKS + 2 * symbol))
    store<i16>(RANKS + 2 * symbol, rank + 1)
    const bits = sizeLog2 - highestBit(rank)
    v128.store(state, v128.load(alphabet + ENTRY_BYTES * symbol))
    store<u8>(state, bits, 5)
    store<u16>(state, (i32(1) << bits) - 1, 6)
    store<usize>(state, stateAt(table, (rank << bits) - size), 12)
  }
}

/** Builds a table from its description (section 4.1.1), and returns the end of that. */
export function readFseTable(
  input: usize,
  inputEnd: usize,
  table: usize,
  alphabet: usize,
  symbolsMax: i32,
  sizeLog2Max: i32,
): usize {
  const sizeLog2 = 5 + (i32(load<u8>(input)) & 15)
  if (sizeLog2 > sizeLog2Max) return DECLINED
  let bit = firstBitOf(input) + 4
  let symbolsCount = 0
  for (let left = 1 << sizeLog2; left > 0; ) {
    // The next count is encoded as a value from 0 to `left` + 1; the smallest values take one bit less.
    const bits = highestBit(left + 1)
    const shortValues = (2 << bits) - (left + 2)
    let value = bitsAt(bit, bits)
    bit += bits
    if (value >= shortValues && bitsAt(bit++, 1) === 1) value += (1 << bits) - shortValues
    store<i16>(COUNTS + 2 * symbolsCount++, value - 1)
    left -= abs(value - 1)
    for (let zeros = value === 1 ? 3 : 0; zeros === 3 && symbolsCount <= symbolsMax; bit += 2) {
      zeros = bitsAt(bit, 2)
      for (let i = 0; i < zeros; i++) store<i16>(COUNTS + 2 * symbolsCount++, 0)
    }
    if (symbolsCount > symbolsMax || bit > firstBitOf(inputEnd)) return DECLINED
  }
  buildFseTable(table, alphabet, COUNTS, symbolsCount, sizeLog2)
  return (bit + 7) >> 3
}
