// Pure JavaScript codecs, so that any consumer can read any batch that a leader accepted (docs/dependencies.md).
import type { Codec, CodecName } from '../../base/cpu.ts'
import { compressLz4, decompressLz4 } from './lz4.ts'
import { CodecInput, CodecOutput, MatchFinder } from './lz77.ts'
import { compressSnappy, decompressSnappy } from './snappy.ts'
import { decompressZstd } from './zstd.ts'

/** Far larger than any batch, but still a small integer (Smi) in V8. */
const COMPRESSED_MAX_BYTES = 2 ** 30 - 1

export function createPortableCodec(name: Exclude<CodecName, 'gzip'>): Codec {
  const output = new CodecOutput()
  const read = { snappy: decompressSnappy, lz4: decompressLz4, zstd: decompressZstd }[name]
  const expand: Codec['expand'] = (bytes, maxBytes) =>
    output.collect(maxBytes, () => read(new CodecInput(bytes), output))
  if (name === 'zstd') return { expand, compress: null }
  const write = name === 'lz4' ? compressLz4 : compressSnappy
  const finder = new MatchFinder()
  return {
    expand,
    compress: (bytes) =>
      output.collect(COMPRESSED_MAX_BYTES, () => write(new CodecInput(bytes), output, finder)),
  }
}
