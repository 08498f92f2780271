import { describe, expect, it } from 'vitest'
import type { RecordInput } from '../../../src/formats/record/batch-builder.ts'
import { readRecords } from '../../../src/formats/record/batch-reader.ts'
import { validateBatch } from '../../../src/formats/record/batch-validation.ts'
import { batchOf, cpu, record, TIME_MS, utf8 } from './batches.ts'
import { decodeWithKafkajs, encodeWithKafkajs } from './kafkajs.ts'
import { kafkajsBatchOf, PRODUCER, shown, shownByKafkajs, shownFromKafkajs } from './kafkajs-shapes.ts'

describe('our batches, read by kafkajs', () => {
  it('5,000 records and a value of 3 MB -> the same records', async () => {
    const records = Array.from({ length: 5000 }, (_, i) =>
      record(`value ${i}`, { timestampMs: TIME_MS + i * 1000 }),
    )
    records.push(record('x'.repeat(3_000_000)))
    const decoded = await decodeWithKafkajs(batchOf(records))
    expect(shownFromKafkajs(decoded)).toEqual(shownByKafkajs(records, 0))
  })
})

describe('batches of kafkajs, read by us', () => {
  it('3,000 records and a value of 3 MB -> the same records', async () => {
    const records: RecordInput[] = Array.from({ length: 3000 }, (_, i) =>
      record(`value ${i}`, { key: i % 2 === 0 ? null : utf8(`key ${i}`), timestampMs: TIME_MS - i }),
    )
    records.push(record('x'.repeat(3_000_000)))
    const batch = await encodeWithKafkajs(kafkajsBatchOf(records))
    expect(validateBatch(batch, 0, PRODUCER)).toBe(batch.length)
    expect(shown(readRecords(batch, { cpu }))).toEqual(shown(records))
  })
})
