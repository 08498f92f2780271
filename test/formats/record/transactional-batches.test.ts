import { describe, expect, it } from 'vitest'
import { BatchBuilder } from '../../../src/formats/record/batch-builder.ts'
import { compressBatch } from '../../../src/formats/record/batch-compression.ts'
import {
  attributesOf,
  stampLogAppendTime,
  withProducer,
  writeBaseOffsetAndEpoch,
} from '../../../src/formats/record/batch-format.ts'
import { validateBatches } from '../../../src/formats/record/batch-validation.ts'
import { readMarker } from '../../../src/formats/record/special-batches.ts'
import { batchOf, cpu } from '../../io/storage/fixtures.ts'
import { commit, data } from '../../io/storage/transactions/transaction-fixtures.ts'

describe('transactional batches', () => {
  it.each([
    ['a batch with id and sequence', ['producer', 'log'], data(1)],
    ['a batch without a sequence', ['log'], data(1, { sequence: -1 })],
    ['a marker', ['log'], commit(1)],
    ['a batch without a producer id', [], data(-1)],
    ['a batch without an epoch', [], data(1, { epoch: -1 })],
    ['an idempotent batch without a sequence', [], batchOf({ text: 'a', producer: [1, 0, -1] })],
  ])('%s -> accepted from %j', (_name, origins: readonly string[], batch) => {
    writeBaseOffsetAndEpoch(batch, 0, { baseOffset: 0, leaderEpoch: 0 })
    for (const origin of ['producer', 'log'] as const) {
      const validate = () => validateBatches(batch, { cpu, maxBytes: 1_000, origin })
      if (origins.includes(origin)) expect(validate).not.toThrow()
      else expect(validate).toThrow(expect.objectContaining({ code: 'INVALID_RECORD' }))
    }
  })

  it('recompression, another sequence and LogAppendTime -> the transactional bit stays', () => {
    const builder = new BatchBuilder({ cpu, maxBytes: 1_000 })
    builder.tryAppend({ key: null, value: new Uint8Array(500), timestampMs: 1 })
    const producer = { producerId: 1, producerEpoch: 0, baseSequence: 0 }
    const compressed = compressBatch(builder.build({ ...producer, isTransactional: true }), 'lz4', cpu)
    const batch = withProducer(compressed, { ...producer, baseSequence: 5, cpu })
    stampLogAppendTime(batch, 9, cpu)
    expect(attributesOf(batch, 0)).toBe(0x1b)
  })

  it('a marker with LogAppendTime -> still a marker', () => {
    const marker = commit(1, { epoch: 2, coordinatorEpoch: -1 })
    stampLogAppendTime(marker, 9, cpu)
    expect(readMarker(marker, 0)).toEqual({
      producerId: 1,
      producerEpoch: 2,
      commit: true,
      coordinatorEpoch: -1,
    })
  })
})
