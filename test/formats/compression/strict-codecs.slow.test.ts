import { describe, expect, it } from 'vitest'
import { isCodecError } from '../../../src/base/cpu.ts'
import { xxhash64Low } from '../../../src/formats/compression/strict-codecs.ts'
import { decompressStoredBatch, validateBatches } from '../../../src/formats/record/batch-validation.ts'
import { createNodeClientCpu, createNodeCpu } from '../../../src/io/platform/node/node-cpu.ts'
import { createWebCpu } from '../../../src/io/platform/web/web-cpu.ts'
import { errorOf } from '../record/batches.ts'
import { FRAME_RECORDS, frameBatch, READABLE_FRAMES, UNREADABLE_FRAMES } from './frames.ts'
import { CODECS, sample, sampleBatch } from './samples.ts'

const cpu = createNodeCpu()
const MAX_BYTES = 8 * 1024 * 1024
const strictly = (codec: (typeof CODECS)[number], bytes: Uint8Array): Uint8Array =>
  cpu.strict!.codec(codec).expand(bytes, MAX_BYTES)

describe('the batch of a producer', () => {
  const options = { cpu, maxBytes: MAX_BYTES, origin: 'producer' } as const

  it.each(READABLE_FRAMES)('%s with %s -> accepted', (codec, _name, bytes) => {
    expect(Buffer.compare(strictly(codec, bytes), FRAME_RECORDS)).toBe(0)
    validateBatches(frameBatch(codec, bytes), options)
  })

  it.each(UNREADABLE_FRAMES)(
    '%s with %s -> INVALID_RECORD with the cause',
    (codec, _name, bytes, problem) => {
      const error = errorOf(() => validateBatches(frameBatch(codec, bytes), options))
      expect(error).toMatchObject({ code: 'INVALID_RECORD', message: expect.stringContaining(problem) })
    },
  )

  it('zstd with Huffman weights that lack their initial states -> refused', () => {
    const frame = Buffer.from('28b52ffd2049ad0000a2430304700f81510538116d31049605010077600c', 'hex')
    expect(cpu.codec('zstd').expand(frame, MAX_BYTES)).toHaveLength(73)
    expect(() => strictly('zstd', frame)).toThrow('end too early')
  })

  it.each([
    ['gzip', 'tool.gzip'],
    ['lz4', 'kafka-python.lz4'],
    ['snappy', 'raw.snappy'],
    ['snappy', 'xerial.snappy'],
    ['zstd', 'tool.zstd'],
    ['zstd', 'stream.zstd'],
  ] as const)('%s as other programs write it (%s) -> accepted', (codec, name) => {
    expect(
      Buffer.compare(strictly(codec, sample(name)), cpu.codec(codec).expand(sample(name), MAX_BYTES)),
    ).toBe(0)
  })

  it.each(CODECS)(
    '%s as this process writes it, at every length around the end of a block -> accepted',
    (codec) => {
      const { compress } = cpu.codec(codec)
      // Node 20 writes no zstd, so there the sample of another program has to do.
      validateBatches(sampleBatch(codec), options)
      if (compress === null) return
      for (const base of [1, 65_520])
        for (let length = base; length < base + 40; length++)
          expect(strictly(codec, compress(Buffer.alloc(length, 'abc')))).toHaveLength(length)
    },
  )

  it.each(['lz4', 'snappy', 'zstd'] as const)(
    '%s with any one bit flipped -> no error but a CodecError',
    (codec) => {
      const frame = sampleBatch(codec).subarray(61)
      for (let bit = 0; bit < 8 * frame.length; bit++) {
        try {
          strictly(codec, frame.with(bit >> 3, frame[bit >> 3]! ^ (1 << (bit & 7))))
        } catch (thrown) {
          expect(thrown).toSatisfy(isCodecError)
        }
      }
    },
  )
})

describe('a stored batch that a leader would refuse today', () => {
  const readers = [cpu, createNodeClientCpu(), createWebCpu()]

  it.each(UNREADABLE_FRAMES)(
    '%s with %s -> followers, compaction and clients read it',
    (codec, _name, bytes) => {
      const batch = frameBatch(codec, bytes, { leaderEpoch: 0 })
      validateBatches(batch, { cpu, maxBytes: MAX_BYTES, origin: 'log' })
      for (const reader of codec === 'gzip' ? [] : readers)
        expect(Buffer.compare(decompressStoredBatch(batch, reader) as Uint8Array, FRAME_RECORDS)).toBe(0)
    },
  )
})

describe('xxhash64Low', () => {
  // The checksums that libzstd writes for the bytes (167 i + 13) mod 256.
  it.each([
    [0, 1373170073],
    [3, 27363789],
    [4, 2317010630],
    [15, 92255908],
    [31, 497501773],
    [32, 3384749767],
    [79, 850336883],
    [100003, 3497285659],
  ])('%i bytes -> %i', (length, hash) => {
    expect(xxhash64Low(Uint8Array.from({ length }, (_, i) => 167 * i + 13))).toBe(hash)
  })
})
