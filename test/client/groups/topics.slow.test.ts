import { describe, expect, it } from 'vitest'
import { deferred } from '../../../src/base/async/promises.ts'
import { formatToken, parseToken } from '../../../src/client/common/token.ts'
import { type GroupConsumerOptions, resolveGroupOptions } from '../../../src/client/groups/group-options.ts'
import { errorOf } from '../../support/promises.ts'
import { BILLING, ORDERS_0, placeOf, withShop, work } from '../shop.ts'

const topics = ['orders', 'refunds']
const KIB = 1024

describe.each([null, 'billing'])('GroupConsumer: topics, with the group %s', (group) => {
  it(
    'from end -> new records of all topics, and all of an added partition',
    withShop({}, async (shop, sim) => {
      await shop.fill(2)
      const { consumer, done } = work(sim.client().consumer({ group, topics, from: 'end' }))
      await consumer.ready()
      await shop.client.admin.createPartitions('refunds', 2)
      await Promise.all([shop.fill(1), shop.fill(1, { topic: 'refunds', partition: 1 })])
      await sim.until(() => done.length >= 2)
      expect(done.toSorted()).toEqual(['orders/0@2', 'refunds/1@0'])
      expect(await consumer.positions()).toMatchObject(await consumer.endOffsets())
    }),
  )

  it(
    'a topic is missing, or deleted meanwhile -> an error that names it',
    withShop({}, async (shop, sim) => {
      const typo = sim.client().consumer({ group, topics: ['odrers'] })
      expect((await errorOf(typo.ready()))?.message).toContain('"odrers" does not exist')
      const { consumer, ended } = work(sim.client().consumer({ group, topics }))
      await consumer.ready()
      await shop.client.admin.deleteTopic('refunds')
      expect((await ended)?.message).toContain('"refunds" does not exist')
    }),
  )

  it(
    'waitForTopics -> health tells, and each new topic of the name is read from its beginning',
    withShop({}, async (shop, sim) => {
      const { consumer, done } = work(
        sim.client().consumer({ group, topics: ['orders', 'late'], waitForTopics: true }),
      )
      await consumer.ready()
      expect(consumer.health().stalled?.reason).toBe('topic')
      for (const count of [1, 2]) {
        await shop.client.admin.createTopic({ name: 'late' })
        await shop.client.producer().send({ topic: 'late', value: 'v' })
        await sim.until(() => done.length === count)
        await shop.client.admin.deleteTopic('late')
      }
      await shop.fill(1)
      await sim.until(() => done.length === 3)
      expect(done).toEqual(['late/0@0', 'late/0@0', 'orders/0@0'])
    }),
  )
})

describe('GroupConsumer: a rebalance', () => {
  it(
    'takes a whole topic from a member during a long poll -> it goes on with its other topic',
    withShop({}, async (shop, sim) => {
      const first = work(shop.member({ topics }))
      await first.consumer.ready()
      await sim.sleep(1_100)
      const second = work(shop.member({ topics }))
      await sim.until(() => second.consumer.assignment().length === 1)
      await sim.sleep(1_000)
      for (const topic of topics) await shop.fill(1, { topic })
      await sim.until(() => first.done.length + second.done.length === 2)
      expect([first.done.length, second.done.length]).toEqual([1, 1])
    }),
  )
})

describe('GroupConsumer: a failed partition', () => {
  it(
    'the only one of its topic -> told once while another topic is read, and again when none is',
    withShop({}, async (shop, sim) => {
      await shop.fill(2)
      await shop.client.admin.deleteRecords({ ...ORDERS_0, before: 1 })
      const consumer = shop.member({ topics, onAssigned: () => consumer.seek(ORDERS_0, 0) })
      expect(await work(consumer).ended).toMatchObject({ code: 'OFFSET_OUT_OF_RANGE' })
      const { done, ended } = work(consumer)
      await shop.fill(1, { topic: 'refunds' })
      await sim.until(() => done.length === 1)
      expect(consumer.health().stalled?.reason).toBe('partition')
      consumer.pause([{ topic: 'refunds', partition: 0 }])
      expect(await ended).toMatchObject({ code: 'OFFSET_OUT_OF_RANGE' })
    }),
  )
})

describe('GroupConsumer: the buffer', () => {
  it.each([1, 4])(
    'a slow handler, concurrency %i -> one limit over all topics, which take turns',
    (concurrency) =>
      withShop({ partitions: 2 }, async (shop, sim) => {
        const value = new Uint8Array(4 * KIB)
        for (let i = 0; i < 40; i++)
          await Promise.all(topics.map((topic) => shop.fill(['k'], { topic, partition: i % 2, value })))
        const consumer = shop.member({ topics, maxBufferedBytes: 64 * KIB })
        const held: number[] = []
        const { done } = work(
          consumer,
          () => sim.sleep(20).then(() => held.push(consumer.health().bufferedBytes)),
          { concurrency },
        )
        await sim.until(() => done.length === 80)
        expect(Math.max(...held)).toBeGreaterThan(24 * KIB)
        expect(Math.max(...held)).toBeLessThanOrEqual(64 * KIB)
        expect(new Set(done.slice(0, 30).map((place) => place.split('@')[0])).size).toBe(4)
      })(),
  )

  it(
    'a paused partition had filled the buffer -> the others go on, and resume loses nothing',
    withShop({ partitions: 2 }, async (shop, sim) => {
      for (let i = 0; i < 10; i++) await shop.fill(1, { value: new Uint8Array(30 * KIB) })
      const consumer = shop.member({ maxBufferedBytes: 64 * KIB })
      await consumer.ready()
      await sim.sleep(1_000)
      consumer.pause([ORDERS_0])
      const { done } = work(consumer)
      await shop.fill(1, { partition: 1 })
      await sim.sleep(1_000)
      expect(done).toEqual(['orders/1@0'])
      consumer.resume()
      await sim.until(() => shop.committed['orders/0'] === 10)
      expect(done).toHaveLength(11)
    }),
  )

  it(
    'a consumer of one topic, whose paused partition had filled the buffer -> the others go on',
    withShop({ partitions: 2 }, async (shop, sim) => {
      for (let i = 0; i < 10; i++) await shop.fill(1, { value: new Uint8Array(30 * KIB) })
      const consumer = shop.client.consumer({
        topic: 'orders',
        from: 'beginning',
        maxBufferedBytes: 64 * KIB,
      })
      await consumer.ready()
      await sim.sleep(1_000)
      consumer.pause([0])
      await shop.fill(1, { partition: 1 })
      const places: string[] = []
      for await (const record of consumer) {
        if (places.push(placeOf(record)) === 11) break
        consumer.resume()
      }
      expect(places).toEqual(['orders/1@0', ...Array.from({ length: 10 }, (_, i) => `orders/0@${i}`)])
    }),
  )

  it(
    'a partition with a stuck handler had filled the buffer -> the others go on, and it loses nothing',
    withShop({ partitions: 2 }, async (shop, sim) => {
      await shop.fill(100, { value: new Uint8Array(KIB) })
      const gate = deferred<void>()
      const { done } = work(
        shop.member({ maxBufferedBytes: 64 * KIB }),
        (record) => placeOf(record) === 'orders/0@0' && gate.promise,
        { concurrency: 2, maxAheadRecords: 4 },
      )
      await sim.until(() => done.length === 3)
      for (const count of [4, 5]) {
        await shop.fill(1, { partition: 1 })
        await sim.until(() => done.length === count)
      }
      gate.resolve()
      await sim.until(() => shop.committed['orders/0'] === 100)
      expect([done.length, new Set(done).size]).toEqual([102, 102])
    }),
  )
})

describe('GroupConsumer: tokens', () => {
  it.each([1, 4])(
    'causal, concurrency %i: two topics answer each other -> each handler begins after that of its cause',
    (concurrency) =>
      withShop({ partitions: 2 }, async (shop, sim) => {
        const written: string[] = []
        const value = new Uint8Array(10 * KIB)
        let dependsOn: string | undefined
        for (let i = 0; i < 40; i++) {
          const sent = await shop.producer.send({
            topic: topics[sim.random.below(2)]!,
            partition: sim.random.below(2),
            value,
            dependsOn,
          })
          dependsOn = sent.token
          written.push(`${sent.topic}/${sent.partition}@${sent.offset}`)
        }
        const consumer = shop.member({ topics, causal: true, maxBufferedBytes: 64 * KIB })
        const { done } = work(consumer, () => sim.sleep(sim.random.below(50)), { concurrency })
        await sim.until(() => done.length === 40)
        expect([done, consumer.health().unmetDependencies]).toEqual([written, 0])
      })(),
  )

  it(
    'causal without a group: the cause is in a partition that the consumer has not heard of -> it waits',
    withShop({}, async (shop, sim) => {
      const [mark] = parseToken((await shop.producer.send({ ...ORDERS_0, value: 'v' })).token)
      const dependsOn = formatToken([{ ...mark!, partition: 1 }])
      await shop.producer.send({ ...ORDERS_0, value: 'answer', dependsOn })
      const { done } = work(shop.client.consumer({ topics, from: 'beginning', causal: true }))
      await sim.until(() => done.length > 0)
      await shop.client.admin.createPartitions('orders', 2)
      await shop.fill(1, { partition: 1 })
      await sim.until(() => done.length === 3)
      expect(done).toEqual(['orders/0@0', 'orders/1@0', 'orders/0@1'])
    }),
  )

  it(
    'causal: the cause moves to another member -> the wait ends',
    withShop({ partitions: 2 }, async (shop, sim) => {
      for (const partition of [0, 1]) {
        const { token } = await shop.producer.send({ topic: 'orders', partition, value: 'question' })
        await shop.producer.send({
          topic: 'refunds',
          partition: 1 - partition,
          value: 'answer',
          dependsOn: token,
        })
      }
      const { consumer, done } = work(
        shop.member({ topics, assignor: 'range', causal: true, causalWaitMs: 3_600_000 }),
      )
      consumer.pause([ORDERS_0, { topic: 'orders', partition: 1 }])
      await sim.sleep(3_000)
      expect(done).toEqual([])
      await shop.member({ topics, assignor: 'range' }).ready()
      await sim.until(() => done.length === 1)
    }),
  )

  it(
    'a session -> has seen the records of all topics; a token of a deleted topic -> refused',
    withShop({}, async (shop, sim) => {
      const { token } = await shop.producer.send({ topic: 'refunds', value: 'v' })
      const session = shop.client.session()
      const consumer = session.consumer(shop.options({ topics }))
      const { value: record } = await consumer[Symbol.asyncIterator]().next()
      await consumer.close()
      expect([consumer.tokenOf(record), session.token()]).toEqual([token, token])
      const after = work(shop.member({ topics, after: token }))
      await sim.until(() => after.done.length === 1)
      await after.consumer.close()
      await shop.client.admin.deleteTopic('refunds')
      await shop.client.admin.createTopic({ name: 'refunds' })
      expect(await work(shop.member({ topics, after: token })).ended).toMatchObject({
        code: 'INVALID_TOKEN',
      })
    }),
  )
})

describe('GroupConsumer: wrong arguments', () => {
  it.each([
    [{ group: 'g', topic: 'orders' }, 'Write topics: ["orders"]'],
    [{ topics: [] }, '"topics" must be a list'],
    [{ topics: ['a b'] }, 'a b'],
    [{ topics, group: '' }, 'A group name has'],
    [{ topics, instanceId: 'pod' }, '"instanceId" needs the option "group"'],
    [{ ...BILLING, assignor: 'sticky' }, '"uniform", "range"'],
    [{ ...BILLING, from: { 0: 5 } }, 'seek in onAssigned'],
    [{ ...BILLING, partitions: [0] }, 'no option "partitions"'],
  ])('%j -> %s', (options, message) => {
    expect(() => resolveGroupOptions(options as GroupConsumerOptions)).toThrow(message)
  })

  it(
    'of its calls -> errors that say what is allowed',
    withShop({}, async ({ client }) => {
      const consumer = client.consumer({ topics })
      expect(() => consumer.pause([0] as never)).toThrow('needs { topic, partition }')
      expect(() => consumer.seek(ORDERS_0, -1)).toThrow('the offset must be')
      expect(() => consumer.seek(ORDERS_0, 0)).toThrow('does not hold')
      await expect(consumer.commit()).rejects.toThrow('Give the option "group"')
      await expect(consumer.run({} as never)).rejects.toThrow('must be a function')
      await expect(consumer.run(() => {}, { retry: { attempts: 0 } })).rejects.toThrow('"attempts" must be')
      await expect(consumer.run(() => {}, { retry: { deadLetterTopic: 'orders' } })).rejects.toThrow('circle')
      await consumer.close()
      await expect(consumer.ready()).rejects.toMatchObject({ code: 'CLOSED' })
    }),
  )
})
