// Both directions against kafkajs, which shares no code with ours.

import { gunzipSync, gzipSync } from 'node:zlib'
import fc from 'fast-check'
import { describe, expect, it } from 'vitest'
import { recordBytes, withRecords } from '../../../src/formats/record/batch-compression.ts'
import { readBatchHeader, readRecords } from '../../../src/formats/record/batch-reader.ts'
import { deepValidateRecords, validateBatch } from '../../../src/formats/record/batch-validation.ts'
import { recordLists } from './arbitraries.ts'
import { batchOf, cpu, record, TIME_MS, utf8 } from './batches.ts'
import { decodeWithKafkajs, encodeWithKafkajs, KAFKAJS_GZIP, kafkajsLong } from './kafkajs.ts'
import { kafkajsBatchOf, PRODUCER, shownByKafkajs, shownFromKafkajs } from './kafkajs-shapes.ts'

/** kafkajs keeps headers in an object and cannot write null values or the name __proto__. */
const recordsKafkajsCanWrite = recordLists.map((records) =>
  records.map((one) => ({
    ...one,
    headers: (one.headers ?? []).filter(
      ({ key, value }, i, all) =>
        value !== null && !/^(\d+|__proto__)$/.test(key) && all.findIndex((other) => other.key === key) === i,
    ),
  })),
)

describe('our batches, read by kafkajs', () => {
  it('any records -> the same records', async () => {
    await fc.assert(
      fc.asyncProperty(recordLists, fc.nat(2 ** 31), async (records, baseOffset) => {
        const usable = records.map((one) => ({
          ...one,
          headers: (one.headers ?? []).filter(({ key }) => key !== '__proto__'),
        }))
        const decoded = await decodeWithKafkajs(batchOf(usable, { baseOffset, leaderEpoch: 3 }))
        expect(shownFromKafkajs(decoded)).toEqual(shownByKafkajs(usable, baseOffset))
      }),
      { seed: 1, numRuns: 200 },
    )
  })

  it('all stamps -> the same header fields', async () => {
    const batch = batchOf([record('a'), record('b', { timestampMs: TIME_MS + 3 })], {
      baseOffset: 2 ** 40 + 1,
      leaderEpoch: 77,
      producerId: 2 ** 41 + 3,
      producerEpoch: 12,
      baseSequence: 2 ** 31 - 1,
    })
    expect(await decodeWithKafkajs(batch)).toMatchObject({
      firstOffset: String(2 ** 40 + 1),
      firstTimestamp: String(TIME_MS),
      maxTimestamp: String(TIME_MS + 3),
      partitionLeaderEpoch: 77,
      inTransaction: false,
      isControlBatch: false,
      lastOffsetDelta: 1,
      producerId: String(2 ** 41 + 3),
      producerEpoch: 12,
      firstSequence: 2 ** 31 - 1,
    })
  })

  it('compressed with gzip -> the same records', async () => {
    const records = Array.from({ length: 50 }, (_, i) => record(`value ${i}`))
    const plain = batchOf(records)
    const compressed = withRecords(plain, { records: gzipSync(recordBytes(plain)), compression: 'gzip', cpu })
    expect(shownFromKafkajs(await decodeWithKafkajs(compressed))).toEqual(shownByKafkajs(records, 0))
  })
})

describe('batches of kafkajs, read by us', () => {
  it('any records -> valid, the same records, and byte for byte what we make of them', async () => {
    await fc.assert(
      fc.asyncProperty(recordsKafkajsCanWrite, async (records) => {
        const batch = await encodeWithKafkajs(kafkajsBatchOf(records))
        expect(validateBatch(batch, 0, PRODUCER)).toBe(batch.length)
        deepValidateRecords(batch)
        expect(readRecords(batch, { cpu })).toEqual(records.map((one, offset) => ({ ...one, offset })))
        expect(Buffer.from(batchOf(records)).toString('hex')).toBe(Buffer.from(batch).toString('hex'))
      }),
      { seed: 2, numRuns: 200 },
    )
  })

  it('headers given as text with a repeated name -> the same in their order', async () => {
    const batch = await encodeWithKafkajs({
      ...kafkajsBatchOf([record('a')]),
      records: [
        {
          key: null,
          value: null,
          offsetDelta: 0,
          headers: { trace: ['1', '2'], jméno: 'Žofie 😀', empty: '' },
        },
      ],
    })
    expect(readRecords(batch, { cpu })[0]!.headers).toEqual([
      { key: 'trace', value: utf8('1') },
      { key: 'trace', value: utf8('2') },
      { key: 'jméno', value: utf8('Žofie 😀') },
      { key: 'empty', value: utf8('') },
    ])
  })

  it("kafkajs' own defaults for a plain producer -> valid", async () => {
    const batch = await encodeWithKafkajs({
      firstTimestamp: TIME_MS,
      maxTimestamp: TIME_MS,
      lastOffsetDelta: 0,
      records: [{ key: null, value: Buffer.from('v'), offsetDelta: 0 }],
    })
    expect(validateBatch(batch, 0, PRODUCER)).toBe(batch.length)
    expect(readBatchHeader(batch, 0)).toMatchObject({
      leaderEpoch: 0,
      producerId: -1,
      producerEpoch: 0,
      baseSequence: 0,
    })
  })

  it('all stamps -> byte for byte what we make of them', async () => {
    const records = [record('a'), record('b')]
    const theirs = await encodeWithKafkajs(
      kafkajsBatchOf(records, {
        firstOffset: kafkajsLong(2 ** 40 + 1),
        partitionLeaderEpoch: 77,
        producerId: kafkajsLong(2 ** 41 + 3),
        producerEpoch: 12,
        firstSequence: 13,
      }),
    )
    const ours = batchOf(records, {
      baseOffset: 2 ** 40 + 1,
      leaderEpoch: 77,
      producerId: 2 ** 41 + 3,
      producerEpoch: 12,
      baseSequence: 13,
    })
    expect(theirs).toEqual(ours)
  })

  it('no records -> none are read, and no broker accepts the batch', async () => {
    const batch = await encodeWithKafkajs({
      firstTimestamp: 0,
      maxTimestamp: 0,
      lastOffsetDelta: 0,
      records: [],
    })
    expect(readRecords(batch, { cpu })).toEqual([])
    expect(() => validateBatch(batch, 0, PRODUCER)).toThrow('says it has 0 records')
  })

  it('compressed with gzip -> valid, and the same records once decompressed', async () => {
    const records = Array.from({ length: 50 }, (_, i) => ({ ...record(`value ${i}`), headers: [] }))
    const batch = await encodeWithKafkajs(kafkajsBatchOf(records, { compression: KAFKAJS_GZIP }))
    expect(validateBatch(batch, 0, PRODUCER)).toBe(batch.length)
    const decompressed = Uint8Array.from(gunzipSync(recordBytes(batch)))
    deepValidateRecords(batch, decompressed)
    expect(readRecords(batch, { cpu, decompressed })).toEqual(
      records.map((one, offset) => ({ ...one, offset })),
    )
  })
})
