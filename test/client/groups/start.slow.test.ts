import { describe, expect, it } from 'vitest'
import { staged, work } from './stage.ts'
import { AT_END, recreateOrders } from './start-stage.ts'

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
      expect(stage.warned(AT_END)).toEqual([])
    }),
  )
})

describe('GroupConsumer: a start at the end', () => {
  it(
    'other values of from -> a warning only where they mean the end',
    staged({}, async (stage) => {
      await stage.fill(3)
      const starts = { first: 'beginning', last: { last: 1 }, future: { timestampMs: 2 ** 50 } } as const
      for (const [group, from] of Object.entries(starts)) await stage.member({ group, from }).ready()
      expect(stage.warned(AT_END)).toMatchObject([{ group: 'future' }])
    }),
  )
})
