import { deepStrictEqual } from 'node:assert'
import { describe, expect, it } from 'vitest'
import { filterRecords } from '../../../src/formats/record/batch-compaction.ts'
import { compressBatch } from '../../../src/formats/record/batch-compression.ts'
import type { ConsumerBatch } from '../../../src/index.ts'
import { batchOf, cpu, record, TIME_MS, utf8 } from '../../formats/record/batches.ts'
import { ORDERS_0, staged } from '../groups/stage.ts'
import { expectCleanClose } from '../harness.ts'
import { append, withTopic } from './reading.ts'

const INPUTS = [
  record('a'.repeat(300), { key: utf8('k0') }),
  record(null, { key: utf8('k1'), timestampMs: TIME_MS + 100_000 }),
  record('', { key: utf8('') }),
  record('b'.repeat(20_000), { headers: [{ key: 'h', value: utf8('1') }] }),
  record('c', { key: utf8('k4'), timestampMs: TIME_MS - 1 }),
  record('d'),
]

const hexOf = (bytes: Uint8Array | null): string | null => bytes && Buffer.from(bytes).toString('hex')

function offsetsOf(batch: ConsumerBatch): number[] {
  const offsets: number[] = []
  for (const cursor = batch.cursor(); cursor.next(); ) offsets.push(cursor.offset)
  return offsets
}

describe('BatchCursor', () => {
  const SHAPES = [
    ['a whole batch', 0, [], [0, 1, 2, 3, 4, 5]],
    ['a batch that begins before the position', 2, [], [2, 3, 4, 5]],
    ['a compacted batch', 0, [1, 2, 5], [0, 3, 4]],
    ['a position in a gap', 1, [1, 2], [3, 4, 5]],
    ['a position after the last remaining record', 4, [4, 5], []],
  ] as const

  describe.each(['none', 'gzip', 'snappy', 'lz4'] as const)('compression %s', (compression) => {
    it.each(SHAPES)('%s -> its remaining records', async (_name, from, removed, expected) => {
      const harness = await withTopic([1])
      const keeps = ({ offset }: { offset: number }): boolean => !removed.some((one) => one === offset)
      const compacted = filterRecords(batchOf(INPUTS), { cpu, keeps })!
      harness.topic.partitions[0]!.append(compressBatch(compacted, compression, cpu))
      const consumer = harness.client.consumer({ topic: 'orders', from: { offset: from } })
      const [first] = await Promise.all([consumer.batches().next(), harness.clock.rest()])
      const batch: ConsumerBatch = first.value
      const cursor = batch.cursor()
      const at = (position: number, length: number): Uint8Array | null =>
        length < 0 ? null : cursor.bytes.subarray(position, position + length)
      for (const [i, offset] of expected.entries()) {
        const { key, value, timestampMs, headers = [] } = INPUTS[offset]!
        expect(cursor.next()).toBe(true)
        expect(cursor).toMatchObject({ offset, timestampMs, headersCount: headers.length })
        const inPlace = [
          at(cursor.keyPosition, cursor.keyLength),
          at(cursor.valuePosition, cursor.valueLength),
        ]
        expect(inPlace.map(hexOf)).toEqual([key, value].map(hexOf))
        expect([cursor.key(), cursor.value()].map(hexOf)).toEqual([key, value].map(hexOf))
        expect(cursor.headers().map((header) => header.key)).toEqual(headers.map((header) => header.key))
        deepStrictEqual(cursor.record(), batch.records[i])
      }
      expect([cursor.next(), cursor.next()]).toEqual([false, false])
      expect(offsetsOf(batch)).toEqual(expected)
      expect(await consumer.positions()).toEqual(new Map([[0, INPUTS.length]]))
      await expectCleanClose(harness)
    })
  })

  it('a batch of thousands of records -> every offset once, in order', async () => {
    const harness = await withTopic([1])
    const offsets = Array.from({ length: 2_500 }, (_, offset) => offset)
    append(harness.topic.partitions[0]!, offsets.map(String))
    const consumer = harness.client.consumer({ topic: 'orders', from: 'beginning' })
    const [first] = await Promise.all([consumer.batches().next(), harness.clock.rest()])
    expect(offsetsOf(first.value)).toEqual(offsets)
    await expectCleanClose(harness)
  })

  it(
    'in a group -> batches are committed whole, and a seek continues inside one',
    staged({}, async (stage) => {
      await stage.fill(3)
      await stage.fill(3)
      const consumer = stage.member()
      const seen: number[][] = []
      for await (const batch of consumer.batches()) {
        if (seen.push(offsetsOf(batch)) === 1) consumer.seek(batch, 2)
        if (batch.nextOffset === 6) break
      }
      await consumer.close()
      expect(seen).toEqual([[0, 1, 2], [2], [3, 4, 5]])
      expect(await stage.resumesAt()).toEqual([3])
    }),
  )

  it(
    'causal -> stops before the record that waits for its dependency',
    staged({ partitions: 2 }, async (stage) => {
      const { producer } = stage
      const { token } = await producer.send({ ...ORDERS_0, partition: 1, value: 'cause' })
      await Promise.all(
        [null, token, null].map((dependsOn) => producer.send({ ...ORDERS_0, value: 'v', dependsOn })),
      )
      const consumer = stage.client.consumer({ topic: 'orders', from: 'beginning', causal: true })
      const seen: string[] = []
      for await (const batch of consumer.batches())
        if (seen.push(`${batch.partition}@${offsetsOf(batch).join()}`) === 3) break
      expect(seen).toEqual(['0@0', '1@0', '0@1,2'])
    }),
  )
})
