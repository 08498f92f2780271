// Checksums, UTF-8 and compression codecs for Node, with native code where it is available and faster.
//
// To decompress, a codec of `createNodeCpu` first tries the WebAssembly decoder. If that is unavailable or declines the input, the codec
// falls back to zlib for gzip, and to the decoders in TypeScript otherwise. The WebAssembly decoder only lends its result, which the next
// call overwrites.
//
// Each format has two codecs. The ordinary one serves readers, and copies that result. The strict one validates batches that arrive at a
// broker, and also rejects input that Kafka's Java client could not read.

import type { Gunzip } from 'node:zlib'
import {
  type BackgroundCompressors,
  type ChecksumsAndCodecs,
  type Codec,
  CodecError,
  type CodecName,
  type Compress,
  createLazyCodecCache,
  EMPTY_STREAMS_MAX,
  unreadableByJavaError,
} from '../../../base/cpu.ts'
import { crc32c as crc32cByTable } from '../../../base/crc32c.ts'
import { createPortableCodec } from '../../../formats/compression/portable-codecs.ts'
import { createStrictCodec } from '../../../formats/compression/strict-codecs.ts'
import { type Crc32, createWasmDecoder, type WasmDecoder } from '../../../formats/compression/wasm-decoder.ts'
import { nodeUtil, nodeZlib, requireOptional } from './node-modules.ts'

type Crc32c = (bytes: Uint8Array, previous?: number) => number

/** Below this size a native call costs more than the table-driven CRC (at 200 bytes: 165 ns and 173 ns). */
const NATIVE_CRC_MIN_BYTES = 200

/** @param native a native CRC-32C, or null for none. Defaults to @node-rs/crc32, which is loaded on the first large input. */
export function createNodeCpu(native?: Crc32c | null): ChecksumsAndCodecs {
  let loadedCrc32c = native
  const nativeCrc32c = (bytes: Uint8Array, previous: number): number => {
    loadedCrc32c ??= loadCrc32c()
    return loadedCrc32c(bytes, previous)
  }
  const { TextDecoder } = nodeUtil()
  const decoder = new TextDecoder('utf-8', { ignoreBOM: true })
  return {
    crc32c:
      native === null
        ? crc32cByTable
        : (bytes, previous = 0) =>
            bytes.length < NATIVE_CRC_MIN_BYTES
              ? crc32cByTable(bytes, previous)
              : nativeCrc32c(bytes, previous),
    // For short strings, Buffer encodes five times faster than TextEncoder, but decodes at half TextDecoder's speed.
    encodeUtf8: (text) => Buffer.from(text, 'utf8'),
    decodeUtf8: (bytes) => decoder.decode(bytes),
    ...createNodeCodecs(),
  }
}

/**
 * Like `createNodeCpu`, but decompresses zstd with Node's zlib (22.15 and newer). Only clients may: libzstd accepts some corrupt Huffman
 * streams that the portable decoder rejects, so a leader that validated with it could store batches that other consumers cannot read.
 */
export function createNodeClientCpu(): ChecksumsAndCodecs {
  const cpu = createNodeCpu()
  const codec = createLazyCodecCache((name) =>
    name === 'zstd' ? withNativeZstd(cpu.codec(name)) : cpu.codec(name),
  )
  return { ...cpu, codec }
}

function loadCrc32c(): Crc32c {
  try {
    return (requireOptional('@node-rs/crc32') as { readonly crc32c: Crc32c }).crc32c
  } catch {
    return crc32cByTable
  }
}

/** The bytes after an empty gzip member: its checksum and its size, both 0, and the magic number of the next member. */
const AFTER_EMPTY_MEMBER = Uint8Array.of(0, 0, 0, 0, 0, 0, 0, 0, 0x1f, 0x8b, 8)

/** The ordinary and the strict codecs share one WebAssembly decoder, which is loaded with the first batch that needs it. */
function createNodeCodecs(): Required<Pick<ChecksumsAndCodecs, 'codec' | 'strict'>> {
  let loaded: WasmDecoder | undefined
  let loadedCrc32: Crc32 | undefined
  const crc32: Crc32 = (bytes) => {
    loadedCrc32 ??= loadCrc32()
    return loadedCrc32(bytes)
  }
  const tryWasm: WasmDecoder = (name, bytes, maxBytes) => {
    loaded ??= createWasmDecoder(crc32) ?? (() => null)
    return loaded(name, bytes, maxBytes)
  }
  return {
    codec: createLazyCodecCache((name) => createNodeCodec(name, tryWasm)),
    strict: { codec: createLazyCodecCache((name) => createNodeStrictCodec(name, tryWasm)) },
  }
}

function createNodeCodec(name: CodecName, tryWasm: WasmDecoder): Codec {
  const fallback =
    name === 'gzip' ? { compress: compressGzip, expand: decompressGzip } : createPortableCodec(name)
  // A record's key and value are views of the result, and have its class. zlib returns a Buffer, so the copy is a Buffer for gzip.
  const copy = (lent: Uint8Array): Uint8Array => (name === 'gzip' ? Buffer.from(lent) : lent.slice())
  return {
    compress: name === 'zstd' ? loadZstdCompressor() : fallback.compress,
    expand(bytes, maxBytes) {
      const lent = tryWasm(name, bytes, maxBytes)
      return lent === null ? fallback.expand(bytes, maxBytes) : copy(lent)
    },
  }
}

function createNodeStrictCodec(name: CodecName, tryWasm: WasmDecoder): Codec {
  const fallback = name === 'gzip' ? { expand: decompressGzip } : createStrictCodec(name)
  return {
    compress: null,
    expand(bytes, maxBytes) {
      if (name === 'gzip') requireFewEmptyMembers(bytes)
      return tryWasm(name, bytes, maxBytes) ?? fallback.expand(bytes, maxBytes)
    },
  }
}

/** The optional package is about six times as fast as Node's zlib. */
function loadCrc32(): Crc32 {
  try {
    return (requireOptional('@node-rs/crc32') as { readonly crc32: Crc32 }).crc32
  } catch {
    return nodeZlib().crc32
  }
}

function withNativeZstd(zstd: Codec): Codec {
  return {
    ...zstd,
    expand: (bytes, maxBytes) => tryNativeZstd(bytes, maxBytes) ?? zstd.expand(bytes, maxBytes),
  }
}

function decompressGzip(bytes: Uint8Array, maxBytes: number): Uint8Array {
  try {
    const { buffer, engine } = nodeZlib().gunzipSync(bytes, {
      maxOutputLength: maxBytes,
      info: true,
    }) as unknown as {
      readonly buffer: Uint8Array
      readonly engine: Gunzip
    }
    // Reject bytes after the gzip stream: Node ignores them if they start with a zero, but consumers in browsers would fail.
    if (engine.bytesWritten < bytes.length) throw new CodecError('broken', 'bytes follow the last member')
    return buffer
  } catch (thrown) {
    const { code, message } = thrown as NodeJS.ErrnoException
    if (code === 'ERR_BUFFER_TOO_LARGE') throw new CodecError('too-large')
    throw code === 'Z_DATA_ERROR' || code === 'Z_BUF_ERROR' ? new CodecError('broken', message) : thrown
  }
}

/**
 * Throws if a gzip stream has more empty members than Kafka's Java client can read. zlib does not report where members end, so this counts
 * a byte pattern. Compressed data never contains that pattern thousands of times by chance.
 */
function requireFewEmptyMembers(bytes: Uint8Array): void {
  const buffer = Buffer.from(bytes.buffer, bytes.byteOffset, bytes.length)
  for (let at = -1, count = 0; count <= EMPTY_STREAMS_MAX; count++) {
    at = buffer.indexOf(AFTER_EMPTY_MEMBER, at + 1)
    if (at < 0) return
  }
  throw unreadableByJavaError(`it has more than ${EMPTY_STREAMS_MAX} empty members`)
}

type NativeDecompress = (bytes: Uint8Array, options: object) => Uint8Array

/** ZSTD_d_windowLogMax: libzstd allocates the window that a frame declares, so allow 8 MiB at most. */
const ZSTD_DECOMPRESS_PARAMS = { 100: 23 } as const

/** @returns null if Node has no zstd or rejects the input; our own decoders then read it or report the error. */
export function tryNativeZstd(bytes: Uint8Array, maxBytes: number): Uint8Array | null {
  const { zstdDecompressSync } = nodeZlib() as { readonly zstdDecompressSync?: NativeDecompress }
  if (zstdDecompressSync === undefined || !isOneFrame(bytes)) return null
  try {
    return zstdDecompressSync(bytes, { maxOutputLength: maxBytes, params: ZSTD_DECOMPRESS_PARAMS })
  } catch {
    return null
  }
}

/** Bounds libzstd's work on input of tiny blocks: 8 MiB in blocks of 16 KiB, the smallest that Kafka's clients write. */
const BLOCKS_MAX = 512

/** Whether the input is exactly one whole frame (RFC 8878 section 3.1.1). Node may ignore a truncation or a second frame. */
function isOneFrame(bytes: Uint8Array): boolean {
  if (bytes[0] !== 0x28) return false
  const flags = bytes[4] ?? 0
  const isSingleSegment = (flags & 0x20) !== 0
  const contentSizeBytes = flags >> 6 === 0 ? Number(isSingleSegment) : 1 << (flags >> 6)
  const dictionaryIdBytes = (1 << (flags & 3)) >> 1
  const checksumBytes = flags & 4
  let at = 5 + Number(!isSingleSegment) + dictionaryIdBytes + contentSizeBytes
  for (let blocks = 0; blocks < BLOCKS_MAX && at + 3 <= bytes.length; blocks++) {
    const header = bytes[at]! | (bytes[at + 1]! << 8) | (bytes[at + 2]! << 16)
    const isRunLength = (header & 6) === 2
    at += 3 + (isRunLength ? 1 : header >> 3)
    if (header & 1) return at + checksumBytes === bytes.length
  }
  return false
}

/** Node has zstd from 22.15 on. */
interface NodeZstd {
  readonly zstdCompressSync?: (bytes: Uint8Array, options: object) => Uint8Array
  readonly zstdCompress?: (
    bytes: Uint8Array,
    options: object,
    done: (error: Error | null, result: Uint8Array) => void,
  ) => void
}

/** The numbers of ZSTD_c_compressionLevel, ZSTD_c_windowLog, ZSTD_c_hashLog and ZSTD_c_chainLog in zstd.h. */
const ZSTD_PARAMETERS = { level: 100, windowLog: 101, hashLog: 102, chainLog: 103 } as const
/** From this level on, libzstd's search tables would grow beyond about 12 MiB, to over 100 MiB for the largest batch. */
const ZSTD_LARGE_TABLES_MIN_LEVEL = 10
const ZSTD_BOUNDED_MEMORY = {
  [ZSTD_PARAMETERS.windowLog]: 23,
  [ZSTD_PARAMETERS.hashLog]: 20,
  [ZSTD_PARAMETERS.chainLog]: 21,
} as const
/** zstd-napi has no asynchronous call, and higher levels would block the event loop for seconds on the largest batch. */
const ZSTD_PACKAGE_MAX_LEVEL = 6
/** Each chunk of output costs a round trip between the thread pool and the event loop. */
const BACKGROUND_CHUNK_BYTES = 128 * 1024

const compressGzip: Compress = (bytes, level) =>
  nodeZlib().gzipSync(bytes, level === undefined ? {} : { level })

/** @returns null if neither Node nor an installed package can compress zstd. */
function loadZstdCompressor(): Compress | null {
  const { zstdCompressSync } = nodeZlib() as NodeZstd
  if (zstdCompressSync === undefined) return loadZstdPackage()
  return (bytes, level) => zstdCompressSync(bytes, level === undefined ? {} : zstdOptions(bytes, level))
}

/** gzip and zstd compression at a given level, on libuv's thread pool. */
export function createBackgroundCompressors(): BackgroundCompressors {
  const chunkSize = BACKGROUND_CHUNK_BYTES
  const zlib = nodeZlib()
  const { promisify } = nodeUtil()
  const { zstdCompress } = zlib as NodeZstd
  return {
    gzip: (bytes, level) => promisify(zlib.gzip)(bytes, { level, chunkSize }),
    ...(zstdCompress !== undefined && {
      zstd: (bytes, level) => promisify(zstdCompress)(bytes, { ...zstdOptions(bytes, level), chunkSize }),
    }),
  }
}

function zstdOptions(bytes: Uint8Array, level: number): object {
  return {
    // With the size known, libzstd shrinks its window and tables to fit the input.
    pledgedSrcSize: bytes.length,
    params: {
      // Node takes -1 for a parameter that is not set, and would compress at level 3.
      [ZSTD_PARAMETERS.level]: level === -1 ? -2 : level,
      ...(level >= ZSTD_LARGE_TABLES_MIN_LEVEL && ZSTD_BOUNDED_MEMORY),
    },
  }
}

/** Users may install zstd-napi themselves. It is not a dependency, because it has an install script. */
function loadZstdPackage(): Compress | null {
  try {
    const { compress } = requireOptional('zstd-napi') as {
      readonly compress: (bytes: Uint8Array, parameters?: object) => Uint8Array
    }
    return (bytes, level) =>
      compress(
        bytes,
        level === undefined ? {} : { compressionLevel: Math.min(level, ZSTD_PACKAGE_MAX_LEVEL) },
      )
  } catch {
    return null
  }
}
