// Codecs for browsers and Bun.
import type { Codec, CodecName, Compress } from '../../../base/codec.ts'
import { createPortableCodec } from '../../../formats/compression/portable-codecs.ts'
import { createGzipCodec } from './web-gzip.ts'

declare const Bun: { readonly zstdCompressSync?: Compress } | undefined

export function createWebCodec(name: CodecName): Codec {
  if (name === 'gzip') return createGzipCodec()
  const portable = createPortableCodec(name)
  if (name !== 'zstd' || typeof Bun === 'undefined') return portable
  return { ...portable, compress: Bun.zstdCompressSync ?? null }
}
