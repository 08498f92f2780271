import { describe, expect, it } from 'vitest'
import { concatBytes } from '../../../src/base/bytes.ts'
import { compressBatch } from '../../../src/formats/record/batch-compression.ts'
import {
  compressionOf,
  writeBaseOffsetAndEpoch,
  writeMaxTimestamp,
} from '../../../src/formats/record/batch-format.ts'
import { readRecords } from '../../../src/formats/record/batch-reader.ts'
import { validateBatches } from '../../../src/formats/record/batch-validation.ts'
import { COMPRESSED_BATCHES_MAX } from '../../../src/model/limits.ts'
import { BAD_BATCHES, BATCH_VALUES, CODECS, sampleBatch } from '../compression/samples.ts'
import { batchOf, cpu, errorOf, record, seal } from './batches.ts'

const PRODUCER = { cpu, maxBytes: 1_000_000, origin: 'producer' } as const
const lz4Of = (valueBytes: number): Uint8Array =>
  compressBatch(batchOf([record(null, { value: new Uint8Array(valueBytes) })]), 'lz4', cpu)

describe('compressed batches', () => {
  it.each(CODECS)('%s of kafka-python -> read, and a wrong largest time is corrected', (codec) => {
    const batch = sampleBatch(codec)
    expect(compressionOf(batch, 0)).toBe(codec)
    expect(readRecords(batch, { cpu }).map(({ value }) => cpu.decodeUtf8(value!))).toEqual(BATCH_VALUES)
    writeMaxTimestamp(batch, 0, 9_999)
    validateBatches(seal(batch), { ...PRODUCER, needsKeys: true })
    expect(batch).toEqual(sampleBatch(codec))
  })

  it.each(BAD_BATCHES)(
    'SEC-14: one that %s -> %s at a leader; a follower does not look',
    (what, code, make) => {
      const batch = make()
      expect(errorOf(() => validateBatches(batch, PRODUCER))).toMatchObject({
        code,
        message: expect.stringContaining(what),
      })
      writeBaseOffsetAndEpoch(batch, 0, { baseOffset: 0, leaderEpoch: 1 })
      validateBatches(batch, { ...PRODUCER, origin: 'log', checkRecords: false })
    },
  )

  it.each([
    [2, 3_000_000],
    [COMPRESSED_BATCHES_MAX, 100],
  ])('SEC-14: more than %d of %d bytes for one partition -> MESSAGE_TOO_LARGE', (count, valueBytes) => {
    const batches = new Array<Uint8Array>(count + 1).fill(lz4Of(valueBytes))
    validateBatches(concatBytes(batches.slice(1)), PRODUCER)
    expect(errorOf(() => validateBatches(concatBytes(batches), PRODUCER)).code).toBe('MESSAGE_TOO_LARGE')
  })

  it('a record without a key for a compacted topic -> INVALID_RECORD', () => {
    const error = errorOf(() => validateBatches(lz4Of(100), { ...PRODUCER, needsKeys: true }))
    expect(error).toMatchObject({ code: 'INVALID_RECORD', message: expect.stringContaining('has no key') })
  })

  it('records that would not shrink -> they stay plain', () => {
    expect([5, 100].map((valueBytes) => compressionOf(lz4Of(valueBytes), 0))).toEqual(['none', 'lz4'])
  })
})
