// The compressed blocks of a Zstandard frame (RFC 8878 section 3.1.1.3): literals, then sequences that mix them with matches.
import { CodecInput, malformedDataError } from './codec-input.ts'
import type { CodecOutput } from './codec-output.ts'
import {
  BackwardBitReader,
  buildFseTable,
  type EntropyDecodingTable,
  type FseLimits,
  READ_BITS_MAX,
  readFseTable,
  readHuffmanTable,
} from './zstd-entropy.ts'

export const BLOCK_MAX_BYTES = 128 * 1024

/** How a block encodes its literals or an FSE table. Mode 3, which has no constant, reuses the table of an earlier block. */
const RAW_OR_PREDEFINED_MODE = 0
const RLE_MODE = 1
export const NEW_TABLE_MODE = 2

type SequenceTables = readonly [EntropyDecodingTable, EntropyDecodingTable, EntropyDecodingTable]

interface FseAlphabet extends FseLimits {
  readonly predefined: EntropyDecodingTable
}

function repeat(count: number, value: number): readonly number[] {
  return Array.from({ length: count }, () => value)
}

/** The FSE symbol sets for literal lengths, offsets and match lengths, with their defaults (RFC 8878 section 3.1.1.3.2.2). */
const ALPHABETS: readonly FseAlphabet[] = [
  {
    sizeLog2Max: 9,
    symbolMax: 35,
    predefined: buildFseTable(
      [4, 3, ...repeat(11, 2), 1, 1, 1, ...repeat(9, 2), 3, 2, ...repeat(5, 1), ...repeat(4, -1)],
      6,
    ),
  },
  {
    sizeLog2Max: 8,
    symbolMax: 31,
    predefined: buildFseTable([...repeat(6, 1), 2, 2, 2, ...repeat(15, 1), ...repeat(5, -1)], 5),
  },
  {
    sizeLog2Max: 9,
    symbolMax: 52,
    predefined: buildFseTable([1, 4, 3, ...repeat(6, 2), ...repeat(37, 1), ...repeat(7, -1)], 6),
  },
]

/** Builds the table from zstd length codes to `smallest length << 8 | extra bits to read`. The codes cover consecutive ranges. */
function lengthCodes(smallest: number, extraBits: readonly number[]): Int32Array {
  let next = smallest
  return Int32Array.from(extraBits, (bits) => {
    const code = (next << 8) | bits
    next += 1 << bits
    return code
  })
}

const LITERAL_EXTRA_BITS = [1, 1, 1, 1, 2, 2, 3, 3, 4, 6, 7, 8, 9, 10, 11, 12, 13, 14, 15, 16] as const
const LITERAL_LENGTH_CODES = lengthCodes(0, [...repeat(16, 0), ...LITERAL_EXTRA_BITS])
const MATCH_EXTRA_BITS = [1, 1, 1, 1, 2, 2, 3, 3, 4, 4, 5, 7, 8, 9, 10, 11, 12, 13, 14, 15, 16] as const
const MATCH_LENGTH_CODES = lengthCodes(3, [...repeat(32, 0), ...MATCH_EXTRA_BITS])

/** Decodes the compressed blocks of one frame, and keeps the tables and repeat offsets that later blocks reuse. */
export class ZstdBlockDecoder {
  readonly #output: CodecOutput
  /** The repeat offsets: the last three match distances, newest first. */
  readonly #repeatOffsets = [1, 4, 8]
  huffmanTable: EntropyDecodingTable | null = null
  #fseTables: readonly EntropyDecodingTable[] = []

  constructor(output: CodecOutput) {
    this.#output = output
  }

  decompress(block: CodecInput): void {
    const literals = this.#readLiterals(block)
    const count = readSequencesCount(block)
    if (count > 0) {
      this.#readTables(block)
      this.#runSequences(new BackwardBitReader(block), literals, count)
    } else if (block.remaining > 0) throw malformedDataError('bytes follow the literals of a block')
    this.#output.copyLiterals(literals, literals.remaining)
  }

  #readLiterals(block: CodecInput): CodecInput {
    const first = block.byte()
    const mode = first & 3
    const format = (first >> 2) & 3
    if (mode < NEW_TABLE_MODE) {
      const count = format & 1 ? (first >> 4) | (block.uint((format + 1) >> 1) << 4) : first >> 3
      return mode === RAW_OR_PREDEFINED_MODE
        ? block.readSlice(count)
        : new CodecInput(allocateLiteralsBuffer(count).fill(block.byte()))
    }
    // The literals header holds the decompressed and the compressed size, of 10, 14 or 18 bits each.
    const moreBytes = Math.max(2, format + 1)
    const sizes = (first >> 4) + 16 * block.uint(moreBytes)
    const range = 1 << (4 * moreBytes + 2)
    const literals = allocateLiteralsBuffer(sizes % range)
    const coded = block.readSlice((sizes / range) | 0)
    if (mode === NEW_TABLE_MODE) this.huffmanTable = readHuffmanTable(coded)
    if (this.huffmanTable === null) throw malformedDataError('a block repeats a table that is not there')
    const streamSizes = format === 0 ? [] : [coded.uint16(), coded.uint16(), coded.uint16()]
    const streams = [...streamSizes.map((size) => coded.readSlice(size)), coded]
    const share = Math.ceil(literals.length / streams.length)
    for (const [i, stream] of streams.entries()) {
      new BackwardBitReader(stream).readHuffman(
        this.huffmanTable,
        literals.subarray(i * share, (i + 1) * share),
      )
    }
    return new CodecInput(literals)
  }

  #readTables(block: CodecInput): void {
    const modes = block.byte()
    if ((modes & 3) !== 0) throw malformedDataError('a block has reserved bits set')
    this.#fseTables = ALPHABETS.map((alphabet, i) => {
      const mode = (modes >> (6 - 2 * i)) & 3
      if (mode === RAW_OR_PREDEFINED_MODE) return alphabet.predefined
      if (mode === NEW_TABLE_MODE) return readFseTable(block, alphabet)
      if (mode === RLE_MODE) {
        const symbol = block.byte()
        if (symbol > alphabet.symbolMax) throw malformedDataError('a table has an unknown symbol')
        return { sizeLog2: 0, entries: Int32Array.of(symbol) }
      }
      const earlier = this.#fseTables[i]
      if (earlier === undefined) throw malformedDataError('a block repeats a table that is not there')
      return earlier
    })
  }

  #runSequences(bits: BackwardBitReader, literals: CodecInput, count: number): void {
    const output = this.#output
    const [literalTable, offsetTable, matchTable] = this.#fseTables as SequenceTables
    let literal = literalTable.entries[bits.read(literalTable.sizeLog2)]!
    let offset = offsetTable.entries[bits.read(offsetTable.sizeLog2)]!
    let match = matchTable.entries[bits.read(matchTable.sizeLog2)]!
    for (let left = count; bits.remainingBits >= 0; ) {
      const offsetBits = offset & 0xff
      // The distance would be 64 MiB or more, larger than any batch.
      if (offsetBits > READ_BITS_MAX) throw malformedDataError('a match points outside of the data')
      const offsetValue = (1 << offsetBits) + bits.read(offsetBits)
      const matchCode = MATCH_LENGTH_CODES[match & 0xff]!
      const matchBytes = (matchCode >> 8) + bits.read(matchCode & 0xff)
      const literalCode = LITERAL_LENGTH_CODES[literal & 0xff]!
      const literalBytes = (literalCode >> 8) + bits.read(literalCode & 0xff)
      if (literalBytes > 0) output.copyLiterals(literals, literalBytes)
      output.copyMatch(this.#resolveOffset(offsetValue, literalBytes), matchBytes)
      if (--left === 0) break
      literal = bits.nextEntry(literalTable, literal)
      match = bits.nextEntry(matchTable, match)
      offset = bits.nextEntry(offsetTable, offset)
    }
    if (bits.remainingBits !== 0) throw malformedDataError('the sequences do not fit their bit stream')
  }

  /** A match's distance. Values 1 to 3 select a recent distance, shifted by one without literals (RFC 8878 section 3.1.1.5). */
  #resolveOffset(offsetValue: number, literalBytes: number): number {
    const distances = this.#repeatOffsets
    const rank = literalBytes === 0 ? offsetValue : offsetValue - 1
    let distance = offsetValue - 3
    if (distance <= 0) distance = rank === 3 ? distances[0]! - 1 : distances[rank]!
    if (rank > 1) distances[2] = distances[1]!
    if (rank > 0) distances[1] = distances[0]!
    distances[0] = distance
    return distance
  }
}

function allocateLiteralsBuffer(count: number): Uint8Array {
  if (count > BLOCK_MAX_BYTES) throw malformedDataError('a block has too many literals')
  return new Uint8Array(count)
}

function readSequencesCount(block: CodecInput): number {
  const first = block.byte()
  if (first < 128) return first
  return first < 255 ? ((first - 128) << 8) + block.byte() : block.uint16() + 0x7f00
}
