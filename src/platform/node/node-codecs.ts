import zlib from 'node:zlib'
import { type Codec, CodecError, type CodecName } from '../../base/codec.ts'
import { createPortableCodec } from '../../compression/portable-codecs.ts'
import { compressGzip, loadZstdCompressor } from './node-compressors.ts'
import { tryNativeZstd } from './node-zstd.ts'

export function createNodeCodec(name: CodecName): Codec {
  if (name === 'snappy' || name === 'lz4') return createPortableCodec(name)
  if (name === 'gzip') return { compress: compressGzip, expand: decompressGzip }
  return { ...createPortableCodec(name), compress: loadZstdCompressor() }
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
    const { buffer, engine } = zlib.gunzipSync(bytes, {
      maxOutputLength: maxBytes,
      info: true,
    }) as unknown as {
      readonly buffer: Uint8Array
      readonly engine: zlib.Gunzip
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
