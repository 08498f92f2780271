import { deepStrictEqual } from 'node:assert'
import { describe, expect, it } from 'vitest'
import { compressBatch } from '../../../src/formats/record/batch-compression.ts'
import { filterRecords } from '../../../src/formats/record/batch-filter.ts'
import type { ConsumerBatch } from '../../../src/index.ts'
import { batchOf, cpu, record, TIME_MS, utf8 } from '../../formats/record/batches.ts'
import { expectCleanClose } from '../harness.ts'
import { withTopic } from './reading.ts'

const INPUTS = [
  record('a'.repeat(300), { key: utf8('k0') }),
  record(null, { key: utf8('k1'), timestampMs: TIME_MS + 100_000 }),
  record('', { key: utf8('') }),
  record('b'.repeat(20_000), { headers: [{ key: 'h', value: utf8('1') }] }),
  record('c', { key: utf8('k4'), timestampMs: TIME_MS - 1 }),
  record('d'),
]

const hexOf = (bytes: Uint8Array | null): string | null => bytes && Buffer.from(bytes).toString('hex')

export function offsetsOf(batch: ConsumerBatch): number[] {
  const offsets: number[] = []
  for (const cursor = batch.cursor(); cursor.next(); ) offsets.push(cursor.offset)
  return offsets
}

const SHAPES = [
  ['a whole batch', 0, [], [0, 1, 2, 3, 4, 5]],
  ['a batch that begins before the position', 2, [], [2, 3, 4, 5]],
  ['a compacted batch', 0, [1, 2, 5], [0, 3, 4]],
  ['a position in a gap', 1, [1, 2], [3, 4, 5]],
  ['a position after the last remaining record', 4, [4, 5], []],
] as const

export function describeShapes(compression: 'none' | 'gzip' | 'snappy' | 'lz4'): void {
  describe(`compression ${compression}`, () => {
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
}
