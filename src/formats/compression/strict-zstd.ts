// Decompresses a producer's Zstandard batch, and refuses it if Kafka's Java consumers could not read it. They stream through libzstd, which
// keeps only a frame's window in memory and verifies its checksum. The decoder in zstd.ts does neither, so this file follows that decoder
// block by block, and makes the checks that it leaves out.
import { unreadableByJavaError } from '../../base/codec.ts'
import { CodecInput } from './codec-input.ts'
import type { CodecOutput } from './codec-output.ts'
import { xxhash64Low } from './xxhash64.ts'
import {
  CHECKSUM_FLAG,
  COMPRESSED_BLOCK,
  decompressZstd,
  MAGIC,
  RLE_BLOCK,
  readHeader,
  SINGLE_SEGMENT_FLAG,
} from './zstd.ts'
import { NEW_TABLE_MODE } from './zstd-block.ts'
import { BackwardBitReader, type EntropyDecodingTable, readFseTable, WEIGHT_LIMITS } from './zstd-entropy.ts'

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

export function decompressZstdStrictly(input: CodecInput, output: CodecOutput): void {
  // This cursor is one block behind the decoder's, so it reads only what the decoder has found valid.
  const decoded = new CodecInput(input.bytes, input.view)
  let frame: Frame | null = null
  let blockStart = 0
  decompressZstd(input, output, (huffmanTable) => {
    frame ??= findFrame(decoded, blockStart)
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
  while (input.uint(4) !== MAGIC) input.skip(input.uint(4))
  return readFrameHeader(input, start)
}

/** Reads what follows a frame's magic number. */
export function readFrameHeader(input: CodecInput, start: number): Frame {
  const flags = input.byte()
  const descriptor = input.bytes[input.position]!
  const declaredBytes = readHeader(input, flags)
  const windowBytes =
    flags & SINGLE_SEGMENT_FLAG ? declaredBytes! : (8 + (descriptor & 7)) * 2 ** (7 + (descriptor >> 3))
  if (windowBytes > WINDOW_MAX_BYTES) throw unreadableByJavaError('a frame has a window of more than 128 MiB')
  return { start, declaredBytes, windowBytes, hasChecksum: (flags & CHECKSUM_FLAG) !== 0 }
}

function checkLiterals(block: CodecInput, huffmanTable: EntropyDecodingTable | null): void {
  const first = block.byte()
  if ((first & 3) < NEW_TABLE_MODE) return
  // The table begins with the longest code, which takes all of its bits if its weight is 1.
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
  if (header >= 128) return
  const weights = block.readSlice(header)
  const { sizeLog2 } = readFseTable(weights, WEIGHT_LIMITS)
  if (new BackwardBitReader(weights).remainingBits < 2 * sizeLog2)
    throw unreadableByJavaError('the weights of a Huffman code end too early')
}
