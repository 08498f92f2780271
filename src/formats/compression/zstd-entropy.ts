// The two entropy codes of Zstandard (RFC 8878 section 4): finite state entropy (FSE) and Huffman.
import { type CodecInput, malformedDataError } from './codec-input.ts'

/**
 * The input needs this many spare bytes on both sides: bits are read as whole words, and an overrun is detected only after a
 * whole zstd sequence (literal length, offset, match length) of up to 83 bits.
 */
export const PADDING_BYTES = 16
/** The most bits that one 32-bit read yields at any bit offset. */
export const READ_BITS_MAX = 25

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

export interface FseLimits {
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
export function buildFseTable(counts: readonly number[], sizeLog2: number): EntropyDecodingTable {
  const size = 1 << sizeLog2
  const entries = new Int32Array(size)
  let rareFrom = size
  for (const [symbol, share] of counts.entries()) if (share === -1) entries[--rareFrom] = symbol
  const step = (size >> 1) + (size >> 3) + 3
  for (let symbol = 0, state = 0; symbol < counts.length; symbol++) {
    for (let i = 0; i < counts[symbol]!; i++) {
      entries[state] = symbol
      do state = (state + step) & (size - 1)
      while (state >= rareFrom)
    }
  }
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
export function readHuffmanTable(input: CodecInput): EntropyDecodingTable {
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
