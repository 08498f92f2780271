import { describe, expect, it } from 'vitest'
import { recreateOrders, withShop, work } from '../shop.ts'

describe('GroupConsumer: a recreated topic', () => {
  it(
    'while a member runs that never commits -> its successor reads all of it too',
    withShop({}, async (shop, sim) => {
      const first = work(shop.member({ from: 'end', waitForTopics: true, autoCommit: false }))
      await first.consumer.ready()
      await recreateOrders(shop, 1)
      await sim.until(() => first.done.length === 2)
      await first.consumer.close()
      const { done } = work(shop.member({ from: 'end' }))
      await sim.until(() => done.length === 2)
      expect(done).toEqual(['orders/0@0', 'orders/0@1'])
    }),
  )
})

describe('GroupConsumer: the option from', () => {
  it(
    'each of its forms -> the new group starts there',
    withShop({}, async (shop) => {
      await shop.fill(3)
      const offsets: number[] = []
      for (const from of ['beginning', { last: 1 }, { timestampMs: 2 ** 50 }, 'end'] as const) {
        const consumer = shop.member({ group: `group-${offsets.length}`, from })
        await consumer.ready()
        offsets.push((await consumer.positions())[0]!.offset)
      }
      expect(offsets).toEqual([0, 2, 3, 3])
    }),
  )
})
