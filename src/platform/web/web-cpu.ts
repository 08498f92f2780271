// Browser and Bun implementations of the interfaces in base/ that a client needs.
import { createLazyCodecCache } from '../../base/codec.ts'
import type { ChecksumsAndCodecs } from '../../base/cpu.ts'
import { crc32c } from '../../base/crc32c.ts'
import { createWebCodec } from './web-codecs.ts'

// Browser globals, declared here because the package compiles with Node's types.
declare const TextEncoder: new () => { encode(text: string): Uint8Array }
declare const TextDecoder: new (
  label: string,
  options: { readonly ignoreBOM: boolean },
) => { decode(bytes: Uint8Array): string }

export function createWebCpu(): ChecksumsAndCodecs {
  const encoder = new TextEncoder()
  // `ignoreBOM` keeps a leading U+FEFF, so that strings round-trip unchanged.
  const decoder = new TextDecoder('utf-8', { ignoreBOM: true })
  return {
    crc32c,
    encodeUtf8: (text) => encoder.encode(text),
    decodeUtf8: (bytes) => decoder.decode(bytes),
    codec: createLazyCodecCache(createWebCodec),
  }
}
