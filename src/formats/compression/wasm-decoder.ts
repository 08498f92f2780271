// The fast path of decompression in Node: a WebAssembly module that is compiled from assembly/ (ADR 108). It handles only frames as Kafka's
// clients usually write them, and declines all other input without saying whether that is valid. The caller then falls back to zlib or to
// the decoders in TypeScript, which decompress the input or report its error.
//
// Whatever this decoder accepts, the strict decoder (strict-codecs.ts) must accept with the same result. A leader relies on that when it
// validates the batches of producers.
//
// This file parses the framing of gzip, LZ4, Snappy and Zstandard. Each frame decoder walks one frame that lies in the module's memory, and
// hands its compressed blocks to the module. All positions are addresses in that memory.
//
// The cursor `input` reads little-endian integers with `uint(byteCount)`. Its `skip(n)` returns the position of the first skipped byte, and
// `readSlice(n)` returns a cursor over the skipped bytes. Reading past the end throws a CodecError.

import { viewOf } from '../../base/bytes.ts'
import { type CodecName, isCodecError } from '../../base/cpu.ts'
import { DECODER_MODULE_BASE64 } from './generated/decoder-module.ts'
import {
  BLOCK_CHECKSUMS_FLAG,
  CONTENT_CHECKSUM_FLAG,
  INDEPENDENT_BLOCKS_FLAG,
  LZ4_MAGIC,
  readLz4Header,
  UNCOMPRESSED_FLAG,
  xxhash32,
} from './lz4.ts'
import { CodecInput } from './lz77.ts'
import { isAtXerialHeader, readUncompressedLength, XERIAL_HEADER_BYTES } from './snappy.ts'
import { readFrameHeader } from './strict-codecs.ts'
import {
  BLOCK_MAX_BYTES,
  COMPRESSED_BLOCK,
  RAW_BLOCK,
  RLE_BLOCK,
  requireFewBlocks,
  ZSTD_MAGIC,
} from './zstd.ts'

declare const WebAssembly: {
  readonly Module: new (binary: Uint8Array) => object
  readonly Instance: new (module: object) => { readonly exports: WasmExports }
}

/** Returns null if it declines the input. The result is a view that the next call overwrites. */
export type WasmDecoder = (name: CodecName, bytes: Uint8Array, maxBytes: number) => Uint8Array | null

/** @returns null if the process cannot run the module: under --jitless, without SIMD, or with a limited address space. */
export function createWasmDecoder(crc32: Crc32): WasmDecoder | null {
  const binary = Uint8Array.from(atob(DECODER_MODULE_BASE64), (character) => character.charCodeAt(0))
  let wasm: WasmExports
  try {
    wasm = new WebAssembly.Instance(new WebAssembly.Module(binary)).exports
  } catch {
    return null
  }
  const memory = new Uint8Array(wasm.memory.buffer)
  const view = viewOf(memory)
  const freeStart = wasm.freeStart()
  const freeEnd = wasm.freeEnd()
  const decoders = createFrameDecoders(crc32)
  return (name, bytes, maxBytes) => {
    // The input is copied to the start of the free memory, and the output follows it.
    const output = freeStart + bytes.length
    if (output > freeEnd) return null
    memory.set(bytes, freeStart)
    const input = new CodecInput(memory, view)
    input.position = freeStart
    input.end = output
    try {
      const end = decoders[name](wasm, input, output, Math.min(output + maxBytes, freeEnd))
      return end === DECLINED || input.remaining > 0 ? null : memory.subarray(output, end)
    } catch (thrown) {
      if (isCodecError(thrown)) return null
      throw thrown
    }
  }
}

/** See assembly/index.ts. */
interface WasmExports {
  readonly memory: { readonly buffer: ArrayBuffer }
  freeStart(): number
  freeEnd(): number
  decodeDeflate(input: number, inputEnd: number, output: number, outputEnd: number): number
  decodeLz4Block(input: number, inputEnd: number, output: number, outputEnd: number): number
  decodeSnappyBlock(input: number, inputEnd: number, output: number, outputEnd: number): number
  startZstdFrame(): void
  decodeZstdBlock(
    input: number,
    inputEnd: number,
    output: number,
    outputEnd: number,
    windowStart: number,
  ): number
  xxhash64Low(start: number, end: number): number
}

/** Returned in place of the end of the output, if the input is left to the slower decoder. */
const DECLINED = 0

/** `input` is a cursor over the module's memory. Returns the end of the output; DECLINED and a CodecError both decline. */
type FrameDecoder = (wasm: WasmExports, input: CodecInput, output: number, outputEnd: number) => number

/** CRC-32 with gzip's polynomial, as an unsigned integer. */
export type Crc32 = (bytes: Uint8Array) => number

function createFrameDecoders(crc32: Crc32): Readonly<Record<CodecName, FrameDecoder>> {
  return {
    gzip: (wasm, input, output, outputEnd) => decodeGzip(wasm, input, output, outputEnd, crc32),
    lz4: decodeLz4,
    snappy: decodeSnappy,
    zstd: decodeZstd,
  }
}

/**
 * The most blocks in a frame, which allows 8 MiB in blocks of 2 KiB. The slower decoder repeats all work on a declined frame, so a flood of
 * tiny blocks is declined early.
 */
const BLOCKS_MAX = 4096

/** The first four bytes of a plain gzip stream: the magic number, the method deflate, and no flags for optional fields. */
const GZIP_PLAIN_START = 0x00088b1f
/** The modification time, the compression level and the operating system. */
const GZIP_IGNORED_BYTES = 6
const GZIP_TRAILER_BYTES = 8

function decodeGzip(
  wasm: WasmExports,
  input: CodecInput,
  output: number,
  outputEnd: number,
  crc32: Crc32,
): number {
  if (input.uint(4) !== GZIP_PLAIN_START) return DECLINED
  input.skip(GZIP_IGNORED_BYTES)
  const stream = input.readSlice(Math.max(0, input.remaining - GZIP_TRAILER_BYTES))
  const end = wasm.decodeDeflate(stream.position, stream.end, output, outputEnd)
  if (end === DECLINED || input.uint(4) !== crc32(input.bytes.subarray(output, end))) return DECLINED
  return input.uint(4) === end - output ? end : DECLINED
}

function decodeLz4(wasm: WasmExports, input: CodecInput, output: number, outputEnd: number): number {
  if (input.uint(4) !== LZ4_MAGIC) return DECLINED
  const { flags, declaredBytes, blockMaxBytes } = readLz4Header(input)
  if ((flags & INDEPENDENT_BLOCKS_FLAG) === 0) return DECLINED
  let to = output
  for (let header = input.uint(4), blocksCount = 0; header !== 0; header = input.uint(4)) {
    const size = header & ~UNCOMPRESSED_FLAG
    if (size > blockMaxBytes || ++blocksCount > BLOCKS_MAX) return DECLINED
    const from = input.position
    const end =
      header >= UNCOMPRESSED_FLAG
        ? copyRawBlock(input, size, to, outputEnd)
        : wasm.decodeLz4Block(input.skip(size), from + size, to, Math.min(to + blockMaxBytes, outputEnd))
    // Kafka's Java client stops at an empty block.
    if (end === DECLINED || end === to) return DECLINED
    if (flags & BLOCK_CHECKSUMS_FLAG && input.uint(4) !== xxhash32(input.view, from, from + size))
      return DECLINED
    to = end
  }
  if (flags & CONTENT_CHECKSUM_FLAG && input.uint(4) !== xxhash32(input.view, output, to)) return DECLINED
  return declaredBytes === 0 || declaredBytes === to - output ? to : DECLINED
}

function decodeSnappy(wasm: WasmExports, input: CodecInput, output: number, outputEnd: number): number {
  // The input is one raw block, or has the Xerial framing: a header, and then blocks that each follow their big-endian length.
  if (input.remaining < XERIAL_HEADER_BYTES || !isAtXerialHeader(input))
    return decodeSnappyBlock(wasm, input, output, outputEnd)
  input.skip(XERIAL_HEADER_BYTES)
  let to = output
  for (let blocksCount = 0; input.remaining > 0 && to !== DECLINED; ) {
    if (++blocksCount > BLOCKS_MAX) return DECLINED
    // A second header reads as a chunk of 2 GiB, and so is declined.
    to = decodeSnappyBlock(wasm, input.readSlice(input.view.getUint32(input.skip(4))), to, outputEnd)
  }
  return to
}

function decodeSnappyBlock(wasm: WasmExports, block: CodecInput, output: number, outputEnd: number): number {
  const end = output + readUncompressedLength(block)
  if (end > outputEnd) return DECLINED
  return wasm.decodeSnappyBlock(block.skip(block.remaining), block.end, output, end) === end ? end : DECLINED
}

function decodeZstd(wasm: WasmExports, input: CodecInput, output: number, outputEnd: number): number {
  if (input.uint(4) !== ZSTD_MAGIC) return DECLINED
  const { declaredBytes, windowBytes, hasChecksum } = readFrameHeader(input, output)
  const blockMaxBytes = Math.min(windowBytes, BLOCK_MAX_BYTES)
  wasm.startZstdFrame()
  let to = output
  for (let isLast = false, blocksCount = 0, compressedCount = 0; !isLast; ) {
    // Bit 0 marks the frame's last block, bits 1 and 2 are the type, and the rest is the size.
    const header = input.uint(3)
    const type = (header >> 1) & 3
    const size = header >> 3
    isLast = (header & 1) === 1
    if (size > blockMaxBytes || ++blocksCount > BLOCKS_MAX) return DECLINED
    if (type === COMPRESSED_BLOCK) {
      // This throws a CodecError if the compressed blocks are too many for the output so far.
      requireFewBlocks(++compressedCount, to - output)
      const from = input.skip(size)
      const blockEnd = Math.min(to + blockMaxBytes, outputEnd)
      to = wasm.decodeZstdBlock(from, from + size, to, blockEnd, Math.max(output, to - windowBytes))
    } else if (type === RAW_BLOCK) to = copyRawBlock(input, size, to, outputEnd)
    else if (type === RLE_BLOCK && to + size <= outputEnd) {
      input.bytes.fill(input.byte(), to, to + size)
      to += size
    } else return DECLINED
    if (to === DECLINED) return DECLINED
  }
  if (hasChecksum && input.uint(4) !== wasm.xxhash64Low(output, to) >>> 0) return DECLINED
  return declaredBytes === null || declaredBytes === to - output ? to : DECLINED
}

function copyRawBlock(input: CodecInput, size: number, output: number, outputEnd: number): number {
  const from = input.skip(size)
  if (output + size > outputEnd) return DECLINED
  input.bytes.copyWithin(output, from, from + size)
  return output + size
}
