// Loads compression codecs with `import()`, so that bundlers put them into chunks that a page downloads only if it needs them.
import { assert } from '../../../base/assert.ts'
import type { Codec, CodecName } from '../../../base/cpu.ts'

interface CodecLoader {
  /** Returns null if the codec is loaded. A failure is not cached, so the next call tries again. */
  readonly load: (name: CodecName) => Promise<void> | null
  readonly codec: (name: CodecName) => Codec
}

export function createWebCodecLoader(): CodecLoader {
  const codecs: Partial<Record<CodecName, Codec>> = {}
  const load = async (name: CodecName): Promise<void> => {
    codecs[name] =
      name === 'gzip'
        ? (await import('./web-gzip.ts')).createGzipCodec()
        : (await import('../../../formats/compression/portable-codecs.ts')).createPortableCodec(name)
  }
  return {
    load: (name) => (name in codecs ? null : load(name)),
    codec(name) {
      const codec = codecs[name]
      assert(codec !== undefined, 'a codec is loaded before it is used')
      return codec
    },
  }
}
