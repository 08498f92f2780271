import { describe, expect, it } from 'vitest'
import type { TopicPosition } from '../../../src/client/groups/owned-partition.ts'
import { ORDERS_0, staged, work } from './stage.ts'
import { AT_END, recreateOrders } from './start-stage.ts'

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

describe('GroupConsumer: a start at the end', () => {
  it(
    'the committed offsets have expired -> a warning for each non-empty partition, and none at the next start',
    staged(
      {
        partitions: 2,
        settings: { 'offsets.retention.minutes': 1, 'offsets.retention.check.interval.ms': 1_000 },
      },
      async (stage, sim) => {
        const started: TopicPosition[] = []
        const join = async (): Promise<void> => {
          const consumer = stage.member({
            from: 'end',
            onStartedAtEnd: (positions) => started.push(...positions),
          })
          await consumer.ready()
          await consumer.close()
        }
        await join()
        await stage.fill(3)
        await sim.sleep(65_000)
        expect(stage.warnings).toEqual([])
        await join()
        await join()
        expect(stage.warnings).toMatchObject([
          { event: AT_END, fields: { group: 'billing', ...ORDERS_0, offset: 3, skipped: 3 } },
        ])
        expect(started).toMatchObject([{ ...ORDERS_0, offset: 3 }])
      },
    ),
  )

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
