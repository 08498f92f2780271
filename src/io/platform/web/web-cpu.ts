// Browser and Bun implementations of the interfaces in base/ that a client needs.
import { createLazyCodecCache } from '../../../base/codec.ts'
import type { ChecksumsAndCodecs } from '../../../base/cpu.ts'
import { createWebChecksums } from './web-checksums.ts'
import { createWebCodec } from './web-codecs.ts'

export function createWebCpu(): ChecksumsAndCodecs {
  return { ...createWebChecksums(), codec: createLazyCodecCache(createWebCodec) }
}
