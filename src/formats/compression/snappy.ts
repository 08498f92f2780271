// Snappy (format_description.txt of google/snappy). Kafka's Java client wraps raw blocks in the framing of xerial/snappy-java;
// librdkafka sends one raw block. Clients read both, so this file writes the shorter raw form.
import { equalBytes } from '../../base/bytes.ts'
import {
  type CodecInput,
  type CodecOutput,
  MATCH_MIN_BYTES,
  type MatchFinder,
  malformedDataError,
} from './lz77.ts'

/** Identifies the xerial framing. A raw Snappy block cannot start this way, as it would begin with a back-reference. */
const XERIAL_MAGIC = Uint8Array.of(0x82, 0x53, 0x4e, 0x41, 0x50, 0x50, 0x59, 0)
/** The magic and two version numbers. */
export const XERIAL_HEADER_BYTES = 16

/** Element types, in the two low bits of a tag byte. Type 3 is a match with a 32-bit distance. */
const TAG_TYPE_LITERALS = 0
const TAG_TYPE_MATCH_11_BITS = 1
const TAG_TYPE_MATCH_16_BITS = 2
/** Literal lengths up to this fit in the tag byte; larger tag values say how many length bytes follow. */
const TAG_LITERALS_MAX = 60
const MATCH_MAX_BYTES = 64

/** In the xerial framing, each block follows its 4-byte big-endian length. `input.skip` returns the position of the first skipped byte. */
export function decompressSnappy(input: CodecInput, output: CodecOutput): void {
  if (!isAtXerialHeader(input)) decompressBlock(input, output)
  while (input.remaining > 0) {
    if (isAtXerialHeader(input)) input.skip(XERIAL_HEADER_BYTES)
    else decompressBlock(input.readSlice(input.view.getUint32(input.skip(4))), output)
  }
}

export function isAtXerialHeader({ bytes, position }: CodecInput): boolean {
  return equalBytes(bytes.subarray(position, position + XERIAL_MAGIC.length), XERIAL_MAGIC)
}

function decompressBlock(block: CodecInput, output: CodecOutput): void {
  const declaredBytes = readUncompressedLength(block)
  // A match may not copy from before `windowStart`, that is, from an earlier block.
  output.windowStart = output.length
  while (block.remaining > 0) {
    const tag = block.byte()
    const kind = tag & 3
    const count = (tag >> 2) + 1
    if (kind === TAG_TYPE_LITERALS) {
      output.copyLiterals(block, count <= TAG_LITERALS_MAX ? count : block.uint(count - TAG_LITERALS_MAX) + 1)
    } else if (kind === TAG_TYPE_MATCH_11_BITS) {
      output.copyMatch(((tag >> 5) << 8) | block.byte(), ((tag >> 2) & 7) + MATCH_MIN_BYTES)
    } else {
      output.copyMatch(kind === TAG_TYPE_MATCH_16_BITS ? block.uint16() : block.uint(4), count)
    }
  }
  const foundBytes = output.length - output.windowStart
  if (foundBytes !== declaredBytes)
    throw malformedDataError(`a block states ${declaredBytes} bytes and holds ${foundBytes}`)
}

export function readUncompressedLength(block: CodecInput): number {
  for (let shift = 0, length = 0; shift < 32; shift += 7) {
    const byte = block.byte()
    length += (byte & 0x7f) * 2 ** shift
    if (byte < 0x80) return length
  }
  throw malformedDataError('the length of a block is malformed')
}

export function compressSnappy(input: CodecInput, output: CodecOutput, finder: MatchFinder): void {
  let length = input.remaining
  for (; length >= 0x80; length >>>= 7) output.writeByte(length | 0x80)
  output.writeByte(length)
  while (input.remaining > 0) {
    // The finder searches at most 64 KiB at a time, so distances and literal lengths fit in 16 bits. All these pieces form one Snappy
    // block. `findNextMatch` does not advance `block`: it sets the length of the literals before the match, and the match's distance and
    // length.
    const block = finder.takeBlock(input)
    while (finder.findNextMatch(block)) {
      writeLiterals(block, output, finder.literalBytes)
      writeMatch(output, finder)
      block.skip(finder.matchBytes)
    }
    writeLiterals(block, output, block.remaining)
  }
}

function writeLiterals(block: CodecInput, output: CodecOutput, count: number): void {
  if (count === 0) return
  if (count <= TAG_LITERALS_MAX) output.writeByte((count - 1) << 2)
  else output.writeUint(((TAG_LITERALS_MAX + 1) << 2) | ((count - 1) << 8), 3)
  output.copyLiterals(block, count)
}

function writeMatch(output: CodecOutput, { matchDistance, matchBytes }: MatchFinder): void {
  if (matchBytes < MATCH_MIN_BYTES + 8 && matchDistance < 2 ** 11) {
    output.writeByte(
      TAG_TYPE_MATCH_11_BITS | ((matchBytes - MATCH_MIN_BYTES) << 2) | ((matchDistance >> 8) << 5),
    )
    output.writeByte(matchDistance)
    return
  }
  for (let left = matchBytes; left > 0; left -= MATCH_MAX_BYTES) {
    output.writeUint(
      TAG_TYPE_MATCH_16_BITS | ((Math.min(left, MATCH_MAX_BYTES) - 1) << 2) | (matchDistance << 8),
      3,
    )
  }
}
