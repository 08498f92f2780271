import type { ChecksumsAndCodecs } from '../../../base/cpu.ts'
import { crc32c } from '../../../base/crc32c.ts'

// Browser globals, declared here because the package compiles with Node's types.
declare const TextEncoder: new () => { encode(text: string): Uint8Array }
declare const TextDecoder: new (
  label: string,
  options: { readonly ignoreBOM: boolean },
) => { decode(bytes: Uint8Array): string }

/** Checksums and UTF-8. It imports no codec, so that a page can load those on demand. */
export function createWebChecksums(): Omit<ChecksumsAndCodecs, 'codec'> {
  const encoder = new TextEncoder()
  // `ignoreBOM` keeps a leading U+FEFF, so that strings round-trip unchanged.
  const decoder = new TextDecoder('utf-8', { ignoreBOM: true })
  return {
    crc32c,
    encodeUtf8: (text) => encoder.encode(text),
    decodeUtf8: (bytes) => decoder.decode(bytes),
  }
}
