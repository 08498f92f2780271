import { describe, expect, it } from 'vitest'
import { expectCleanClose } from '../harness.ts'
import { ORDERS_0, withShop } from '../shop.ts'
import { describeShapes, offsetsOf } from './batch-shapes.ts'
import { append, withTopic } from './reading.ts'

describe('BatchCursor', () => {
  describeShapes('none')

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
    withShop({}, async (shop) => {
      await shop.fill(3)
      await shop.fill(3)
      const consumer = shop.member()
      const seen: number[][] = []
      for await (const batch of consumer.batches()) {
        if (seen.push(offsetsOf(batch)) === 1) consumer.seek(batch, 2)
        if (batch.nextOffset === 6) break
      }
      await consumer.close()
      expect(seen).toEqual([[0, 1, 2], [2], [3, 4, 5]])
      expect(await shop.resumesAt()).toEqual([3])
    }),
  )

  it(
    'causal -> stops before the record that waits for its dependency',
    withShop({ partitions: 2 }, async (shop) => {
      const { producer } = shop
      const { token } = await producer.send({ ...ORDERS_0, partition: 1, value: 'cause' })
      await Promise.all(
        [null, token, null].map((dependsOn) => producer.send({ ...ORDERS_0, value: 'v', dependsOn })),
      )
      const consumer = shop.client.consumer({ topic: 'orders', from: 'beginning', causal: true })
      const seen: string[] = []
      for await (const batch of consumer.batches())
        if (seen.push(`${batch.partition}@${offsetsOf(batch).join()}`) === 3) break
      expect(seen).toEqual(['0@0', '1@0', '0@1,2'])
    }),
  )
})
