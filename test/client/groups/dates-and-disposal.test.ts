import { runInNewContext } from 'node:vm'
import { describe, expect, it } from 'vitest'
import { resolveConsumerOptions } from '../../../src/client/consumer/consumer-options.ts'
import { resolveGroupOptions } from '../../../src/client/groups/group-options.ts'
import { resolveReadOptions } from '../../../src/client/session/read-options.ts'
import { ORDERS_0, withShop, work } from '../shop.ts'

describe('from: a Date', () => {
  it.each([
    ['this realm', (ms: number) => new Date(ms)],
    ['another realm', (ms: number): Date => runInNewContext(`new Date(${ms})`)],
  ])('of %s -> every reader starts at the first record at or after it', (_, dateAt) =>
    withShop({}, async ({ client, producer }, sim) => {
      const nowMs = sim.clock.wallMs()
      for (const agoMs of [3_000, 2_000, 1_000])
        await producer.send({ ...ORDERS_0, value: 'v', timestampMs: nowMs - agoMs })
      const date = dateAt(nowMs - 2_500)
      for (const from of [date, { 0: date }, new Map([[0, date]])])
        expect(await client.consumer({ topic: 'orders', from }).positions()).toEqual(new Map([[0, 1]]))
      for (const group of [null, 'billing'])
        expect(await client.consumer({ group, topics: ['orders'], from: date }).positions()).toMatchObject([
          { offset: 1 },
        ])
      const { records } = await client.read({ topic: 'orders', from: date })
      expect(records.map(({ offset }) => offset)).toEqual([1, 2])
      const reset = await client.admin.groups.reset({ group: 'audit', topics: ['orders'], to: date })
      expect(reset).toMatchObject([{ position: 1 }])
    })(),
  )

  it.each([
    [new Date('soon'), /a Date from 1970 on.*invalid Date/i],
    [new Date(-1), /a Date from 1970 on.*1969-12-31/],
  ])('%s -> refused', (from, message) => {
    expect(() => resolveConsumerOptions({ topic: 'orders', from })).toThrow(message)
    expect(() => resolveConsumerOptions({ topic: 'orders', from: { 0: from } })).toThrow(message)
    expect(() => resolveGroupOptions({ topics: ['orders'], from })).toThrow(message)
    expect(() => resolveReadOptions({ topic: 'orders', from })).toThrow(message)
  })
})

describe('consumers: disposal', () => {
  it(
    'the end of the block -> closed, and the processed offsets are committed',
    withShop({}, async (shop, sim) => {
      await shop.fill(2)
      const single = shop.client.consumer({ topic: 'orders' })
      const { consumer, done } = work(shop.member({ autoCommitIntervalMs: 3_600_000 }))
      {
        await using _single = single
        await using _member = consumer
        await sim.until(() => done.length === 2)
      }
      expect([single.isClosed, consumer.isClosed, shop.committed]).toEqual([true, true, { 'orders/0': 2 }])
    }),
  )
})
