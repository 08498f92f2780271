import { describe, expect, it } from 'vitest'
import { deferred } from '../../../src/base/async/promises.ts'
import type { Receipt } from '../../../src/index.ts'
import { Requests } from '../requests.ts'
import { textTopic, withShop, withTransactions } from '../shop.ts'
import { AT_ONCE, countOf, projector, timedOut } from './projector.ts'

describe('waitForGroup with receipts', () => {
  it(
    'any form of receipt, in any client -> resolves after the handler, without a commit interval',
    withShop({ partitions: 3 }, async ({ client }, sim) => {
      const orders = textTopic(client, 'orders')
      const handled: string[] = []
      await projector(sim, ({ value }) => sim.sleep(10).then(() => handled.push(value))).ready()
      const forms = [
        (receipts: Receipt[]) => receipts,
        (receipts: Receipt[]) => JSON.parse(JSON.stringify(receipts.toReversed())) as Receipt[],
        (receipts: Receipt[]) => receipts.map(({ token }) => token),
        () => undefined,
      ]
      for (const form of forms)
        for (const waiter of [orders, textTopic(sim.client(), 'orders')]) {
          const receipts = await orders.sendAll([0, 0, 2].map((partition) => ({ value: 'v', partition })))
          await waiter.waitForGroup('projector', form(receipts), AT_ONCE)
          expect(handled.splice(0)).toHaveLength(3)
        }
      await orders.waitForGroup('projector', [], AT_ONCE)
    }),
  )

  it(
    'a slow record with concurrency -> holds up later waits of its partition, and no others',
    withShop({ partitions: 2 }, async ({ client }, sim) => {
      const orders = textTopic(client, 'orders')
      const slow = deferred<void>()
      await projector(sim, ({ value }) => value === 'slow' && slow.promise, { concurrency: 4 }).ready()
      const [before, , after] = await orders.sendAll(
        ['a', 'slow', 'b'].map((value) => ({ value, key: value, partition: 0 })),
      )
      let isDone = false
      const waiting = orders.waitForGroup('projector', after).then(() => {
        isDone = true
      })
      await sim.sleep(100)
      await orders.waitForGroup('projector', before, AT_ONCE)
      await orders.waitForGroup('projector', await orders.send('c', { partition: 1 }), AT_ONCE)
      const requests = new Requests()
      await sim.sleep(11_000)
      expect(isDone).toBe(false)
      expect(countOf(requests, 'await-offsets')).toBeLessThanOrEqual(6)
      slow.resolve()
      await sim.sleep(300)
      expect(isDone).toBe(true)
      await waiting
    }),
  )

  it(
    'a committed offset from an earlier leader epoch than the record -> does not count',
    withShop({}, async ({ client }, sim) => {
      const orders = textTopic(client, 'orders')
      projector(sim)
      const receipt = await orders.send('a')
      const rewritten = { ...receipt, leaderEpoch: receipt.leaderEpoch + 1 }
      const requests = new Requests()
      await expect(orders.waitForGroup('projector', rewritten, { timeout: '3s' })).rejects.toMatchObject(
        timedOut('truncated'),
      )
      expect(countOf(requests, 'await-offsets')).toBeLessThan(20)
    }),
  )
})

describe('waitForGroup without a receipt', () => {
  it(
    'an open transaction -> is waited for, and named by a timeout',
    withTransactions({}, async ({ client }, sim) => {
      const orders = textTopic(client, 'orders')
      const handled: string[] = []
      await projector(sim, ({ value }) => handled.push(value)).ready()
      await client.transaction(
        async (tx) => {
          for (const receipt of [await orders.send('a', { tx }), undefined])
            await expect(orders.waitForGroup('projector', receipt, { timeout: '1s' })).rejects.toMatchObject(
              timedOut('held up by transaction "checkout"'),
            )
        },
        { transactionalId: 'checkout' },
      )
      await orders.waitForGroup('projector', AT_ONCE)
      expect(handled).toEqual(['a'])
    }),
  )
})
