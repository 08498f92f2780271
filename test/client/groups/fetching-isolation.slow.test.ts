// The topics of a consumer share a fetcher, but one must not delay, starve or slow down another.
import { describe, expect, it, onTestFinished, vi } from 'vitest'
import { LeaderRetryState } from '../../../src/client/cluster/retry.ts'
import { FETCH_SESSIONS_PER_CONNECTION_MAX } from '../../../src/model/limits.ts'
import { ORDERS_0, type Shop, withShop, work } from '../shop.ts'

const KIB = 1024
const topics = ['orders', 'refunds']

async function createTopics(shop: Shop, count: number): Promise<string[]> {
  const names = Array.from({ length: count }, (_, i) => `t${i}`)
  await Promise.all(names.map((name) => shop.client.admin.createTopic({ name, partitions: 1 })))
  return names
}

describe('GroupConsumer: isolation of topics', () => {
  it(
    'a silent broker follows one topic and leads another -> the first is read from its leader after 5 s, the other waits on',
    withShop({ brokers: 3 }, async (shop, sim) => {
      const [ordersLeader, silent] = [1, 2]
      await shop.client.admin.reassignPartitions([
        { topic: 'orders', partition: 0, replicas: [ordersLeader, silent, 3] },
        { topic: 'refunds', partition: 0, replicas: [silent, ordersLeader, 3] },
      ])
      for (const topic of topics) await shop.client.admin.electLeaders({ topic })
      await shop.fill(1)
      const consumer = shop.client.consumer({ topics, from: 'beginning', readFrom: silent })
      const { done } = work(consumer)
      const sources = () =>
        consumer.health().partitions.map(({ brokerId, lastError }) => [brokerId, lastError])
      await sim.sleep(10_000)
      expect([done.length, ...sources()]).toEqual([1, [silent, null], [silent, null]])
      sim.cluster.partition(['scenario'], [silent])
      const [waitedMs] = await Promise.all([shop.timeUntil(() => done.length === 2), shop.fill(1)])
      expect(waitedMs).toBeLessThan(6_000)
      expect(sources()).toEqual([
        [ordersLeader, null],
        [silent, null],
      ])
      sim.cluster.heal()
      await shop.fill(1, { topic: 'refunds' })
      await shop.fill(1)
      await sim.sleep(40_000)
      expect(done.toSorted()).toEqual(['orders/0@0', 'orders/0@1', 'orders/0@2', 'refunds/0@0'])
    }),
  )

  it(
    'no session, and a seek during a long poll for two topics -> the records come at once',
    withShop({}, async (shop, sim) => {
      await shop.fill(1)
      for (let i = 0; i < FETCH_SESSIONS_PER_CONNECTION_MAX; i++)
        await shop.client.consumer({ topic: 'refunds' }).ready()
      const { consumer, done } = work(shop.client.consumer({ topics, from: 'beginning', maxWaitMs: 20_000 }))
      await sim.until(() => done.length === 1)
      consumer.pause()
      await sim.sleep(21_000)
      consumer.resume()
      await sim.sleep(1_000)
      consumer.seek(ORDERS_0, 0)
      expect(await shop.timeUntil(() => done.length === 2)).toBeLessThan(200)
    }),
  )

  it(
    'a response has one batch of each of many partitions of two topics -> not every batch causes a plan of all partitions',
    withShop({ partitions: 100 }, async (shop, sim) => {
      const consumer = shop.client.consumer({ topics, from: 'beginning' })
      consumer.pause()
      const { done } = work(consumer)
      await consumer.ready()
      await Promise.all(
        topics.flatMap((topic) =>
          Array.from({ length: 100 }, (_, partition) => shop.fill(1, { topic, partition })),
        ),
      )
      const planned = vi.spyOn(LeaderRetryState.prototype, 'endBackoffIfNewLeader')
      onTestFinished(() => planned.mockRestore())
      consumer.resume()
      await sim.until(() => done.length === 200)
      expect(planned.mock.calls.length).toBeLessThan(20 * 200)
    }),
  )

  it(
    'all topics but one wait for a retry with a backlog -> the last one is still read',
    withShop({}, async (shop, sim) => {
      const stuck = await createTopics(shop, 15)
      const consumer = shop.member({ topics: [...stuck, 'orders'], maxBufferedBytes: 512 * KIB })
      const { done } = work(
        consumer,
        ({ topic }) => {
          if (topic !== 'orders') throw new Error('later')
        },
        { retry: { attempts: 2, backoffMs: 600_000 } },
      )
      await consumer.ready()
      for (const [i, topic] of stuck.entries()) {
        consumer.pause([{ topic, partition: 0 }])
        for (let n = 0; n < (i < 8 ? 15 : 80); n++)
          await shop.fill(1, { topic, value: new Uint8Array(2 * KIB) })
        await sim.sleep(1_200)
        consumer.resume([{ topic, partition: 0 }])
        await sim.sleep(100)
      }
      for (let i = 0; i < 3; i++) {
        await shop.fill(1, { value: new Uint8Array(2 * KIB) })
        expect(await shop.timeUntil(() => done.length > i)).toBeLessThan(2_000)
      }
    }),
  )

  it(
    'a topic borrows buffer during a long poll at another broker -> a seek there gets its records at once',
    withShop({ brokers: 2 }, async (shop, sim) => {
      const names = await createTopics(shop, 8)
      const described = await Promise.all(names.map((name) => shop.client.admin.describeTopic(name)))
      const ledBy = (id: number): string[] =>
        names.filter((_, i) => described[i]!.partitions[0]!.leader === id)
      const [stuck, sought] = [1, 2].map((id) => ({ topic: ledBy(id)[0]!, partition: 0 }))
      await shop.fill(1, sought)
      for (let n = 0; n < 40; n++) await shop.fill(1, { ...stuck, value: new Uint8Array(2 * KIB) })
      const consumer = shop.member({ topics: names, maxBufferedBytes: 256 * KIB, maxWaitMs: 20_000 })
      consumer.pause([stuck!])
      const { done } = work(
        consumer,
        ({ topic }) => {
          if (topic === stuck!.topic) throw new Error('later')
        },
        { retry: { attempts: 2, backoffMs: 600_000 } },
      )
      await sim.until(() => done.length === 1)
      await sim.sleep(1_000)
      // Starts a long poll with the full reservation for each topic of broker 2.
      await shop.fill(1, { topic: ledBy(2)[1]! })
      await sim.sleep(1_000)
      consumer.resume([stuck!])
      await sim.sleep(1_000)
      const { length } = done
      consumer.seek(sought!, 0)
      expect(await shop.timeUntil(() => done.length > length)).toBeLessThan(200)
    }),
  )
})
