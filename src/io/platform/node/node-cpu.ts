// Checksums, UTF-8 and compression codecs for Node, with native code where it is available and faster.
import { createLazyCodecCache } from '../../../base/codec.ts'
import type { ChecksumsAndCodecs } from '../../../base/cpu.ts'
import { crc32c as crc32cByTable } from '../../../base/crc32c.ts'
import { nodeUtil } from './builtins.ts'
import { createNodeCodecs, withNativeZstd } from './node-codecs.ts'
import { requireOptional } from './optional-package.ts'

type Crc32c = (bytes: Uint8Array, previous?: number) => number

/** Below this size a native call costs more than the table-driven CRC (at 200 bytes: 165 ns and 173 ns). */
const NATIVE_CRC_MIN_BYTES = 200

function loadCrc32c(): Crc32c {
  try {
    return (requireOptional('@node-rs/crc32') as { readonly crc32c: Crc32c }).crc32c
  } catch {
    return crc32cByTable
  }
}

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

/** Like `createNodeCpu`, but decompresses zstd natively, which only clients may do (see node-zstd.ts). */
export function createNodeClientCpu(): ChecksumsAndCodecs {
  const cpu = createNodeCpu()
  const codec = createLazyCodecCache((name) =>
    name === 'zstd' ? withNativeZstd(cpu.codec(name)) : cpu.codec(name),
  )
  return { ...cpu, codec }
}
