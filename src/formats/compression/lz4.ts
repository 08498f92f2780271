// LZ4 frames (doc/lz4_Frame_format.md and doc/lz4_Block_format.md of lz4/lz4). Reads any frame without a dictionary. Writes independent
// blocks of 64 KiB, because Kafka's Java client rejects dependent ones.
import {
  type CodecInput,
  type CodecOutput,
  forEachFrame,
  MATCH_MIN_BYTES,
  type MatchFinder,
  malformedDataError,
} from './lz77.ts'

export const LZ4_MAGIC = 0x184d2204

/** Selects the frame flag bits that must have fixed values: the version, a reserved bit and the dictionary flag. */
const FIXED_FLAGS_MASK = 0xc3
const VERSION_1_FLAG = 0x40
export const INDEPENDENT_BLOCKS_FLAG = 0x20
export const BLOCK_CHECKSUMS_FLAG = 0x10
export const CONTENT_SIZE_FLAG = 0x08
export const CONTENT_CHECKSUM_FLAG = 0x04
/** The smallest of the four block size codes in a frame header. Each larger code adds 0x10. */
const BLOCK_SIZE_CODE_64_KIB = 0x40
/** This bit of a block's size field marks the block as uncompressed. */
export const UNCOMPRESSED_FLAG = 2 ** 31
/** In an LZ4 sequence's first byte, a 4-bit length of this value means that more length bytes follow. */
export const EXTENDED_LENGTH_MARKER = 15

export function decompressLz4(input: CodecInput, output: CodecOutput): void {
  forEachFrame(input, LZ4_MAGIC, () => decompressFrame(input, output))
}

interface Lz4Header {
  readonly flags: number
  readonly declaredBytes: number
  readonly blockMaxBytes: number
}

/** Reads what follows a frame's magic number. */
export function readLz4Header(input: CodecInput): Lz4Header {
  const headerStart = input.position
  const flags = input.byte()
  const sizeCode = input.byte()
  if ((flags & FIXED_FLAGS_MASK) !== VERSION_1_FLAG || (sizeCode & ~0x30) !== BLOCK_SIZE_CODE_64_KIB) {
    throw malformedDataError('a frame has an unknown version or needs a dictionary')
  }
  const declaredBytes = flags & CONTENT_SIZE_FLAG ? input.uint(8) : 0
  requireChecksum(headerChecksum(input.view, headerStart, input.position), input.byte())
  return { flags, declaredBytes, blockMaxBytes: 256 * 4 ** (sizeCode >> 4) }
}

function decompressFrame(input: CodecInput, output: CodecOutput): void {
  const { flags, declaredBytes, blockMaxBytes } = readLz4Header(input)
  const start = output.length
  for (let size = input.uint(4); size !== 0; size = input.uint(4)) {
    const block = input.readSlice(size & ~UNCOMPRESSED_FLAG)
    if (flags & BLOCK_CHECKSUMS_FLAG)
      requireChecksum(xxhash32(block.view, block.position, block.end), input.uint(4))
    const blockStart = output.length
    output.windowStart = flags & INDEPENDENT_BLOCKS_FLAG ? blockStart : start
    if (size >= UNCOMPRESSED_FLAG) output.copyLiterals(block, block.remaining)
    else decompressBlock(block, output)
    if (output.length - blockStart > blockMaxBytes)
      throw malformedDataError('a block is larger than its frame allows')
  }
  if (flags & CONTENT_CHECKSUM_FLAG)
    requireChecksum(xxhash32(output.view, start, output.length), input.uint(4))
  // liblz4 treats a content size of 0 as unknown.
  if (declaredBytes !== 0 && declaredBytes !== output.length - start) {
    throw malformedDataError(`a frame states ${declaredBytes} bytes and holds ${output.length - start}`)
  }
}

/**
 * A block is a series of sequences: a token with two 4-bit lengths (of the literals and of the match), the literals, and the 2-byte
 * distance of the match. The last sequence ends after its literals.
 */
function decompressBlock(block: CodecInput, output: CodecOutput): void {
  for (;;) {
    const token = block.byte()
    output.copyLiterals(block, readLength(block, token >> 4))
    if (block.remaining === 0) return
    output.copyMatch(block.uint16(), readLength(block, token & 15) + MATCH_MIN_BYTES)
  }
}

function readLength(block: CodecInput, inToken: number): number {
  if (inToken < EXTENDED_LENGTH_MARKER) return inToken
  for (let count = inToken; ; count += 255) {
    const byte = block.byte()
    if (byte < 255) return count + byte
  }
}

function headerChecksum(view: DataView, start: number, end: number): number {
  return (xxhash32(view, start, end) >>> 8) & 0xff
}

function requireChecksum(computed: number, stated: number): void {
  if (computed !== stated) throw malformedDataError('a checksum is wrong')
}

export function compressLz4(input: CodecInput, output: CodecOutput, finder: MatchFinder): void {
  output.writeUint(LZ4_MAGIC, 4)
  output.writeByte(VERSION_1_FLAG | INDEPENDENT_BLOCKS_FLAG)
  output.writeByte(BLOCK_SIZE_CODE_64_KIB)
  output.writeByte(headerChecksum(output.view, output.length - 2, output.length))
  while (input.remaining > 0) {
    const block = finder.takeBlock(input)
    const { position, remaining: rawBytes } = block
    const sizeAt = output.reserve(4)
    compressBlock(block, output, finder)
    const size = output.length - sizeAt - 4
    output.view.setUint32(sizeAt, size, true)
    if (size < rawBytes) continue
    // Store an incompressible block raw, or it could exceed the frame's block size.
    output.length = sizeAt
    block.position = position
    output.writeUint(UNCOMPRESSED_FLAG + rawBytes, 4)
    output.copyLiterals(block, rawBytes)
  }
  output.writeUint(0, 4)
}

function compressBlock(block: CodecInput, output: CodecOutput, finder: MatchFinder): void {
  for (;;) {
    const hasMatch = finder.findNextMatch(block)
    const literalBytes = hasMatch ? finder.literalBytes : block.remaining
    const lengthCode = hasMatch ? finder.matchBytes - MATCH_MIN_BYTES : 0
    output.writeByte(
      (Math.min(literalBytes, EXTENDED_LENGTH_MARKER) << 4) | Math.min(lengthCode, EXTENDED_LENGTH_MARKER),
    )
    writeExtraLength(output, literalBytes)
    output.copyLiterals(block, literalBytes)
    if (!hasMatch) return
    output.writeUint(finder.matchDistance, 2)
    writeExtraLength(output, lengthCode)
    block.skip(finder.matchBytes)
  }
}

function writeExtraLength(output: CodecOutput, count: number): void {
  for (let left = count - EXTENDED_LENGTH_MARKER; left >= 0; left -= 255)
    output.writeByte(Math.min(left, 255))
}

// The constants of XXH32.
const PRIME_1 = 0x9e3779b1
const PRIME_2 = 0x85ebca77
const PRIME_3 = 0xc2b2ae3d
const PRIME_4 = 0x27d4eb2f
const PRIME_5 = 0x165667b1

/**
 * XXH32 with seed 0, the checksum of LZ4 frames (doc/xxhash_spec.md of Cyan4973/xxHash). It hashes the bytes from `start` to `end` into an
 * unsigned 32-bit integer.
 */
export function xxhash32(view: DataView, start: number, end: number): number {
  let at = start
  let hash = PRIME_5
  if (end - start >= 16) {
    let [a, b, c, d] = [(PRIME_1 + PRIME_2) | 0, PRIME_2 | 0, 0, -PRIME_1 | 0]
    for (; at + 16 <= end; at += 16) {
      a = round(a, view.getInt32(at, true))
      b = round(b, view.getInt32(at + 4, true))
      c = round(c, view.getInt32(at + 8, true))
      d = round(d, view.getInt32(at + 12, true))
    }
    hash = rotate(a, 1) + rotate(b, 7) + rotate(c, 12) + rotate(d, 18)
  }
  hash += end - start
  for (; at + 4 <= end; at += 4)
    hash = Math.imul(rotate(hash + Math.imul(view.getInt32(at, true), PRIME_3), 17), PRIME_4)
  for (; at < end; at++) hash = Math.imul(rotate(hash + Math.imul(view.getUint8(at), PRIME_5), 11), PRIME_1)
  hash = Math.imul(hash ^ (hash >>> 15), PRIME_2)
  hash = Math.imul(hash ^ (hash >>> 13), PRIME_3)
  return (hash ^ (hash >>> 16)) >>> 0
}

function round(lane: number, word: number): number {
  return Math.imul(rotate(lane + Math.imul(word, PRIME_2), 13), PRIME_1)
}

function rotate(word: number, bits: number): number {
  return (word << bits) | (word >>> (32 - bits))
}
