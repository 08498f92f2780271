import { describe, expect, it } from 'vitest'
import { bytes } from '../../../../src/index.ts'
import { errorOf } from '../../../support/promises.ts'
import { logOfWarnings, ordersOf, withShop } from '../../shop.ts'
import { expectStoppedAtOnce, FROM_START, topicNames } from './worker-checks.ts'

describe('a worker', () => {
  it(
    'from the end, with records in its retry topic -> reads those',
    withShop({}, async (shop, sim) => {
      await shop.client.admin.createTopic({ name: 'retry.orders.billing' })
      await shop.producer.send({ topic: 'retry.orders.billing', value: '{"id":7}' })
      await ordersOf(shop).send({ id: 1 })
      const seen: number[] = []
      const worker = ordersOf(shop).consume('billing', ({ value }) => seen.push(value.id), {
        from: 'end',
        deadLetter: true,
      })
      await worker.ready()
      await ordersOf(shop).send({ id: 2 })
      await sim.until(() => seen.length === 2)
      expect(seen.toSorted((a, b) => a - b)).toEqual([2, 7])
    }),
  )

  it(
    'two that start together -> share the partitions and the topics that they create',
    withShop({ partitions: 2 }, async (shop, sim) => {
      const workers = [0, 1].map(() =>
        ordersOf({ client: sim.client() }).consume('billing', () => {}, { deadLetter: true }),
      )
      await Promise.all(workers.map((worker) => worker.ready()))
      await sim.until(() => workers.every((worker) => worker.health().assigned))
      expect(await topicNames(shop)).toEqual([
        'dlq.orders.billing',
        'orders',
        'refunds',
        'retry.orders.billing',
      ])
    }),
  )

  it(
    'a missing topic -> done and ready reject, and no topic is created',
    withShop({}, async (shop) => {
      const worker = shop.client
        .topic('odrers', { value: bytes() })
        .consume('billing', () => {}, { deadLetter: true })
      const errors = await Promise.all([errorOf(worker.done), errorOf(worker.ready())])
      expect(errors.map((error) => error?.code)).toEqual([
        'UNKNOWN_TOPIC_OR_PARTITION',
        'UNKNOWN_TOPIC_OR_PARTITION',
      ])
      expect(await topicNames(shop)).toEqual(['orders', 'refunds'])
    }),
  )

  it(
    'paused -> no records until it is resumed; an onError that throws -> logged',
    withShop({}, async (shop, sim) => {
      const events: string[] = []
      const orders = ordersOf({ client: sim.client({ log: logOfWarnings((event) => events.push(event)) }) })
      const worker = orders.consume('billing', () => Promise.reject(new Error('no')), {
        ...FROM_START,
        deadLetter: true,
        onError: () => Promise.reject(new Error('too')),
      })
      worker.pause()
      await ordersOf(shop).send({ id: 1 })
      await sim.sleep(5_000)
      expect(events).toEqual([])
      worker.resume()
      await sim.until(() => events.length === 3)
      expect(events).toEqual(['on-error-failed', 'handler-failed', 'dead-letter-sent'])
    }),
  )

  it.each(['dispose', 'signal', 'aborted before', 'client'] as const)(
    'stopped at once by %s -> done resolves, and no topic is created',
    expectStoppedAtOnce,
  )
})
