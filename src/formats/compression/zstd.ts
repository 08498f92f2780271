// Decompresses Zstandard frames without a dictionary (RFC 8878 section 3.1). Matches are copied straight from the output buffer,
// so the window and content sizes that a frame declares cause no allocation.
import { CodecInput, forEachFrame, malformedDataError } from './codec-input.ts'
import type { CodecOutput } from './codec-output.ts'
import { BLOCK_MAX_BYTES, ZstdBlockDecoder } from './zstd-block.ts'
import { type EntropyDecodingTable, PADDING_BYTES } from './zstd-entropy.ts'

export const MAGIC = 0xfd2fb528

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
  forEachFrame(input, MAGIC, () => decompressFrame(input, output, countBlock, onBlock))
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
  // Readers skip the checksum, because the batch CRC covers the frame. A leader verifies it in strict-zstd.ts.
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
  if (input.uint((1 << (flags & 3)) >> 1) !== 0) throw malformedDataError('a frame needs a dictionary')
  const sizeBytes = 1 << (flags >> 6)
  if (sizeBytes === 1 && hasWindowSize) return null
  return input.uint(sizeBytes) + (sizeBytes === 2 ? 256 : 0)
}
