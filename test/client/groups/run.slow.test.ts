import { describe, expect, it } from 'vitest'
import type { HandlerContext } from '../../../src/index.ts'
import { never } from '../../support/promises.ts'
import { withShop, work } from '../shop.ts'
import { expectTurnAfterBlocking } from './blocking-call.ts'

describe('GroupConsumer: run', () => {
  it(
    'the signal of a handler -> its own, so listeners do not gather; asked for late, it has aborted',
    withShop({}, async (shop, sim) => {
      await shop.fill(3)
      const contexts: HandlerContext[] = []
      const { consumer } = work(
        shop.member({ revokeTimeoutMs: 1_000 }),
        (_, context) => contexts.push(context) > 1 && never(),
        { concurrency: 2 },
      )
      await sim.until(() => contexts.length === 3)
      const early = contexts.slice(0, 2).map(({ signal }) => signal)
      await consumer.close()
      expect([...early, contexts[2]!.signal].map(({ aborted }) => aborted)).toEqual([false, true, true])
    }),
  )

  it(
    'client.close -> a running handler can still send',
    withShop({}, async (shop, sim) => {
      await shop.fill(3)
      const { done, ended } = work(shop.client.consumer(shop.options()), async () => {
        await sim.sleep(500)
        await shop.client.session().send({ topic: 'refunds', value: 'v' })
      })
      await sim.until(() => done.length === 1)
      await shop.client.close()
      expect([await ended, await shop.resumesAt()]).toEqual([null, [2]])
    }),
  )
})

describe('GroupConsumer: code that never waits for I/O', () => {
  it.each(['async run', 'loop'] as const)(
    '%s, a call that blocks after many quick ones -> the event loop gets a turn before the next',
    expectTurnAfterBlocking,
  )
})
