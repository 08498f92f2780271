// Checksums and all codecs for browsers and Bun, for a client that loads none on demand.
import {
  type ChecksumsAndCodecs,
  type Codec,
  type CodecName,
  type Compress,
  createLazyCodecCache,
} from '../../../base/cpu.ts'
import { createPortableCodec } from '../../../formats/compression/portable-codecs.ts'
import { createGzipCodec } from './web-gzip.ts'
import { createWebChecksums } from './web-platform.ts'

export function createWebCpu(): ChecksumsAndCodecs {
  return { ...createWebChecksums(), codec: createLazyCodecCache(createWebCodec) }
}

declare const Bun: { readonly zstdCompressSync?: Compress } | undefined

function createWebCodec(name: CodecName): Codec {
  if (name === 'gzip') return createGzipCodec()
  const portable = createPortableCodec(name)
  if (name !== 'zstd' || typeof Bun === 'undefined') return portable
  return { ...portable, compress: Bun.zstdCompressSync ?? null }
}
