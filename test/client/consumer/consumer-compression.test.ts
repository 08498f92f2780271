import { describe, expect, it } from 'vitest'
import { compressBatch } from '../../../src/formats/record/batch-compression.ts'
import { BAD_BATCHES, BATCH_VALUES, CODECS, sampleBatch } from '../../formats/compression/samples.ts'
import { batchOf, cpu, record } from '../../formats/record/batches.ts'
import { expectCleanClose } from '../harness.ts'
import { append, Reading, withTopic } from './reading.ts'

describe('consumer: compressed batches', () => {
  it('all codecs, from the middle of a batch -> every record from there on', async () => {
    const harness = await withTopic([1])
    for (const codec of CODECS) harness.topic.partitions[0]!.append(sampleBatch(codec))
    const reading = new Reading(harness.client.consumer({ topic: 'orders', from: { offset: 7 } }))
    await harness.clock.rest()
    expect(reading.values).toEqual(CODECS.flatMap(() => BATCH_VALUES).slice(7))
    await expectCleanClose(harness)
  })

  it.each([BAD_BATCHES[0], BAD_BATCHES[1]])(
    'SEC-14: one that %s -> %s in both loops, until a seek passes it',
    async (what, code, make) => {
      const harness = await withTopic([1])
      const { clock, client, topic } = harness
      topic.partitions[0]!.append(make())
      append(topic.partitions[0]!, ['behind'])
      const consumer = client.consumer({ topic: 'orders', from: 'beginning' })
      const failure = consumer
        .batches()
        .next()
        .catch((error: unknown) => error)
      const other = new Reading(client.consumer({ topic: 'orders', from: 'beginning' }))
      await clock.rest()
      const expected = { code, message: expect.stringMatching(`partition 0, at offset 0: .*${what}`) }
      expect([await failure, other.error]).toMatchObject([expected, expected])
      consumer.seek(0, 1)
      const reading = new Reading(consumer)
      await clock.rest()
      expect(reading.values).toEqual(['behind'])
      await expectCleanClose(harness)
    },
  )

  it('SEC-14: many that expand beyond the buffer -> one is expanded at a time and counts, and all are read', async () => {
    const harness = await withTopic([1])
    const { clock, client, topic } = harness
    const batch = compressBatch(batchOf([record('x'.repeat(200_000))]), 'gzip', cpu)
    for (let i = 0; i < 10; i++) topic.partitions[0]!.append(batch)
    const consumer = client.consumer({ topic: 'orders', from: 'beginning', maxBufferedBytes: 65_536 })
    const batches = consumer.batches()
    await Promise.all([batches.next(), clock.rest()])
    expect(consumer.health().bufferedBytes).toBeGreaterThan(200_000)
    expect(consumer.health().bufferedBytes).toBeLessThan(210_000)
    await batches.return!()
    topic.partitions[0]!.append(batch)
    const reading = new Reading(consumer)
    await clock.run(1_000)
    expect([reading.records.length, consumer.health().bufferedBytes]).toEqual([10, 0])
    await expectCleanClose(harness)
  })
})
