import { describe, expect, it } from 'vitest'
import { never } from '../../support/promises.ts'
import { withShop } from '../shop.ts'

describe('GroupConsumer: positions', () => {
  it(
    'TXN-12: a crash in the body of a loop -> that record comes again, and none before it',
    withShop({}, async (shop, sim) => {
      await shop.fill(5)
      const worker = sim.process('worker', async (own) => {
        for await (const { offset } of own.client().consumer(shop.options())) if (offset === 3) await never()
      })
      await sim.sleep(3_000)
      worker.crash()
      expect(await shop.resumesAt()).toEqual([3])
    }),
  )
})
