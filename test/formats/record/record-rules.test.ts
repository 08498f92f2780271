import { describe, expect, it } from 'vitest'
import { compressBatch } from '../../../src/formats/record/batch-compression.ts'
import { HEADER_BYTES } from '../../../src/formats/record/batch-format.ts'
import {
  type RecordRules,
  refusedRecordsOf,
  validateBatches,
} from '../../../src/formats/record/batch-validation.ts'
import { RECORD_ERRORS_MAX } from '../../../src/model/limits.ts'
import { batchOf, cpu, errorOf, rawBatch, record, TIME_MS, utf8 } from './batches.ts'

const BOUNDS = { nowMs: TIME_MS, beforeMaxMs: 100, afterMaxMs: 10 }
const KEYLESS = record('v')
const at = (shiftMs: number) => record('v'.repeat(50), { key: utf8('k'), timestampMs: TIME_MS + shiftMs })

function validate(batch: Uint8Array, rules: RecordRules): void {
  validateBatches(batch, { cpu, maxBytes: 2 ** 20, origin: 'producer', ...rules })
}

function refusal(batch: Uint8Array, rules: RecordRules = { needsKeys: true, timestampBounds: BOUNDS }) {
  const error = errorOf(() => validate(batch, rules))
  const refused = refusedRecordsOf(error)
  const indexes = refused?.errors.map(({ index }) => index)
  return { code: error.code, message: error.message, indexes, isWholeBatch: refused?.isWholeBatch }
}

describe('the rules of a topic for its records', () => {
  it.each([
    ['exactly on both bounds', [-100, 10], BOUNDS],
    ['old, with only a bound for the future', [-TIME_MS], { ...BOUNDS, beforeMaxMs: null }],
    ['ahead, with only a bound for the past', [TIME_MS], { ...BOUNDS, afterMaxMs: null }],
  ])('timestamps %s -> accepted', (_what, shifts, timestampBounds) => {
    expect(() => validate(batchOf(shifts.map(at)), { timestampBounds })).not.toThrow()
  })

  it.each([
    ['missing keys', [at(0), KEYLESS, at(0), KEYLESS], 'INVALID_RECORD', [1, 3], false],
    ['one beyond each bound', [at(-101), at(0), at(11)], 'INVALID_TIMESTAMP', [0, 2], false],
    ['all beyond a bound', [at(-101), at(11)], 'INVALID_TIMESTAMP', [0, 1], true],
    ['a missing key and a bad time', [KEYLESS, at(11)], 'INVALID_TIMESTAMP', [0, 1], false],
  ])('%s -> the error lists them, compressed or not', (_what, records, code, indexes, isWholeBatch) => {
    for (const compression of ['none', 'lz4'] as const) {
      const batch = compressBatch(batchOf(records), compression, cpu)
      expect(refusal(batch)).toMatchObject({ code, indexes, isWholeBatch })
    }
  })

  it('a timestamp out of bounds -> the message names the record, the bound and the remedy', () => {
    expect(refusal(batchOf([KEYLESS, at(0), at(-250)])).message).toBe(
      `Record 2 of the batch has the timestamp ${TIME_MS - 250}, 250 ms before the leader's time; ` +
        "message.timestamp.before.max.ms allows 100. Correct the timestamp or the producer's clock, or raise the config. " +
        'In all, 2 of its 3 records are invalid.',
    )
  })

  it('more bad records than an error lists -> the first ones, and the count of all', () => {
    const { indexes, message } = refusal(batchOf(Array(RECORD_ERRORS_MAX + 5).fill(KEYLESS)))
    expect(indexes).toEqual([...Array(RECORD_ERRORS_MAX).keys()])
    expect(message).toContain(`In all, ${RECORD_ERRORS_MAX + 5} of`)
  })

  it('a malformed record -> it is listed; bytes after the last record -> none is', () => {
    const one = [...batchOf([KEYLESS]).subarray(HEADER_BYTES)]
    // The second record repeats the offset delta of the first.
    expect(refusal(rawBatch([...one, ...one], { recordsCount: 2 }), {}).indexes).toEqual([1])
    expect(refusal(rawBatch([...one, 0]), {})).toMatchObject({ code: 'INVALID_RECORD', indexes: undefined })
  })
})
