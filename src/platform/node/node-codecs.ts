import zlib from 'node:zlib'
import { type Codec, CodecError, type CodecName, type Compress } from '../../base/codec.ts'
import { createPortableCodec } from '../../compression/portable-codecs.ts'
import { tryNativeZstd } from './node-zstd.ts'
import { requireOptional } from './optional-package.ts'

export function createNodeCodec(name: CodecName): Codec {
  if (name === 'snappy' || name === 'lz4') return createPortableCodec(name)
  if (name === 'gzip') return { compress: zlib.gzipSync, expand: decompressGzip }
  // Node has zstd from 22.15 on.
  const { zstdCompressSync } = zlib as { readonly zstdCompressSync?: Compress }
  return { ...createPortableCodec(name), compress: zstdCompressSync ?? loadZstdPackage() }
}

export function createNodeClientCodec(name: CodecName): Codec {
  const codec = createNodeCodec(name)
  if (name !== 'zstd') return codec
  return {
    ...codec,
    expand: (bytes, maxBytes) => tryNativeZstd(bytes, maxBytes) ?? codec.expand(bytes, maxBytes),
  }
}

/** Users may install zstd-napi themselves. It is not a dependency, because it has an install script. */
function loadZstdPackage(): Compress | null {
  try {
    return (requireOptional('zstd-napi') as { readonly compress: Compress }).compress
  } catch {
    return null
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
