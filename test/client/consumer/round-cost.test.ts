import { expect, it, vi } from 'vitest'
import { PartitionState } from '../../../src/client/consumer/subscription-state.ts'
import { withShop } from '../shop.ts'

const PARTITIONS = 12
const ROUNDS = 4

it.each(['alone', 'in a group'])(
  'a consumer %s tails many partitions, and one gets records -> no round looks at the others',
  (how) =>
    withShop({ partitions: PARTITIONS }, async (shop, sim) => {
      for (let partition = 0; partition < PARTITIONS; partition++) await shop.fill(1, { partition })
      const consumer =
        how === 'alone'
          ? shop.client.consumer({ topic: 'orders', from: 'beginning' })
          : shop.member({ autoCommit: false })
      const records = consumer[Symbol.asyncIterator]()
      for (let i = 0; i < PARTITIONS; i++) await records.next()
      await sim.sleep(2_000)
      const round = async (): Promise<void> => {
        const [next] = await Promise.all([records.next(), shop.fill(1, { partition: 7 })])
        expect(next.value.partition).toBe(7)
        await sim.sleep(10)
      }
      for (let i = 0; i < ROUNDS; i++) await round()
      const looks = [
        vi.spyOn(PartitionState.prototype, 'isPaused', 'get'),
        vi.spyOn(PartitionState.prototype, 'phase', 'get'),
      ]
      try {
        for (let i = 0; i < ROUNDS; i++) await round()
        const seen = looks.flatMap(({ mock }) => mock.contexts as PartitionState[])
        expect(new Set(seen.map(({ partition }) => partition))).toEqual(new Set([7]))
      } finally {
        for (const spy of looks) spy.mockRestore()
      }
    })(),
)
