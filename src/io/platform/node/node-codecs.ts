import type { Gunzip } from 'node:zlib'
import {
  type Codec,
  CodecError,
  type CodecName,
  EMPTY_STREAMS_MAX,
  unreadableByJavaError,
} from '../../../base/codec.ts'
import { createPortableCodec } from '../../../formats/compression/portable-codecs.ts'
import { createStrictCodec } from '../../../formats/compression/strict-codecs.ts'
import { nodeZlib } from './builtins.ts'
import { compressGzip, loadZstdCompressor } from './node-compressors.ts'
import { tryNativeZstd } from './node-zstd.ts'

/** The checksum and the size of an empty gzip member, and the magic number of the next member. */
const AFTER_EMPTY_MEMBER = Uint8Array.of(0, 0, 0, 0, 0, 0, 0, 0, 0x1f, 0x8b, 8)

export function createNodeCodec(name: CodecName): Codec {
  if (name === 'snappy' || name === 'lz4') return createPortableCodec(name)
  if (name === 'gzip') return { compress: compressGzip, expand: decompressGzip }
  return { ...createPortableCodec(name), compress: loadZstdCompressor() }
}

export function createNodeStrictCodec(name: CodecName): Codec {
  return name === 'gzip' ? { compress: null, expand: decompressGzipStrictly } : createStrictCodec(name)
}

export function createNodeClientCodec(name: CodecName): Codec {
  const codec = createNodeCodec(name)
  if (name !== 'zstd') return codec
  return {
    ...codec,
    expand: (bytes, maxBytes) => tryNativeZstd(bytes, maxBytes) ?? codec.expand(bytes, maxBytes),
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

/** zlib does not report where members end, so this counts by their bytes. Compressed data never has thousands by chance. */
function decompressGzipStrictly(bytes: Uint8Array, maxBytes: number): Uint8Array {
  const buffer = Buffer.from(bytes.buffer, bytes.byteOffset, bytes.length)
  for (let at = -1, count = 0; count <= EMPTY_STREAMS_MAX; count++) {
    at = buffer.indexOf(AFTER_EMPTY_MEMBER, at + 1)
    if (at < 0) return decompressGzip(bytes, maxBytes)
  }
  throw unreadableByJavaError(`it has more than ${EMPTY_STREAMS_MAX} empty members`)
}
