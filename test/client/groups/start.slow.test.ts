import { describe, expect, it } from 'vitest'
import { staged, work } from './stage.ts'
import { recreateOrders } from './start-stage.ts'

describe('GroupConsumer: a recreated topic', () => {
  it(
    'while a member runs that never commits -> its successor reads all of it too',
    staged({}, async (stage, sim) => {
      const first = work(stage.member({ from: 'end', waitForTopics: true, autoCommit: false }))
      await first.consumer.ready()
      await recreateOrders(stage, 1)
      await sim.until(() => first.done.length === 2)
      await first.consumer.close()
      const { done } = work(stage.member({ from: 'end' }))
      await sim.until(() => done.length === 2)
      expect(done).toEqual(['orders/0@0', 'orders/0@1'])
    }),
  )
})

describe('GroupConsumer: the option from', () => {
  it(
    'each of its forms -> the new group starts there',
    staged({}, async (stage) => {
      await stage.fill(3)
      const offsets: number[] = []
      for (const from of ['beginning', { last: 1 }, { timestampMs: 2 ** 50 }, 'end'] as const) {
        const consumer = stage.member({ group: `group-${offsets.length}`, from })
        await consumer.ready()
        offsets.push((await consumer.positions())[0]!.offset)
      }
      expect(offsets).toEqual([0, 2, 3, 3])
    }),
  )
})
