import { describe, expect, it } from 'vitest'
import { deferred } from '../../../src/base/async/promises.ts'
import { WATCHES_MAX } from '../../../src/client/group-wait/group-waits.ts'
import { simulate } from '../../../src/testing/index.ts'
import { errorOf, failure, never } from '../../support/promises.ts'
import { Requests } from '../requests.ts'
import { textTopic, withShop } from '../shop.ts'
import { AT_ONCE, countOf, projector } from './projector.ts'

describe('waitForGroup under load', () => {
  it(
    'thousands of waits -> few requests, and few commits',
    withShop({ partitions: 4 }, async ({ client }, sim) => {
      const orders = textTopic(client, 'orders')
      const gate = deferred<void>()
      await projector(sim, () => gate.promise.then(() => sim.sleep(0.1))).ready()
      const receipts = await orders.sendAll(
        Array.from({ length: 2_000 }, (_, i) => ({ value: 'v', partition: i % 4 })),
      )
      const requests = new Requests()
      const waits = receipts
        .toReversed()
        .flatMap((receipt) =>
          [receipt, { ...receipt }, undefined].map((form) => orders.waitForGroup('projector', form)),
        )
      await sim.sleep(100)
      expect(requests.names.length).toBeLessThan(30)
      const startMs = sim.clock.monotonicMs()
      gate.resolve()
      await Promise.all(waits)
      expect(countOf(requests, 'commit-positions')).toBeLessThanOrEqual(
        (sim.clock.monotonicMs() - startMs) / 5 + 1,
      )
    }),
  )

  it(
    'too many groups at once -> SERVER_BUSY for the last, and other calls go on',
    withShop({}, async ({ client }, sim) => {
      const orders = textTopic(client, 'orders')
      const receipt = await orders.send('a')
      const waits = Array.from({ length: WATCHES_MAX }, (_, i) =>
        errorOf(orders.waitForGroup(`group-${i}`, receipt, AT_ONCE)),
      )
      await expect(orders.waitForGroup('projector', receipt)).rejects.toMatchObject(
        failure('SERVER_BUSY', 'most allowed'),
      )
      await Promise.all([orders.send('b'), ...waits])
      await sim.sleep(2_500)
      projector(sim)
      await orders.waitForGroup('projector', receipt)
    }),
  )
})

describe('waitForGroup under faults', () => {
  it(
    'the partition moves to another member -> that one commits early',
    withShop({}, async (shop, sim) => {
      const orders = textTopic(shop.client, 'orders')
      const stuck = projector(sim, never, { shutdownTimeout: 0 })
      await stuck.ready()
      let handledAtMs = -Infinity
      projector(sim, () => {
        handledAtMs = sim.clock.monotonicMs()
      })
      const waiting = orders.waitForGroup('projector', await orders.send('a'))
      await sim.sleep(500)
      await Promise.all([stuck.close(), waiting])
      expect(sim.clock.monotonicMs() - handledAtMs).toBeLessThan(300)
    }),
  )

  it.each(['kill', 'pause', 'stop'] as const)(
    '%s the coordinator -> the wait goes on at the next one',
    (fault) =>
      withShop({ brokers: 3 }, async (shop, sim) => {
        const orders = textTopic(shop.client, 'orders')
        await projector(sim, () => sim.sleep(1_000)).ready()
        const waiting = orders.waitForGroup('projector', await orders.send('a'))
        await sim.sleep(500)
        sim.cluster[fault](await shop.coordinator())
        await expect(waiting).resolves.toBeUndefined()
      })(),
  )

  it(
    'the coordinator cannot replicate the commit -> the wait does not resolve',
    withShop({ brokers: 3 }, async (shop, sim) => {
      const orders = textTopic(shop.client, 'orders')
      await projector(sim, () => sim.sleep(300)).ready()
      const coordinator = await shop.coordinator()
      const waiting = errorOf(orders.waitForGroup('projector', await orders.send('a'), { timeout: '500ms' }))
      await sim.sleep(200)
      const requests = new Requests()
      sim.cluster.partition(
        [coordinator],
        [1, 2, 3].filter((id) => id !== coordinator),
      )
      expect(await waiting).toMatchObject(failure('REQUEST_TIMED_OUT', 'progress is unknown'))
      expect(countOf(requests, 'commit-positions')).toBe(1)
    }),
  )

  it(
    'the cluster is down -> the timeout holds',
    withShop({}, async ({ client }, sim) => {
      const orders = textTopic(client, 'orders')
      const receipt = await orders.send('a')
      sim.cluster.kill(1)
      const startMs = sim.clock.monotonicMs()
      const errors = await Promise.all(
        [receipt, undefined].map((form) =>
          errorOf(orders.waitForGroup('projector', form, { timeout: '3s' })),
        ),
      )
      for (const error of errors)
        expect(error).toMatchObject(failure('REQUEST_TIMED_OUT', 'progress is unknown'))
      expect(sim.clock.monotonicMs() - startMs).toBeLessThan(3_600)
    }),
  )

  it.each([1, 2])(
    'random faults, seed %i -> every wait resolves, and only after its record is in the model',
    async (seed) => {
      const settings = { 'offsets.topic.num.partitions': 1 }
      await simulate(
        { seed, settings, faultEveryMs: 1_500, topics: [{ name: 'orders', partitions: 3 }] },
        async (sim) => {
          const model = new Set<string>()
          const options = {
            from: 'beginning',
            concurrency: 4,
            consumer: { autoCommitIntervalMs: 3_600_000 },
          } as const
          for (const name of ['a', 'b'])
            sim.process(
              name,
              (process) =>
                textTopic(process.client(), 'orders').consume(
                  'projector',
                  ({ value }) => process.clock.sleep(sim.random.below(300)).then(() => model.add(value)),
                  options,
                ).done,
              { onError: 'restart' },
            )
          const orders = textTopic(sim.client(), 'orders')
          const reads = Array.from({ length: 60 }, async (_, i) => {
            await sim.sleep(i * 200)
            const receipt = await orders.send(`order ${i}`, { partition: i % 3 })
            await orders.waitForGroup('projector', i % 4 === 0 ? undefined : receipt, { timeout: '2m' })
            return model.has(`order ${i}`)
          })
          const [found] = await Promise.all([Promise.all(reads), sim.sleep(12_000).then(() => sim.quiesce())])
          expect(found).not.toContain(false)
        },
      )
    },
  )
})
