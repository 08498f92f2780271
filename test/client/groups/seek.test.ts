import { describe, expect, it } from 'vitest'
import { deferred } from '../../../src/base/async/promises.ts'
import type { RecordHandler } from '../../../src/index.ts'
import { never } from '../../support/promises.ts'
import { ORDERS_0, offsetsOf, withShop, work } from '../shop.ts'

const ALTERNATING = Array.from({ length: 8 }, (_, i) => (i % 2 === 0 ? 'slow' : 'quick'))

describe('GroupConsumer: seek with concurrency', () => {
  it.each([5, 6, 8])(
    'the handler of offset 5 seeks to %i -> earlier records are handled once, and the commit waits',
    (target) =>
      withShop({}, async (shop, sim) => {
        await shop.fill(ALTERNATING)
        const gate = deferred<void>()
        let hasSought = false
        const consumer = shop.member()
        const handler: RecordHandler = async ({ offset }) => {
          if (offset === 0) await gate.promise
          if (offset !== 5 || hasSought) return
          hasSought = true
          consumer.seek(ORDERS_0, target)
        }
        const { done } = work(consumer, handler, { concurrency: 4 })
        await sim.until(() => hasSought)
        await sim.sleep(1_000)
        expect(shop.committed).toEqual({ 'orders/0': 0 })
        gate.resolve()
        await sim.until(() => shop.committed['orders/0'] === 8)
        expect(offsetsOf(done).filter((offset) => offset % 2 === 0)).toEqual(
          target === 8 ? [0, 2, 4] : [0, 2, 4, 6],
        )
      })(),
  )

  it.each([
    ['each back to its record', (offset: number) => offset, [0, 1, 2, 3, 4, 5, 6, 7]],
    ['the first back, the last forward', (offset: number) => (offset === 3 ? 6 : offset), [0, 1, 2, 6, 7]],
  ])(
    'four handlers seek one after the other, %s -> none undoes an earlier seek',
    (_name, targetOf, expected) =>
      withShop({}, async (shop, sim) => {
        await shop.fill(8)
        const handled: number[] = []
        const gate = deferred<void>()
        const consumer = shop.member()
        let calls = 0
        const handler: RecordHandler = async ({ offset }) => {
          if (++calls > 4) return void handled.push(offset)
          await gate.promise
          consumer.seek(ORDERS_0, targetOf(offset))
        }
        work(consumer, handler, { concurrency: 4 })
        await sim.until(() => calls === 4)
        gate.resolve()
        await sim.until(() => shop.committed['orders/0'] === 8)
        expect(handled).toEqual(expected)
      })(),
  )
})

describe('GroupConsumer: the advice of HANDLER_FAILED', () => {
  it(
    'earlier records wait for their key -> they are handled first, so the advice skips only the failed one',
    withShop({}, async (shop, sim) => {
      await shop.fill(ALTERNATING)
      const handler: RecordHandler = async ({ offset }) => {
        if (offset === 0) await sim.sleep(1_500)
        if (offset === 5) throw new Error('declined')
      }
      const { consumer, done, ended } = work(shop.member(), handler, { concurrency: 4 })
      expect((await ended)?.message).toContain(
        'The position stays there. Fix the handler, seek to offset 6 to skip',
      )
      expect([offsetsOf(done).toSorted((a, b) => a - b), shop.committed]).toEqual([
        [0, 1, 2, 3, 4],
        { 'orders/0': 5 },
      ])
      consumer.seek(ORDERS_0, 6)
      const again = work(consumer, handler, { concurrency: 4 })
      await sim.until(() => shop.committed['orders/0'] === 8)
      expect(offsetsOf(again.done)).toEqual([6, 7])
    }),
  )

  it(
    'an earlier record fails too -> the error is about that one',
    withShop({}, async (shop, sim) => {
      await shop.fill(ALTERNATING)
      const handler: RecordHandler = async ({ offset }) => {
        if (offset === 0) await sim.sleep(1_500)
        if (offset === 5 || offset === 2) throw new Error('declined')
      }
      const { ended } = work(shop.member(), handler, { concurrency: 4 })
      expect((await ended)?.message).toMatch(/failed at offset 2 .* stays there/)
    }),
  )

  it(
    'an earlier handler hangs -> the true position is named, and even a seek past the failed record skips no other',
    withShop({}, async (shop, sim) => {
      await shop.fill(ALTERNATING)
      const { consumer, ended } = work(
        shop.member({ revokeTimeoutMs: 1_000 }),
        ({ offset }) => (offset === 2 ? never() : offset === 5 && Promise.reject(new Error('declined'))),
        { concurrency: 4 },
      )
      const { message } = (await ended)!
      expect(message).toContain('the position stays at offset 2. Fix the handler or set')
      consumer.seek(ORDERS_0, 6)
      const { done } = work(consumer)
      await sim.until(() => shop.committed['orders/0'] === 8)
      expect(offsetsOf(done)).toEqual([2, 3, 4, 6, 7])
    }),
  )
})
