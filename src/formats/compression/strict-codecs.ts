// Decoders for the batches of producers. They refuse what Kafka's Java client cannot read although our decoders can, because one such batch
// stops every Java consumer of its partition. Stored batches may be older than these rules, so readers never apply them. A leader tries
// wasm-decoder.ts first, so a new rule must be added there too.
//
// A `CodecInput` is a cursor. Its `uint(n)` reads a little-endian integer of n bytes, and its `skip(n)` returns the position of the first
// skipped byte.

import { viewOf } from '../../base/bytes.ts'
import { type Codec, type CodecName, EMPTY_STREAMS_MAX, unreadableByJavaError } from '../../base/cpu.ts'
import {
  BLOCK_CHECKSUMS_FLAG,
  CONTENT_SIZE_FLAG,
  decompressLz4,
  EXTENDED_LENGTH_MARKER,
  INDEPENDENT_BLOCKS_FLAG,
  LZ4_MAGIC,
  UNCOMPRESSED_FLAG,
} from './lz4.ts'
import { CodecInput, CodecOutput, MATCH_MIN_BYTES } from './lz77.ts'
import { decompressSnappy, isAtXerialHeader, XERIAL_HEADER_BYTES } from './snappy.ts'
import {
  BackwardBitReader,
  CHECKSUM_FLAG,
  COMPRESSED_BLOCK,
  decompressZstd,
  type EntropyDecodingTable,
  NEW_TABLE_MODE,
  RLE_BLOCK,
  readFseTable,
  readHeader,
  SINGLE_SEGMENT_FLAG,
  WEIGHT_LIMITS,
  ZSTD_MAGIC,
} from './zstd.ts'

export function createStrictCodec(name: Exclude<CodecName, 'gzip'>): Codec {
  const output = new CodecOutput()
  const read = { snappy: decompressSnappyStrictly, lz4: decompressLz4Strictly, zstd: decompressZstdStrictly }[
    name
  ]
  return {
    compress: null,
    expand: (bytes, maxBytes) => output.collect(maxBytes, () => read(new CodecInput(bytes), output)),
  }
}

/** liblz4 copies whole words, so it needs this many literals after the last match of a block. */
const LAST_LITERALS_MIN_BYTES = 5
/** For the same reason, no match may start within this distance of the end of its buffer, which has the frame's block size. */
const LAST_MATCH_MARGIN_BYTES = 12

/** The Java client reads one frame of independent blocks, up to its first empty block, and ignores whatever follows. */
function decompressLz4Strictly(input: CodecInput, output: CodecOutput): void {
  decompressLz4(input, output)
  if (bytesReadByJava(new CodecInput(input.bytes, input.view)) < output.length)
    throw unreadableByJavaError('records follow the first frame or an empty block')
}

/** The decompressed bytes that Java's decoder would get. The input has been decompressed before, so its structure is valid. */
function bytesReadByJava(input: CodecInput): number {
  if (input.uint(4) !== LZ4_MAGIC) throw unreadableByJavaError('it begins with a skippable frame')
  const flags = input.byte()
  if ((flags & INDEPENDENT_BLOCKS_FLAG) === 0)
    throw unreadableByJavaError('its blocks are linked instead of independent')
  // The high bits of this byte are a code from 4 to 7, for blocks of 64 KiB, 256 KiB, 1 MiB or 4 MiB.
  const blockMaxBytes = 256 * 4 ** (input.byte() >> 4)
  // The content size has 8 bytes, and the header checksum has one.
  input.skip(flags & CONTENT_SIZE_FLAG ? 9 : 1)
  for (let totalBytes = 0; ; ) {
    const header = input.uint(4)
    const size = header & ~UNCOMPRESSED_FLAG
    if (size > blockMaxBytes)
      throw unreadableByJavaError('a compressed block is larger than its frame allows')
    const start = input.skip(size)
    const isCompressed = size > 0 && header < UNCOMPRESSED_FLAG
    const blockBytes = isCompressed ? measureBlock(input.bytes, start, start + size, blockMaxBytes) : size
    if (blockBytes === 0) return totalBytes
    totalBytes += blockBytes
    if (flags & BLOCK_CHECKSUMS_FLAG) input.skip(4)
  }
}

/** Returns the decompressed size of a valid block, and checks its end. It reads without a cursor, because it visits each match. */
function measureBlock(bytes: Uint8Array, start: number, end: number, blockMaxBytes: number): number {
  let length = 0
  let lastMatchAt = -1
  for (let at = start; ; ) {
    const token = bytes[at++]!
    let literalBytes = token >> 4
    if (literalBytes === EXTENDED_LENGTH_MARKER)
      do literalBytes += bytes[at]!
      while (bytes[at++] === 255)
    length += literalBytes
    at += literalBytes
    if (at >= end) {
      const isTooClose =
        literalBytes < LAST_LITERALS_MIN_BYTES || lastMatchAt > blockMaxBytes - LAST_MATCH_MARGIN_BYTES
      if (lastMatchAt >= 0 && isTooClose)
        throw unreadableByJavaError('a match is too close to the end of its block')
      return length
    }
    at += 2
    lastMatchAt = length
    length += (token & 15) + MATCH_MIN_BYTES
    if ((token & 15) === EXTENDED_LENGTH_MARKER)
      do length += bytes[at]!
      while (bytes[at++] === 255)
  }
}

/** In a header of the xerial framing. */
const VERSION_POSITION = 8

/**
 * The Java client uses xerial/snappy-java. Where streams in its framing are concatenated, that library checks the version of each header
 * but the first, and recurses for each header.
 */
function decompressSnappyStrictly(input: CodecInput, output: CodecOutput): void {
  decompressSnappy(input, output)
  const chunks = new CodecInput(input.bytes, input.view)
  if (!isAtXerialHeader(chunks)) return
  chunks.skip(XERIAL_HEADER_BYTES)
  for (let headersInARow = 0; chunks.remaining > 0; ) {
    if (!isAtXerialHeader(chunks)) {
      // A chunk begins with its size. `skip` returns the position of the first skipped byte.
      chunks.skip(chunks.view.getUint32(chunks.skip(4)))
      headersInARow = 0
    } else if (chunks.view.getInt32(chunks.skip(XERIAL_HEADER_BYTES) + VERSION_POSITION) < 1) {
      throw unreadableByJavaError('a header has a version below 1')
    } else if (++headersInARow > EMPTY_STREAMS_MAX) {
      throw unreadableByJavaError(`it has more than ${EMPTY_STREAMS_MAX} empty streams`)
    }
  }
}

/** The default of ZSTD_d_windowLogMax, which Kafka does not raise. */
const WINDOW_MAX_BYTES = 2 ** 27
/** libzstd refuses to split fewer literals into four Huffman streams. */
const FOUR_STREAMS_MIN_LITERALS = 6

interface Frame {
  /** Where its content begins in the output. */
  readonly start: number
  readonly declaredBytes: number | null
  readonly windowBytes: number
  readonly hasChecksum: boolean
}

/**
 * The Java client streams through libzstd, which keeps only a frame's window in memory and verifies its checksum. The decoder in zstd.ts
 * does neither, so this function follows that decoder block by block, and makes the checks that it leaves out.
 */
function decompressZstdStrictly(input: CodecInput, output: CodecOutput): void {
  // This cursor is one block behind the decoder's, so it reads only what the decoder has found valid.
  const decoded = new CodecInput(input.bytes, input.view)
  let frame: Frame | null = null
  let blockStart = 0
  decompressZstd(input, output, (huffmanTable) => {
    frame ??= findFrame(decoded, blockStart)
    // Bit 0 marks the frame's last block, bits 1 and 2 are the type, and the rest is the size.
    const header = decoded.uint(3)
    const type = (header >> 1) & 3
    const block = decoded.readSlice(type === RLE_BLOCK ? 1 : header >> 3)
    if (Math.max(header >> 3, output.length - blockStart) > frame.windowBytes)
      throw unreadableByJavaError('a block is larger than the window of its frame')
    if (type === COMPRESSED_BLOCK) checkLiterals(block, huffmanTable)
    blockStart = output.length
    // The matches of the next block may reach one window back from its start.
    output.windowStart = Math.max(frame.start, blockStart - frame.windowBytes)
    if ((header & 1) === 0) return
    if (frame.hasChecksum && decoded.uint(4) !== xxhash64Low(output.bytes.subarray(frame.start, blockStart)))
      throw unreadableByJavaError('a checksum is wrong')
    frame = null
  })
}

function findFrame(input: CodecInput, start: number): Frame {
  // Any other magic number is that of a skippable frame.
  while (input.uint(4) !== ZSTD_MAGIC) input.skip(input.uint(4))
  return readFrameHeader(input, start)
}

/** Reads what follows a frame's magic number. */
export function readFrameHeader(input: CodecInput, start: number): Frame {
  const flags = input.byte()
  const windowDescriptor = input.bytes[input.position]!
  const declaredBytes = readHeader(input, flags)
  // The descriptor's high five bits give a power of two from 1 KiB on, and its low three bits add that many eighths of it.
  const windowBytes =
    flags & SINGLE_SEGMENT_FLAG
      ? declaredBytes!
      : (8 + (windowDescriptor & 7)) * 2 ** (7 + (windowDescriptor >> 3))
  if (windowBytes > WINDOW_MAX_BYTES) throw unreadableByJavaError('a frame has a window of more than 128 MiB')
  return { start, declaredBytes, windowBytes, hasChecksum: (flags & CHECKSUM_FLAG) !== 0 }
}

/**
 * Refuses the Huffman-coded literals that libzstd refuses. The first byte of a block has the mode of its literals in bits 0 and 1, their
 * size format in bits 2 and 3, and then the start of their count. Every format but 0 has four streams.
 */
function checkLiterals(block: CodecInput, huffmanTable: EntropyDecodingTable | null): void {
  const first = block.byte()
  // The lower modes, raw and run-length, use no Huffman code. The higher one reuses the table of an earlier block.
  if ((first & 3) < NEW_TABLE_MODE) return
  // An entry is `bits << 8 | symbol`. The table begins with the longest code, which takes all `sizeLog2` bits if its weight is 1.
  if (huffmanTable!.entries[0]! >> 8 !== huffmanTable!.sizeLog2)
    throw unreadableByJavaError('a Huffman code has no symbol of weight 1')
  const format = (first >> 2) & 3
  const sizesBytes = Math.max(2, format + 1)
  const count = ((first >> 4) + 16 * block.uint(sizesBytes)) % (1 << (4 * sizesBytes + 2))
  if (format > 0 && count < FOUR_STREAMS_MIN_LITERALS)
    throw unreadableByJavaError(`a block splits ${count} literals into four streams`)
  if ((first & 3) === NEW_TABLE_MODE) checkWeights(block)
}

/** Compressed weights must have the bits for the two initial states of their decoder. */
function checkWeights(block: CodecInput): void {
  const header = block.byte()
  // From 128 on, the weights are not compressed.
  if (header >= 128) return
  const weights = block.readSlice(header)
  const { sizeLog2 } = readFseTable(weights, WEIGHT_LIMITS)
  if (new BackwardBitReader(weights).remainingBits < 2 * sizeLog2)
    throw unreadableByJavaError('the weights of a Huffman code end too early')
}

// The constants of XXH64.
const PRIME_1 = 0x9e3779b185ebca87n
const PRIME_2 = 0xc2b2ae3d27d4eb4fn
const PRIME_3 = 0x165667b19e3779f9n
const PRIME_4 = 0x85ebca77c2b2ae63n
const PRIME_5 = 0x27d4eb2f165667c5n
const PRIME_1_HIGH = 0x9e3779b1 | 0
const PRIME_1_LOW = 0x85ebca87 | 0
const PRIME_2_HIGH = 0xc2b2ae3d | 0
const PRIME_2_LOW = 0x27d4eb4f

/** Four lanes take 8 bytes each in turn. */
const STRIPE_BYTES = 32

/**
 * The low 32 bits of XXH64 with seed 0, which a Zstandard frame stores as its checksum (doc/xxhash_spec.md of Cyan4973/xxHash). The loop
 * over the data works on pairs of 32-bit halves, because BigInt would allocate for each word; the few steps after it use BigInt.
 */
export function xxhash64Low(bytes: Uint8Array): number {
  const view = viewOf(bytes)
  let at = bytes.length - (bytes.length % STRIPE_BYTES)
  let hash = (at === 0 ? PRIME_5 : hashStripes(view, at)) + BigInt(bytes.length)
  for (; at + 8 <= bytes.length; at += 8)
    hash = rotate(hash ^ scramble(view.getBigUint64(at, true)), 27n) * PRIME_1 + PRIME_4
  for (; at + 4 <= bytes.length; at += 4)
    hash = rotate(hash ^ (BigInt(view.getUint32(at, true)) * PRIME_1), 23n) * PRIME_2 + PRIME_3
  for (; at < bytes.length; at++) hash = rotate(hash ^ (BigInt(bytes[at]!) * PRIME_5), 11n) * PRIME_1
  hash = fold(fold(fold(hash, 33n) * PRIME_2, 29n) * PRIME_3, 32n)
  return Number(BigInt.asUintN(32, hash))
}

function hashStripes(view: DataView, end: number): bigint {
  const lanes = [PRIME_1 + PRIME_2, PRIME_2, 0n, -PRIME_1].map((seed, i) => hashLane(view, 8 * i, end, seed))
  let hash = [1n, 7n, 12n, 18n].reduce((sum, bits, i) => sum + rotate(lanes[i]!, bits), 0n)
  for (const lane of lanes) hash = (hash ^ scramble(lane)) * PRIME_1 + PRIME_4
  return hash
}

/** For each word of the lane: lane = rotate(lane + word * PRIME_2, 31) * PRIME_1. */
function hashLane(view: DataView, start: number, end: number, seed: bigint): bigint {
  let low = Number(BigInt.asIntN(32, seed)) | 0
  let high = Number(BigInt.asIntN(32, seed >> 32n)) | 0
  for (let at = start; at < end; at += STRIPE_BYTES) {
    const wordLow = view.getInt32(at, true)
    const sumLow = (low + Math.imul(wordLow, PRIME_2_LOW)) | 0
    const carry = Number(sumLow >>> 0 < low >>> 0)
    const sumHigh =
      (high + carry + productHigh(view.getInt32(at + 4, true), wordLow, PRIME_2_HIGH, PRIME_2_LOW)) | 0
    const rotatedLow = (sumLow << 31) | (sumHigh >>> 1)
    high = productHigh((sumHigh << 31) | (sumLow >>> 1), rotatedLow, PRIME_1_HIGH, PRIME_1_LOW)
    low = Math.imul(rotatedLow, PRIME_1_LOW)
  }
  return (BigInt(high) << 32n) | BigInt(low >>> 0)
}

/** Bits 32 to 63 of the product of two 64-bit numbers. */
function productHigh(aHigh: number, aLow: number, bHigh: number, bLow: number): number {
  const first = (Math.imul(aLow >>> 16, bLow & 0xffff) + (Math.imul(aLow & 0xffff, bLow & 0xffff) >>> 16)) | 0
  const second = (Math.imul(aLow & 0xffff, bLow >>> 16) + (first & 0xffff)) | 0
  const ofLows = Math.imul(aLow >>> 16, bLow >>> 16) + (first >>> 16) + (second >>> 16)
  return (ofLows + Math.imul(aLow, bHigh) + Math.imul(aHigh, bLow)) | 0
}

function scramble(word: bigint): bigint {
  return rotate(word * PRIME_2, 31n) * PRIME_1
}

function rotate(unbounded: bigint, bits: bigint): bigint {
  const word = BigInt.asUintN(64, unbounded)
  return BigInt.asUintN(64, word << bits) | (word >> (64n - bits))
}

function fold(unbounded: bigint, bits: bigint): bigint {
  const word = BigInt.asUintN(64, unbounded)
  return word ^ (word >> bits)
}
