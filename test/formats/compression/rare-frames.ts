// Frames that break exactly one rule, which random mutations rarely or never achieve.
import { gzipSync } from 'node:zlib'
import type { CodecName } from '../../../src/base/cpu.ts'

export const fromHex = (hex: string): Buffer => Buffer.from(hex.replaceAll(' ', ''), 'hex')

/**
 * An empty gzip member of one dynamic block. The last two of the first 257 symbols have codes of one bit, and the others none.
 * Code lengths are written with "0" for 0, "10" for 1 and "11" for a repeat; `edit` may change these bits.
 */
export function dynamicGzip(
  literalsCount: number,
  distancesCount: number,
  edit = (bits: string) => bits,
): Buffer {
  const field = (value: number, count: number): string =>
    Array.from({ length: count }, (_, i) => (value >> i) & 1).join('')
  const header = `101${field(literalsCount - 257, 5)}${field(distancesCount - 1, 5)}${field(14, 4)}`
  const lengthCode = `010000000100${'000'.repeat(13)}010`
  const lengths = `${'0'.repeat(255)}1010${'0'.repeat(literalsCount - 257 + distancesCount)}`
  const bits = `${header}${lengthCode}${edit(lengths)}1`
  const stream = new Uint8Array(Math.ceil(bits.length / 8))
  for (let i = 0; i < bits.length; i++) stream[i >> 3]! |= Number(bits[i]) << (i & 7)
  return Buffer.concat([gzipSync('').subarray(0, 10), stream, Buffer.alloc(8)])
}

export const RARE_MALFORMED_FRAMES: readonly (readonly [CodecName, string, Uint8Array])[] = [
  ['gzip', '287 literal codes', dynamicGzip(287, 1)],
  ['gzip', '31 distance codes', dynamicGzip(257, 31)],
  ['gzip', 'a repeat as the first code length', dynamicGzip(257, 1, (bits) => `1100${bits.slice(3)}`)],
  ['gzip', 'a repeat beyond the last code length', dynamicGzip(257, 2, (bits) => `${bits.slice(0, -1)}1100`)],
  ['snappy', 'literals whose length wraps around', fromHex('01 0061 fcffffffff')],
  ['lz4', 'a wrong content size', fromHex('04224d18 6840 0200000000000000 a0 0100008061 00000000')],
  [
    'zstd',
    'weights without initial states',
    fromHex('28b52ffd2049ad0000a2430304700f81510538116d31049605010077600c'),
  ],
  ['zstd', '17 empty compressed blocks', fromHex(`28b52ffd 0058 ${'1400000000'.repeat(17)} 010000`)],
  ['zstd', 'a run of 1 MiB of literals', fromHex('28b52ffd 0058 2d0000 fdffff61 00')],
  ['zstd', 'repeated tables in the first block', fromHex('28b52ffd 0058 42000061 250000 00 01 fc 01')],
  ['zstd', '33 offset symbols', fromHex('28b52ffd 0058 42000061 5d0000 00 01 64 00 e0f7ffff00 00 20')],
  ['zstd', 'Huffman codes of 12 bits', fromHex('28b52ffd 0058 650000 120002 8b1123456789ab 03 00')],
  ['zstd', 'an offset of 31 bits', fromHex('28b52ffd 0058 42000061 550000 00 01 54 001f00 ffffffff')],
]
