import avro from 'avsc'
import { describe, expect, it } from 'vitest'
import { type Codec, json } from '../../../src/index.ts'
import { errorOf, toArray } from '../../support/promises.ts'
import { Order, ordersOf, storedIds, withIds, withShop } from '../shop.ts'

describe('topic.send', () => {
  it(
    'Avro through the two functions of a codec -> read back',
    withShop({}, async ({ client }) => {
      const type = avro.Type.forSchema({
        type: 'record',
        name: 'Order',
        fields: [{ name: 'id', type: 'int' }],
      })
      const value: Codec<{ id: number }> = {
        encode: (order) => type.toBuffer(order),
        decode: (stored) => type.fromBuffer(Buffer.from(stored)),
      }
      const orders = client.topic('orders', { value })
      await orders.send({ id: 3 })
      expect(await errorOf(orders.send({ id: 0.5 }))).toMatchObject({ code: 'INVALID_VALUE' })
      const [record] = await toArray(orders.records({ follow: false }))
      expect([{ ...record!.value }, [...record!.raw.value!]]).toEqual([{ id: 3 }, [6]])
    }),
  )
})

describe('topic.sendAll', () => {
  it(
    'more than the buffer holds, compressed, then a send -> all in order',
    withShop({}, async (shop) => {
      const producer = shop.client.producer({ bufferBytes: 65_536, compression: 'gzip' })
      const orders = shop.client.topic('orders', { value: json(Order), producer })
      const ids = Array.from({ length: 10_000 }, (_, id) => id)
      const [receipts] = await Promise.all([orders.sendAll(withIds(...ids)), orders.send({ id: -1 })])
      expect(receipts.map(({ offset }) => offset)).toEqual(ids)
      expect(await storedIds(shop)).toEqual([...ids, -1])
    }),
  )

  it(
    'aborted while it waits for buffer space -> indefinite, and the rest is never sent',
    withShop({}, async (shop) => {
      const producer = shop.client.producer({ bufferBytes: 65_536 })
      const orders = shop.client.topic('orders', { value: json(Order), producer })
      const controller = new AbortController()
      const sending = orders.sendAll(withIds(...Array(10_000).keys()), { signal: controller.signal })
      const acceptedCount = producer.bufferedRecords
      controller.abort()
      expect(await errorOf(sending)).toMatchObject({ code: 'ABORTED', definite: false })
      await orders.send({ id: -1 })
      expect(await storedIds(shop)).toEqual([...Array(acceptedCount).keys(), -1])
    }),
  )
})

describe('topic.records', () => {
  it.each([
    [true, 'signal', undefined],
    [true, 'client', undefined],
    [false, 'stream', undefined],
    [false, 'signal', 'ABORTED'],
    [false, 'client', 'CLOSED'],
  ] as const)('follow %s, ended in a batch by its %s -> %s', (follow, by, code) =>
    withShop({}, async (shop, sim) => {
      await ordersOf(shop).sendAll(withIds(1, 2, 3))
      const [client, controller] = [sim.client(), new AbortController()]
      const stream = ordersOf({ client }).records({ from: 'beginning', follow, signal: controller.signal })
      const end = {
        signal: async () => controller.abort(),
        client: () => client.close(),
        stream: () => stream.close(),
      }[by]
      let count = 0
      const loop = async () => {
        for await (const _ of stream) if (++count === 1) await end()
      }
      expect([(await errorOf(loop()))?.code, count]).toEqual([code, 1])
    })(),
  )
})
