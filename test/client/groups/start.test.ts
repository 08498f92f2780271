import { describe, expect, it } from 'vitest'
import { text } from '../../../src/client/node.ts'
import { ORDERS_0, recreateOrders, withShop, work } from '../shop.ts'

describe('GroupConsumer: a recreated topic', () => {
  it(
    'while the group is stopped -> is read from its log start, and shows as lag until then',
    withShop({}, async (shop, sim) => {
      const first = shop.member({ from: 'end' })
      await first.ready()
      await first.close()
      await recreateOrders(shop, 2)
      expect(await shop.client.admin.groups.describe('billing')).toMatchObject({ lag: 4 })
      await shop.client.admin.deleteRecords({ ...ORDERS_0, before: 1 })
      const { done } = work(shop.member({ from: 'end' }))
      await sim.until(() => done.length === 3)
      expect([done.toSorted(), shop.warnings]).toEqual([['orders/0@1', 'orders/1@0', 'orders/1@1'], []])
    }),
  )
})

describe('GroupConsumer: the default start', () => {
  it(
    'a new group, and the same after its offsets have expired -> it reads from the beginning',
    withShop(
      { settings: { 'offsets.retention.minutes': 1, 'offsets.retention.check.interval.ms': 1_000 } },
      async (shop, sim) => {
        for (const count of [1, 2]) {
          await shop.fill(1)
          const { consumer, done } = work(shop.member({ from: undefined }))
          await sim.until(() => shop.committed['orders/0'] === count)
          expect(done).toEqual(['orders/0@0', 'orders/0@1'].slice(0, count))
          await consumer.close()
          await sim.sleep(65_000)
        }
      },
    ),
  )

  it(
    'a typed worker, and a record that is sent before the worker has joined -> the handler gets it',
    withShop({}, async ({ client }) => {
      const orders = client.topic('orders', { value: text() })
      await orders.send('earlier')
      const seen: string[] = []
      const worker = orders.consume('audit', ({ value }) => void seen.push(value))
      await orders.waitForGroup('audit', await orders.send('later'))
      await worker.close()
      expect(seen).toEqual(['earlier', 'later'])
    }),
  )

  it(
    'no group -> it starts at the end, as a consumer of one topic does',
    withShop({}, async (shop) => {
      await shop.fill(2)
      await using consumer = shop.client.consumer({ topics: ['orders'] })
      await consumer.ready()
      expect(await consumer.positions()).toMatchObject([{ ...ORDERS_0, offset: 2 }])
    }),
  )
})

describe('GroupConsumer: a start at the end', () => {
  it(
    'retention has passed the committed offset -> an error, or with autoOffsetReset a warning',
    withShop({}, async (shop, sim) => {
      const first = shop.member({ from: 'end' })
      await first.ready()
      await first.close()
      await shop.fill(3)
      await shop.client.admin.deleteRecords({ ...ORDERS_0, before: 1 })
      const strict = work(shop.member({ from: 'end' }))
      expect(await strict.ended).toMatchObject({ code: 'OFFSET_OUT_OF_RANGE' })
      await strict.consumer.close()
      work(shop.member({ autoOffsetReset: 'latest' }))
      await sim.until(() => shop.committed['orders/0'] === 3)
      expect(shop.warned('offset-reset')).toMatchObject([ORDERS_0])
    }),
  )
})
