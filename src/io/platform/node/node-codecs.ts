// The compression codecs for Node. To decompress, a codec first tries the WebAssembly decoder. If that is unavailable or declines the
// input, the codec falls back to zlib for gzip, and to the decoders in TypeScript otherwise.
// Each format has two codecs. The ordinary one serves readers. The strict one validates batches that arrive at a broker, and also rejects
// input that Kafka's Java client could not read. The WebAssembly decoder only lends its result, which the next call overwrites, so the
// ordinary codec copies it.
import type { Gunzip } from 'node:zlib'
import {
  type Codec,
  CodecError,
  type CodecName,
  createLazyCodecCache,
  EMPTY_STREAMS_MAX,
  unreadableByJavaError,
} from '../../../base/codec.ts'
import type { ChecksumsAndCodecs } from '../../../base/cpu.ts'
import { createPortableCodec } from '../../../formats/compression/portable-codecs.ts'
import { createStrictCodec } from '../../../formats/compression/strict-codecs.ts'
import { createWasmDecoder, type WasmDecoder } from '../../../formats/compression/wasm-decoder.ts'
import type { Crc32 } from '../../../formats/compression/wasm-frames.ts'
import { nodeZlib } from './builtins.ts'
import { compressGzip, loadZstdCompressor } from './node-compressors.ts'
import { tryNativeZstd } from './node-zstd.ts'
import { requireOptional } from './optional-package.ts'

/** The bytes after an empty gzip member: its checksum and its size, both 0, and the magic number of the next member. */
const AFTER_EMPTY_MEMBER = Uint8Array.of(0, 0, 0, 0, 0, 0, 0, 0, 0x1f, 0x8b, 8)

/** The ordinary and the strict codecs share one WebAssembly decoder, which is loaded with the first batch that needs it. */
export function createNodeCodecs(): Required<Pick<ChecksumsAndCodecs, 'codec' | 'strict'>> {
  let loaded: WasmDecoder | undefined
  const tryWasm: WasmDecoder = (name, bytes, maxBytes) => {
    loaded ??= createWasmDecoder(createCrc32()) ?? (() => null)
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

function createCrc32(): Crc32 {
  let loaded: Crc32 | undefined
  return (bytes) => {
    loaded ??= loadCrc32()
    return loaded(bytes)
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

export function withNativeZstd(zstd: Codec): Codec {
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
