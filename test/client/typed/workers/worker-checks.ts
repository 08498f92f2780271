// What the quick and the slow tests of workers share.

import { expect } from 'vitest'
import { ordersOf, type Shop, withShop } from '../../shop.ts'

export const FROM_START = { from: 'beginning' } as const

export const topicNames = async ({ client }: Shop) =>
  (await client.admin.listTopics()).map(({ name }) => name).toSorted()

export const expectStoppedAtOnce = (
  by: 'close' | 'dispose' | 'signal' | 'aborted before' | 'client',
): Promise<void> =>
  withShop({}, async (shop, sim) => {
    const [client, controller] = [sim.client(), new AbortController()]
    if (by === 'aborted before') controller.abort()
    const worker = ordersOf({ client }).consume('billing', () => {}, {
      deadLetter: true,
      signal: controller.signal,
    })
    if (by === 'close') await worker.close()
    else if (by === 'dispose') await worker[Symbol.asyncDispose]()
    else if (by === 'client') await client.close()
    else controller.abort()
    await worker.done
    await sim.sleep(5_000)
    expect(await topicNames(shop)).toEqual(['orders', 'refunds'])
  })()
