import { crc32, gunzipSync, gzipSync } from 'node:zlib'
import { describe, expect, it } from 'vitest'
import { seededRandom } from '../../../src/base/random.ts'
import { xxhash64Low } from '../../../src/formats/compression/strict-codecs.ts'
import { createWasmDecoder } from '../../../src/formats/compression/wasm-decoder.ts'
import { createNodeCpu } from '../../../src/io/platform/node/node-cpu.ts'
import { sweepCount } from '../../support/sweeps.ts'
import { compareOnMutations, referenceDecoder } from './differential.ts'
import { FRAME_RECORDS, READABLE_FRAMES, UNREADABLE_FRAMES } from './frames.ts'
import { shapedBytes } from './mutations.ts'
import { dynamicGzip, fromHex, RARE_MALFORMED_FRAMES } from './rare-frames.ts'
import { CODECS, sample, sampleBatch } from './samples.ts'

const MAX_BYTES = 8 * 1024 * 1024
const SEED = Number(process.env['CODEC_SEED'] ?? 108)

describe('the WebAssembly decoder', () => {
  const decode = createWasmDecoder(crc32)!

  it.each(CODECS)(
    'mutated %s frames -> accepts only what the strict decoder does, with the same bytes',
    (codec) => {
      const rounds = sweepCount(60_000)
      const acceptedShare = compareOnMutations(codec, SEED, rounds) / rounds
      expect(acceptedShare).toBeGreaterThan(0.1)
      expect(acceptedShare).toBeLessThan(0.6)
    },
  )

  it.each(UNREADABLE_FRAMES)('%s with %s -> declined', (codec, _name, bytes) => {
    expect(decode(codec, bytes, MAX_BYTES)).toBeNull()
  })

  it.each(READABLE_FRAMES)(
    '%s with %s -> read, unless it has several or empty parts',
    (codec, name, bytes) => {
      const result = decode(codec, bytes, MAX_BYTES)
      const isUnusual = /skippable|two|three|empty (?!chunk)/.test(name)
      expect(result && Buffer.compare(result, FRAME_RECORDS)).toBe(isUnusual ? null : 0)
    },
  )

  it.each(READABLE_FRAMES.filter(([, name]) => /checksum|content size|single segment/.test(name)))(
    '%s with %s, and a changed byte at either end -> accepted only if the strict decoder agrees',
    (codec, _name, bytes) => {
      const reference = referenceDecoder(codec)
      for (let at = -16; at < 24; at++) {
        const changed = bytes.with(at, bytes.at(at)! ^ 1)
        if (reference(changed, MAX_BYTES) === null) expect(decode(codec, changed, MAX_BYTES)).toBeNull()
      }
    },
  )

  it.each(RARE_MALFORMED_FRAMES)(
    '%s with %s -> declined, as the strict decoder refuses it',
    (codec, _name, frame) => {
      expect(referenceDecoder(codec)(frame, MAX_BYTES)).toBeNull()
      expect(decode(codec, frame, MAX_BYTES)).toBeNull()
    },
  )

  it.each([
    ['lz4', 'kafka-python.lz4'],
    ['snappy', 'raw.snappy'],
    ['snappy', 'xerial.snappy'],
    ['zstd', 'tool.zstd'],
    ['zstd', 'stream.zstd'],
  ] as const)(
    'SEC-14: %s of another program (%s) -> read within its size, and not within less',
    (codec, name) => {
      const plain = gunzipSync(sample('tool.gzip'))
      expect(plain.equals(decode(codec, sample(name), plain.length)!)).toBe(true)
      expect(decode(codec, sample(name), plain.length - 1)).toBeNull()
    },
  )

  it.each(CODECS)('%s of any shape and level, up to the largest batch -> read', (codec) => {
    expect(decode(codec, sampleBatch(codec).subarray(61), MAX_BYTES)).not.toBeNull()
    const { compress } = createNodeCpu().codec(codec)
    if (compress === null) return
    const random = seededRandom(SEED)
    for (let round = 0; round < sweepCount(90); round++) {
      const part = shapedBytes(random, 1 + random.below(1024 << random.below(10)))
      const plain = round === 0 ? Buffer.alloc(MAX_BYTES, part.subarray(0, 999)) : part
      expect(plain.equals(decode(codec, compress(plain, 1 + random.below(9)), MAX_BYTES)!)).toBe(true)
    }
  })

  it('gzip with no distance code or a single one -> read, as by zlib', () => {
    for (const frame of [dynamicGzip(286, 30), dynamicGzip(257, 1, (bits) => `${bits.slice(0, -1)}10`)]) {
      expect(gunzipSync(frame)).toHaveLength(0)
      expect(decode('gzip', frame, MAX_BYTES)).toHaveLength(0)
    }
  })

  it('a zstd checksum over any length -> verified', () => {
    for (let length = 0; length < 100; length++) {
      const plain = shapedBytes(seededRandom(length), length)
      const frame = Buffer.concat([fromHex('28b52ffd 0400 000000'), plain, Buffer.alloc(4)])
      frame.writeUint16LE(8 * length + 1, 6)
      frame.writeUint32LE(xxhash64Low(plain), 9 + length)
      expect(decode('zstd', frame, MAX_BYTES)).toHaveLength(length)
    }
  })

  it.each(['gzip', 'snappy', 'lz4'] as const)(
    'SEC-14: %s beyond the end of the memory -> declined',
    (codec) => {
      const zeros = Buffer.alloc(11 * 1024 * 1024)
      expect(decode(codec, createNodeCpu().codec(codec).compress!(zeros), 2 ** 28)).toBeNull()
      expect(decode(codec, zeros, 2 ** 28)).toBeNull()
    },
  )

  it.each([
    ['gzip', `${gzipSync('').toString('hex', 0, 10)} ${'0208208000'.repeat(5)} 0300 ${'00'.repeat(8)}`],
    ['lz4', `04224d18604082 ${'020000001061'.repeat(5_000)} 00000000`],
    ['snappy', `82534e4150505900 00000001 00000001 ${'0000000100'.repeat(5_000)}`],
    ['zstd', `28b52ffd 0058 ${'000000'.repeat(5_000)} 010000`],
  ] as const)('SEC-14: %s in a flood of tiny blocks -> left to the strict decoder', (codec, hex) => {
    expect(decode(codec, fromHex(hex), MAX_BYTES)).toBeNull()
    expect(referenceDecoder(codec)(fromHex(hex), MAX_BYTES)).not.toBeNull()
  })
})
