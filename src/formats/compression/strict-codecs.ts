// Decoders for the batches of producers. They refuse what Kafka's Java client cannot read although our decoders can, because one
// such batch stops every Java consumer of its partition. Stored batches may be older than these rules, so readers never apply them.
// A leader tries wasm-decoder.ts first, so a new rule must be added there too.
import type { Codec, CodecName } from '../../base/codec.ts'
import { CodecInput } from './codec-input.ts'
import { CodecOutput } from './codec-output.ts'
import { decompressLz4Strictly } from './strict-lz4.ts'
import { decompressSnappyStrictly } from './strict-snappy.ts'
import { decompressZstdStrictly } from './strict-zstd.ts'

export function createStrictCodec(name: Exclude<CodecName, 'gzip'>): Codec {
  const output = new CodecOutput()
  const read = { snappy: decompressSnappyStrictly, lz4: decompressLz4Strictly, zstd: decompressZstdStrictly }[
    name
  ]
  return {
    compress: null,
    expand: (bytes, maxBytes) => output.collect(maxBytes, () => read(new CodecInput(bytes), output)),
  }
}
