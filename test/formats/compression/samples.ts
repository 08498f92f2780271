// Bytes that other programs have compressed.
//
// tool.*, zeros.zstd  `gzip -9`, `zstd -19`; 9 MiB of zeros
// dependent.lz4       `lz4 -9 -B4 -BD -BX --content-size`
// stream.zstd         python-zstandard, nine blocks without a content size
// shapes.zstd         Node's zlib on `shapedBytes`, without checksums and sizes; a 16-bit length precedes each frame
// raw.snappy          python-snappy
// the others          kafka-python
import { readFileSync } from 'node:fs'
import { gzipSync } from 'node:zlib'
import type { CodecName } from '../../../src/base/cpu.ts'
import { rawBatch } from '../record/batches.ts'

export const CODECS: readonly CodecName[] = ['gzip', 'snappy', 'lz4', 'zstd']

export function sample(name: string): Uint8Array {
  return new Uint8Array(readFileSync(new URL(`samples/${name}`, import.meta.url)))
}

/** Record i has the key `k${i % 10}`, the time 1000 + 10 i, and the value BATCH_VALUES[i]. */
export const sampleBatch = (codec: CodecName): Uint8Array => sample(`batch.${codec}`)
export const BATCH_VALUES: readonly string[] = Array.from(
  { length: 30 },
  (_, i) => `value ${i} of thirty values`,
)

/** Batches of one offset with a right checksum, and the error of each. */
export const BAD_BATCHES = [
  ['does not decompress', 'INVALID_RECORD', () => rawBatch([1, 2, 3], { attributes: 3 })],
  ['expands beyond the limit', 'MESSAGE_TOO_LARGE', () => rawBatch(sample('zeros.zstd'), { attributes: 4 })],
  ['says it has 1 records', 'INVALID_RECORD', () => rawBatch(gzipSync('abc'), { attributes: 1 })],
] as const
