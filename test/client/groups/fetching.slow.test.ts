// All topics of a consumer share one fetcher, one buffer, and one fetch session per broker.

import { describe, expect, it, onTestFinished, vi } from 'vitest'
import type { RequestOf } from '../../../src/formats/protocol/api.ts'
import { fetch } from '../../../src/formats/protocol/fetch.ts'
import { Connection } from '../../../src/io/net/connection.ts'
import { FETCH_SESSIONS_PER_CONNECTION_MAX } from '../../../src/model/limits.ts'
import { never } from '../../support/promises.ts'
import { ORDERS_0, type Shop, withShop, work } from '../shop.ts'

const KIB = 1024
const topics = ['orders', 'refunds']

/** Writes batches of one 4 KiB record, in turn to the partitions. */
async function backlog(
  shop: Shop,
  topic: string,
  size: { count: number; partitions: number },
): Promise<void> {
  const value = new Uint8Array(4 * KIB)
  for (let i = 0; i < size.count; i++)
    await shop.fill(['k'], { topic, partition: i % size.partitions, value })
}

describe('GroupConsumer: one fetcher for all topics', () => {
  it.each([null, 'billing'])('five topics on three brokers, group %s -> one session per broker', (group) =>
    withShop({ brokers: 3, partitions: 3 }, async (shop, sim) => {
      const names = [...topics, 'a', 'b', 'c']
      for (const name of names.slice(2)) await shop.client.admin.createTopic({ name, partitions: 3 })
      const requests = vi.spyOn(Connection.prototype, 'request')
      onTestFinished(() => requests.mockRestore())
      const { consumer, done } = work(shop.client.consumer({ group, topics: names, from: 'beginning' }))
      await consumer.ready()
      await sim.sleep(2_000)
      await Promise.all(
        names.flatMap((topic) => [0, 1, 2].map((partition) => shop.fill(1, { topic, partition }))),
      )
      await sim.until(() => done.length === 15)
      const byConnection = new Map<unknown, RequestOf<typeof fetch>[]>()
      for (const [i, [api, body]] of requests.mock.calls.entries()) {
        const connection = requests.mock.contexts[i]
        if (api.key !== fetch.key) continue
        byConnection.set(connection, [
          ...(byConnection.get(connection) ?? []),
          body as RequestOf<typeof fetch>,
        ])
      }
      const sessions = [...byConnection.values()].map((bodies) => {
        const inSession = bodies.filter(({ session }) => session !== null)
        return {
          opened: inSession.filter(({ session }) => session!.epoch === 0).length,
          topics: new Set(inSession.flatMap(({ partitions }) => partitions.map(({ topicId }) => topicId)))
            .size,
        }
      })
      expect(sessions).toEqual(Array(3).fill({ opened: 1, topics: 5 }))
    })(),
  )

  it(
    'a topic with a backlog and a slow handler -> a record of another topic does not queue behind it',
    withShop({ partitions: 4 }, async (shop, sim) => {
      await backlog(shop, 'orders', { count: 200, partitions: 4 })
      const consumer = shop.member({ topics, maxBufferedBytes: 256 * KIB })
      const buffered: number[] = []
      const { done } = work(consumer, () =>
        sim.sleep(100).then(() => buffered.push(consumer.health().bufferedBytes)),
      )
      for (const offset of [0, 1, 2, 3, 4]) {
        await sim.sleep(1_300)
        await shop.fill(1, { topic: 'refunds' })
        expect(await shop.timeUntil(() => done.includes(`refunds/0@${offset}`))).toBeLessThan(500)
      }
      expect(Math.max(...buffered)).toBeLessThanOrEqual(256 * KIB)
    }),
  )

  it(
    'the handlers of a topic hang while its partitions keep getting records -> another topic is read in full',
    withShop({ partitions: 8 }, async (shop) => {
      const consumer = shop.member({ topics, maxBufferedBytes: 64 * KIB, revokeTimeoutMs: 0 })
      const { done } = work(consumer, ({ topic }) => topic === 'orders' && never(), {
        concurrency: 16,
        maxAheadRecords: 1,
      })
      await consumer.ready()
      const value = new Uint8Array(KIB)
      for (let i = 0; i < 160; i++) {
        await Promise.all(topics.map((topic) => shop.fill(1, { topic, partition: i % 8, value })))
        expect(await shop.timeUntil(() => done.length > i)).toBeLessThan(200)
        expect(consumer.health().bufferedBytes).toBeLessThanOrEqual(64 * KIB)
      }
    }),
  )

  it(
    'no session is left for the consumer -> the long poll of an idle topic does not delay a busy one',
    withShop({}, async (shop, sim) => {
      await backlog(shop, 'orders', { count: 60, partitions: 1 })
      for (let i = 0; i < FETCH_SESSIONS_PER_CONNECTION_MAX; i++)
        await shop.client.consumer({ topic: 'refunds' }).ready()
      const options = { topics, from: 'beginning', maxBufferedBytes: 64 * KIB, maxWaitMs: 60_000 } as const
      const { done } = work(shop.client.consumer(options), () => sim.sleep(10))
      expect(await shop.timeUntil(() => done.length === 60)).toBeLessThan(3_000)
    }),
  )

  it(
    'a topic is deleted and created again -> the other topic is read without delay all the while',
    withShop({}, async (shop, sim) => {
      const { consumer, done } = work(shop.member({ topics, waitForTopics: true }))
      await consumer.ready()
      await shop.client.admin.deleteTopic('refunds')
      for (let i = 0; i < 20; i++) {
        if (i === 10) await shop.client.admin.createTopic({ name: 'refunds' })
        await shop.fill(1, ORDERS_0)
        expect(await shop.timeUntil(() => done.length > i)).toBeLessThan(100)
        await sim.sleep(500)
      }
      await shop.client.producer().send({ topic: 'refunds', value: 'v' })
      await sim.until(() => done.includes('refunds/0@0'))
    }),
  )
})
