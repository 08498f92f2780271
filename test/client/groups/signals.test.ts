import { describe, expect, it } from 'vitest'
import type { AbortOptions } from '../../../src/client/common/abort.ts'
import { errorOf } from '../../support/promises.ts'
import { ORDERS_0, type Shop, withShop } from '../shop.ts'

type Call = (options: AbortOptions) => Promise<unknown>

const CALLS: readonly (readonly [string, (shop: Shop) => Call])[] = [
  ...(['ready', 'positions', 'checkpoint', 'endOffsets'] as const).map((name) => {
    const open = ({ sim }: Shop): Call => {
      const consumer = sim.client().consumer({ topic: 'orders' })
      return (options) => consumer[name](options)
    }
    return [`Consumer.${name}`, open] as const
  }),
  ...(['ready', 'positions', 'endOffsets'] as const).map((name) => {
    const open = (shop: Shop): Call => {
      const consumer = shop.member({ topics: ['refunds', /^orders/] })
      return (options) => consumer[name](options)
    }
    return [`GroupConsumer.${name}`, open] as const
  }),
]

describe('consumers: the signal of a call', () => {
  it.each(CALLS)(
    '%s: aborted before or while it waits -> ABORTED at once, and the next call works',
    (_, open) =>
      withShop({}, async (shop, sim) => {
        const call = open(shop)
        expect(await errorOf(call({ signal: 'now' as never }))).toMatchObject({ code: 'INVALID_ARGUMENT' })
        expect(await errorOf(call({ signal: AbortSignal.abort() }))).toMatchObject({ code: 'ABORTED' })
        sim.cluster.pause(1)
        const controller = new AbortController()
        const waiting = errorOf(call({ signal: controller.signal }))
        await sim.sleep(100)
        const abortedAtMs = sim.clock.monotonicMs()
        controller.abort('enough')
        expect(await waiting).toMatchObject({ code: 'ABORTED', cause: 'enough', definite: true })
        expect(sim.clock.monotonicMs()).toBe(abortedAtMs)
        sim.cluster.resume(1)
        expect(await errorOf(call({ signal: new AbortController().signal }))).toBeNull()
      })(),
  )

  it(
    'commit: aborted before -> nothing is stored; aborted in flight -> the outcome is unknown',
    withShop({}, async (shop, sim) => {
      await shop.fill(1)
      const consumer = shop.member({ autoCommit: false })
      await consumer[Symbol.asyncIterator]().next()
      const early = await errorOf(consumer.commit({ signal: AbortSignal.abort() }))
      await sim.sleep(1_000)
      expect([early, shop.committed]).toMatchObject([{ code: 'ABORTED', definite: true }, {}])
      expect(await consumer.positions()).toMatchObject([{ offset: 0 }])
      const controller = new AbortController()
      const committing = errorOf(consumer.commit({ signal: controller.signal }))
      controller.abort()
      expect(await committing).toMatchObject({ code: 'ABORTED', definite: false })
      await sim.until(() => shop.committed['orders/0'] === 1)
    }),
  )

  it(
    'commit: offsets in any shape -> still refused',
    withShop({}, async (shop) => {
      const consumer = shop.member()
      const { signal } = new AbortController()
      const offset = { ...ORDERS_0, offset: 1 }
      for (const given of [
        [[]],
        [offset],
        [{ ...offset, signal }],
        [new Map([[0, 1]])],
        [1],
        [{ signal }, [offset]],
      ])
        await expect(consumer.commit(...(given as [never]))).rejects.toThrow('takes no offsets')
      await expect(consumer.commit(signal as never)).rejects.toThrow('as { signal }')
    }),
  )
})
