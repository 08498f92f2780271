import { describe, expect, it } from 'vitest'
import { text } from '../../../src/client/node.ts'
import { ORDERS_0, staged, work } from './stage.ts'
import { recreateOrders } from './start-stage.ts'

describe('GroupConsumer: a recreated topic', () => {
  it(
    'while the group is stopped -> is read from its log start, and shows as lag until then',
    staged({}, async (stage, sim) => {
      const first = stage.member({ from: 'end' })
      await first.ready()
      await first.close()
      await recreateOrders(stage, 2)
      expect(await stage.client.admin.groups.describe('billing')).toMatchObject({ lag: 4 })
      await stage.client.admin.deleteRecords({ ...ORDERS_0, before: 1 })
      const { done } = work(stage.member({ from: 'end' }))
      await sim.until(() => done.length === 3)
      expect([done.toSorted(), stage.warnings]).toEqual([['orders/0@1', 'orders/1@0', 'orders/1@1'], []])
    }),
  )
})

describe('GroupConsumer: the default start', () => {
  it(
    'a new group, and the same after its offsets have expired -> it reads from the beginning',
    staged(
      { settings: { 'offsets.retention.minutes': 1, 'offsets.retention.check.interval.ms': 1_000 } },
      async (stage, sim) => {
        for (const count of [1, 2]) {
          await stage.fill(1)
          const { consumer, done } = work(stage.member({ from: undefined }))
          await sim.until(() => stage.committed['orders/0'] === count)
          expect(done).toEqual(['orders/0@0', 'orders/0@1'].slice(0, count))
          await consumer.close()
          await sim.sleep(65_000)
        }
      },
    ),
  )

  it(
    'a typed worker, and a record that is sent before the worker has joined -> the handler gets it',
    staged({}, async ({ client }) => {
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
    staged({}, async (stage) => {
      await stage.fill(2)
      await using consumer = stage.client.consumer({ topics: ['orders'] })
      await consumer.ready()
      expect(await consumer.positions()).toMatchObject([{ ...ORDERS_0, offset: 2 }])
    }),
  )
})

describe('GroupConsumer: a start at the end', () => {
  it(
    'retention has passed the committed offset -> an error, or with autoOffsetReset a warning',
    staged({}, async (stage, sim) => {
      const first = stage.member({ from: 'end' })
      await first.ready()
      await first.close()
      await stage.fill(3)
      await stage.client.admin.deleteRecords({ ...ORDERS_0, before: 1 })
      const strict = work(stage.member({ from: 'end' }))
      expect(await strict.ended).toMatchObject({ code: 'OFFSET_OUT_OF_RANGE' })
      await strict.consumer.close()
      work(stage.member({ autoOffsetReset: 'latest' }))
      await sim.until(() => stage.committed['orders/0'] === 3)
      expect(stage.warned('offset-reset')).toMatchObject([ORDERS_0])
    }),
  )
})
