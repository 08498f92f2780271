// The FSE tables for the three fields of a sequence (RFC 8878 section 3.1.1.3.2).
import { DECLINED } from './copy'
import {
  ALPHABET_BYTES,
  buildFseTable,
  buildRleTable,
  defineSymbol,
  FSE_TABLE_BYTES,
  readFseTable,
} from './zstd-fse'

export const LITERAL_LENGTH: i32 = 0
export const OFFSET: i32 = 1
export const MATCH_LENGTH: i32 = 2

/** How a block encodes its literals or a table. Mode 3 reuses the table of an earlier block. */
export const RAW_OR_PREDEFINED_MODE: i32 = 0
export const RLE_MODE: i32 = 1
export const NEW_TABLE_MODE: i32 = 2

const SYMBOLS_COUNTS = memory.data<u8>([36, 32, 53])
const ALPHABETS = memory.data(3 * ALPHABET_BYTES)
const PREDEFINED_TABLES = memory.data(3 * FSE_TABLE_BYTES)
const DESCRIBED_TABLES = memory.data(3 * FSE_TABLE_BYTES)
/** The address of each field's table; 0 until the frame has chosen one. */
const CURRENT_TABLES = memory.data(3 * 4)

defineLengths(
  LITERAL_LENGTH,
  0,
  16,
  memory.data<u8>([1, 1, 1, 1, 2, 2, 3, 3, 4, 6, 7, 8, 9, 10, 11, 12, 13, 14, 15, 16]),
)
defineLengths(
  MATCH_LENGTH,
  3,
  32,
  memory.data<u8>([1, 1, 1, 1, 2, 2, 3, 3, 4, 4, 5, 7, 8, 9, 10, 11, 12, 13, 14, 15, 16]),
)
for (let bits = 0; bits < symbolsCountOf(OFFSET); bits++)
  defineSymbol(alphabetOf(OFFSET), bits, 1 << bits, bits)

const LITERAL_LENGTH_COUNTS = memory.data<i16>([
  4, 3, 2, 2, 2, 2, 2, 2, 2, 2, 2, 2, 2, 1, 1, 1, 2, 2, 2, 2, 2, 2, 2, 2, 2, 3, 2, 1, 1, 1, 1, 1, -1, -1, -1,
  -1,
])
const OFFSET_COUNTS = memory.data<i16>([
  1, 1, 1, 1, 1, 1, 2, 2, 2, 1, 1, 1, 1, 1, 1, 1, 1, 1, 1, 1, 1, 1, 1, 1, -1, -1, -1, -1, -1, 0, 0, 0,
])
const MATCH_LENGTH_COUNTS = memory.data<i16>([
  1, 4, 3, 2, 2, 2, 2, 2, 2, 1, 1, 1, 1, 1, 1, 1, 1, 1, 1, 1, 1, 1, 1, 1, 1, 1, 1, 1, 1, 1, 1, 1, 1, 1, 1, 1,
  1, 1, 1, 1, 1, 1, 1, 1, 1, 1, -1, -1, -1, -1, -1, -1, -1,
])
predefine(LITERAL_LENGTH, LITERAL_LENGTH_COUNTS, 6)
predefine(OFFSET, OFFSET_COUNTS, 5)
predefine(MATCH_LENGTH, MATCH_LENGTH_COUNTS, 6)

function alphabetOf(field: i32): usize {
  return ALPHABETS + field * ALPHABET_BYTES
}

function symbolsCountOf(field: i32): i32 {
  return load<u8>(SYMBOLS_COUNTS + field)
}

/** The symbols cover consecutive ranges of lengths. The first `exactCount` have no extra bits. */
function defineLengths(field: i32, smallest: i32, exactCount: i32, extraBits: usize): void {
  for (let symbol = 0, length = smallest; symbol < symbolsCountOf(field); symbol++) {
    const bits = symbol < exactCount ? 0 : i32(load<u8>(extraBits + symbol - exactCount))
    defineSymbol(alphabetOf(field), symbol, length, bits)
    length += 1 << bits
  }
}

function predefine(field: i32, counts: usize, sizeLog2: i32): void {
  const table = PREDEFINED_TABLES + field * FSE_TABLE_BYTES
  buildFseTable(table, alphabetOf(field), counts, symbolsCountOf(field), sizeLog2)
}

export function tableOf(field: i32): usize {
  return load<usize>(CURRENT_TABLES + 4 * field)
}

export function forgetSequenceTables(): void {
  memory.fill(CURRENT_TABLES, 0, 3 * 4)
}

/** Reads the modes and the descriptions of a block's tables, and returns the start of its bit stream. */
export function readSequenceTables(input: usize, inputEnd: usize): usize {
  const modes = i32(load<u8>(input))
  if ((modes & 3) !== 0) return DECLINED
  let at = input + 1
  for (let field = 0; field < 3; field++) {
    const mode = (modes >> (6 - 2 * field)) & 3
    let table = DESCRIBED_TABLES + field * FSE_TABLE_BYTES
    if (mode === RAW_OR_PREDEFINED_MODE) table = PREDEFINED_TABLES + field * FSE_TABLE_BYTES
    else if (mode === RLE_MODE) {
      const symbol = i32(load<u8>(at++))
      if (symbol >= symbolsCountOf(field)) return DECLINED
      buildRleTable(table, alphabetOf(field), symbol)
    } else if (mode === NEW_TABLE_MODE) {
      at = readFseTable(
        at,
        inputEnd,
        table,
        alphabetOf(field),
        symbolsCountOf(field),
        field === OFFSET ? 8 : 9,
      )
    } else table = tableOf(field)
    if (at === DECLINED || at >= inputEnd || table === 0) return DECLINED
    store<usize>(CURRENT_TABLES + 4 * field, table)
  }
  return at
}
