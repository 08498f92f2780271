// The records of a batch share one delivery. These tests pin what a record then costs, and that nothing else is shared.

import { promiseHooks } from 'node:v8'
import { describe, expect, it } from 'vitest'
import { bytes, type GroupConsumer, type HandlerContext } from '../../../src/index.ts'
import { errorOf, never } from '../../support/promises.ts'
import { ORDERS_0, type Shop, withShop } from '../shop.ts'

type Read = (shop: Shop, onRecord: (record: { readonly offset: number }) => unknown) => unknown

const consume: Read = ({ client }, onRecord) =>
  client.topic('orders', { value: bytes() }).consume('billing', onRecord, { from: 'beginning' })

const loop: Read = async (shop, onRecord) => {
  for await (const record of shop.member()) onRecord(record)
}

describe('GroupConsumer: promises per record', () => {
  // An async function returns one promise, and waiting for a promise creates another.
  it.each<[string, number, Read]>([
    ['run', 0, (shop, onRecord) => shop.member().run(onRecord)],
    ['run with concurrency', 0, (shop, onRecord) => shop.member().run(onRecord, { concurrency: 8 })],
    ['consume', 0, consume],
    ['run, async handler', 2, (shop, onRecord) => shop.member().run(async (record) => onRecord(record))],
    ['consume, async handler', 2, (shop, onRecord) => consume(shop, async (record) => onRecord(record))],
    ['for await', 2, loop],
  ])('%s -> %i', (_, expected, read) =>
    withShop({}, async (shop, sim) => {
      await shop.fill(201)
      const countAtOffset: number[] = []
      let count = 0
      const stopCounting = promiseHooks.onInit(() => count++)
      try {
        read(shop, () => void countAtOffset.push(count))
        await sim.until(() => countAtOffset.length === 201)
      } finally {
        stopCounting()
      }
      expect((countAtOffset[200]! - countAtOffset[100]!) / 100).toBe(expected)
    })(),
  )
})

describe('GroupConsumer: a synchronous handler in the middle of a batch', () => {
  const fail = (): never => {
    throw new Error('no such customer')
  }

  it.each<[string, (consumer: GroupConsumer) => unknown, number[], number]>([
    ['pauses', (consumer) => consumer.pause(), [0, 1, 2], 3],
    ['closes', (consumer) => void consumer.close(), [0, 1, 2], 3],
    ['seeks', (consumer) => consumer.seek(ORDERS_0, 5), [0, 1, 2, 5], 6],
    ['throws', fail, [0, 1, 2], 2],
    ['returns a pending promise', never, [0, 1, 2], 2],
    // biome-ignore lint/suspicious/noThenProperty: the query builders of database clients are such objects
    ['returns a pending thenable', () => ({ then() {} }), [0, 1, 2], 2],
    ['commits and hangs', (consumer) => consumer.commit().then(never), [0, 1, 2], 2],
  ])('%s -> it takes effect at that record', (_, act, expectedOffsets, expectedCommit) =>
    withShop({}, async (shop, sim) => {
      await shop.fill(6)
      const consumer = shop.member({ revokeTimeoutMs: 100 })
      const offsets: number[] = []
      errorOf(consumer.run(({ offset }) => offsets.push(offset) === 3 && act(consumer))).catch(
        expect.unreachable,
      )
      await sim.until(() => offsets.length > 0)
      await sim.sleep(2_000)
      expect([offsets, shop.committed]).toEqual([expectedOffsets, { 'orders/0': expectedCommit }])
    })(),
  )

  it(
    'throws with concurrency -> the others do not run far ahead',
    withShop({}, async (shop) => {
      await shop.fill(500)
      let count = 0
      const error = await errorOf(shop.member().run(() => ++count === 3 && fail(), { concurrency: 2 }))
      expect([error?.code, count, shop.committed]).toEqual(['HANDLER_FAILED', 3, { 'orders/0': 2 }])
    }),
  )

  it(
    'succeeds in a retry -> no later record of any partition inherits the attempt',
    withShop({ partitions: 2 }, async (shop, sim) => {
      await Promise.all([shop.fill(3), shop.fill(50, { partition: 1 })])
      const calls: string[] = []
      shop
        .member()
        .run(
          ({ partition, offset }, { attempt }) => {
            if (partition === 1 && attempt === 1) return sim.sleep(10)
            return calls.push(`${offset}#${attempt}`) === 2 && fail()
          },
          { retry: { attempts: 2 } },
        )
        .catch(expect.unreachable)
      await sim.until(() => shop.committed['orders/0'] === 3 && shop.committed['orders/1'] === 50)
      expect(calls).toEqual(['0#1', '1#1', '1#2', '2#1'])
    }),
  )

  it.each<[string, (context: HandlerContext) => HandlerContext]>([
    ['kept', (context) => context],
    ['spread', (context) => ({ ...context })],
    ['frozen', (context) => Object.freeze(context)],
  ])('its context is %s -> each call has its own signal, and only an unfinished one aborts', (_, keep) =>
    withShop({}, async (shop, sim) => {
      await shop.fill(3)
      const consumer = shop.member({ revokeTimeoutMs: 100 })
      const contexts: HandlerContext[] = []
      consumer
        .run((_record, context) => contexts.push(keep(context)) === 3 && never())
        .catch(expect.unreachable)
      await sim.until(() => contexts.length === 3)
      const signals = contexts.map(({ signal }) => signal)
      expect(new Set([...signals, ...contexts.map(({ signal }) => signal)]).size).toBe(3)
      expect(Object.keys(contexts[0]!)).toEqual(['attempt', 'signal'])
      await consumer.close()
      expect(signals.map(({ aborted }) => aborted)).toEqual([false, false, true])
    })(),
  )
})
