import { gunzipSync } from 'node:zlib'
import { describe, expect, it } from 'vitest'
import { concatBytes, equalBytes } from '../../../src/base/bytes.ts'
import { type CodecName, isCodecError } from '../../../src/base/cpu.ts'
import { seededRandom } from '../../../src/base/random.ts'
import { createNodeCpu } from '../../../src/io/platform/node/node-cpu.ts'
import { createWebCpu } from '../../../src/io/platform/web/web-cpu.ts'
import { sample } from './samples.ts'

const MIB = 1024 * 1024
const PLAIN = gunzipSync(sample('tool.gzip'))
const CPUS = { node: createNodeCpu(), web: createWebCpu() }

function outcomeOf(expand: () => Uint8Array): string {
  try {
    return `${expand().length} bytes`
  } catch (thrown) {
    if (!isCodecError(thrown)) throw thrown
    return `${thrown.kind}: ${thrown.message}`
  }
}

describe.each([
  ['tool.gzip', 'node'],
  ['tool.gzip', 'web'],
  ['raw.snappy', 'node'],
  ['xerial.snappy', 'web'],
  ['kafka-python.lz4', 'node'],
  ['dependent.lz4', 'web'],
  ['tool.zstd', 'node'],
  ['stream.zstd', 'web'],
] as const)('reading %s on %s', (name, platform) => {
  const codec = CPUS[platform].codec(name.split('.')[1] as CodecName)
  const bytes = sample(name)

  it('SEC-14: a limit of its size -> the plain bytes; one less -> too large', () => {
    expect(equalBytes(codec.expand(bytes, PLAIN.length), PLAIN)).toBe(true)
    expect(outcomeOf(() => codec.expand(bytes, PLAIN.length - 1))).toMatch(/^too-large/)
  })

  if (name !== 'raw.snappy') {
    it('SEC-14: twice in a row -> both, under one limit', () => {
      const twice = concatBytes([bytes, bytes])
      expect(equalBytes(codec.expand(twice, MIB), concatBytes([PLAIN, PLAIN]))).toBe(true)
      expect(outcomeOf(() => codec.expand(twice, 2 * PLAIN.length - 1))).toMatch(/^too-large/)
    })
  }

  it('SEC-14: cut short, or with bytes behind it -> broken', () => {
    for (const wrong of [
      bytes.subarray(0, 500),
      bytes.subarray(0, -20),
      concatBytes([bytes, new Uint8Array(21)]),
    ]) {
      expect(outcomeOf(() => codec.expand(wrong, MIB))).toMatch(/^broken/)
    }
  })

  it('a changed byte -> bytes or a CodecError, and the codec goes on working', () => {
    const random = seededRandom(14)
    for (let i = 0; i < 400; i++) {
      const changed = bytes.slice()
      changed[random.below(i % 2 === 0 ? 64 : bytes.length)] = random.below(256)
      expect(() => outcomeOf(() => codec.expand(changed, MIB))).not.toThrow()
    }
    expect(equalBytes(codec.expand(bytes, MIB), PLAIN)).toBe(true)
  })
})

describe('input that lies', () => {
  it.each([
    ['snappy', 'a length of 4 GiB', 'ffffffff0f 0061', 'states 4294967295 bytes and holds 1'],
    ['snappy', 'literals of a length that is negative as int32', '05 fcfaffffff', 'ends too early'],
    ['snappy', 'a match before the start', '05 0061 0102', 'outside of the data'],
    ['lz4', 'a match of distance 0', '04224d18604082 05000000 1061000000 00000000', 'outside of the data'],
    [
      'lz4',
      'a match across independent blocks',
      '04224d18604082 0100008061 04000000 00010000 00000000',
      'outside of the data',
    ],
    ['lz4', 'a wrong header checksum', '04224d18604083 00000000', 'checksum is wrong'],
    ['zstd', 'a content size of 1 TiB', '28b52ffd e0 0000000000010000 09000061', 'and holds 1'],
    [
      'zstd',
      'a window of 2 TiB behind a skippable frame',
      '502a4d18 01000000 00 28b52ffd 00f8 09000061',
      '1 bytes',
    ],
    ['zstd', 'a dictionary', '28b52ffd 010007 09000061', 'needs a dictionary'],
    [
      'zstd',
      '98,047 matches that take no bits',
      '28b52ffd 0058 42000061 4d0000 00 ffffff 54 00001f 01',
      'too-large',
    ],
    ['zstd', 'many blocks that hold nothing', `28b52ffd 0058 ${'1400000000'.repeat(20)}`, 'on average'],
  ] as const)('SEC-14: %s with %s -> no work beyond the limit', (name, _what, hex, outcome) => {
    const bytes = Buffer.from(hex.replaceAll(' ', ''), 'hex')
    expect(outcomeOf(() => CPUS.node.codec(name).expand(bytes, MIB))).toContain(outcome)
  })
})

describe.each(['gzip', 'snappy', 'lz4'] as const)('writing %s', (name) => {
  const random = seededRandom(3)
  const noise = Uint8Array.from({ length: 140_000 }, () => random.below(256))
  const lengths = [...Array.from({ length: 300 }, (_, i) => i), 65_535, 65_536, 65_537, 140_000]

  it.each([
    ['node', 'web'],
    ['web', 'node'],
  ] as const)('text, noise and runs of any length on %s -> the same bytes on %s', (writer, reader) => {
    for (const source of [PLAIN, noise, new Uint8Array(140_000)]) {
      for (const length of lengths) {
        const plain = source.subarray(1, 1 + length)
        const read = CPUS[reader].codec(name).expand(CPUS[writer].codec(name).compress!(plain), MIB)
        expect(equalBytes(read, plain), `length ${length}`).toBe(true)
      }
    }
  })

  it('the same input after another one -> the same few bytes', () => {
    const compress = createWebCpu().codec(name).compress!
    const first = compress(PLAIN)
    compress(noise)
    expect(equalBytes(compress(PLAIN), first)).toBe(true)
    expect(first.length).toBeLessThan(PLAIN.length / 10)
  })
})
