import { describe, expect, it } from 'vitest'
import { deferred } from '../../../src/base/async/promises.ts'
import { offsetsOf, withShop, work } from '../shop.ts'

describe('GroupConsumer: seek with concurrency', () => {
  it.each([1, 4])(
    'concurrency %i, a seek past a record in its backoff -> its key and the commit go on',
    (concurrency) =>
      withShop({}, async (shop, sim) => {
        await shop.fill(['a', 'b', 'a'])
        const consumer = shop.member({
          onStalled: ({ record }) => consumer.seek(record!, record!.offset + 1),
        })
        const retry = { backoffMs: 3_600_000 }
        const { done } = work(consumer, ({ offset }) => offset === 0 && Promise.reject(new Error('no')), {
          concurrency,
          retry,
        })
        await sim.until(() => shop.committed['orders/0'] === 3)
        expect(new Set(offsetsOf(done))).toEqual(new Set([1, 2]))
      })(),
  )

  it(
    'a seek to the results of endOffsets -> skips the records that no handler has received',
    withShop({}, async (shop, sim) => {
      await shop.fill(Array.from({ length: 50 }, () => 'k'))
      const gate = deferred<void>()
      const { consumer, done } = work(shop.member(), () => gate.promise, { concurrency: 4 })
      await sim.sleep(2_000)
      for (const end of await consumer.endOffsets()) consumer.seek(end, end.offset)
      gate.resolve()
      await sim.until(() => shop.committed['orders/0'] === 50)
      expect(offsetsOf(done)).toEqual([0])
    }),
  )
})
