// Decompresses Zstandard frames without a dictionary (RFC 8878 section 3.1). Matches are copied straight from the output buffer, so the
// window and content sizes that a frame declares cause no allocation. The file goes from frames to their blocks, and then to the two
// entropy codes of the blocks (section 4): finite state entropy (FSE) and Huffman. A compressed block has literals, which Huffman may code,
// and sequences, which FSE codes. A sequence copies some literals and then a match, which repeats the output from an offset (a distance)
// back.
import { CodecInput, type CodecOutput, forEachFrame, malformedDataError } from './lz77.ts'

export const ZSTD_MAGIC = 0xfd2fb528

export const SINGLE_SEGMENT_FLAG = 0x20
const RESERVED_FLAG = 0x08
export const CHECKSUM_FLAG = 0x04

export const RAW_BLOCK = 0
export const RLE_BLOCK = 1
export const COMPRESSED_BLOCK = 2

/**
 * Bounds CPU time: a tiny compressed block can require tables of 3,000 entries, so blocks after the first 16 must produce a
 * minimum of output on average. Kafka's clients write blocks of 16 KiB or more.
 */
const BLOCKS_BEFORE_MIN_SIZE_CHECK = 16
const BYTES_PER_BLOCK_MIN = 512

/** Called after each block, with the frame's latest Huffman table. */
type BlockListener = (huffmanTable: EntropyDecodingTable | null) => void

export function decompressZstd(unpadded: CodecInput, output: CodecOutput, onBlock?: BlockListener): void {
  const padded = new CodecInput(new Uint8Array(unpadded.bytes.length + 2 * PADDING_BYTES))
  padded.bytes.set(unpadded.bytes, PADDING_BYTES)
  padded.skip(PADDING_BYTES)
  const input = padded.readSlice(unpadded.bytes.length)
  let blocksCount = 0
  const countBlock = (): void => requireFewBlocks(++blocksCount, output.length)
  forEachFrame(input, ZSTD_MAGIC, () => decompressFrame(input, output, countBlock, onBlock))
}

export function requireFewBlocks(compressedBlocksCount: number, outputBytes: number): void {
  if (compressedBlocksCount > BLOCKS_BEFORE_MIN_SIZE_CHECK + outputBytes / BYTES_PER_BLOCK_MIN)
    throw malformedDataError(`the compressed blocks hold less than ${BYTES_PER_BLOCK_MIN} bytes on average`)
}

function decompressFrame(
  input: CodecInput,
  output: CodecOutput,
  countBlock: () => void,
  onBlock?: BlockListener,
): void {
  const flags = input.byte()
  const declaredBytes = readHeader(input, flags)
  const blocks = new ZstdBlockDecoder(output)
  const frameStart = output.length
  output.windowStart = frameStart
  for (let isLast = false; !isLast; ) {
    // Bit 0 marks the frame's last block, bits 1 and 2 are the type, and the rest is the size.
    const header = input.uint(3)
    const type = (header >> 1) & 3
    const size = header >> 3
    const start = output.length
    isLast = (header & 1) === 1
    if (type === RAW_BLOCK) output.copyLiterals(input, size)
    else if (type === RLE_BLOCK) output.fill(input.byte(), size)
    else if (type === COMPRESSED_BLOCK) {
      countBlock()
      blocks.decompress(input.readSlice(size))
    } else throw malformedDataError('a block has a reserved type')
    if (Math.max(size, output.length - start) > BLOCK_MAX_BYTES)
      throw malformedDataError('a block is larger than 128 KiB')
    onBlock?.(blocks.huffmanTable)
  }
  // Readers skip the checksum, because the batch CRC covers the frame. A leader verifies it in strict-codecs.ts.
  if (flags & CHECKSUM_FLAG) input.skip(4)
  const foundBytes = output.length - frameStart
  if (declaredBytes !== null && declaredBytes !== foundBytes)
    throw malformedDataError(`a frame states ${declaredBytes} bytes and holds ${foundBytes}`)
}

/** Reads the frame header and returns the decompressed size; null if the frame does not declare it. */
export function readHeader(input: CodecInput, flags: number): number | null {
  if (flags & RESERVED_FLAG) throw malformedDataError('a frame has a reserved bit set')
  const hasWindowSize = (flags & SINGLE_SEGMENT_FLAG) === 0
  if (hasWindowSize) input.skip(1)
  // The low two flag bits give the dictionary id 0, 1, 2 or 4 bytes. The high two give the size 1 (or none), 2, 4 or 8 bytes.
  if (input.uint((1 << (flags & 3)) >> 1) !== 0) throw malformedDataError('a frame needs a dictionary')
  const sizeBytes = 1 << (flags >> 6)
  if (sizeBytes === 1 && hasWindowSize) return null
  return input.uint(sizeBytes) + (sizeBytes === 2 ? 256 : 0)
}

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

/**
 * Decodes the compressed blocks of one frame (RFC 8878 section 3.1.1.3): literals, then sequences that mix them with matches. It keeps the
 * tables and repeat offsets that later blocks reuse.
 */
class ZstdBlockDecoder {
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
      // The count has 5 bits in the formats 0 and 2, 12 bits in format 1, and 20 bits in format 3.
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
    // Format 0 has one stream, and the others have four.
    const streamSizes = format === 0 ? [] : [coded.uint16(), coded.uint16(), coded.uint16()]
    const streams = [...streamSizes.map((size) => coded.readSlice(size)), coded]
    const literalsPerStream = Math.ceil(literals.length / streams.length)
    for (const [i, stream] of streams.entries()) {
      new BackwardBitReader(stream).readHuffman(
        this.huffmanTable,
        literals.subarray(i * literalsPerStream, (i + 1) * literalsPerStream),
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

  /**
   * `literal`, `offset` and `match` are the current entries of the three FSE tables. The low byte of each is a code, which extra bits from
   * the stream complete to a value. The format fixes the order of all reads.
   */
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
    // `rank` is the place of the chosen distance among the recent ones, and 3 stands for the newest minus 1. Larger values of `offsetValue`
    // give a new distance, and a rank of at least 3. The result moves to the front, and the distances before its place move back.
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

/**
 * The input needs this many spare bytes on both sides: bits are read as whole words, and an overrun is detected only after a
 * whole zstd sequence (literal length, offset, match length) of up to 83 bits.
 */
const PADDING_BYTES = 16
/** The most bits that one 32-bit read yields at any bit offset. */
const READ_BITS_MAX = 25

const HUFFMAN_BITS_MAX = 11
const HUFFMAN_WEIGHTS_MAX = 255

/**
 * An FSE or Huffman decoding table. Entries are `base << 16 | bits << 8 | symbol`; the next FSE state is `base` plus the next
 * `bits` input bits.
 */
export interface EntropyDecodingTable {
  readonly sizeLog2: number
  readonly entries: Int32Array
}

interface FseLimits {
  readonly sizeLog2Max: number
  readonly symbolMax: number
}

export const WEIGHT_LIMITS: FseLimits = { sizeLog2Max: 6, symbolMax: HUFFMAN_BITS_MAX }

function highestBit(value: number): number {
  return 31 - Math.clz32(value)
}

function bitsAt(view: DataView, bit: number, count: number): number {
  return (view.getInt32(bit >> 3, true) >> (bit & 7)) & ((1 << count) - 1)
}

/** Reads the remaining input backwards as a bit stream. The highest set bit of the last byte marks its start. */
export class BackwardBitReader {
  readonly #view: DataView
  readonly #firstBit: number
  #bitPosition = 0

  constructor({ bytes, view, position, end }: CodecInput) {
    if (position === end || bytes[end - 1] === 0) throw malformedDataError('a bit stream has no end mark')
    this.#view = view
    this.#firstBit = 8 * position
    this.#bitPosition = 8 * (end - 1) + highestBit(bytes[end - 1]!)
  }

  /** Negative after a read beyond the stream. */
  get remainingBits(): number {
    return this.#bitPosition - this.#firstBit
  }

  read(count: number): number {
    this.#bitPosition -= count
    return bitsAt(this.#view, this.#bitPosition, count)
  }

  /** Reads the next FSE state and returns its table entry. */
  nextEntry(table: EntropyDecodingTable, entry: number): number {
    return table.entries[(entry >> 16) + this.read((entry >> 8) & 0xff)]!
  }

  /** Decodes the whole bit stream as Huffman codes, whose symbols must fill `target` exactly. */
  readHuffman({ sizeLog2, entries }: EntropyDecodingTable, target: Uint8Array): void {
    let bit = this.#bitPosition
    for (let i = 0; i < target.length && bit >= this.#firstBit; i++) {
      const entry = entries[bitsAt(this.#view, bit - sizeLog2, sizeLog2)]!
      target[i] = entry
      bit -= entry >> 8
    }
    if (bit !== this.#firstBit) throw malformedDataError('the literals do not fit their bit stream')
  }
}

/** @param counts each symbol's normalized count, summing to 2^sizeLog2; -1 means "less than 1" and takes one state. */
function buildFseTable(counts: readonly number[], sizeLog2: number): EntropyDecodingTable {
  const size = 1 << sizeLog2
  const entries = new Int32Array(size)
  // Symbols with the count -1 take the last states. The others are spread over the remaining ones (RFC 8878 section 4.1.1).
  let rareFrom = size
  for (const [symbol, count] of counts.entries()) if (count === -1) entries[--rareFrom] = symbol
  const step = (size >> 1) + (size >> 3) + 3
  for (let symbol = 0, state = 0; symbol < counts.length; symbol++) {
    for (let i = 0; i < counts[symbol]!; i++) {
      entries[state] = symbol
      do state = (state + step) & (size - 1)
      while (state >= rareFrom)
    }
  }
  // The states of a symbol are numbered upward from its count. That number gives the bits to read, and the base of the next state.
  const ranks = counts.map(Math.abs)
  for (let state = 0; state < size; state++) {
    const symbol = entries[state]!
    const rank = ranks[symbol]!++
    const bits = sizeLog2 - highestBit(rank)
    entries[state] = (((rank << bits) - size) << 16) | (bits << 8) | symbol
  }
  return { sizeLog2, entries }
}

/** Reads an FSE table description (RFC 8878 section 4.1.1). */
export function readFseTable(input: CodecInput, { sizeLog2Max, symbolMax }: FseLimits): EntropyDecodingTable {
  let bit = 8 * input.position
  const read = (count: number): number => {
    bit += count
    if (bit > 8 * input.end) throw malformedDataError('a table ends too early')
    return bitsAt(input.view, bit - count, count)
  }
  const sizeLog2 = 5 + read(4)
  if (sizeLog2 > sizeLog2Max) throw malformedDataError('a table has too many states')
  const counts: number[] = []
  for (let left = 1 << sizeLog2; left > 0; ) {
    // The next symbol count is encoded as a value from 0 to `left` + 1; the smallest values take one bit less.
    const bits = highestBit(left + 1)
    const shortValues = (2 << bits) - (left + 2)
    let value = read(bits)
    if (value >= shortValues && read(1) === 1) value += (1 << bits) - shortValues
    counts.push(value - 1)
    left -= Math.abs(value - 1)
    // After a count of 0, two bits give the number of further zeros, and 3 means that two more such bits follow.
    for (let zeros = value === 1 ? 3 : 0; zeros === 3 && counts.length <= symbolMax + 1; ) {
      zeros = read(2)
      for (let i = 0; i < zeros; i++) counts.push(0)
    }
    if (counts.length > symbolMax + 1) throw malformedDataError('a table has too many symbols')
  }
  input.position = (bit + 7) >> 3
  return buildFseTable(counts, sizeLog2)
}

/** Reads a Huffman table (RFC 8878 section 4.2.1). Weight w takes 2^(w-1) entries; the last symbol takes the rest. */
function readHuffmanTable(input: CodecInput): EntropyDecodingTable {
  const header = input.byte()
  const weights =
    header < 128 ? readFseCompressedWeights(input.readSlice(header)) : readPlainWeights(input, header - 127)
  const taken = weights.reduce((sum, weight) => sum + ((1 << weight) >> 1), 0)
  const sizeLog2 = highestBit(taken) + 1
  const rest = (1 << sizeLog2) - taken
  if (taken === 0 || sizeLog2 > HUFFMAN_BITS_MAX || (rest & (rest - 1)) !== 0)
    throw malformedDataError('the weights give no Huffman code')
  weights.push(highestBit(rest) + 1)
  const entries = new Int32Array(1 << sizeLog2)
  for (let weight = 1, at = 0; weight <= sizeLog2; weight++) {
    for (let symbol = 0; symbol < weights.length; symbol++) {
      if (weights[symbol] !== weight) continue
      for (let i = 1 << (weight - 1); i > 0; i--) entries[at++] = ((sizeLog2 + 1 - weight) << 8) | symbol
    }
  }
  return { sizeLog2, entries }
}

function readPlainWeights(input: CodecInput, count: number): number[] {
  const start = input.skip((count + 1) >> 1)
  return Array.from({ length: count }, (_, i) => (input.bytes[start + (i >> 1)]! >> (i & 1 ? 0 : 4)) & 15)
}

/** Decodes FSE-compressed Huffman weights: two states alternate until one reads past the end of the stream. */
function readFseCompressedWeights(input: CodecInput): number[] {
  const table = readFseTable(input, WEIGHT_LIMITS)
  const bits = new BackwardBitReader(input)
  const states = [table.entries[bits.read(table.sizeLog2)]!, table.entries[bits.read(table.sizeLog2)]!]
  const weights: number[] = []
  for (let turn = 0; weights.length < HUFFMAN_WEIGHTS_MAX; turn ^= 1) {
    weights.push(states[turn]! & 0xff)
    if (bits.remainingBits < 0) return weights
    states[turn] = bits.nextEntry(table, states[turn]!)
  }
  throw malformedDataError('a Huffman code has too many weights')
}
