// Decompresses a producer's LZ4 batch, and refuses it if Kafka's Java consumers could not read it. That client reads one frame of
// independent blocks, up to its first empty block, and ignores whatever follows.
import { unreadableByJavaError } from '../../base/codec.ts'
import { CodecInput } from './codec-input.ts'
import type { CodecOutput } from './codec-output.ts'
import {
  BLOCK_CHECKSUMS_FLAG,
  CONTENT_SIZE_FLAG,
  decompressLz4,
  EXTENDED_LENGTH_MARKER,
  INDEPENDENT_BLOCKS_FLAG,
  MAGIC,
  UNCOMPRESSED_FLAG,
} from './lz4.ts'
import { MATCH_MIN_BYTES } from './match-finder.ts'

/** liblz4 copies whole words, so it needs this many literals after the last match of a block. */
const LAST_LITERALS_MIN_BYTES = 5
/** For the same reason, no match may start within this distance of the end of its buffer, which has the frame's block size. */
const LAST_MATCH_MARGIN_BYTES = 12

export function decompressLz4Strictly(input: CodecInput, output: CodecOutput): void {
  decompressLz4(input, output)
  if (bytesReadByJava(new CodecInput(input.bytes, input.view)) < output.length)
    throw unreadableByJavaError('records follow the first frame or an empty block')
}

/** The decompressed bytes that Java's decoder would get. The input has been decompressed before, so its structure is valid. */
function bytesReadByJava(input: CodecInput): number {
  if (input.uint(4) !== MAGIC) throw unreadableByJavaError('it begins with a skippable frame')
  const flags = input.byte()
  if ((flags & INDEPENDENT_BLOCKS_FLAG) === 0)
    throw unreadableByJavaError('its blocks are linked instead of independent')
  const blockMaxBytes = 256 * 4 ** (input.byte() >> 4)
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
