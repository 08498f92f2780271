import { expect, it } from 'vitest'
import { json, VltavaError } from '../../../src/index.ts'
import { errorOf } from '../../support/promises.ts'
import { ordersOf, withIds, withShop } from '../shop.ts'

const ASYNC_JSON = {
  encode: json().encode,
  decode: async (bytes: Uint8Array) => JSON.parse(Buffer.from(bytes).toString()),
}

for (const [name, value, options] of [
  ['a plain worker', json(), {}],
  ['an async codec', ASYNC_JSON, {}],
  ['exactlyOnce', json(), { exactlyOnce: true }],
] as const)
  it(
    `onDecodeError with ${name}: bad records -> reported, skipped and committed`,
    withShop({}, async (shop) => {
      for (const text of ['oops', '7', 'oops']) await shop.producer.send({ topic: 'orders', value: text })
      const orders = shop.client.topic('orders', { value })
      const seen: unknown[] = []
      const worker = orders.consume('billing', (record) => seen.push(record.value), {
        ...options,
        from: 'beginning',
        onDecodeError: ({ code }, { offset }) => seen.push(`${code} ${offset}`),
      })
      await orders.waitForGroup('billing')
      expect(seen).toEqual(['DECODE_FAILED 0', 7, 'DECODE_FAILED 2'])
      await worker.close()
      expect(await shop.resumesAt()).toEqual([3])
    }),
  )

it(
  'onDecodeError: the handler throws DECODE_FAILED, or the callback throws -> the worker stops at that record',
  withShop({}, async (shop) => {
    const orders = ordersOf(shop)
    await orders.sendAll(withIds(0))
    await shop.producer.send({ topic: 'orders', value: 'oops' })
    const fail = () => Promise.reject(new VltavaError('DECODE_FAILED', 'no'))
    const inHandler = orders.consume('a', fail, { from: 'beginning', onDecodeError: () => {} })
    expect((await errorOf(inHandler.done))!.message).toContain('failed at offset 0')
    const inCallback = orders.consume('b', () => {}, { from: 'beginning', onDecodeError: fail })
    expect((await errorOf(inCallback.done))!.message).toContain('failed at offset 1')
    expect(() => orders.consume('c', fail, { onDecodeError: fail, retryDecodeErrors: true })).toThrow(
      'Leave one of the two out',
    )
  }),
)
